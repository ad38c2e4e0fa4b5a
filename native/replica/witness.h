// Witness detects a store that has lost part of its past (R19). It tells this store's mark to the
// peers, remembers theirs in the WAL, and shows each peer its mark when they connect.
//
// Invariants: Raft uses a connection only after the peer's first marks have been checked. This
// store hands out a mark only after it has checked the one that the mark replaces, and only once
// the consequences are durable.
//
// A reverted store may have gone on before a witness was heard, so that a group has two histories.
// A chunkserver then stops the replica, and waits for the metaservers (R21). Metaservers that work
// keep working, and the witness, their *rival*, falls silent instead. Thread: the loop's.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>

#include "native/replica/history.h"
#include "native/wal/wal.h"
#include "native/wire/connection.h"

namespace curve::replica {

class Replica;

class Witness {
 public:
  Witness(Replica& replica, bool supervised);  // raft::HostOptions::supervised

  Mark mark() const;  // none: there is no newer one than those handed out before
  bool lacks(const Mark& seen) const { return history_.lacks(seen, promised_sequence_); }
  // `seen` is what `observer` remembers of this store. If the store lacks it, all its replicas
  // become damaged.
  void check(const Mark& seen, const std::string& observer);
  // A supervised store that was reverted is silent, and hands out no mark, until admit(). The
  // operator can therefore still put its current disk back.
  bool awaits_admission() const { return awaits_admission_; }
  void admit();
  // A replica committed entries in this run before the revert was found, so clients may have been
  // served from the earlier state.
  bool went_on() const { return went_on_; }
  // A working majority has another history than this store, which is silent for that reason.
  bool is_rejected() const;
  // The replica's only damage is the revert, so what it has applied is part of its group's history.
  bool is_merely_behind(CopysetId group) const { return merely_behind_.contains(group); }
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
  void parted(const StoreId& peer);          // its link was up
  bool ignores(const StoreId& peer) const {  // it is a rival
    return !supervised_ && peers_.contains(peer) && peers_.at(peer).is_rival;
  }
  void healed(CopysetId group) { merely_behind_.erase(group); }
  void send_marks(wire::Connection& connection, const Mark& own = {});
  void on_marks(wire::Connection& connection, const wire::Frame& frame);

 private:
  struct Peer {
    Mark seen, logged, durable;    // its own
    uint64_t position = 0;         // the record of `logged` is at or after it
    Mark told;                     // this store's, on the present connection
    bool heard = false;            // since the start
    uint64_t met_run = 0;          // the last run of this store that has heard it; 0: unknown
    uint64_t parted_sequence = 0;  // this store's progress when the link went down
    bool is_rival = false;         // its link stays down
    bool rejects = false;          // it takes this store for a rival
  };
  void distrust(CopysetId group, const Mark& seen);
  bool missed_a_run(const Peer& peer, const Mark& seen) const;
  bool is_rival(const StoreId& store, const Mark& seen);
  void reject_rivals();
  void hold_or_release();
  bool any_voter(CopysetId group, const std::function<bool(const Peer&)>& holds) const;
  void heard(const StoreId& peer);
  bool has_unheard_voter(CopysetId group) const;
  void tick_soon();
  void tick();
  void log_history();
  void log_new_history();
  void log_mark(const StoreId& store, Peer& peer);

  Replica& replica_;
  const bool supervised_;
  History history_;
  std::map<StoreId, Peer> peers_;
  std::optional<uint64_t> lost_era_;  // of a mark that is lacking, until the next era begins
  uint64_t history_position_ = 0;     // its newest record is at or after it
  uint64_t history_sequence_ = 0;     // of the append that has this run and era; 0: none yet
  uint32_t histories_in_flight_ = 0;
  uint64_t promised_sequence_ = 0, promised_ns_ = 0;
  std::map<CopysetId, Index> last_at_start_;
  std::set<CopysetId> merely_behind_;
  bool log_is_corrupt_ = false;  // that explains a lacking mark without a second history
  bool went_on_ = false;
  bool run_logged_ = false, found_revert_ = false, awaits_admission_ = false, waits_ = false;
  io::Timer tick_timer_, wait_timer_;
};

}  // namespace curve::replica
