// Geometry of a store and the sentence of a damage report. See layout.h.
#include "native/chunkstore/layout.h"

#include <algorithm>
#include <cinttypes>
#include <cstdio>

namespace curve::chunkstore {

namespace {

constexpr uint64_t kAlign = kBlockBytes;

uint64_t round_up(uint64_t value, uint64_t to) { return (value + to - 1) / to * to; }

uint32_t pages_for(uint64_t blocks) {
  return static_cast<uint32_t>(std::max(blocks / 16, std::min<uint64_t>(1024, blocks / 4)));
}

uint64_t blob_bytes_for(uint64_t bytes) {
  return std::clamp(bytes / 128 / kBlockBytes * kBlockBytes, kBlobBytesMin, kBlobBytesMax);
}

Outcome check_not_too_large(uint64_t bytes) {
  if (bytes <= (uint64_t{UINT32_MAX} - 1) * kBlockBytes) return {};
  return Error{Code::kInvalid, "a store of " + std::to_string(bytes) +
                                   " bytes is too large: block numbers have 32 bits"};
}

void size_roots(Geometry& g, uint64_t features) {
  // If every mapped block has a page of its own, one block in nine is an extent.
  if (features & kFeatureMapExtents)
    g.extents_max = static_cast<uint32_t>(g.blocks / (kPagesPerExtent + 1));
  g.root_bytes = round_up(kRootHeaderBytes + sizeof(PageName) * g.pages_max() +
                              sizeof(uint32_t) * g.extents_max + g.blob_bytes,
                          kAlign);
}

void place(Geometry& g, uint64_t features) {
  g.pages = pages_for(g.blocks);
  size_roots(g, features);
  g.pages_offset = kRootsOffset + 2 * g.root_bytes;
  g.blocks_offset = round_up(g.pages_offset + 2ull * g.pages * kStructBytes, kAlign);
}

}  // namespace

Result<Geometry> plan_geometry(uint64_t bytes, uint64_t blob_bytes, uint64_t features) {
  Geometry g;
  g.bytes = bytes / kBlockBytes * kBlockBytes;
  g.blob_bytes = blob_bytes ? round_up(blob_bytes, kStructBytes) : blob_bytes_for(bytes);
  const auto too_small = [&] {
    return Error{Code::kNoSpace, "a store of " + std::to_string(bytes) +
                                     " bytes is too small: at least " +
                                     std::to_string(std::max(kStoreBytesMin, 8 * g.blob_bytes)) +
                                     " bytes are needed"};
  };
  if (g.blob_bytes > (1ull << 40) || bytes < std::max(kStoreBytesMin, 8 * g.blob_bytes))
    return too_small();
  if (auto fits = check_not_too_large(bytes); !fits) return fits.error();
  // From above: a first guess without metadata, then down to what fits. Each step is exact for its
  // own number of pages.
  g.blocks = g.bytes / kBlockBytes;
  for (int round = 0; round < 64; ++round) {
    place(g, features);
    if (g.blocks_offset + g.blocks * kBlockBytes <= g.bytes) return g;
    const uint64_t fit = g.bytes > g.blocks_offset ? (g.bytes - g.blocks_offset) / kBlockBytes : 0;
    g.blocks = std::min(g.blocks - 1, std::max(fit, g.blocks / 2));
    if (g.blocks < 16) return too_small();
  }
  return too_small();
}

Result<Geometry> plan_grown_geometry(const Geometry& formatted, uint64_t bytes) {
  if (auto fits = check_not_too_large(bytes); !fits) return fits.error();
  const Error too_small{Code::kNoSpace, std::to_string(bytes) + " bytes would add no block"};
  Geometry g = formatted;
  g.bytes = bytes / kBlockBytes * kBlockBytes;
  if (g.bytes <= formatted.bytes) return too_small;
  g.blob_bytes = std::max(formatted.blob_bytes, blob_bytes_for(g.bytes));
  g.blocks = (g.bytes - g.blocks_offset) / kBlockBytes;  // an upper bound, for the roots' size
  size_roots(g, kFeatureMapExtents);
  if (g.bytes <= formatted.bytes + 2 * g.root_bytes) return too_small;
  g.roots_offset = g.bytes - 2 * g.root_bytes;
  g.blocks = (g.roots_offset - g.blocks_offset) / kBlockBytes;
  return g;
}

Result<Geometry> geometry_of(const Superblock& s) {
  if (!(s.features & kFeatureGrown)) return plan_geometry(s.bytes, s.blob_bytes, s.features);
  auto formatted = plan_geometry(s.formatted_bytes, s.formatted_blob_bytes, s.formatted_features);
  return formatted ? plan_grown_geometry(*formatted, s.bytes) : formatted;
}

std::string hex(uint64_t value) {
  char text[32];
  std::snprintf(text, sizeof text, "0x%" PRIx64, value);
  return text;
}

Flaw flaw_of(const RootHeader& found, const StoreId& store, uint32_t copy) {
  if (Flaw flaw = flaw_of(found, kRootMagic); !flaw.none()) return flaw;
  if (found.store != store) return {"store " + store.text(), "store " + found.store.text()};
  if (found.copy != copy)
    return {"copy " + std::to_string(copy), "copy " + std::to_string(found.copy)};
  return {};
}

Error damage(const std::string& path, const std::string& structure, uint64_t offset_bytes,
             const std::string& expected, const std::string& found) {
  return {Code::kCorrupt, path + ": " + structure + " at offset " + std::to_string(offset_bytes) +
                              " is damaged: expected " + expected + ", found " + found};
}

}  // namespace curve::chunkstore
