// The end of a filling (sync.h): what the replica needs from now on has its space (R8), and a last
// checkpoint says that it is whole. One loop thread.
#include <algorithm>
#include <utility>

#include "native/base/bytes.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/background.h"
#include "native/copyset/sync.h"

namespace curve::copyset {

namespace {

// Longer than the leader slows writers for a filling that it has heard of (SyncSource::goes_on).
constexpr uint64_t kFencesAgainNs = 20'000'000'000;

}  // namespace

// R8: from here on it acknowledges again, and what it has in its log behind S will be applied.
// Unless the log is another one at S: then none of it stays.
void SyncTarget::finish() {
  const uint64_t now = server_.loop.now_ns();
  if (now < ask_after_ns_) return;  // with a later pump()
  // R10: it has voted in a write-off meanwhile, for a log that may end before S.
  if (raft::history_may_be_lost(begun_in_, copyset_.group->raft().term())) return lost();
  const bool fences_fit =
      server_.filled_fences_fit(copyset_) || CURVE_MUTANT("liveness_filled_fences_do_not_fit");
  if (!fences_fit) return wait_for_fences();
  const bool log_stays = copyset_.group->raft().term_at(index_) == term_;
  if (log_stays && !server_.reserve_logged(copyset_, index_)) {
    ask_after_ns_ = now + kSpaceAgainNs;
    give_turn_back();
    return wait_for_space();
  }
  waits_for_space_ = false;
  phase_ = Phase::kFinishing;
  const auto prepared = [this, alive = std::weak_ptr<bool>(alive_)](Code code) {
    if (alive.expired() || code != Code::kOk) return;
    server_.background->run_now([this, alive](Code written) {
      if (!alive.expired()) last_checkpoint(written);
    });
  };
  server_.replica->prepare_finish_sync(*copyset_.group, index_, term_, prepared);
}

// Without room for the fences, since more came meanwhile, the one before stays valid, and says
// "being filled". The next one is to fit, so it is made without those of this replica.
void SyncTarget::last_checkpoint(Code code) {
  if (code == Code::kNoSpace) {
    if (!CURVE_MUTANT("liveness_filled_fences_do_not_fit")) phase_ = Phase::kListing;
    copyset_.group->raft().prepare_finish_sync(0, 0);
    return wait_for_fences();
  }
  if (code != Code::kOk) return;
  base::Reader reader(fences_);
  copyset_.fences.clear();
  (void)copyset_.fences.merge(reader);
  copyset_.applied = std::max(copyset_.applied, index_);
  copyset_.filled_at = index_;
  copyset_.holds = std::max(copyset_.holds, holds_);
  server_.replica->finish_sync(*copyset_.group, index_, term_, config_, config_index_);
  ++server_.counters.syncs_finished;
  base::log(base::LogLevel::kInfo, "sync_finished", {{"copyset", copyset_.id}, {"index", index_}});
  phase_ = Phase::kDone;
  copyset_.sync.reset();  // ends this object: the last statement
}

// Volumes may be deleted, and the leader's fences are fewer then: it is asked anew. Nothing is
// fetched before they fit.
void SyncTarget::wait_for_fences() {
  lost();
  begin_after_ns_ = server_.loop.now_ns() + kFencesAgainNs;
  say_it_waits("fences");
}

void SyncTarget::override_blob(replica::GroupBlob& blob, std::vector<std::byte>& fences) const {
  blob.applied = index_;
  blob.applied_term = term_;
  blob.commit = std::max(blob.commit, index_);
  blob.config = config_;
  blob.config_index = config_index_;
  blob.syncing = false;  // damaged stays as it is: raft says when it is whole again (R3)
  fences = fences_;
}

}  // namespace curve::copyset
