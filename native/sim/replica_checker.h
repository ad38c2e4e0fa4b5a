// What must hold between the replicas of a group, whatever the state machine is:
//  - one leader per term (R9 rests on it);
//  - log matching: what is committed at an index is the same entry everywhere, for ever, and terms
//  do not go back;
//  - one configuration per index, with fewer voters than the pool has replicas only after a
//  majority was lost for good;
//  - a leader with a valid lease has applied everything that was acknowledged to anybody (R9: no
//  stale read);
//  - a replica that restarts still has every committed entry that its leader counted it for (R2,
//  R3);
//  - what a replica has applied does not become less while it runs, also when it is filled (R10).
// Looks at raft::Group from outside, between turns, and tells who leads. Thread: the world's.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "native/raft/group.h"
#include "native/sim/verdict.h"

namespace curve::sim {

class ReplicaChecker {
 public:
  ReplicaChecker(Verdict& verdict, size_t replicas) : verdict_(verdict), replicas_(replicas) {}
  // Call often, for every group of every running store.
  void look(uint32_t store, raft::Group& group, uint64_t local_now_ns);
  // A proposal at `index` was answered with success.
  void acknowledged(CopysetId group, Index index) {
    Index& highest = acknowledged_[group];
    if (index > highest) highest = index;
  }
  Index acknowledged_through(CopysetId group) const {
    const auto at = acknowledged_.find(group);
    return at == acknowledged_.end() ? 0 : at->second;
  }
  // Looking at a committed log again after a restart starts from its first entry.
  void restarted(uint32_t store);
  // Its majority is lost for good: what is left goes on with fewer voters for a while.
  void written_off(CopysetId group) { written_off_.insert(group); }
  // And so may be entries that were committed: from here on only leaders are looked at.
  void history_lost(CopysetId group) { history_lost_.insert(group); }
  bool any_history_lost() const { return !history_lost_.empty(); }
  // After each restart, for every group: what it had acknowledged and was committed is still there
  // (R2, R3), unless it says itself that it is damaged.
  void recovered(const StoreId& store, const raft::Group& group);

 private:
  // A replica as it was when it was last looked at.
  struct Seen {
    Term leads = 0;  // 0: it does not
    const raft::Group* life = nullptr;
    Index applied = 0, config_index = 0;
    Index looked = 0;            // committed entries through this
    Index committed_config = 0;  // the one that was checked; nothing: kNone
    static constexpr Index kNone = UINT64_MAX;
  };
  void look_at_config(uint32_t store, raft::Group& group, Seen& seen);
  void look_at_applied(uint32_t store, const raft::Group& group, Seen& seen);
  void tell_leader(uint32_t store, const raft::Group& group, Seen& seen);
  void look_at_leader(uint32_t store, raft::Group& group, uint64_t local_now_ns);
  Verdict& verdict_;
  const size_t replicas_;  // of the pool
  std::map<std::pair<CopysetId, Term>, uint32_t> leaders_;
  std::map<CopysetId, std::vector<Term>> committed_;  // by index; 0: not seen yet
  std::map<std::pair<CopysetId, uint32_t>, Seen> seen_;
  std::map<CopysetId, Index> acknowledged_;
  std::map<CopysetId, std::map<Index, raft::Config>> configs_;  // committed
  std::set<CopysetId> written_off_, history_lost_;
  struct Counted {
    Term term = 0;  // of the leader that counts
    Index index = 0;
  };
  std::map<std::pair<CopysetId, StoreId>, Counted> counted_;
};

// One line on a group, for messages.
std::string describe(const raft::Group& group);

}  // namespace curve::sim
