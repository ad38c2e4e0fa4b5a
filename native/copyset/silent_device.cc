// A device that neither answers nor fails. Leases need no disk (R9), so this store would lead on,
// and whoever writes or reads here would wait for as long as the device takes. What it leads goes
// to followers, whose own disks have to take part in that. It comes back some time after this store
// keeps up again (raft's preferred leader).
#include <algorithm>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/server_state.h"

namespace curve::copyset {
namespace {

constexpr uint64_t kLookAtDeviceNs = 50'000'000;
// Disks stall for a quarter of a second and go on; to hand over takes some milliseconds.
constexpr uint64_t kDeviceSilentNs = 400'000'000;

}  // namespace

void StoreServer::State::look_at_device() {
  const uint64_t now = loop.now_ns();
  if (now < device_looked_ns + kLookAtDeviceNs) return;
  device_looked_ns = now;
  if (CURVE_MUTANT("liveness_silent_device_leads_on")) return;
  const uint64_t silent = device_silence_ns();
  if (silent < device_silent_ns) usual_silence.note(now, device_silent_ns);
  device_silent_ns = silent;
  // Where all devices are as slow as that, whoever leads next would wait as long.
  const bool hangs =
      silent >= kDeviceSilentNs && (!usual_silence.known() || usual_silence.is_late(silent));
  const uint64_t append_ns = replica->append_is_late() ? replica->append_age_ns() : 0;
  if (!hangs && append_ns < kDeviceSilentNs) return;
  uint64_t handed = 0;
  for (const auto& [id, group] : replica->groups())
    handed += group->is_leader() && group->raft().transfer_away(loop.now_ns());
  if (handed == 0) return;
  counters.handed_over += handed;
  base::log(base::LogLevel::kWarning, "device_silent",
            {{"store", identity.id.text()},
             {"silent_ms", std::max(silent, append_ns) / 1'000'000},
             {"copysets_handed_over", handed}});
}

// Log and data may be on two devices. Reads are waited for; what the background step writes is only
// by those who wait for room.
uint64_t StoreServer::State::device_silence_ns() const {
  const io::Silence log = wal->silence(), data = store->silence();
  return std::max({log.reads_ns, data.reads_ns, waiting_copysets.empty() ? 0 : data.writes_ns});
}

}  // namespace curve::copyset
