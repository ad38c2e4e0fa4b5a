#include "native/copyset/control/fencing.h"

#include "native/base/bytes.h"
#include "native/copyset/state/commands.h"

namespace curve::copyset {

Fencing::~Fencing() {
  while (CallProposal* unanswered = proposals_.pop_front()) delete unanswered;
}

void Fencing::fence(VolumeId volume, Epoch floor, Epoch ceiling, const std::vector<Epoch>& revoked,
                    const std::vector<CopysetId>& copysets, std::function<void(FenceResult)> done) {
  std::vector<std::byte> head;
  base::Writer writer(head);
  writer.put(FenceCommand{.revoked = static_cast<uint32_t>(revoked.size()),
                          .volume = volume,
                          .floor = floor,
                          .ceiling = ceiling});
  for (Epoch epoch : revoked) writer.put(epoch);
  if (head.size() > wal::kHeadBytesMax) return done({{}, copysets, {}});
  // A fence that adds nothing to a checkpoint always goes through. So does the first revocation of
  // a known volume, for which space is kept free (R8).
  const auto fits = [&](const Copyset& copyset) {
    const uint64_t more = copyset.fences.growth_bytes(volume, revoked);
    return more == 0 || copyset.fences.first_revoked(volume, revoked) ||
           space_.fits_on_all_members(copyset, more * copysets.size());
  };
  propose_in_each(copysets, head, fits, std::move(done));
}

void Fencing::delete_volume(VolumeId volume, const std::vector<CopysetId>& copysets,
                            std::function<void(FenceResult)> done) {
  const FenceCommand command{.type = CommandType::kDeleteVolume,
                             .volume = volume,
                             .floor = kEpochInfinity,
                             .ceiling = kEpochInfinity};
  propose_in_each(
      copysets, std::as_bytes(std::span(&command, 1)), [](const Copyset&) { return true; },
      std::move(done));
}

void Fencing::propose_in_each(const std::vector<CopysetId>& copysets,
                              std::span<const std::byte> head,
                              const std::function<bool(const Copyset&)>& fits,
                              std::function<void(FenceResult)> done) {
  auto call = std::make_shared<Call>();
  call->left = copysets.size() + 1;
  call->done = std::move(done);
  for (CopysetId id : copysets) {
    auto* proposal = new CallProposal;
    proposal->finished = finished;
    proposal->call = call;
    proposal->copyset = id;
    proposals_.push_back(proposal);
    Copyset* copyset = copysets_.find(id);
    if (!copyset)
      finished(proposal, Code::kNoCopyset);
    else if (copyset->is_led_here() && !fits(*copyset))
      finished(proposal, Code::kNoSpace);
    else
      queue_.propose_control(*copyset, head, proposal);
  }
  if (--call->left == 0) call->done(std::move(call->result));
}

void Fencing::finished(Proposal* proposal, Code code) {
  const std::unique_ptr<CallProposal> ended(static_cast<CallProposal*>(proposal));
  ended->unlink();
  Call& call = *ended->call;
  (code == Code::kOk        ? call.result.applied
   : code == Code::kNoSpace ? call.result.no_space
                            : call.result.not_leader)
      .push_back(ended->copyset);
  if (--call.left == 0) call.done(std::move(call.result));
}

}  // namespace curve::copyset
