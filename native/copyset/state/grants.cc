#include "native/copyset/state/grants.h"

#include "native/wire/frame.h"

namespace curve::copyset {

Grants::Grants(const Store& store) : store_(store) {
  bind_timer<&Grants::confirm_due>(timer_, this);
}

Grants::~Grants() {
  if (timer_.armed()) store_.loop.disarm(&timer_);
}

// The client counts from before this moment, on a clock that may be slower.
uint64_t Grants::end_of_new_grant_ns() const {
  const uint64_t drift_ns = wire::kGrantNs / 1'000'000 * store_.options.raft.drift_ppm;
  return store_.loop.precise_now_ns() + wire::kGrantNs + 2 * drift_ns;
}

bool Grants::give(const Copyset& copyset, VolumeId volume, Epoch epoch) {
  const uint64_t now = store_.loop.precise_now_ns();
  if (!store_.options.near_reads || copyset.clients_held_until_ns > now) return false;
  if (!copyset.raft().lease_valid(now) && !CURVE_MUTANT("r23_grant_without_a_lease")) return false;
  if (!copyset.fences.admits_only(volume, epoch) && !CURVE_MUTANT("r23_grant_to_any_epoch"))
    return false;
  auto& until_ns = given_[copyset].until_ns;
  if (until_ns.insert_or_assign(volume, end_of_new_grant_ns()).second)
    std::erase_if(until_ns, [now](const auto& each) { return each.second < now; });
  return true;
}

void Grants::role_changed(const Copyset& copyset) {
  if (!copyset.is_led_here() || CURVE_MUTANT("r23_new_leader_does_not_wait")) return;
  Given& given = given_[copyset];
  if (std::exchange(given.term, copyset.raft().term()) != copyset.raft().term())
    given.inherited_until_ns = end_of_new_grant_ns();
}

Grants::Answer Grants::after_expiry(const Copyset& copyset, std::vector<VolumeId> volumes,
                                    Answer answer) {
  if (!store_.options.near_reads || CURVE_MUTANT("r23_fence_does_not_wait")) return answer;
  role_changed(copyset);  // the store may have been elected in this turn
  return [this, &copyset, volumes = std::move(volumes), answer = std::move(answer)](Code code) {
    const Given& given = given_[copyset];
    uint64_t due_ns = given.inherited_until_ns;
    for (const VolumeId volume : volumes) {
      if (const auto found = given.until_ns.find(volume); found != given.until_ns.end())
        due_ns = std::max(due_ns, found->second);
    }
    if (code != Code::kOk || due_ns <= store_.now_ns()) return answer(code);
    if (!store_.service.serving()) return answer(Code::kShuttingDown);
    waiting_.emplace(due_ns, answer);
    store_.loop.arm(&timer_, waiting_.begin()->first);
  };
}

void Grants::confirm_due() {
  while (!waiting_.empty() && waiting_.begin()->first <= store_.now_ns())
    waiting_.extract(waiting_.begin()).mapped()(Code::kOk);
  if (!waiting_.empty()) store_.loop.arm(&timer_, waiting_.begin()->first);
}

void Grants::stop() {
  store_.loop.disarm(&timer_);
  for (const auto& [due_ns, answer] : std::exchange(waiting_, {})) answer(Code::kShuttingDown);
}

}  // namespace curve::copyset
