transfer_lib = static_library(
  'fr_transfer',
  'chain_pause.cc', 'chain_server.cc', 'chain_trust.cc', 'download.cc', 'download_blame.cc', 'download_chain.cc',
  'download_dissent.cc', 'download_explain.cc', 'download_landing.cc', 'download_maps.cc', 'download_pass.cc',
  'download_pick.cc', 'download_readers.cc', 'download_requests.cc', 'download_slow.cc', 'download_sources.cc',
  'download_time.cc', 'download_zones.cc', 'fetcher_choice.cc', 'first_copies.cc', 'offer_pace.cc', 'offer_turn.cc',
  'peer.cc', 'picker.cc', 'preemption.cc', 'requests.cc', 'second_copies.cc', 'seeder.cc', 'seeder_offers.cc',
  'send_window.cc', 'source_choice.cc', 'source_lead.cc', 'swarm.cc', 'transfer.cc', 'transfer_messages.cc',
  'transfer_schedule.cc', 'transfer_silence.cc', 'unanswered.cc', 'uploader.cc', 'urgent_window.cc', 'zone_share.cc',
  include_directories: inc,
  dependencies: [base_dep, wire_dep],
)
transfer_dep = declare_dependency(link_with: transfer_lib, dependencies: [base_dep, wire_dep])
