// The overlay of one copyset: which committed sectors are still in the WAL, and where.
// An index, not a copy. Two generations: `active` takes what is applied now; `frozen`
// is what the background step is moving to the chunk store. Invariant: a sector is looked up in
// active, then frozen, then the chunk store; the first that has it is the newest. A block that is
// zeroed as a whole has no entry of its own: discards are as large as volumes. One loop thread.
// Once the pool has grown, only the first and the ninth block of a chunk allocate.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <unordered_map>
#include <vector>

#include "native/base/types.h"
#include "native/chunkstore/chunkstore.h"

namespace curve::copyset {

struct OverlayBlock {
  struct Sector {         // together, since small writes find nothing of this in a cache
    uint32_t wal_sector;  // logical WAL position / kSectorBytes, low 32 bits
    uint32_t crc;
    uint32_t index_low;  // low 32 bits of the entry's index
  };
  uint16_t present = 0;   // bit per sector: the overlay has it
  uint16_t zero = 0;      // of those: reads as zeros, nothing in the WAL
  uint16_t external = 0;  // of those: not in the WAL, but in block `physical` of the store (R4)
  uint16_t hole = 0;      // of `zero`: the sector also hides the layers below
  uint32_t physical = 0;
  bool layered = false;  // written while its layer had a parent or a child, so it may be packed
  std::array<Sector, kSectorsPerBlock> sectors;
  uint16_t data() const { return present & ~zero; }
  uint16_t logged() const { return data() & ~external; }  // those that stand in the WAL
};

class OverlayPool {
 public:
  // These stand for every block that was zeroed as a whole, or became one hole. They never change.
  static constexpr uint32_t kZeroed = 1, kHoled = 2;
  static bool is_shared(uint32_t id) { return id == kZeroed || id == kHoled; }

  OverlayPool() {
    grow();
    at(kZeroed).present = at(kZeroed).zero = 0xffff;
    at(kHoled).present = at(kHoled).zero = at(kHoled).hole = 0xffff;
  }
  uint32_t take() {
    if (free_.empty()) grow();
    ++taken_;
    const uint32_t id = free_.back();
    free_.pop_back();
    at(id).present = at(id).zero = at(id).external = at(id).hole = 0;
    at(id).layered = false;
    return id;
  }
  void give_back(uint32_t id) {
    if (!is_shared(id)) free_.push_back(id);
  }
  OverlayBlock& at(uint32_t id) { return (*blocks_[id / kPerSlab])[id % kPerSlab]; }
  const OverlayBlock& at(uint32_t id) const { return (*blocks_[id / kPerSlab])[id % kPerSlab]; }
  size_t used() const { return blocks_.size() * kPerSlab - (kHoled + 1) - free_.size(); }
  uint64_t taken() const { return taken_; }  // ever

 private:
  static constexpr uint32_t kPerSlab = 1024;
  void grow() {
    blocks_.push_back(std::make_unique<std::array<OverlayBlock, kPerSlab>>());
    const uint32_t base = static_cast<uint32_t>((blocks_.size() - 1) * kPerSlab);
    for (uint32_t i = kPerSlab; i-- > 0;) {
      if (base + i > kHoled) free_.push_back(base + i);  // 0 means none
    }
  }
  std::vector<std::unique_ptr<std::array<OverlayBlock, kPerSlab>>> blocks_;
  std::vector<uint32_t> free_;
  uint64_t taken_ = 0;
};

// What the overlay says of one sector.
struct OverlaySector {
  bool present = false, zero = false;
  uint32_t wal_sector = 0, crc = 0;
  uint32_t physical = 0;  // not 0: it stands in this block, in its place there
};

class Overlay {
 public:
  explicit Overlay(OverlayPool& pool) : pool_(pool) {}
  ~Overlay();
  // A committed write: sectors [first, first + crcs.size()) of the chunk stand in the WAL from
  // `wal_position` on.
  void write(const ChunkKey& chunk, uint32_t first_sector, std::span<const uint32_t> crcs,
             uint64_t wal_position, Index index, bool layered = false);
  // A committed write of a whole block whose content stands in a block of the store.
  void place(const ChunkKey& chunk, uint32_t block, std::span<const uint32_t> crcs,
             uint32_t physical, Index index);
  void zero(const ChunkKey& chunk, uint32_t first_sector, uint32_t sectors, Index index,
            bool hole = false);
  // The entry `index` moved in the WAL (R7): its sectors that are still the newest follow it, in
  // both generations.
  void moved(const ChunkKey& chunk, uint32_t first_sector, uint32_t sectors, uint64_t wal_position,
             Index index);
  OverlaySector find(const ChunkKey& chunk, uint32_t sector) const;
  // Lays what the overlay has of the block over `stored`, the chunk store's coverage of it.
  chunkstore::Coverage cover(const ChunkKey& chunk, uint32_t block,
                             chunkstore::Coverage stored) const;
  bool has_chunk(const ChunkKey& chunk) const { return find_chunk(chunk) != nullptr; }
  // The next chunk that it has something of, or without `last` the first.
  std::optional<ChunkKey> chunk_after(const std::optional<ChunkKey>& last) const;
  std::vector<uint32_t> chunks_of(VolumeId volume) const;  // in order
  std::vector<VolumeId> volumes() const;                   // likewise
  // Forgets active sectors of a deleted volume; frozen ones stay until the background step is
  // through.
  void drop_volume(VolumeId volume);
  void drop_active();  // the same for all of them

  void freeze();  // precondition: nothing is frozen
  struct FrozenBlock {
    ChunkKey chunk;
    uint16_t block;
    uint32_t id;
  };
  // Appended to `out`, in order.
  void frozen_blocks(const ChunkKey& chunk, std::vector<FrozenBlock>& out) const;
  const OverlayBlock& block(uint32_t id) const { return pool_.at(id); }
  // Each flush cycle calls this for every chunk. It also forgets a chunk that has become empty.
  void drop_frozen(const ChunkKey& chunk);
  // In either generation.
  bool has_block(const ChunkKey& chunk, uint32_t block) const;
  // The block's sectors that an entry behind that one has changed. A block that was zeroed as a
  // whole before it counts too, if another one of its chunk was later.
  uint16_t changed_since(const ChunkKey& chunk, uint32_t block, Index index) const;
  void visit_blocks(const std::function<void(const ChunkKey&, uint32_t block)>& visit) const;
  Index newest_index(const FrozenBlock& block) const;  // at least that of its last change
  // Sectors that read as zeros in either generation, whatever has come behind.
  uint16_t zero_mask(const ChunkKey& chunk, uint32_t block) const;
  bool is_layered(const ChunkKey& chunk, uint32_t block) const;  // in either generation
  bool active_has_data(const ChunkKey& chunk, uint32_t block) const;
  bool active_has_holes(const ChunkKey& chunk, uint32_t block) const;
  // There is something of the block, in either generation, and nothing of it reads as zeros.
  bool has_only_data(const ChunkKey& chunk, uint32_t block) const;
  bool has_frozen() const { return frozen_count_ != 0; }
  bool has_frozen(VolumeId volume) const;

 private:
  // The blocks that one generation has of a chunk, as ids of the pool. It begins as a sorted list,
  // because scattered writes to a large store leave only a few in each chunk, and then is a table.
  class Generation {
   public:
    uint32_t operator[](uint32_t block) const {  // 0: none
      if (table_) return (*table_)[block];
      for (uint32_t i = 0; i < count_; ++i) {
        if (listed_blocks_[i] == block) return listed_ids_[i];
      }
      return 0;
    }
    uint32_t& find_or_add(uint32_t block);  // the caller replaces a 0
    uint32_t count() const { return count_; }
    template <class Visit>
    void for_each(Visit visit) const;  // (block, id), in order

    Index zeroed = 0;  // the last entry that zeroed a whole block

   private:
    static constexpr uint32_t kListedMax = 8;
    static_assert(kBlocksPerChunk <= 256);
    std::unique_ptr<std::array<uint32_t, kBlocksPerChunk>> table_;
    uint32_t count_ = 0;
    std::array<uint8_t, kListedMax> listed_blocks_{};
    std::array<uint32_t, kListedMax> listed_ids_{};
  };
  // Which of the two is active is the overlay's to say, so that freezing costs nothing.
  using Chunk = std::array<Generation, 2>;
  Generation& active(Chunk& chunk) const { return chunk[active_]; }
  Generation& frozen(Chunk& chunk) const { return chunk[active_ ^ 1]; }
  void drop(Generation& generation);
  Chunk& make_chunk(const ChunkKey& chunk);
  OverlayBlock& active_block(const ChunkKey& chunk, uint32_t block);
  void zero_block(const ChunkKey& chunk, uint32_t block, Index index, bool hole);
  Index index_of(const OverlayBlock& block, uint32_t sector) const;
  OverlayPool& pool_;
  mutable std::unordered_map<ChunkKey, Chunk> chunks_;  // mutable for `last_`
  std::set<ChunkKey> order_;                            // the keys of `chunks_`
  uint32_t active_count_ = 0, frozen_count_ = 0;
  uint8_t active_ = 0;
  // Of all entries: tells the high bits of the others', which stand in the log, where far fewer
  // than 2^32 of a copyset have room.
  Index newest_ = 0;
  // The chunk used last: sequential and hot access finds it without hashing.
  mutable ChunkKey last_key_{};
  mutable Chunk* last_ = nullptr;
  Chunk* find_chunk(const ChunkKey& chunk) const;
};

}  // namespace curve::copyset
