# The rooms' files with a planted defect are compiled once more with the plants in them; being objects of
# the program itself, they stand before the libraries' own. Where a library is one object (unity), that brings
# the functions once more, and the first are taken: -fPIC keeps the compiler from binding calls to the second.
sim_mutants = files('seeds_test.cc', 'stories_test.cc')
foreach planted : [
  'base/owners.cc', 'directory/announcer.cc', 'gossip/claims.cc', 'node/gc/gc.cc', 'node/gc/ledger.cc',
  'node/homes/handoff.cc', 'node/homes/homes.cc', 'node/homes/look_over.cc', 'repo/absence.cc', 'repo/reader.cc',
  'repo/readiness.cc', 'repo/repo.cc', 'repo/sync_messages.cc', 'repo/writer.cc', 'store/partial_ops.cc',
  'store/store_evict.cc', 'store/store_open.cc', 'store/store_place.cc', 'transfer/download_blame.cc',
  'transfer/download_landing.cc', 'transfer/download_readers.cc', 'transfer/download_time.cc',
]
  sim_mutants += files('../../../src' / planted)
endforeach
