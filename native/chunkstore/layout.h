// The bytes of a store on disk: structures, their checks and where they lie. The format page is
// docs/formats/store.md and changes together with this file. No I/O here. Any thread.
//
// Invariants: all integers are little-endian; every structure is sealed by a CRC32C over all its
// bytes behind the CRC field; spare bytes are zero. Geometry is a pure function of (bytes, blob
// area, features) at the format and of the present bytes, so a superblock cannot lie about it.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <type_traits>

#include "native/base/crc32c.h"
#include "native/base/status.h"
#include "native/base/types.h"
#include "native/chunkstore/chunkstore.h"

namespace curve::chunkstore {

inline constexpr uint32_t kFormatVersion = 1;
// A root has this version while the store has a delta log or packed blocks.
inline constexpr uint32_t kRootVersionCompact = 2;
inline constexpr uint64_t kSuperblockMagic = 0x3145524f54535643;  // "CVSTORE1"
inline constexpr uint64_t kRootMagic = 0x3130544f4f525643;        // "CVROOT01"
inline constexpr uint32_t kPageMagic = 0x31475043;                // "CPG1"

inline constexpr uint64_t kSuperblockOffsets[2] = {0, 64 * 1024};
inline constexpr uint64_t kRootsOffset = 128 * 1024;
inline constexpr uint32_t kStructBytes = 4096;  // superblock, root header copy, page slot
inline constexpr uint32_t kRootHeaderBytes = 2 * kStructBytes;  // two copies, one write
inline constexpr uint64_t kStoreBytesMin = 16ull << 20;
inline constexpr uint64_t kBlobBytesMin = 1ull << 20, kBlobBytesMax = 512ull << 20;
inline constexpr uint64_t kAnnexBytesMax = 48ull << 20;

// Feature bits of the superblock. A store with a bit that is not known here is refused.
inline constexpr uint64_t kFeatureMapExtents = 1;  // map_extents.h
inline constexpr uint64_t kFeatureGrown = 2;       // the roots lie behind the blocks
inline constexpr uint64_t kFeaturesKnown = kFeatureMapExtents | kFeatureGrown;

inline constexpr uint32_t kPagesPerExtent = kBlockBytes / (2 * kStructBytes);  // 8

struct Superblock {
  uint64_t magic;
  uint32_t crc;  // of everything behind it
  uint32_t format_version;
  StoreId store;
  StoreId cluster;
  uint64_t bytes;
  uint64_t blob_bytes;  // of one root
  uint64_t blocks;
  uint64_t blocks_offset;
  uint32_t pages;
  uint32_t reserve_percent;  // of a small store more is kept: open.cc
  uint64_t incarnation;
  uint64_t features;
  uint64_t formatted_bytes, formatted_blob_bytes, formatted_features;  // only with kFeatureGrown
  std::array<std::byte, 3968> spare;
};
static_assert(sizeof(Superblock) == kStructBytes);
static_assert(std::is_trivially_copyable_v<Superblock>);

// The ids of all named pages, folded by XOR into three rows. Page number n counts in place n modulo
// the length of each row. The id of a page that cannot be read follows from those of the others.
struct IdParity {
  static constexpr std::array<uint32_t, 3> kRowLengths = {53, 55, 57};
  struct Sum {
    uint64_t copyset, volume;
    uint32_t chunk, page;
  };
  static std::array<uint32_t, 3> places_of(uint32_t number) {
    const auto [a, b, c] = kRowLengths;
    return {number % a, a + number % b, a + b + number % c};
  }
  void toggle(uint32_t number, const PageId& id) {
    for (const uint32_t place : places_of(number)) {
      sums[place].copyset ^= id.copyset;
      sums[place].volume ^= id.chunk.volume;
      sums[place].chunk ^= id.chunk.chunk;
      sums[place].page ^= id.page;
    }
  }
  std::array<Sum, kRowLengths[0] + kRowLengths[1] + kRowLengths[2]> sums;
};

// A root: header (two copies), then `pages` names, then the block of each of `extents` extents,
// then `log_segments` segments of the delta log, then the blobs: a head and its bytes each.
struct RootHeader {
  uint64_t magic;
  uint32_t crc;
  uint32_t format_version;
  StoreId store;
  uint64_t version;  // of the checkpoint
  uint64_t incarnation;
  uint64_t body_bytes;
  uint64_t blob_bytes;
  uint32_t pages;  // names in the body: page numbers 0 .. pages - 1
  uint32_t blobs;
  uint32_t body_crc;
  uint32_t copy;  // 0, 1
  uint32_t extents;
  uint32_t log_segments;
  uint32_t sweep_page;  // where the sweep of the delta log goes on
  uint32_t has_ids;     // 0: a program before 0.6.0 wrote the root
  IdParity ids;
  std::array<std::byte, 40> spare;
};
static_assert(sizeof(RootHeader) == kStructBytes);

struct BlobHead {
  uint64_t copyset;
  uint32_t bytes;
  uint32_t pages;  // that the root names of the copyset, and one; 0: not known
};
static_assert(sizeof(BlobHead) == 16);

// How a root names a page: by the checksum of the slot's 4096 bytes and by version. 0/0: no such
// page.
struct PageName {
  uint32_t crc = 0;
  uint32_t state =
      0;  // bit 0: used, bit 1: slot, bits 2..31: low bits of the checkpoint version that wrote it
  bool used() const { return state & 1; }
  uint32_t slot() const { return state >> 1 & 1; }
  uint32_t version_low() const { return state >> 2; }
  static PageName of(uint32_t crc, uint32_t slot, uint64_t version) {
    return {crc, 1 | slot << 1 | static_cast<uint32_t>(version) << 2};
  }
  // The name of a lost page matches no content, so every later start finds the page lost too.
  PageName as_lost() const { return of(0, slot(), 0); }
  bool is_lost() const { return *this == as_lost(); }
  bool operator==(const PageName&) const = default;
};
static_assert(sizeof(PageName) == 8);
inline constexpr uint32_t kVersionLowMask = 0x3fffffff;

struct PageSlot {
  uint32_t magic;
  uint32_t crc;  // of everything behind it
  uint64_t version;
  uint64_t incarnation;
  uint64_t copyset;
  uint64_t volume;
  uint64_t index;  // applied through
  uint32_t chunk;
  uint32_t number;  // of the page in the pool
  uint8_t page;     // in the chunk
  uint8_t slot;
  uint16_t format_version;
  uint32_t zero;
  std::array<uint32_t, kBlocksPerPage> physical;
  std::array<uint16_t, kBlocksPerPage> written;
  PageChecksums crcs;
  std::array<uint16_t, kBlocksPerPage> holes;
  uint64_t packed;  // bit per block: its sectors are in cells (cells.h)
  std::array<std::byte, 280> spare;
};
static_assert(sizeof(PageSlot) == kStructBytes);
static_assert(std::is_trivially_copyable_v<PageSlot>);

// Up to one block of the delta log, which is stored twice. All zeros: the segment was given up.
struct LogSegment {
  std::array<uint32_t, 2> blocks{};
  uint32_t sectors = 0;
  uint32_t crc = 0;                        // of those sectors
  uint32_t first_page = 0, last_page = 0;  // the range of page numbers that it has deltas for
  uint64_t version = 0;                    // of the last checkpoint that appended to it
};
static_assert(sizeof(LogSegment) == 32);
inline constexpr uint32_t kLogSegmentsMax = 1 << 18;  // 16 GiB

// A sector of the log has this head, and then whole PageDeltas.
struct LogSectorHead {
  uint64_t version;  // of the checkpoint that wrote the sector
  uint32_t end;      // of the deltas, as an offset in the sector
  uint32_t zero;
};
struct PageDelta {  // `blocks` BlockDeltas follow
  uint32_t number;
  uint32_t blocks;
  uint64_t index;
};
struct BlockDelta {  // one word follows for each bit of `fields`
  uint32_t physical;
  uint16_t written, holes;
  uint16_t fields;  // of the block's `crcs`
  uint8_t slot, packed;
};
static_assert(sizeof(LogSectorHead) == 16 && sizeof(PageDelta) == 16 && sizeof(BlockDelta) == 12);

// CRC32C of all bytes behind the `crc` field.
template <class T>
uint32_t seal_of(const T& structure) {
  constexpr size_t kFrom = offsetof(T, crc) + sizeof(uint32_t);
  return base::crc32c(std::as_bytes(std::span(&structure, 1)).subspan(kFrom));
}

// Blocks of the chunk that page `page` of it holds (the last one holds fewer).
constexpr uint32_t blocks_in_page(uint8_t page) {
  return page + 1u < kPagesPerChunk ? kBlocksPerPage : kBlocksPerChunk - page * kBlocksPerPage;
}

struct Geometry {
  uint64_t bytes = 0;        // used of the file
  uint64_t blob_bytes = 0;   // most that the blobs of one root may take, heads included
  uint64_t blocks = 0;       // numbered 1 .. blocks
  uint32_t pages = 0;        // of the pool, numbered 0 .. pages - 1
  uint32_t extents_max = 0;  // their pages follow those of the pool; 0: the map cannot grow
  uint64_t root_bytes = 0;   // of one root slot
  uint64_t roots_offset = kRootsOffset;
  uint64_t pages_offset = 0;
  uint64_t blocks_offset = 0;

  uint32_t first_page_of(uint32_t extent) const { return pages + extent * kPagesPerExtent; }
  uint32_t pages_max() const { return first_page_of(extents_max); }
  uint64_t root_offset(uint32_t slot) const { return roots_offset + slot * root_bytes; }
  uint64_t annex_bytes() const {
    return std::min(blob_bytes / 2 / kStructBytes * kStructBytes, kAnnexBytesMax);
  }
  uint64_t annex_offset(uint32_t slot) const { return root_offset(slot + 1) - annex_bytes(); }
  uint64_t page_offset(uint32_t number, uint32_t slot) const {
    return pages_offset + (static_cast<uint64_t>(slot) * pages + number) * kStructBytes;
  }
  uint64_t block_offset(uint32_t physical) const {
    return blocks_offset + static_cast<uint64_t>(physical - 1) * kBlockBytes;
  }
  uint64_t cell_offset(Cell cell) const {
    return block_offset(cell.block) + uint64_t{cell.sector} * kSectorBytes;
  }
};

// The pool has a sixteenth as many pages as the store has blocks (at least 1024, or a quarter of
// the blocks of a small store). `blob_bytes` 0: by size. kNoSpace names the minimum.
Result<Geometry> plan_geometry(uint64_t bytes, uint64_t blob_bytes,
                               uint64_t features = kFeatureMapExtents);
// A grown store keeps the pool and the blocks of its format. Further blocks follow them, and larger
// roots take the end. Its map can always grow. kNoSpace: no block would be gained.
Result<Geometry> plan_grown_geometry(const Geometry& formatted, uint64_t bytes);
Result<Geometry> geometry_of(const Superblock& superblock);

// "PATH: STRUCTURE at offset N is damaged: expected X, found Y; REMEDY"
Error damage(const std::string& path, const std::string& structure, uint64_t offset_bytes,
             const std::string& expected, const std::string& found);
std::string hex(uint64_t value);

// Why a structure is not valid.
struct Flaw {
  std::string expected, found;
  bool none() const { return expected.empty(); }
};

template <class T>
Flaw flaw_of(const T& found, uint64_t magic) {
  if (found.magic != magic) return {"magic " + hex(magic), "magic " + hex(found.magic)};
  if (const uint32_t crc = seal_of(found); crc != found.crc)
    return {"checksum " + hex(crc), "checksum " + hex(found.crc)};
  return {};
}
Flaw flaw_of(const RootHeader& found, const StoreId& store, uint32_t copy);

}  // namespace curve::chunkstore
