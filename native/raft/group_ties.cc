// A voter of two that goes on alone, by the metaservers' order (R28).
//
// The order names a term. Every committed entry is on both voters, so this one has them all. If it
// is still in that term, it has voted in no later one, and the other cannot have led a later one.
// It keeps that so by voting for itself in each term until it leads.
#include "native/base/mutant.h"
#include "native/raft/group_core.h"

namespace curve::raft {

// None unless this replica is one of exactly two voters.
StoreId GroupCore::other_voter() const {
  if (!self_is_voter || voters_in(config()) != 2) return {};
  for (size_t i = 0; i < config().count; ++i) {
    const Member& member = config().members[i];
    if (member.role == MemberRole::kVoter && member.store != host.self) return member.store;
  }
  return {};
}

bool GroupCore::could_go_on_alone() const {
  const bool is_whole = !damaged || CURVE_MUTANT("r28_damaged_voter_goes_on");
  return is_whole && !syncing && !silent() && !writes_off() && !other_voter().is_none();
}

// The promise to the other voter stays, so the election waits until its lease has ended (R9).
void GroupCore::break_tie(Term term, const StoreId& other) {
  const bool is_current = hard.term == term || CURVE_MUTANT("r28_order_without_a_term");
  if (!is_current || breaks_tie()) return;
  if (other.is_none() || other != other_voter()) {
    if (role == Role::kLeader) renew_term();  // the metaservers wait until this term is over
    return;
  }
  if (!could_go_on_alone()) return;
  failed_campaigns = 0;
  become_follower(hard.term + 1, {});
  set_hard({hard.term, host.self});
  tie_term = hard.term;
}

// Any other rise of the term ends the permission, because the other voter may lead in that term.
bool GroupCore::breaks_tie() const {
  const bool lasts = hard.term == tie_term || CURVE_MUTANT("r28_permission_outlives_its_term");
  return tie_term != 0 && lasts && !damaged;
}

// The other voter stays a member, so that it returns by the log or by the changed sectors. Further
// learners belong to a move that the tie-break has replaced.
void GroupCore::demote_other_voter() {
  const StoreId other = other_voter();
  if (other.is_none()) return;
  const bool keeps_wish = config().preferred == other || config().preferred == host.self;
  const Config demoted{.members = {Member{host.self}, Member{other, MemberRole::kLearner}},
                       .count = 2,
                       .preferred = keeps_wish ? config().preferred : host.self};
  force_config(demoted);
}

// Damage may have taken a replica back to before it went on alone, or to a still earlier
// configuration. The other would then have the better log, and lack every write since.
bool GroupCore::doubts_other_voter() const {
  return host.breaks_ties(id) && voters_in(config()) <= 2 && !is_supervised_now && !may_lose &&
         !CURVE_MUTANT("r28_damaged_voter_of_two_votes");
}

}  // namespace curve::raft
