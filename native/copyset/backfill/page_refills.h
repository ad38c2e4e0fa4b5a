// PageRefills fetches the content of lost pages of the map from peers (R25). It is a backfill of
// one page: the replica goes on voting, leading and serving its other pages, and any peer that has
// applied enough can be the source. Replicas that have lost different pages thus heal each other.
//
// The flush skips a lost page, and the overlay lies above the refilled one. Invariants:
//  - The source has applied every change that the flush has skipped.
//  - The page comes back only when this replica has applied all that the source had.
//  - A page that no member has comes back as corrupt sectors, and never as zeros (R11).
// Lost pages are rare, so this class allocates freely.
#pragma once

#include <functional>
#include <map>
#include <memory>

#include "native/copyset/backfill/target.h"

namespace curve::copyset {

class PageRefills {
 public:
  PageRefills(const Store& store, const Copysets& copysets, Repair& repair, Space& space,
              Flusher& flusher, std::function<void()> on_lost);
  ~PageRefills();

  void poll();  // each turn
  // False: the sync reply answers no refill that runs.
  bool takes_reply(wire::Connection* connection, wire::Frame& frame);
  bool idle() const;  // no write is in flight

 private:
  struct Block;
  struct Refill;
  void tick();
  void add_refills();
  void drop_if_deleted(const chunkstore::PageId& page);
  void advance(Refill& refill, Copyset& copyset);
  void begin_round(Refill& refill, const Copyset& copyset);
  void ask_next_peer(Refill& refill, Copyset& copyset);
  bool take_block(Refill& refill, wire::Frame& frame);
  void refused(Refill& refill, const SyncReplyBody& reply);
  void nobody_supplied(Refill& refill, Copyset& copyset);
  void give_up(Refill& refill);
  void write_blocks(Refill& refill);
  void finish(Refill& refill, Copyset& copyset);
  void hand_over(Refill& refill, Copyset& copyset);
  void end(Refill& refill);
  bool is_outdated(const Refill& refill, const Copyset& copyset) const;
  Copyset* owner_of(const chunkstore::PageId& page) const;

  const Store store_;
  const Copysets& copysets_;
  Repair& repair_;
  Space& space_;
  Flusher& flusher_;
  const std::function<void()> on_lost_;  // runs once for each page
  std::map<chunkstore::PageId, std::unique_ptr<Refill>> refills_;
  chunkstore::PageId cursor_;  // in the store's lost pages
  size_t running_ = 0;         // refills that ask a peer or hold content
  bool awaits_cycle_ = false, is_unsaved_ = false;
  io::Timer timer_;
};

}  // namespace curve::copyset
