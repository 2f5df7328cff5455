// Any bytes as meta.db: opening and reading them must end in an answer, what is read must be well-formed, and what is
// written to a database that opened is there afterwards. The first byte chooses whether the check of an unclean stop
// runs.
#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "base/grid.h"
#include "base/log.h"
#include "store/meta_db.h"
#include "store/vfs.h"
#include "tests/support/memory_fs.h"

using namespace fastreg;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    log::set_level(log::Level::off);
    if (size == 0) return 0;
    test::MemoryFs fs;
    {
        auto file = fs.open("/meta.db", store::OpenMode::create_new);
        const ByteView content(reinterpret_cast<const std::byte*>(data + 1), size - 1);
        if (!file || !(*file)->pwrite(content, 0)) return 0;
    }
    if (!store::MetaDb::check_version(fs, "/meta.db")) return 0;
    store::Vfs vfs(fs);
    auto meta = store::MetaDb::open("/meta.db", vfs.name(), (data[0] & 1U) != 0);
    if (!meta) return 0;
    (void)(*meta)->node();
    (void)(*meta)->boot_epoch();
    (void)(*meta)->peers();
    (void)(*meta)->pins();
    // What they hold is for row_value_fuzz.cc.
    if (const auto rows = (*meta)->rows(); rows && rows->damaged) {
        (void)(*meta)->transaction([&](store::MetaDb& db) { return db.replace_rows(rows->sound); });
    }
    if (const auto blobs = (*meta)->blobs()) {
        for (const auto& blob : *blobs) FR_ASSERT(blob.size <= kBlobSizeMax);
    }
    const store::BlobRecord record{{}, 1, 2, store::kHome};
    if ((*meta)->transaction([&](store::MetaDb& db) { return db.put_blob(record); })) {
        const auto blobs = (*meta)->blobs();
        FR_ASSERT(!blobs || std::ranges::find(*blobs, record) != blobs->end());
    }
    (void)(*meta)->copy_to("/meta.db.bak.new", vfs.name());
    (void)(*meta)->checkpoint();
    return 0;
}
