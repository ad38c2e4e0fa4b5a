// Growing a store while it is opened (docs/formats/store.md, "Growth"). No block and no page moves:
// only the durable root and the annex are copied, to the new end. Everything here may block.
//
// Invariant (R5): each superblock names a complete checkpoint at any moment. The new roots lie
// behind all that the old geometry uses, and are durable before a superblock names them.
#include <algorithm>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/chunkstore/startup_io.h"
#include "native/chunkstore/store_state.h"
#include "native/io/patient_read.h"

namespace curve::chunkstore {
namespace {

constexpr uint64_t kNoticedGrowthBytes = 1 << 20;  // less is rounding

Superblock with_bytes(Superblock superblock, uint64_t bytes) {
  if (!(superblock.features & kFeatureGrown)) {
    superblock.formatted_bytes = superblock.bytes;
    superblock.formatted_blob_bytes = superblock.blob_bytes;
    superblock.formatted_features = superblock.features;
  }
  superblock.features |= kFeatureGrown | kFeatureMapExtents;
  superblock.bytes = bytes / kBlockBytes * kBlockBytes;
  ++superblock.incarnation;  // so that this copy wins over an old one
  return superblock;
}

}  // namespace

Result<bool> ChunkStore::State::grow(const Growth& growth) {
  const bool takes_all = growth.bytes == 0 || file.io_path() == io::IoPath::kFile;
  const uint64_t bytes = takes_all ? std::max(growth.bytes, file.size_bytes()) : growth.bytes;
  if (read_only || !growth.permit || bytes < geometry.bytes + kNoticedGrowthBytes) return false;
  Superblock grown = with_bytes(superblock, bytes);
  const Result<Geometry> to = geometry_of(grown);
  Outcome prepared = growth.permit(blobs);
  if (!to && to.error().code != Code::kNoSpace) {
    prepared = to.error();
  } else if (!to || (to->roots_offset < geometry.bytes && !CURVE_MUTANT("r5_roots_overlap"))) {
    const uint64_t least = 2 * (to ? to->root_bytes : geometry.root_bytes);
    prepared = Error{Code::kNoSpace, "the step is too small, because the checkpoints need about " +
                                         std::to_string((least >> 20) + 1) + " MiB of it"};
  }
  if (prepared) prepared = prepare_growth(grown, *to);
  if (!prepared) {
    growth_obstacle = prepared.error().message;
    base::log(base::LogLevel::kWarning, "store_cannot_grow",
              {{"path", path}, {"data_bytes", bytes}, {"reason", growth_obstacle}});
    return false;
  }
  grown.blob_bytes = to->blob_bytes;
  grown.blocks = to->blocks;
  if (auto written = write_superblocks(file, path, grown, superblock_first); !written)
    return written.error();
  base::log(base::LogLevel::kInfo, "store_grown",
            {{"path", path}, {"from_bytes", geometry.bytes}, {"to_bytes", to->bytes}});
  return true;
}

Outcome ChunkStore::State::prepare_growth(const Superblock& grown, const Geometry& to) {
  if (const int error = file.allocate_sync(std::max(grown.bytes, file.size_bytes())))
    return Error{Code::kNoSpace, path + " cannot have " + std::to_string(grown.bytes) +
                                     " bytes: " + std::strerror(-error)};
  for (uint32_t slot = 0; slot < 2; ++slot) copy_annex(to, slot);  // first: the root may need it
  return copy_root(to);
}

// An error ends the copy but not the growth, because the owner verifies what it reads there.
void ChunkStore::State::copy_annex(const Geometry& to, uint32_t slot) {
  Aligned part(kScanBytes);
  for (uint64_t at = 0; at < geometry.annex_bytes(); at += kScanBytes) {
    const auto bytes = part.span().first(std::min(kScanBytes, geometry.annex_bytes() - at));
    if (file.read_sync(geometry.annex_offset(slot) + at, bytes) != 0) return;
    if (std::ranges::all_of(bytes, [](std::byte each) { return each == std::byte{0}; })) return;
    if (file.write_sync(to.annex_offset(slot) + at, bytes) != 0) return;
  }
}

// The other slot is cleared, because an interrupted growth may have left an older root there.
Outcome ChunkStore::State::copy_root(const Geometry& to) {
  FoundRoot root;
  if (auto read = read_root_slot(root_slot, root); !read) return read;
  const uint64_t from = geometry.root_offset(root_slot), into = to.root_offset(root_slot);
  const Error changed = damage(path, "checkpoint root", from, "what was read before", "another");
  if (!root.valid || root.header.version != version) return changed;
  Aligned part(kScanBytes);
  uint32_t crc = 0;
  for (uint64_t at = 0; at < root.header.body_bytes; at += kScanBytes) {
    const size_t bytes = std::min<uint64_t>(kScanBytes, root.header.body_bytes - at);
    const auto whole = part.span().first((bytes + kStructBytes - 1) / kStructBytes * kStructBytes);
    int error = io::read_patiently(file, from + kRootHeaderBytes + at, whole, kReadAttempts);
    if (error == 0) error = file.write_sync(into + kRootHeaderBytes + at, whole);
    if (error != 0) return io_error(path, "cannot copy the checkpoint root", into, error);
    crc = base::crc32c(whole.first(bytes), crc);
  }
  if (crc != root.header.body_crc) return changed;
  Aligned headers(kRootHeaderBytes);
  int error = CURVE_MUTANT("r5_growth_keeps_stale_root")
                  ? 0
                  : file.write_sync(to.root_offset(1 - root_slot), headers.span());
  for (uint32_t copy = 0; copy < 2; ++copy) {
    auto& header = headers.as<RootHeader>(copy) = root.header;
    header.copy = copy;
    header.crc = seal_of(header);
  }
  if (error == 0) error = file.write_sync(into, headers.span());
  if (error == 0 && !CURVE_MUTANT("r5_growth_without_sync")) error = file.sync_sync();
  if (error != 0) return io_error(path, "cannot write the checkpoint root", into, error);
  return {};
}

}  // namespace curve::chunkstore
