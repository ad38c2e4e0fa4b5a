// SectorReader reads the applied state of a copyset from wherever each sector is: memory, the WAL,
// the blocks of a direct write, or the chunk store. Client reads, sector merges, backfill and
// repair all read through it. It knows nothing of leases or fences.
//
// Invariants: every sector that comes from a device is verified against its checksum (R11). A read
// of a view starts again for the sectors that have moved to another layer meanwhile (R15).
// It does not allocate once its pool of pieces has grown.
//
// Below snapshots, a range is a patchwork of layers. To keep the disk requests few, the layer with
// most sectors of a block is read in one piece that skips the others, and each layer's pieces are
// issued in order, so that the kernel joins neighbours. The device thus reads at most twice the
// blocks' size. A skipped sector is never returned, and an error in one does not fail the read.
#pragma once

#include <algorithm>
#include <memory>
#include <span>
#include <vector>

#include "native/copyset/sectors/direct_writes.h"
#include "native/copyset/state/copyset.h"
#include "native/copyset/state/store.h"

namespace curve::copyset {

struct ReadPiece;

// Gets the content of a piece from elsewhere when this store cannot read it.
class PieceRepairer {
 public:
  // Must end with SectorReader::end_piece(), now or later.
  virtual void repair_piece(ReadPiece* piece) = 0;
  // The sectors of a block that nobody has supplied, and that it asks for again by itself.
  virtual uint16_t given_up(CopysetId copyset, const ChunkKey& chunk, uint32_t block) const = 0;

 protected:
  ~PieceRepairer() = default;
};

// One read of sectors of one chunk. The caller owns it and fills in the first group of fields.
struct SectorRead : base::ListHook {
  Copyset* copyset = nullptr;
  ChunkKey chunk;
  bool of_view = false;               // `chunk` names a volume or a snapshot, and not one layer
  base::Buffer buffer;                // a row of slots of one sector each
  PieceRepairer* repairer = nullptr;  // null: unreadable pieces are only noted in `bad_slots`
  bool blocks_writes = false;         // writes wait for this read, so a repair gets little time
  bool background = false;            // as in chunkstore::ReadOp
  void (*done)(SectorRead* read) = nullptr;
  void* owner = nullptr;

  std::vector<uint32_t> crcs;  // by slot
  Code code = Code::kOk;       // kBusy: no peer had a corrupt sector; kNoCopyset: replica removed
  bool lost = false;           // with kBusy: no replica has it, so a retry will not help (R11)
  uint16_t bad_slots = 0;      // the first slot of each unreadable piece
  uint32_t pieces_left = 0;

  std::byte* slot(uint32_t number) { return buffer.data() + number * size_t{kSectorBytes}; }
};

// A run of sectors that takes one device operation.
struct ReadPiece {
  enum class From : uint8_t { kStore, kWal, kPayloadBlock };
  class SectorReader* reader = nullptr;
  SectorRead* read = nullptr;
  ChunkKey chunk;            // of the layer that has the sectors
  uint64_t layer_moves = 0;  // of the copyset, when the piece began
  uint32_t slot = 0, sectors = 0;
  uint32_t sector = 0;        // the first one, in the chunk
  uint32_t repairs_left = 0;  // for the repairer's use
  uint16_t skipped = 0;       // as in chunkstore::ReadOp. The repairer gets no piece that skips
  From from = From::kStore;
  chunkstore::ReadOp store_op;
  wal::ReadOp wal_op;
  io::FileOp block_op;
  iovec block_iov{};
  uint32_t pinned_block = 0;  // kPayloadBlock

  bool skips(uint32_t of_chunk) const { return skipped >> (of_chunk % kSectorsPerBlock) & 1; }
  std::span<std::byte> bytes() const { return {read->slot(slot), sectors * size_t{kSectorBytes}}; }
};

// A pooled copy of some sectors, as the payload of a log entry. Empty if they are.
inline base::Buffer copy_of(base::BufferPool& pool, std::span<const std::byte> sectors) {
  if (sectors.empty()) return {};
  base::Buffer copy = pool.take(sectors.size());
  std::copy(sectors.begin(), sectors.end(), copy.data());
  return copy;
}

class SectorReader {
 public:
  SectorReader(const Store& store, DirectWrites& direct_writes)
      : store_(store), direct_writes_(direct_writes) {}

  // A read is begin(), any number of add(), and submit(). If submit() returns true, the read is
  // complete already and `done` does not run.
  void begin(SectorRead& read, uint32_t slots);
  void add(SectorRead& read, uint32_t first_sector, uint32_t sectors, uint32_t slot);
  // Like add(), for sectors of another layer than that of `read.chunk`.
  void add_from_layer(SectorRead& read, LayerId layer, uint32_t first_sector, uint32_t sectors,
                      uint32_t slot);
  [[nodiscard]] bool submit(SectorRead& read);

  void end_piece(ReadPiece* piece);
  // The replica was removed: its reads in flight end with kNoCopyset.
  void fail_reads(const Copyset& copyset);
  bool idle() const { return reads_.empty(); }

 private:
  // The sectors of one block that a view takes from one layer in the chunk store.
  struct StoredPart {
    LayerId layer = 0;
    uint32_t block = 0;
    uint16_t mask = 0;
    uint32_t physical = 0;  // not 0: the part is read in one piece from this whole block

    bool lies_before(const StoredPart& next) const {
      return layer == next.layer && block + 1 == next.block && physical != 0 &&
             physical + 1 == next.physical;
    }
  };

  void add_view(SectorRead& read, const Layer& top, uint32_t first_sector, uint32_t sectors,
                uint32_t slot);
  // In both, the slot of a sector is its number in the chunk plus `slot_shift`, modulo 2^32.
  void add_block_of_view(SectorRead& read, const Layer& top, uint32_t block, uint16_t wanted,
                         uint32_t slot_shift);
  void add_stored_parts(SectorRead& read, uint32_t slot_shift);
  void add_again(const ReadPiece& piece);
  void read_store(SectorRead& read, const ChunkKey& chunk, uint32_t sector, uint32_t sectors,
                  uint32_t slot, uint16_t skipped = 0);
  // Each takes the longest run from `sector` on that lies in one place, and returns its length.
  uint32_t add_from_store(SectorRead& read, const ChunkKey& chunk, uint32_t sector,
                          uint32_t sectors_max, uint32_t slot);
  uint32_t add_from_wal(SectorRead& read, const ChunkKey& chunk, uint32_t sector,
                        uint32_t sectors_max, uint32_t slot, const OverlaySector& first);
  uint32_t add_from_payload_block(SectorRead& read, const ChunkKey& chunk, uint32_t sector,
                                  uint32_t sectors_max, uint32_t slot, uint32_t physical);
  ReadPiece* take_piece(SectorRead& read, ReadPiece::From from, const ChunkKey& chunk,
                        uint32_t sector, uint32_t sectors, uint32_t slot);
  bool may_have_moved(const ReadPiece& piece) const;
  bool has_left_layer(const ReadPiece& piece) const;
  bool is_current(const ReadPiece& piece) const;
  void release_piece(ReadPiece* piece);
  void piece_done(ReadPiece* piece, int32_t result);

  const Store store_;
  DirectWrites& direct_writes_;
  base::List<SectorRead> reads_;  // in flight
  std::vector<std::unique_ptr<ReadPiece>> pieces_;
  std::vector<ReadPiece*> free_pieces_;
  std::vector<StoredPart> stored_parts_;  // empty outside of add_view()
};

}  // namespace curve::copyset
