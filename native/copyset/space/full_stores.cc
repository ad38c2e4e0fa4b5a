#include "native/copyset/space/full_stores.h"

#include <algorithm>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/raft/config.h"
#include "native/raft/quorum.h"

namespace curve::copyset {

namespace {

constexpr uint32_t kStuckLooks = 2, kLeftBehindLooks = 8;
// A store that was made the leader for a read or a repair has this long for it.
constexpr uint32_t kHandOverLooks = 4;
// Writes wait for the hand-over, so from then on an unfit heir is better than none.
constexpr uint32_t kHandOverLooksMax = 40;
// Nobody reads while the others try in vain to elect a leader.
constexpr uint64_t kResignAgainNs = 10'000'000'000;
// A merge borrows without asking the followers. If their reserve is gone, each try blocks the log.
constexpr uint64_t kBorrowAgainNs = 10'000'000'000;

bool votes(const raft::Progress& follower) { return follower.role == raft::MemberRole::kVoter; }

size_t quorum_in(const Copyset& copyset) {
  return raft::quorum_of(raft::voters_in(copyset.raft().config()));
}

// Whether the others could elect a follower that has all committed entries and lacks the rest.
bool others_can_lead(const Copyset& copyset, std::span<const raft::Progress> followers) {
  size_t present = 0;
  bool has_heir = false;
  for (const raft::Progress& each : followers) {
    if (!votes(each) || !each.active) continue;
    ++present;
    has_heir |= !each.syncing && each.next > copyset.raft().commit();
  }
  return has_heir && present >= quorum_in(copyset);
}

}  // namespace

bool FullStores::is_short(const StoreId& store) const {
  return is_full(store) || !store_.replica.peer_room(store).fences;
}

void FullStores::look() {
  const bool was_short = std::exchange(any_short_, local_.is_full());
  for (const StoreId& peer : store_.replica.host().peers()) {
    store_.replica.host().set_full(peer, is_full(peer));
    any_short_ |= is_short(peer);
  }
  if ((!any_short_ && !was_short) || !store_.service.serving()) return;
  for (const auto& [id, copyset] : copysets_) {
    if (!any_short_) copyset->blocked_at.reset();
    if (!copyset->is_led_here()) continue;
    const std::vector<raft::Progress> followers = copyset->raft().progress();
    backfill_past_deletion(*copyset, followers);
    hand_over(*copyset, followers);
    unblock(*copyset, followers);
  }
}

// A follower refuses an entry silently, so its leader keeps probing it. A slow one is not probed.
bool FullStores::waits_for_space(const Copyset& copyset, Followers followers) const {
  const raft::Group& raft = copyset.raft();
  size_t taking = raft::is_voter(raft.config(), store_.id), refusing = 0;
  for (const raft::Progress& each : followers) {
    if (!votes(each) || !each.active) continue;
    const bool refuses = is_short(each.store) && (each.probing || each.syncing);
    refusing += refuses;
    taking += !refuses && !each.syncing;
  }
  return raft.commit() < raft.last_index() && refusing != 0 && taking < quorum_in(copyset);
}

void FullStores::unblock(Copyset& copyset, Followers followers) {
  raft::Group& raft = copyset.raft();
  Looks& looks = looks_[copyset];
  const Index commit = raft.commit(), last = raft.last_index();
  const bool waits = waits_for_space(copyset, followers);
  const bool has_moved = std::exchange(looks.in_term.commit, commit) != commit;
  looks.in_term.stuck = waits && !has_moved ? looks.in_term.stuck + 1 : 0;
  if (!waits) copyset.blocked_at.reset();
  if (looks.in_term.stuck < kStuckLooks || CURVE_MUTANT("r8_lead_on_when_full")) return;
  copyset.blocked_at = commit;
  if (std::exchange(looks.last_blocked_at, commit) != commit)
    looks.blocked_since_ns = store_.now_ns();
  // Its client holds the first entry back, so the retries of the others get ahead of it.
  const replica::Entry* first = store_.replica.entry_at(*copyset.group, commit + 1);
  if (first && first->context) static_cast<Proposal*>(first->context)->lacks_space = true;
  if (first && !first->context && !CURVE_MUTANT("r8_merge_blocks_the_log_again"))
    copyset.borrows_after_ns = store_.now_ns() + kBorrowAgainNs;
  if (!store_.replica.withdraw_proposals(*copyset.group)) {
    const uint64_t now = store_.now_ns();
    if (now < looks.resign_after_ns || !others_can_lead(copyset, followers) ||
        CURVE_MUTANT("r8_leads_on_with_inherited_entries"))
      return;
    looks.resign_after_ns = now + kResignAgainNs;
    raft.resign(replica::kAbstainNs, now);
  }
  base::log(base::LogLevel::kWarning, "resigned_for_lack_of_space",
            {{"copyset", copyset.id}, {"commit", commit}, {"last", last}});
  ++store_.counters.resignations;
  local_.want_flush();  // it releases the reservations of the dropped entries
}

// Both stores judge fullness alike, so the heir hands back only if the two have changed places.
void FullStores::hand_over(const Copyset& copyset, Followers followers) {
  uint32_t& looks = looks_[copyset].in_term.full;
  looks = local_.is_full() ? looks + 1 : 0;
  if (looks == 0 || looks % kHandOverLooks != 0 || CURVE_MUTANT("r8_full_store_leads_on")) return;
  // Leaders that hand over together should not all choose the same heir.
  for (size_t i = 0; i < followers.size(); ++i) {
    const raft::Progress& heir = followers[(mix64(copyset.id) + i) % followers.size()];
    const bool is_avoided =
        looks < kHandOverLooksMax && store_.replica.host().is_avoided(heir.store);
    if (is_full(heir.store) || heir.probing || is_avoided ||
        copyset.raft().transfer_to(heir.store, store_.now_ns(), true) != Code::kOk)
      continue;
    ++store_.counters.handed_over;
    return;
  }
}

// Raft backfills a follower once the leader has forgotten the entry that it needs next.
void FullStores::backfill_past_deletion(const Copyset& copyset, Followers followers) {
  if (CURVE_MUTANT("liveness_full_follower_misses_a_deletion")) return;
  Index slowest = UINT64_MAX;
  for (const raft::Progress& each : followers) {
    const replica::Room grant = store_.replica.peer_room(each.store);
    const bool stays_full = (grant.blocks == 0 && !grant.coming) || !grant.fences;
    if (stays_full && !each.syncing && store_.replica.peer_connection(each.store))
      slowest = std::min(slowest, each.match);
  }
  auto& looks = looks_[copyset].in_term;
  const bool stuck =
      std::exchange(looks.slowest, slowest) == slowest && slowest < copyset.dropped_through;
  looks.left_behind = stuck ? looks.left_behind + 1 : 0;
  if (looks.left_behind >= kLeftBehindLooks)
    store_.replica.trim_through(*copyset.group, copyset.dropped_through);
}

}  // namespace curve::copyset
