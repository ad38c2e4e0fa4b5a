#include "native/copyset/space/follower_space.h"

#include <algorithm>

#include "native/base/mutant.h"
#include "native/raft/config.h"
#include "native/raft/quorum.h"

namespace curve::copyset {

void NewBlocks::add(Index index, uint64_t blocks) {
  if (blocks == 0) return;
  if (!entries_.empty() && entries_.back().index == index) {
    entries_.back().blocks += blocks;
    return;
  }
  if (entries_.size() == kEntriesMax) {
    size_t to = 0;
    for (size_t from = 0; from + 1 < kEntriesMax; from += 2)
      entries_[to++] = {entries_[from + 1].index,
                        entries_[from].blocks + entries_[from + 1].blocks};
    entries_.resize(to);
  }
  entries_.push_back({index, blocks});
}

uint64_t NewBlocks::after(Index match) const {
  uint64_t blocks = 0;
  for (auto at = entries_.rbegin(); at != entries_.rend() && at->index > match; ++at)
    blocks += at->blocks;
  return blocks;
}

void NewBlocks::forget_through(Index match) {
  while (!entries_.empty() && entries_.front().index <= match) entries_.pop_front();
}

// The last grant also counts while the store is disconnected.
replica::Room FollowerSpace::grant_of(const StoreId& member) const {
  return CURVE_MUTANT("r8_ask_leader_only") ? replica::Room{} : store_.replica.peer_room(member);
}

void FollowerSpace::proposed(const Copyset& copyset, Index index, uint64_t blocks) {
  if (blocks == 0) return;
  new_blocks_[copyset].add(index, blocks);
  const raft::Config& config = copyset.raft().config();
  for (size_t i = 0; i < config.count; ++i) {
    if (config.members[i].store != store_.id) in_flight_[config.members[i].store].blocks += blocks;
  }
}

// A new leader estimates the blocks of its predecessor's entries by its own reservations.
void FollowerSpace::role_changed(const Copyset& copyset, uint64_t reserved_blocks) {
  forget(copyset);
  if (copyset.is_led_here()) proposed(copyset, copyset.raft().last_index(), reserved_blocks);
}

// Counting walks all copysets. It happens at most once a turn, and only if the known upper bound
// exceeds `enough`.
uint64_t FollowerSpace::blocks_in_flight(const StoreId& member, uint64_t enough) {
  InFlight& known = in_flight_[member];
  if (known.blocks <= enough || known.counted_in_turn == turn_) return known.blocks;
  known = {0, turn_};
  for (const auto& [id, copyset] : copysets_) {
    NewBlocks& new_blocks = new_blocks_[*copyset];
    if (new_blocks.empty()) continue;
    const raft::Group& raft = copyset->raft();
    Index everywhere = raft.last_index();
    for (size_t i = 0; i < raft.config().count; ++i) {
      const StoreId& other = raft.config().members[i].store;
      if (other == store_.id) continue;
      const Index match = raft.match_of(other);
      everywhere = std::min(everywhere, match);
      if (other == member) known.blocks += new_blocks.after(match);
    }
    new_blocks.forget_through(everywhere);
  }
  return known.blocks;
}

SpaceVerdict FollowerSpace::majority_takes(const Copyset& copyset, uint64_t blocks) {
  const raft::Config& config = copyset.raft().config();
  const auto is_full = [this](const raft::Member& member) {
    return member.role == raft::MemberRole::kVoter && member.store != store_.id &&
           grant_of(member.store).blocks == 0;
  };
  // Without a full voter, a write that enters the log waits for a majority and not for space.
  const bool any_full =
      std::any_of(config.members.begin(), config.members.begin() + config.count, is_full);
  size_t voters = 0, ready = 0, busy = 0;
  for (size_t i = 0; i < config.count; ++i) {
    const raft::Member& member = config.members[i];
    if (member.role != raft::MemberRole::kVoter) continue;
    ++voters;
    if (member.store == store_.id) {
      ++ready;
      continue;
    }
    const replica::Room grant = grant_of(member.store);
    if (grant.blocks == 0 || (any_full && !copyset.raft().is_following(member.store))) continue;
    const uint64_t enough = grant.blocks > blocks ? grant.blocks - blocks : 0;
    const uint64_t in_flight = blocks_in_flight(member.store, enough);
    (in_flight + blocks <= grant.blocks || in_flight == 0 ? ready : busy)++;
  }
  const size_t quorum = raft::quorum_of(voters);
  if (CURVE_MUTANT("r8_outrun_followers")) ready += busy;
  if (ready >= quorum) return SpaceVerdict::kOk;
  return ready + busy >= quorum ? SpaceVerdict::kWait : SpaceVerdict::kFull;
}

}  // namespace curve::copyset
