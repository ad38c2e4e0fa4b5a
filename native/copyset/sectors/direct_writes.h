// DirectWrites keeps a large write from being written twice (docs/decisions/0016). The payload of a
// write of whole blocks goes straight into free blocks of the chunk store. The WAL records only the
// checksums and the block numbers, and the flush later enters the blocks in the map.
//
// The log's hold on the blocks of one entry is a claim. Invariants:
//  - A claimed block is a part of this store's log (R4). It is pinned and nothing writes to it, so
//    the overlay, lagging followers and a restart all find what the entry's checksums say.
//  - A claim ends only after a durable checkpoint holds its entry, or after the truncation of the
//    entry is durable (R5). The entry leaves the Raft log at the same time.
//  - A WAL append is complete only when the payloads that it names are durable (R2).
//  - A direct write uses no reserved block (R8). It takes extra blocks, and only while many are
//    free; otherwise the payload goes into the WAL.
//
// It does not allocate per write once its lists have grown.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <span>
#include <unordered_set>
#include <vector>

#include "native/base/mutant.h"
#include "native/copyset/state/copyset.h"
#include "native/copyset/state/payload_blocks.h"
#include "native/copyset/state/store.h"

namespace curve::copyset {

class DirectWrites {
 public:
  DirectWrites(const Store& store, Copysets& copysets);
  ~DirectWrites();

  // The payload calls of replica::StateMachine.
  void place(CopysetId copyset, replica::Entry& entry);
  void write(const replica::EntryRef& entry, wal::Append& append);
  void read(replica::PayloadRead* op);
  replica::FoundPayload recover(CopysetId copyset, const wal::LoggedEntry& entry);
  // Makes the payloads that recover() found durable. Returns 0 or -errno. May block.
  int sync_recovered();

  // The content of a block from `sector` on while its write is in flight, otherwise null.
  const std::byte* pending(uint32_t physical, uint32_t sector);
  // True while the block is claimed and must not be written to.
  bool holds(uint32_t physical) const {
    return held_.contains(physical) && !CURVE_MUTANT("r5_external_changed_in_place");
  }
  // Ends the claim on a block, and the older claims of its copyset. Returns false if the entry is
  // in no checkpoint yet.
  bool let_go(uint32_t physical);
  // Ends all claims of a copyset whose entries are in a checkpoint.
  void let_go_of(CopysetId copyset);
  // The store is short of space: the next flush cycle keeps nothing for lagging followers.
  void space_wanted() { space_wanted_ = true; }
  void flush_begins();
  void commits_durable();  // those of that flush cycle

  uint64_t unmapped_blocks() const;  // that are kept only for lagging followers
  uint64_t placed_bytes() const { return placed_bytes_; }  // since the start

 private:
  struct Claim {
    CopysetId copyset = 0;
    Index index = 0;
    Term term = 0;
    PayloadBlocks blocks;
    bool is_void = false;  // the entry was not in the log when the last flush cycle began
    bool ends = false;     // once the commits of the running cycle are durable
  };
  struct Write;
  struct Read;
  bool in_log(const Claim& claim) const;
  bool in_checkpoint(const Claim& claim) const;
  void hold(const Claim& claim);
  void release(const PayloadBlocks& blocks);
  void end_through(const std::map<CopysetId, Index>& ends);
  bool verify(const PayloadBlocks& blocks, std::span<const uint32_t> crcs);
  void write_done(Write* write);
  void read_done(Read* read);
  void end_refused_reads();

  const Store store_;
  Copysets& copysets_;
  const uint64_t blocks_total_;
  uint64_t placed_bytes_ = 0;
  bool sync_after_recovery_ = false, space_wanted_ = false;
  std::deque<Claim> claims_;  // oldest first
  std::unordered_set<uint32_t> held_;
  std::vector<std::unique_ptr<Write>> all_writes_;
  std::vector<Write*> free_writes_;
  base::List<Write> writes_;  // in flight
  std::vector<std::unique_ptr<Read>> reads_;
  io::Timer refusal_timer_;
};

}  // namespace curve::copyset
