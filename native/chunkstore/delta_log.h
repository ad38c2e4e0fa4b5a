// DeltaLog lets a checkpoint write what changed in a page instead of the whole page. On a large
// store, nearly every random write changes a page of its own, and a delta takes 32 bytes instead of
// 4096. Format: docs/formats/store.md. A start applies the deltas with DeltaReplay.
//
// A page with deltas is stale: its slot is behind its content. A sweep goes round the page numbers
// and has stale pages written whole, once for each eighth of the map's size that is appended. The
// oldest segments are then no longer needed, which keeps the log near that size.
//
// Invariants:
//  - R5: a segment stays while any stale page needs it, and its blocks are freed like those of
//  data.
//  - R5: a checkpoint begins a new sector, so no sector that a durable root names is written again.
//  - R8: the log takes no block that is reserved or kept. In a nearly full store, checkpoints write
//    whole pages, and the sweep hurries to give the log's blocks back.
// It does no I/O. Thread: the loop's.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "native/chunkstore/block_space.h"
#include "native/chunkstore/page_map.h"

namespace curve::chunkstore {

class DeltaLog {
 public:
  // New sectors of one segment.
  struct Piece {
    base::Buffer buffer;
    uint32_t sectors = 0;
    std::array<Cell, 2> places;  // of its first sector, in each copy
  };

  DeltaLog() = default;
  DeltaLog(const Geometry& geometry, PageMap& map, BlockSpace& space, base::BufferPool& pool)
      : map_(&map), space_(&space), pool_(&pool), stale_(geometry.pages_max()) {}
  void enable(const DeltaLogOptions& options) { options_ = options; }

  // A checkpoint calls these in order. Its root has space for `segments_max` segments. False: the
  // log has nothing to do with this checkpoint.
  bool begin(uint64_t version, uint64_t dirty_pages, size_t segments_max);
  // A stale page that this checkpoint has to write whole, or PageMap::kNone.
  uint32_t next_swept();
  // For each dirty page. False: the checkpoint has to write the page whole.
  bool append(uint32_t number);
  void end();
  std::span<const Piece> pieces() const { return pieces_; }
  void pieces_written() { pieces_.clear(); }

  // The page is dropped or written whole, so it needs its deltas no longer.
  void forget(uint32_t number);

  // Segments have serials, which stay the same while older segments go.
  uint64_t first_serial() const { return first_serial_; }
  const LogSegment* find(uint64_t serial) const;  // null: it has gone
  // The next checkpoint writes the pages that may need the segment, and gives it up.
  void mark_damaged(uint64_t serial) { damaged_.push_back(serial); }

  // At start-up, in the order of the root. False: the segment's blocks do not exist or are in use.
  bool load(const LogSegment& segment);
  void load_sweep_page(uint32_t number) { sweep_page_ = number; }
  void mark_stale(uint32_t number, uint64_t serial);

  std::span<const LogSegment> table() const { return table_; }
  uint32_t sweep_page() const { return sweep_page_; }
  uint64_t blocks() const { return blocks_; }
  uint64_t bytes() const { return sectors_ * kSectorBytes; }

 private:
  uint64_t bytes_wanted() const;
  bool has_space() const;
  void give_up_damaged();
  void give_up(LogSegment& segment);
  uint32_t next_in_round();
  bool add_segment();
  bool add_sector();
  void seal_sector();

  PageMap* map_ = nullptr;
  BlockSpace* space_ = nullptr;
  base::BufferPool* pool_ = nullptr;
  std::optional<DeltaLogOptions> options_;

  std::vector<LogSegment> table_;
  std::vector<uint32_t> needed_by_;  // of each segment: the stale pages whose oldest delta it has
  uint64_t first_serial_ = 0, blocks_ = 0, sectors_ = 0;
  std::vector<uint64_t> damaged_;
  BitTree stale_;  // page numbers
  uint32_t sweep_page_ = 0;
  double rounds_owed_ = 0;  // by the sweep, for what was appended

  // Of the running checkpoint.
  uint64_t version_ = 0;
  size_t segments_max_ = 0;
  bool appends_ = false;
  uint64_t rewrite_from_ = 0, rewrite_end_ = 0;  // page numbers, apart from the sweep
  uint64_t numbers_left_ = 0, pages_left_ = 0;   // the sweep goes on until both are used up
  std::vector<Piece> pieces_;
  std::byte* sector_ = nullptr;  // that is being filled
  uint32_t sector_end_ = 0;
};

}  // namespace curve::chunkstore
