#include "native/copyset/space/shortage.h"

#include "native/base/mutant.h"
#include "native/raft/config.h"
#include "native/raft/quorum.h"

namespace curve::copyset {

namespace {

// Within this time the followers have applied a discard too, and have reported its effect.
constexpr uint64_t kHeardWithinNs = 1'000'000'000;

}  // namespace

Shortage::Kind Shortage::of(const Copyset& copyset) const {
  if (!copyset.is_led_here()) return Kind::kPassing;
  const raft::Group& raft = copyset.raft();
  size_t present = 0, lacking = 0;
  if (raft::is_voter(raft.config(), store_.id)) {
    ++present;
    lacking += local_.lacks_space();
  }
  for (const raft::Progress& each : raft.progress()) {
    if (each.role != raft::MemberRole::kVoter || !each.active) continue;
    const replica::Room room = store_.replica.peer_room(each.store);
    ++present;
    lacking += (room.blocks == 0 && !room.coming) || (copyset.is_blocked() && !room.fences);
  }
  const size_t voters = raft::voters_in(raft.config()), quorum = raft::quorum_of(voters);
  if (CURVE_MUTANT("r8_outage_counts_as_lack") && present < voters) return Kind::kDoubtful;
  if (lacking == 0 || present - lacking >= quorum) return Kind::kPassing;
  if (store_.now_ns() < expected_until_ns_) return Kind::kDoubtful;
  // A discard may be among the entries that a new leader has inherited.
  const bool may_be_freed = store_.now_ns() < local_.last_freed_ns() + kHeardWithinNs ||
                            raft.term_at(raft.commit()) != raft.term();
  return voters - lacking >= quorum || may_be_freed ? Kind::kDoubtful : Kind::kLasting;
}

}  // namespace curve::copyset
