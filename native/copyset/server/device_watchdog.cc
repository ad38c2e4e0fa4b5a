#include "native/copyset/server/device_watchdog.h"

#include <algorithm>

#include "native/base/log.h"
#include "native/base/mutant.h"

namespace curve::copyset {
namespace {

constexpr uint64_t kLookAtDeviceNs = 50'000'000;

}  // namespace

void DeviceWatchdog::poll() {
  const uint64_t now = store_.now_ns();
  if (now < looked_ns_ + kLookAtDeviceNs) return;
  looked_ns_ = now;
  if (CURVE_MUTANT("liveness_silent_device_leads_on")) return;
  const uint64_t silent = silence_ns();
  if (silent < silent_ns_) usual_silence_.note(now, silent_ns_);
  silent_ns_ = silent;
  const uint64_t limit_ns = store_.options.device_silent_ns;
  // If the device is usually this slow, the others probably are too, and a hand-over would not
  // help.
  const bool hangs =
      silent >= limit_ns && (!usual_silence_.known() || usual_silence_.is_late(silent));
  const uint64_t append_ns = store_.replica.append_is_late() ? store_.replica.append_age_ns() : 0;
  if (append_ns == 0 || !peers_are_ahead()) level_ns_ = now;
  if (!hangs && (append_ns < limit_ns || now < level_ns_ + limit_ns / 2)) return;
  uint64_t handed = 0;
  for (const auto& [id, group] : store_.replica.groups())
    handed += group->is_leader() && group->raft().transfer_away(store_.now_ns());
  if (handed == 0) return;
  store_.counters.handed_over += handed;
  base::log(base::LogLevel::kWarning, "device_silent",
            {{"store", store_.id.text()},
             {"silent_ms", std::max(silent, append_ns) / 1'000'000},
             {"copysets_handed_over", handed}});
}

// If all disks stall together, nothing commits, and each hand-over would only add an election.
bool DeviceWatchdog::peers_are_ahead() const {
  return CURVE_MUTANT("liveness_hands_over_to_stalled_peers") ||
         std::ranges::any_of(store_.replica.groups(), [this](const auto& each) {
           // Of two voters, nothing is committed without this one (R28).
           const raft::Group& raft = each.second->raft();
           const bool is_tied = store_.replica.host().breaks_ties(each.first);
           const Index others = is_tied ? raft.match_of(raft.could_go_on_without()) : 0;
           return std::max(raft.commit(), others) > raft.durable_index();
         });
}

// The WAL and the data may be on two devices. Writes of the flush count only while clients wait for
// it.
uint64_t DeviceWatchdog::silence_ns() const {
  const io::Silence log = store_.wal.silence(), data = store_.chunks.silence();
  return std::max({log.reads_ns, data.reads_ns, queue_.empty() ? 0 : data.writes_ns});
}

}  // namespace curve::copyset
