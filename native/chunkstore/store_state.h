// The inside of ChunkStore, shared by chunkstore.cc (map), block_io.cc, checkpoint.cc and
// open.cc. Not for other directories. Thread: the loop's.
#pragma once

#include <array>
#include <memory>
#include <string>
#include <vector>

#include "native/base/list.h"
#include "native/chunkstore/block_space.h"
#include "native/chunkstore/cells.h"
#include "native/chunkstore/checksums.h"
#include "native/chunkstore/chunkstore.h"
#include "native/chunkstore/delta_log.h"
#include "native/chunkstore/delta_replay.h"
#include "native/chunkstore/layout.h"
#include "native/chunkstore/map_extents.h"
#include "native/chunkstore/page_map.h"
#include "native/chunkstore/prewriter.h"
#include "native/chunkstore/trimmer.h"

namespace curve::chunkstore {

// The block of a chunk that an operation is about.
struct BlockId {
  CopysetId copyset = 0;
  ChunkKey chunk;
  uint16_t block = 0;
  bool operator==(const BlockId&) const = default;
};
template <class Op>
BlockId block_of(const Op& op) {
  return {op.copyset, op.chunk, op.block};
}

inline constexpr uint32_t kSlotReadAttempts = 3;

// The read of a page's slot, which all holds of that page share.
struct SlotFetch : base::ListHook {
  ChunkStore::State* state = nullptr;
  uint32_t number = 0, life = 0, attempts = 0;
  PageName name;
  bool for_client = false;
  base::List<ChecksumHold> holds;
  base::Buffer buffer;
  iovec iov{};
  io::FileOp op;
};

// A checkpoint in progress. Phases in order; see checkpoint.cc.
struct Checkpoint {
  enum class Phase : uint8_t { kIdle, kDrain, kPlan, kStream, kFlush, kRoot, kFree };
  static constexpr uint32_t kWritersMax = 32;
  static constexpr uint32_t kWriterBytes = 64 * 1024;  // 16 adjacent page slots
  struct Writer {
    io::FileOp op;
    iovec iov{};
    base::Buffer buffer;
    bool busy = false;
    uint32_t first_page = 0, pages = 0, slot = 0;  // the run of pages that it writes, if any
    uint32_t unread = 0;  // bit per page of the run: its old slot is needed
    uint32_t attempts = 0;
  };
  Phase phase = Phase::kIdle;
  io::Op* op = nullptr;
  std::vector<GroupBlob> blobs;
  std::vector<BlobHead> heads;  // at first of the root that open() found
  uint64_t blob_bytes = 0;
  uint64_t body_bytes = 0, body_at = 0;
  uint32_t body_crc = 0;
  uint32_t pages = 0;                 // names in the body
  std::span<const uint32_t> extents;  // their blocks, as the body has them
  uint32_t pass = 0;                  // slot whose pages are being written; 2: pages are done
  uint64_t next_page = 0;
  uint64_t pages_changed = 0, pages_to_write = 0, pages_read = 0;
  uint32_t reading = 0;   // writers that wait for old slots
  size_t log_writes = 0;  // that have begun; two for each piece of the delta log
  size_t piece =
      0;  // of the body: 0 names, 1 extents, 2 segments, then head and bytes of each blob
  size_t piece_at = 0;
  uint32_t running = 0;
  int32_t error = 0;
  std::array<Writer, kWritersMax> writers;
  io::FileOp file_op;  // sync, root header
  iovec iov{};
  base::Buffer header;
  io::Timer step_timer;
};

struct FoundRoot {
  RootHeader header{};
  bool valid = false;
  uint64_t copies[2] = {0, 0};  // version of each copy, 0: bad
  std::string expected, found;  // of the first copy, when it is bad
};

struct ChunkStore::State {
  State(io::Loop& loop_in, base::BufferPool& pool_in) : loop(loop_in), pool(pool_in) {}
  ~State();

  io::Loop& loop;
  base::BufferPool& pool;
  std::string path;
  ChunkStore* store = nullptr;
  io::File file;
  Superblock superblock{};
  int superblock_first = 0;  // the copy to write first: not the one that was read
  Geometry geometry;
  PageMap map;
  Checksums checksums{map};
  ChecksumCache cache{map};
  std::vector<std::unique_ptr<SlotFetch>> all_fetches;
  base::List<SlotFetch> fetches, idle_fetches;
  uint64_t map_read_bytes = 0, checksum_hits = 0, checksum_misses = 0;
  BlockSpace space;
  CellSpace cells;
  MapExtents extents;
  DeltaLog log;
  std::unique_ptr<DeltaReplay> replay;  // only while the store is opened
  bool compact = false;                 // see use_compact_formats()
  double sectors_per_dirty_page = 1;
  uint64_t map_written_bytes = 0;
  Trimmer trimmer{loop, file, path, geometry, space};
  Prewriter prewriter{loop, file, pool, path, geometry, space};
  ZeroedArray<PageName>
      names;      // of the durable root; while a checkpoint runs: of the one in the making
  BitTree dirty;  // page numbers
  uint64_t dirty_count = 0;
  uint64_t pages_reserved = 0, pages_kept = 0;
  uint64_t version = 0;    // of the durable root
  uint32_t root_slot = 0;  // where it is
  uint64_t root_body_bytes = 0;
  uint32_t annex_ops = 0;  // in flight
  std::vector<GroupBlob> blobs;
  uint64_t blob_bytes = 0;
  bool blobs_large = false;  // and that was logged
  Checkpoint checkpoint;
  bool failed = false, has_lost_a_slot = false, read_only = false;
  std::string growth_obstacle;
  uint32_t pages_lost = 0;  // by open()
  std::set<PageId> lost;
  std::optional<IdParity> root_ids;  // these two only while the store is opened
  std::vector<uint32_t> bad_numbers;
  uint64_t read_errors = 0, crc_errors = 0;
  uint32_t writes_running = 0;
  base::List<WriteOp> writes;          // in flight; looked through only after a CRC mismatch
  base::List<ReadOp> waiting_reads;    // for a write to their block to end
  base::List<RepairOp> repairs;        // in flight
  base::List<WriteOp> waiting_writes;  // for a repair of their block to end; count as running
  base::List<io::Op> ready;            // done without I/O; completed by the timer
  io::Timer ready_timer;

  // chunkstore.cc
  void complete_later(io::Op* op, int32_t result);
  static void on_ready(io::Timer* timer);
  Page* find_page(const PageId& id);
  static BlockState state_of(const Page* page, uint32_t slot);
  void put_cells(Page& page, uint32_t slot, const Places& places);
  void mark_dirty(uint32_t number);
  void mark_changed(uint32_t number, uint32_t slot);
  void mark_whole(uint32_t number);
  void mark_clean(uint32_t number);
  void pin(const Places& places);
  void unpin(const Places& places);
  void start_read(ReadOp* op);
  void read_run(ReadOp* op);
  static void on_read(io::Op* file_op);
  void end_read(ReadOp* op);
  bool expect_current(ReadOp* op, BlockChecksums& out);
  void finish_read(ReadOp* op, int32_t result);
  bool check_read(ReadOp* op);
  bool retry_read(ReadOp* op);
  uint32_t choose_block(const Page& page, uint16_t block);
  void start_write(WriteOp* op);
  bool awaits_checksums(WriteOp* op, uint16_t mask, BlockChecksums& out);
  static void on_write_may_start(io::Op* hold);
  static void on_write(io::Op* file_op);
  void finish_write(WriteOp* op);
  template <class Op>
  void write_runs(Op* op, uint16_t mask, const std::byte* from, void (*done)(io::Op*),
                  bool durable);
  void map_written(const WriteOp& op);
  void restart_reads(const BlockId& block);
  uint32_t page_for(const PageId& id);
  static void set_index(Page& page, Index index);
  void release_places(Page& page, uint32_t slot);
  Entry& remap(Page& page, uint32_t slot, uint32_t physical);
  void empty_page(Page& page);
  void drop_page(uint32_t number);
  uint32_t drop_range(const PageId& from, const PageId& to, uint32_t pages_max);
  Outcome check_cells(std::vector<uint32_t>& counted) const;

  // packed_writes.cc
  bool packs_more() const;
  bool choose_cells(WriteOp* op, const Places& before);
  void release_cells(const Places& places, uint16_t mask);
  void read_carried(WriteOp* op, const Places& from, const BlockChecksums& crcs);
  static void on_carried_read(io::Op* file_op);

  // repair.cc
  bool repairing(const BlockId& block);
  static void on_repair(io::Op* file_op);
  void finish_repair(RepairOp* op);

  // annex.cc
  int32_t annex_obstacle() const;
  static void on_annex(io::Op* file_op);

  // slot_fetch.cc
  SlotFetch& fetch_of(Page& page);
  void read_slot(SlotFetch& fetch);
  static bool is_named(const PageName& name, const PageSlot& slot);
  static void on_slot_read(io::Op* file_op);
  void lose_slot(uint32_t number, int32_t result);
  void end_fetch(SlotFetch& fetch, int32_t result);
  static void on_checksums_held(io::Op* hold);

  // lost_pages.cc
  void mark_lost(uint32_t number);
  void identify_bad_pages();
  bool skips_change(uint32_t number, Index index);

  // metadata_check.cc
  static void on_check_page(io::Op* file_op);
  void read_part(CheckRootsOp* op, uint64_t offset, size_t bytes, void (*done)(io::Op*));
  void check_superblock(CheckRootsOp* op);
  static void on_check_superblock(io::Op* file_op);
  static void on_superblock_written(io::Op* file_op);
  bool root_stands(CheckRootsOp* op);
  static void on_check_root(io::Op* file_op);
  void check_body(CheckRootsOp* op, uint64_t offset);
  static void on_check_body(io::Op* file_op);
  void damaged_root(CheckRootsOp* op);
  void end_check(CheckRootsOp* op, int32_t result);
  void read_log_copy(CheckLogOp* op);
  static void on_check_log(io::Op* file_op);

  // checkpoint.cc
  void begin_checkpoint(io::Op* op, std::vector<GroupBlob> blobs_in);
  void start_plan();
  void plan();
  void start_stream();
  void fill_writers();
  bool fill_writer(Checkpoint::Writer& writer);
  void submit(Checkpoint::Writer& writer, size_t bytes, uint64_t offset_bytes);
  bool fill_log_writer(Checkpoint::Writer& writer);
  bool fill_page_writer(Checkpoint::Writer& writer);
  bool fill_body_writer(Checkpoint::Writer& writer);
  Checkpoint::Writer& writer_of(const io::Op* file_op);
  void read_old_slots(Checkpoint::Writer& writer);
  static void on_old_slots_read(io::Op* file_op);
  void write_pages(Checkpoint::Writer& writer);
  void end_writer(Checkpoint::Writer& writer, int32_t result);
  void serialize_page(uint32_t number, uint32_t slot, PageSlot& out);
  static void on_checkpoint_write(io::Op* file_op);
  static void on_checkpoint_step(io::Op* file_op);
  void flush();
  void write_root();
  void finish_checkpoint();
  void free_blocks();
  void end_checkpoint();

  // open.cc
  Outcome read_superblock();
  Outcome check_superblock(uint64_t offset);
  Outcome read_root();
  Outcome read_root_slot(uint32_t slot, FoundRoot& out);
  Outcome read_root_body(const RootHeader& header, uint64_t offset);
  Outcome heal_root(const FoundRoot& root, uint64_t offset);
  Outcome read_log();
  Outcome read_pages();
  Outcome read_extents();
  Outcome read_pages_singly(uint32_t from, uint32_t to, uint32_t slot);
  void lose_page(uint32_t number, const Error& error);
  Outcome load_page(uint32_t number, PageSlot& found);
  Flaw load_block(Page& page, uint32_t slot, const PageSlot& found);
  Outcome start_incarnation();

  // grow.cc
  Result<bool> grow(const Growth& growth);  // true: the store must be opened anew
  Outcome prepare_growth(const Superblock& grown, const Geometry& to);
  Outcome copy_root(const Geometry& to);
  void copy_annex(const Geometry& to, uint32_t slot);
};

// Writes the sectors of `mask` to op->to, with one operation for each run.
template <class Op>
void ChunkStore::State::write_runs(Op* op, uint16_t mask, const std::byte* from,
                                   void (*done)(io::Op*), bool durable) {
  for (op->running = 0; mask != 0; ++op->running) {
    const auto sector = static_cast<uint32_t>(std::countr_zero(mask));
    const uint32_t count = op->to.run_length(mask);
    mask &= ~(((1u << count) - 1) << sector);
    op->iov[op->running] = {const_cast<std::byte*>(from) + size_t{sector} * kSectorBytes,
                            size_t{count} * kSectorBytes};
    io::FileOp& file_op = op->file_ops[op->running];
    file_op.done = done;
    file_op.owner = op;
    file_op.offset_bytes = geometry.cell_offset(op->to.of(sector));
    file_op.iov = {&op->iov[op->running], 1};
    file_op.durable = durable;
    file.write(&file_op);
  }
}

inline PageId page_id(CopysetId copyset, const ChunkKey& chunk, uint16_t block) {
  return {copyset, chunk, static_cast<uint8_t>(block / kBlocksPerPage)};
}

}  // namespace curve::chunkstore
