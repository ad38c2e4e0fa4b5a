// Witness detects a store that has lost part of its past (R19). It tells this store's mark to the
// peers, remembers theirs in the WAL, and shows each peer its mark when they connect.
//
// Invariants: Raft uses a connection only after the peer's first marks have been checked. This
// store hands out a mark only after it has checked the one that the mark replaces, and only once
// the consequences are durable. Thread: the loop's.
#pragma once

#include <map>
#include <optional>

#include "native/replica/history.h"
#include "native/wal/wal.h"
#include "native/wire/connection.h"

namespace curve::replica {

class Replica;

class Witness {
 public:
  explicit Witness(Replica& replica);

  Mark mark() const;  // none: there is no newer one than those handed out before
  bool lacks(const Mark& seen) const { return history_.lacks(seen, promised_sequence_); }
  // `seen` is what `observer` remembers of this store. If the store lacks it, all its replicas
  // become damaged.
  void check(const Mark& seen, const std::string& observer);
  bool found_revert() const { return found_revert_; }  // in this run
  uint64_t reverted_at_ns() const { return history_.reverted_at_ns(); }
  Mark durable_mark_of(const StoreId& peer) const;

  // Replica calls the rest.
  bool recover(const wal::RecoveredRecord& record);  // false: the local record is the owner's
  void begin_run();                                  // once the WAL is read
  void found_corruption();                           // in the WAL, once the replicas exist
  void start(uint64_t wait_ns);
  void stop();
  void before_append();
  void promised(uint64_t sequence);          // a durable append has entries or votes
  void after_ready();                        // all of Raft's output is in the WAL's queue
  bool releasing_before(uint64_t position);  // true: it has copied records to the head (R7)
  void connected(wire::Connection& connection);
  void send_marks(wire::Connection& connection, const Mark& own = {});
  void on_marks(wire::Connection& connection, const wire::Frame& frame);

 private:
  struct Peer {
    Mark seen, logged, durable;  // its own
    uint64_t position = 0;       // the record of `logged` is at or after it
    Mark told;                   // this store's, on the present connection
    bool heard = false;          // since the start
  };
  void heard(const StoreId& peer);
  bool has_unheard_voter(CopysetId group) const;
  void end_wait();
  void tick_soon();
  void tick();
  void log_history();
  void log_new_history();
  void log_mark(const StoreId& store, Peer& peer);

  Replica& replica_;
  History history_;
  std::map<StoreId, Peer> peers_;
  std::optional<uint64_t> lost_era_;  // of a mark that is lacking, until the next era begins
  uint64_t history_position_ = 0;     // its newest record is at or after it
  uint64_t history_sequence_ = 0;     // of the append that has this run and era; 0: none yet
  uint32_t histories_in_flight_ = 0;
  uint64_t promised_sequence_ = 0, promised_ns_ = 0;
  bool run_logged_ = false, found_revert_ = false;
  io::Timer tick_timer_, wait_timer_;
};

}  // namespace curve::replica
