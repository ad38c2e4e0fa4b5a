// Blocks and metadata pages of one store: where the sectors of chunks live when they are not in the
// WAL. It knows neither raft nor the WAL. Format: docs/formats/store.md.
//
// A page holds the metadata of 52 consecutive blocks of one chunk of one copyset: physical block or
// none (thin), written-bit and CRC32C per sector, and the log index applied to it. Pages live in
// memory (the map), but their checksums are only cached (checksums.h). A checkpoint writes each
// changed page, or only its changes (delta_log.h). A block with few sectors may be packed
// (cells.h).
//
// Invariants:
//  - R5: the checkpoint root names the version of every page; on open an older slot with a good CRC
//  is damage. Order at a
//    checkpoint: data, pages, root. A freed block is used again only after the checkpoint that
//    freed it is durable and no read (pin) uses it. Reference counts and free space are computed
//    from the maps.
//  - R8: reserve() before acknowledging; what was reserved can always be allocated.
//  - While a checkpoint runs nothing is applied (checkpoint_running()).
// Thread: the loop's. format/open may block; the rest never does.
#pragma once

#include <array>
#include <bit>
#include <compare>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "native/base/buffer.h"
#include "native/base/status.h"
#include "native/base/types.h"
#include "native/io/io.h"

namespace curve::chunkstore {

inline constexpr uint32_t kBlocksPerPage = 52;
inline constexpr uint32_t kPagesPerChunk =
    (kBlocksPerChunk + kBlocksPerPage - 1) / kBlocksPerPage;  // 5

using BlockChecksums = std::array<uint32_t, kSectorsPerBlock>;
using PageChecksums = std::array<BlockChecksums, kBlocksPerPage>;

struct FormatOptions {
  StoreId store;
  StoreId cluster;               // UUID of the cluster
  uint64_t bytes = 0;            // of the data file or device
  uint32_t reserve_percent = 2;  // new allocations stop here (R8)
  uint64_t blob_bytes =
      0;  // most that the blobs of one checkpoint may take; 0: bytes / 128, 1 MiB .. 512 MiB
  bool fixed_map = false;  // the map cannot grow beyond its pool, as in stores of release 0.1.0
  bool zeroed = false;     // write zeros over all of it (slow), so that no first write changes
                           // file-system metadata later
};

inline constexpr int kCellsMax = 4;  // of a packed block

// The place of one sector on the device.
struct Cell {
  uint32_t block = 0;  // 0: none
  uint32_t sector = 0;
  bool operator==(const Cell&) const = default;
};

// Where the sectors of one block are: all in the block `physical`, or each in a cell of its own.
struct Places {
  uint32_t physical = 0;                // of a packed block: that of its first cell
  uint16_t packed = 0;                  // bit per sector that has a cell; 0: the block is whole
  std::array<Cell, kCellsMax> cells{};  // in the order of those bits

  Cell of(uint32_t sector) const {
    if (packed == 0) return {physical, sector};
    return cells[static_cast<size_t>(std::popcount(packed & ((1u << sector) - 1)))];
  }
  // How many sectors of `mask`, from its lowest on, lie side by side on the device.
  uint32_t run_length(uint16_t mask) const;
  bool operator==(const Places&) const = default;
};

// The state of one block as the map says. physical == 0: not mapped, everything reads as zeros.
struct BlockState : Places {
  uint16_t written = 0;  // bit per sector; an unwritten sector reads as zeros
  bool operator==(const BlockState&) const = default;
};

// The sectors of a block that a layer decides, as masks. A hole reads as zeros, like a sector that
// was never written, but it also hides the layers below. No sector is in both masks.
struct Coverage {
  uint16_t data = 0, holes = 0;
  uint16_t all() const { return data | holes; }
};

struct PageId {
  CopysetId copyset = 0;
  ChunkKey chunk;
  uint8_t page = 0;  // in the chunk, < kPagesPerChunk
  auto operator<=>(const PageId&) const = default;
};

// Keeps the checksums of a page in memory, from `done` until its release. It is for the page of
// that id, even if that is dropped or created meanwhile. A lost page has none. -EIO: the device
// cannot read the page's slot, and the store is failed().
struct ChecksumHold : io::Op {
  PageId page;
  bool background = false;  // the checksums do not displace those that clients use
  bool held = false;        // of the store
};

// The checksums of a page's written sectors at the moment of the call. -EAGAIN: a checkpoint has
// replaced the slot before it was read, or the page is lost.
struct ChecksumsOp : io::Op {
  PageId page;
  PageChecksums crcs;
  // of the store:
  std::array<uint16_t, kBlocksPerPage> absent;
  uint32_t number = 0, life = 0, version = 0;
  ChecksumHold hold;
  class ChunkStore* store = nullptr;
};

// A read or a write must stay in place until `done` ran; `done` never runs inside the call. Reads
// may run during a checkpoint, and see a block as it was before or after each write that runs at
// the same time, sector by sector.
//
// Reads sectors [first, first + count) of one block from the device (never from any overlay),
// checked against their CRCs.
struct ReadOp : io::Op {  // result 0, -EILSEQ (a CRC does not match: `bad_sector`), or -errno
  CopysetId copyset = 0;
  ChunkKey chunk;
  uint16_t block = 0;  // in the chunk
  uint8_t first_sector = 0, sectors = 0;
  std::span<std::byte> into;  // sectors * kSectorBytes, 4 KiB-aligned
  uint32_t* crcs =
      nullptr;  // out: CRC per sector (zero sector's CRC for unwritten ones); may be null
  // A mask of the block's sectors that the caller does not need. The device reads them, so that a
  // whole block takes one operation, but they are not verified. Their part of `into` and `crcs` is
  // not touched. A device error in them fails the read.
  uint16_t skipped = 0;
  bool background = false;  // as in ChecksumHold
  uint8_t bad_sector = 0;
  // of the store:
  io::FileOp file_op;
  std::array<iovec, kSectorsPerBlock> iov{};
  base::Buffer discarded;  // receives the skipped sectors
  BlockState seen;
  BlockChecksums expected{};
  uint16_t left = 0;  // sectors that are still to be read
  uint8_t attempts = 0, running = 0;
  bool fetches = false;  // its checksums, beside the data
  ChecksumHold hold;
  class ChunkStore* store = nullptr;
};

// Background apply: puts sectors of one block in their place. Allocates the block if needed (from
// the reservation), or a new one if the present one is shared, in which case the caller must give
// all written sectors. One write per block at a time, and no clear() or map_block() of a block
// while it is being written (R6). -ENOSPC: nothing was changed, the caller had not reserved. Any
// other error: the store is failed(). A chunk may be dropped while a write to it runs: the write
// then ends without effect.
//
// A packed block that outgrows its cells moves to a whole block, and the store carries its other
// sectors along. -EILSEQ: nothing was changed, because the store could not read the sectors in
// `bad`, whose checksums it has put into `crc`. The caller adds them to the write, or to
// `unverified`, and tries again (R11).
struct WriteOp : io::Op {  // result 0 or -errno; the map changes when done
  CopysetId copyset = 0;
  ChunkKey chunk;
  uint16_t block = 0;
  uint16_t mask = 0;  // sectors to write; runs are written with one op each, holes inside may be
                      // filled by the caller
  std::span<const std::byte> from;  // kBlockBytes, 4 KiB-aligned: sector i at i * kSectorBytes
  std::array<uint32_t, kSectorsPerBlock> crc{};
  Index index = 0;          // what the page is complete through from then on; 0: as before
  bool may_pack = false;    // if the block is not mapped yet
  uint16_t unverified = 0;  // sectors that are carried along with their checksums, even if corrupt
  uint16_t damaged = 0;     // in `from`: not written if the map has them with the same checksum
  bool refills = false;  // it has an effect only on a lost page, and any other write has none there
  uint16_t bad = 0;      // out: carried sectors that were corrupt or unreadable
  // of the store:
  std::array<io::FileOp, 8> file_ops;
  std::array<iovec, 8> iov{};
  uint8_t running = 0;
  Places to;
  uint16_t new_cells = 0, carried = 0;  // masks of sectors
  base::Buffer moving;                  // the whole content, while sectors are carried
  bool fresh = false;  // into a new block, as if the present one were shared: reserved before
  uint32_t page = 0, page_life = 0;
  bool in_place = false;
  int32_t error = 0;
  ChecksumHold hold;
  class ChunkStore* store = nullptr;
};

// R11: gives sectors of one block back the content that the map promises. In place: the content has
// the checksum that the map and every checkpoint of it name, so there is no order to keep (R5). A
// sector whose checksum in the map is not the one given was changed meanwhile and is left alone.
// Durable when done. A write to the block that comes meanwhile waits for it. The caller holds the
// page's checksums.
struct RepairOp : io::Op {  // result: 0 (see `mask`), -EAGAIN (the block is being written: look at
                            // it again), or -errno of the device (failed())
  CopysetId copyset = 0;
  ChunkKey chunk;
  uint16_t block = 0;
  uint16_t mask = 0;                // in: sectors; out: those that were written
  std::span<const std::byte> from;  // kBlockBytes, 4 KiB-aligned: sector i at i * kSectorBytes
  std::array<uint32_t, kSectorsPerBlock> crc{};
  // of the store:
  std::array<io::FileOp, 8> file_ops;
  std::array<iovec, 8> iov{};
  uint8_t running = 0;
  Places to;
  int32_t error = 0;
  class ChunkStore* store = nullptr;
};

struct CheckPageOp : io::Op {  // result: 0, -EILSEQ (damaged), -ENOENT (not written yet, or being
                               // written), or -errno
  PageId id;
  // of the store:
  io::FileOp file_op;
  iovec iov{};
  base::Buffer buffer;
  uint32_t number = 0, crc = 0;
  uint64_t version = 0, offset_bytes = 0;
  ChecksumHold hold;
  class ChunkStore* store = nullptr;
};

struct CheckRootsOp : io::Op {  // result: 0, -EILSEQ (the durable root is damaged), -ENOENT (a
                                // checkpoint made another one meanwhile), or -errno (failed())
  // of the store:
  io::FileOp file_op;
  iovec iov{};
  base::Buffer buffer;
  int superblock = 0;  // the copy that is read
  uint64_t version = 0, body_left = 0;
  uint32_t body_crc = 0, crc = 0;
  class ChunkStore* store = nullptr;
};

// Reads or durably writes whole sectors of the annex (annex.cc). The result is 0, -EINVAL (out of
// range), -ENOSPC (a root needs the annex), -EAGAIN (try again shortly), or the device's error.
struct AnnexOp : io::Op {
  bool is_write = false;
  uint32_t slot = 0;  // 0, 1
  uint64_t offset_bytes = 0;
  std::span<std::byte> bytes;  // 4 KiB-aligned
  // of the store:
  io::FileOp file_op;
  iovec iov{};
  class ChunkStore* store = nullptr;
};

// Reads both copies of one segment of the delta log. The result is 0, -EILSEQ (the next checkpoint
// replaces the segment), or -ENOENT (no segment is left).
struct CheckLogOp : io::Op {
  uint64_t next = 0, end = 0;  // serials of segments; the caller sets both to 0 to begin a pass
  // of the store:
  io::FileOp file_op;
  iovec iov{};
  base::Buffer buffer;
  uint32_t copy = 0, crc = 0;
  class ChunkStore* store = nullptr;
};

struct DeltaLogOptions {
  uint32_t pages_min = 32;         // a checkpoint with fewer changed pages writes them whole
  uint64_t bytes_min = 256 << 10;  // the log may reach this size, however small the map is
};

struct GroupBlob {  // owner's state of one copyset in the checkpoint root
  CopysetId copyset = 0;
  std::vector<std::byte> bytes;
  bool pages_lost = false;  // open() misses pages of the copyset, and cannot tell which
};

struct Usage {
  uint64_t checkpoint_bytes = 0;  // that the last one wrote whatever had changed
  uint64_t blocks_total = 0, blocks_free = 0, blocks_reserved = 0;  // free: usable now
  uint64_t pages_total = 0, pages_free = 0, pages_reserved = 0;
  uint64_t pages_max = 0;    // with all the extents that the map may have
  uint64_t pages_empty = 0;  // without a mapped block or a hole; see forget_empty_pages
  bool fixed_map = false;    // otherwise pages_total grows as long as there are free blocks
  // total = free + pending_free + mapped + taken + of_map
  uint64_t blocks_mapped = 0, blocks_taken = 0, blocks_of_map = 0;
  uint64_t blob_bytes = 0,
           blob_bytes_max = 0;       // of the last checkpoint (heads of 16 bytes included); of any
  uint64_t memory_bytes = 0;         // of the map
  uint64_t blocks_pending_free = 0;  // wait for a checkpoint, a reader or a discard
  uint64_t pages_pending_free = 0;   // wait for a checkpoint
  uint64_t read_errors = 0, crc_errors = 0;
  uint64_t map_written_bytes = 0;  // by all checkpoints since the start: pages, deltas and roots
  uint64_t map_read_bytes = 0;     // slots, since the start has ended
  uint64_t log_bytes = 0;          // in one copy of the delta log
  uint64_t cache_bytes = 0;        // of checksums
  uint64_t checksum_hits = 0, checksum_misses = 0;  // of reads
};

// A store grows while it is opened. Where it cannot, it opens at its old size.
struct Growth {
  uint64_t bytes = 0;  // 0: all of the device. A file that is larger is used whole
  // Older programs refuse a grown store, so its owner must agree. Null: it does not grow.
  std::function<Outcome(std::span<const GroupBlob>)> permit;
};

struct ChecksumOptions {
  uint64_t cache_bytes = uint64_t{1} << 30;  // 0: no limit
  bool full_copy = false;  // for tests: check() fails if any checksum has differed
  // The copysets for which set_alone() holds from the start.
  std::function<std::vector<CopysetId>(std::span<const GroupBlob>)> alone = {};
};

class ChunkStore {
 public:
  // Where no complete store is (else kExists). The superblocks come last and make it one.
  static Outcome format(io::Loop& loop, const std::string& path, const FormatOptions& options);
  // kExists if a complete store is at `path`, kLocked if somebody has it open; nothing is changed.
  static Outcome check_free(io::Loop& loop, const std::string& path);
  // Whether a complete store is at `path`; not one whose formatting was cut off. Takes no lock.
  static Result<bool> exists(io::Loop& loop, const std::string& path);
  // Ends the store at `path`, if there is one: durably no superblock any more.
  static Outcome erase(io::Loop& loop, const std::string& path);
  // Reads superblock, root and every page; refuses damage with a sentence that says which structure
  // at which offset, what was expected and found, and what to do. A page that is damaged becomes
  // one of lost_pages(). If its id is unknown, what it mapped reads as unwritten, so its copyset
  // (group_blobs()) may not be used before a backfill (R5, R10). kLocked when another process has
  // it.
  // `read_only`: for inspection; changes nothing, and nothing but the map may be asked.
  static Result<std::unique_ptr<ChunkStore>> open(io::Loop& loop, base::BufferPool& pool,
                                                  const std::string& path, bool read_only = false,
                                                  const Growth& growth = {},
                                                  const ChecksumOptions& checksums = {});
  const std::string& growth_obstacle() const;  // why it has not grown as asked; else empty
  ~ChunkStore();

  const StoreId& store_id() const;
  const StoreId& cluster_id() const;
  bool direct_io() const;  // O_DIRECT; false where the file system refuses it
  io::IoPath io_path() const;
  // Raised durably by open() (R9). 1 at the first start after format.
  Incarnation incarnation() const;
  std::span<const GroupBlob> group_blobs() const;  // of the last checkpoint; empty at first
  uint64_t checkpoint_version() const;
  uint32_t pages_lost() const;  // named by the root, damaged at open()
  // From now on the store may keep a delta log and pack blocks. Programs before 0.3.0 cannot open
  // it then. Every start begins without.
  void use_compact_formats(const DeltaLogOptions& options);
  bool packs() const;

  BlockState block_state(CopysetId copyset, const ChunkKey& chunk,
                         uint16_t block) const;  // of the map
  bool is_mapped(CopysetId copyset, const ChunkKey& chunk, uint16_t block) const;
  // The sectors of the block that are in cells. A write to any other needs a reservation (R8),
  // unless the result is 0.
  uint16_t packed_sectors(CopysetId copyset, const ChunkKey& chunk, uint16_t block) const;
  // Prefetches the block's entry of the map.
  void prefetch(CopysetId copyset, const ChunkKey& chunk, uint16_t block) const;
  void prefetch(std::span<const PageId> pages) const;  // all at once, without their entries
  Coverage coverage(CopysetId copyset, const ChunkKey& chunk, uint16_t block) const;
  Index page_index(const PageId& id) const;  // applied through; 0 when there is no such page
  // Of a written sector of the chunk. Empty: it is not in memory, which a hold prevents.
  std::optional<uint32_t> checksum(CopysetId copyset, const ChunkKey& chunk, uint32_t sector) const;
  // For checkers. It needs ChecksumOptions::full_copy, or a cache that has everything.
  uint32_t checksum_for_checks(CopysetId copyset, const ChunkKey& chunk, uint32_t sector) const;
  // Both return true if they need no I/O. `done` does not run then.
  [[nodiscard]] bool hold_checksums(ChecksumHold* hold);
  [[nodiscard]] bool read_checksums(ChecksumsOp* op);
  void release_checksums(ChecksumHold* hold);  // also after an error; nothing if it is not held
  // No peer could replace a page of this copyset, so its checksums are never dropped.
  void set_alone(CopysetId copyset, bool alone);
  // So many checksums are in no checkpoint that they take a good part of the cache's size.
  bool needs_checkpoint() const;
  void read(ReadOp* op);
  void write(WriteOp* op);
  void repair(RepairOp* op);

  // Large writes (R4): takes a block out of the free space, to be mapped by map_block or given back
  // by drop_block. 0: no space. None of it was reserved before.
  uint32_t take_block(bool into_reserve = false);
  // Never mapped: free at once. No operation on it may be in flight, except those that pinned it.
  void drop_block(uint32_t physical);
  void write_block(io::FileOp* op,
                   uint32_t physical);  // op->iov: up to kBlockBytes; op->offset_bytes (in: within
                                        // the block) is adjusted; op->durable as set
  // The same for reading: of a block that is taken or pinned, unchecked.
  void read_block(io::FileOp* op, uint32_t physical);
  uint64_t offset_bytes(Cell cell) const;
  // Start-up; may block. 0 or -errno.
  int read_block_sync(uint32_t physical, std::span<std::byte> into);
  int sync_sync();
  // Replaces the whole block's mapping by `physical` (taken), all sectors written with these CRCs.
  // The old one is freed. False: there is no page for it, and the owner had none reserved.
  [[nodiscard]] bool map_block(CopysetId copyset, const ChunkKey& chunk, uint16_t block,
                               uint32_t physical, std::span<const uint32_t, kSectorsPerBlock> crcs,
                               Index index);
  // Recovery: the block `physical` is held by a retained log record (must be free): marks it taken.
  // False: in use (damage).
  bool retake_block(uint32_t physical);
  // R5: while a retained log record names the block (mapped, taken or freed meanwhile), or a read
  // of the owner's own uses it, it is pinned and is not used again. Counted. Pins
  // are in memory only: after a restart retake or pin again.
  // False: the block is free, or no block of this store: what named it is stale or damaged.
  [[nodiscard]] bool pin_block(uint32_t physical);
  void unpin_block(uint32_t physical);
  // The log no longer names a block that was taken and pinned for it: unpinned, and given back if
  // it was never mapped.
  void release_block(uint32_t physical);
  bool is_taken(uint32_t physical) const;  // by the owner, and in no map yet

  // Clears the written bits and the holes of `mask`; a block with no written sector is unmapped.
  void clear(CopysetId copyset, const ChunkKey& chunk, uint16_t block, uint16_t mask, Index index);
  // Like clear(), but the sectors become holes. False: there is no page for them, and the owner had
  // none reserved.
  [[nodiscard]] bool punch(CopysetId copyset, const ChunkKey& chunk, uint16_t block, uint16_t mask,
                           Index index);
  void drop_chunk(CopysetId copyset, const ChunkKey& chunk);
  // Both return how many pages they dropped; fewer than `pages_max`: none is left. (A volume may
  // have very many, and the loop waits.)
  uint32_t drop_volume(CopysetId copyset, VolumeId volume, uint32_t pages_max = UINT32_MAX);
  uint32_t drop_copyset(CopysetId copyset, uint32_t pages_max = UINT32_MAX);

  // R8. Whether a write to this block may need new space is decided here: mapped and not shared
  // needs none. `blocks_needed` new blocks and `pages_needed` pages are set aside until unreserve.
  // False: no space (kNoSpace).
  bool reserve(uint32_t blocks, uint32_t pages, bool into_reserve = false);
  void unreserve(uint32_t blocks, uint32_t pages);
  // Likewise for the cells of all reserved blocks that may be packed, which are `packable` in all.
  // After false, too, the caller has to unreserve what it does not need.
  bool reserve_cells(uint64_t packable, bool into_reserve);
  void unreserve_cells_beyond(uint64_t packable);
  uint64_t blocks_total() const;
  uint64_t blocks_mapped() const;     // of the device, with those that hold cells
  uint64_t blocks_with_data() const;  // of chunks; more than the former if some are packed
  uint32_t blocks_available() const;  // so many more may be reserved, each with a page of its own
  uint32_t blocks_kept() const;       // the reserve, likewise
  // The most that blocks_available() can be after a flush that unmaps `freed` blocks, and returns
  // all reservations but those for `held_blocks` and `held_pages`.
  uint32_t blocks_available_after_flush(uint64_t held_blocks, uint64_t held_pages,
                                        uint64_t freed) const;
  uint64_t blocks_loose() const;  // free, neither set aside nor kept; whatever there is of pages
  bool has_page(const PageId& id) const;

  // R25. A lost page covers all its sectors, has no places for them, and fails their reads. Writes
  // and discards only raise its index. It stays lost across restarts until its owner refills it.
  const std::set<PageId>& lost_pages() const;
  bool is_lost(const PageId& id) const;
  bool has_lost_pages(CopysetId copyset) const;
  // These three are not for the time of a checkpoint. The first frees all that the page holds,
  // before the writes that refill it. False: a write to the page still runs.
  [[nodiscard]] bool begin_refill(const PageId& id);
  void end_refill(const PageId& id, std::span<const uint16_t, kBlocksPerPage> holes, Index index);
  void drop_lost_pages(CopysetId copyset);

  // Scrub: reads a page as the durable root names it. One that is damaged is written again by the
  // next checkpoint, or is lost if its checksums are not in memory.
  void check_page(CheckPageOp* op);
  // Scrub: reads both superblocks, which are written anew where they are damaged, and the durable
  // root, for which another checkpoint is needed then.
  void check_roots(CheckRootsOp* op);
  void check_log(CheckLogOp* op);

  uint64_t annex_bytes() const;  // of each slot
  void access_annex(AnnexOp* op);
  bool annex_running() const;

  // Iteration in order (copyset, volume, chunk, page), for sync, scrub, block status. Stable
  // against changes between calls.
  std::optional<PageId> next_page(CopysetId copyset, const PageId& after)
      const;  // after {copyset, {}, 0} with page 255 of volume 0: first
  // Both count 16 cells as one block.
  uint64_t mapped_blocks(CopysetId copyset, VolumeId volume) const;
  uint64_t mapped_blocks(CopysetId copyset) const;
  uint64_t pages_of(CopysetId copyset) const;
  bool has_pages(CopysetId copyset, VolumeId volume) const;
  // Of one page: bit k is set when its block k is mapped.
  uint64_t mapped_in_page(const PageId& id) const;
  uint64_t packed_in_page(const PageId& id) const;
  uint64_t covered_in_page(const PageId& id) const;  // likewise: mapped, or with a hole
  // A page whose last block was unmapped by clear() stays, because its index tells replay and sync
  // (R10) that something was unmapped. This forgets those that `goes` names by their index; whoever
  // is behind that must be synced whole from then on. It looks at `pages_max` of them, in order of
  // their place from `from` on, and returns where to go on; 0: that was all.
  uint32_t forget_empty_pages(uint32_t from, uint32_t pages_max,
                              const std::function<bool(const PageId&, Index)>& goes);

  // Makes everything applied so far durable: data sync, dirty pages, root (with the blobs), each
  // made durable in order. op->result 0 or -errno (out of service then: failed()). What was freed
  // before it began is free when it is done. One at a time; it waits for writes that run. `blobs`
  // is moved in. -ENOSPC: the blobs are larger than usage().blob_bytes_max; nothing was written,
  // the store goes on, and a warning was logged since the half of it. The last checkpoint stays the
  // valid one until `done`.
  void checkpoint(io::Op* op, std::vector<GroupBlob> blobs);
  bool checkpoint_running() const;
  double checkpoint_progress() const;  // the share of its pages that it has begun to write
  // Sectors that the last checkpoint wrote and read for each changed page, at most 1 of each.
  double sectors_per_dirty_page() const;
  uint64_t dirty_pages() const;
  // From the next checkpoint on, free blocks are discarded on the device (trimmer.h), or else
  // written once in the file (prewriter.h). Both pause while `is_busy` says that clients use the
  // store. The store may be destroyed only while it holds no free blocks for them.
  void start_trimming(std::function<bool()> is_busy);
  void start_prewriting(std::function<bool()> is_busy);  // may block
  void leave_free_blocks_alone();
  bool holds_free_blocks() const;
  Usage usage() const;
  io::Silence silence() const;                          // of its file
  io::Work work() const;                                // likewise
  void read_anywhere(io::FileOp* op, uint64_t random);  // one sector, to time the device
  // A write or sync of the device failed (never retried), or it cannot read a slot: no checkpoint
  // any more.
  bool failed() const;
  bool has_lost_a_slot() const;
  // Compares maps, reference counts and free space, block by block. Slow: tests and simulation.
  Outcome check() const;

  struct State;  // the inside: store_state.h

 private:
  std::unique_ptr<State> state_;
  explicit ChunkStore(std::unique_ptr<State> state);
};

}  // namespace curve::chunkstore
