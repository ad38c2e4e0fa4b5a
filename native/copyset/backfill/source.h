// BackfillSource is the leader's side of a backfill (messages.h describes the protocol). For each
// target it keeps the list of pages made at kBegin, and the sectors that were flushed since. It
// also throttles clients that change blocks faster than the target can fetch them.
//
// It needs no lease, because the followers that it backfills may be the ones that a new leader
// needs to get a lease. Any replica supplies the blocks of a page that a peer has lost.
#pragma once

#include <algorithm>
#include <deque>
#include <list>
#include <map>
#include <vector>

#include "native/copyset/backfill/budget.h"
#include "native/copyset/backfill/journal.h"
#include "native/copyset/backfill/messages.h"
#include "native/copyset/backfill/write_pace.h"
#include "native/copyset/repair/repair.h"
#include "native/copyset/state/commands.h"

namespace curve::copyset {

class BackfillSource {
 public:
  BackfillSource(const Store& store, const Copysets& copysets, SectorReader& reader, Repair& repair,
                 BackgroundBudget& budget);
  ~BackfillSource();
  void on_request(const StoreId& peer, wire::Connection* connection, wire::Frame& frame);
  // A flush cycle is about to move these blocks out of the overlay.
  void flushing(Copyset& copyset, std::span<const Overlay::FrozenBlock> blocks);
  void peer_closed(const StoreId& peer);
  void forget(CopysetId copyset);  // the replica was removed
  // The replica is being backfilled itself, and flushing() does not hear of those changes (R10).
  void forget_targets(CopysetId copyset);

  // The leader asks before it appends a write or a discard, and reports it afterwards.
  bool admits_write(const Copyset& copyset);
  void proposed(const Copyset& copyset, const RangeCommand& range, uint64_t payload_bytes);
  const ChangeJournal& journal() const { return journal_; }
  uint64_t open_reads() const { return reads_.size(); }

 private:
  struct BlockRead {
    BackfillSource* source = nullptr;
    StoreId peer;
    uint64_t tag = 0;
    uint16_t block = 0, written = 0, holes = 0;
    uint16_t sectors = UINT16_MAX;  // of which the reply speaks
    uint16_t lost = 0;              // with their page, and not written since
    bool for_lost_page = false;
    SectorRead read;
  };
  uint8_t flags_of(const BlockRead& block) const;
  void send_block(BlockRead& block);
  std::optional<uint16_t> unreadable(BlockRead& block) const;
  bool goes_on(CopysetId copyset) const;  // a target is active, and does not wait for space
  uint32_t added_to_next_pass(const Copyset& copyset, const RangeCommand& range,
                              uint32_t block) const;
  void refuse(wire::Connection* connection, SyncKind kind, CopysetId copyset, Code code,
              uint64_t tag, uint8_t flags = 0);
  Code may_refill(const Copyset& copyset, const SyncRequestBody& body) const;
  struct Pass {
    Index start = 0;  // S of the last kBegin; 0: none
    Index since = 0;  // the target's index in that kBegin
    // When the pass began, moved forward by its pauses, and how many bytes it has to fetch.
    uint64_t begun_ns = 0, asked_ns = 0, bytes = 0;
    uint64_t busy_ns = 0;  // when it went on last
    bool listed = false;
    std::vector<SyncPage> pages;
    std::vector<std::byte> head;  // what kBegin answers, until all of it is sent
    Term term = 0;                // of S
    // A target that waits for space or for its turn does not count as slow.
    void asked(uint64_t now_ns) {
      const uint64_t last_ns = std::max(begun_ns, asked_ns);
      if (now_ns > last_ns + kPauseNs) {
        begun_ns += now_ns - last_ns;
      } else {
        busy_ns = now_ns;
      }
      asked_ns = now_ns;
    }
    static constexpr uint64_t kPauseNs = 500'000'000;
    // What changed between the target's index and S. Unless the listing knew all of that, these are
    // only the changes that were still in the overlay.
    ChangedSectors changed;
    // What went to the store since S: with the overlay, all that changed behind S.
    ChangedSectors moved;
  };
  // A list of pages in the making. A full store has some hundred thousand pages, so the list grows
  // by a few in each turn of the loop.
  struct Listing {
    CopysetId copyset = 0;
    StoreId peer;
    SyncRequestBody asked;
    uint64_t tag = 0;
    bool begun = false, follows = false;
    bool collecting = false;  // from the journal, at `cursor`
    uint64_t cursor = 0;
    Index known_since = 0;  // not 0: Pass::changed has every change behind this index
    Pass before;            // of the pass that this one follows
    std::optional<ChunkKey> overlay_next;  // the chunk of the overlay to take in; none: all are
    std::map<chunkstore::PageId, SyncPage> newer;  // what it had of the others
    chunkstore::PageId at;
    uint64_t sectors = 0;  // that the target will fetch
  };
  bool has_list(CopysetId copyset, const StoreId& peer) const;
  void list_some();
  bool list(Listing& listing, uint32_t& left);
  Code begin_listing(Listing& listing, Copyset& copyset);
  uint32_t list_overlay(Listing& listing, const Copyset& copyset, Pass& pass);
  bool list_next(Listing& listing, Copyset& copyset, Pass& pass);
  void add_page(Listing& listing, SyncPage page, Pass& pass);
  void keep_ahead(Copyset& copyset, const Pass& before, uint64_t bytes);
  void send_head(wire::Connection* connection, CopysetId copyset, Pass& pass, uint32_t from,
                 uint64_t tag);
  void pages(const StoreId& peer, wire::Connection* connection, Copyset& copyset,
             const SyncRequestBody& body, uint64_t tag);
  void block(const StoreId& peer, Copyset& copyset, const SyncRequestBody& body, uint64_t tag);

  const Store store_;
  const Copysets& copysets_;
  SectorReader& reader_;
  Repair& repair_;
  BackgroundBudget& budget_;
  ChangeJournal journal_;
  std::list<BlockRead> reads_;  // in flight
  PerCopyset<WritePace> paces_;
  io::Timer pace_timer_;  // makes the loop turn when a throttled write may go on
  std::map<std::pair<CopysetId, StoreId>, Pass> passes_;
  std::deque<Listing> listings_;
  io::Timer timer_;  // armed while there are listings
};

}  // namespace curve::copyset
