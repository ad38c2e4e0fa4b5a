#include "native/copyset/control/fencing.h"

#include "native/base/bytes.h"
#include "native/copyset/control/order_call.h"
#include "native/copyset/state/commands.h"

namespace curve::copyset {

namespace {

// Through which id the horizon will have risen when the next entry is applied.
VolumeId closed_by_log(const Store& store, const Copyset& copyset) {
  VolumeId through = copyset.fences.horizon().closed_through;
  for (Index index = copyset.applied + 1; index <= copyset.raft().last_index(); ++index) {
    const replica::Entry* entry = store.replica.entry_at(*copyset.group, index);
    if (!entry || entry->type != raft::EntryType::kData) continue;
    const auto type = command_type(entry->head);
    const auto change = type && needs_pruning(*type) ? decode_ids(entry->head) : std::nullopt;
    if (!change) continue;
    through = std::max(through, change->command.listed_through);
    for (const VolumeId id : change->dead) through = std::max(through, id);
  }
  return through;
}

}  // namespace

void Fencing::fence(VolumeId volume, Epoch floor, Epoch ceiling, const std::vector<Epoch>& revoked,
                    const std::vector<CopysetId>& copysets, std::function<void(FenceResult)> done,
                    uint64_t version) {
  std::vector<std::byte> head;
  base::Writer writer(head);
  writer.put(FenceCommand{.revoked = static_cast<uint32_t>(revoked.size()),
                          .volume = volume,
                          .floor = floor,
                          .ceiling = ceiling});
  for (Epoch epoch : revoked) writer.put(epoch);
  if (head.size() > wal::kHeadBytesMax) return done({.not_leader = copysets});
  in_each_led(copysets, std::move(done), [&](Copyset& copyset, Answer answer) {
    if (!space_.fits_on_all_members(copyset, head)) return answer(Code::kNoSpace);
    enroll_closed(copyset, {volume}, version);
    const bool is_first = floor <= 1 && ceiling <= 1 && revoked.empty();  // it ends no grant
    if (!is_first) answer = grants_.after_expiry(copyset, {volume}, std::move(answer));
    queue_.propose_control(copyset, head, std::move(answer));
  });
}

void Fencing::delete_volume(VolumeId volume, const std::vector<CopysetId>& copysets,
                            std::function<void(FenceResult)> done) {
  const FenceCommand command{.type = CommandType::kDeleteVolume,
                             .volume = volume,
                             .floor = kEpochInfinity,
                             .ceiling = kEpochInfinity};
  in_each_led(copysets, std::move(done), [&](Copyset& copyset, Answer answer) {
    queue_.propose_control(copyset, std::as_bytes(std::span(&command, 1)),
                           grants_.after_expiry(copyset, {volume}, std::move(answer)));
  });
}

// These orders free space, so each has a form that needs none. That form only leaves less evidence
// for a restore of the metadata.
void Fencing::change_ids(const IdOrder& order, std::function<void(FenceResult)> done) {
  const CommandType lean_type =
      order.step == IdStep::kPrune ? CommandType::kPrune : CommandType::kSweep;
  const auto lean = encode_ids({{.type = lean_type, .version = order.version}, {}, order.dead});
  const IdCommand command{.type = order.step == IdStep::kRetire ? CommandType::kRetire : lean_type,
                          .version = order.version,
                          .listed_through = order.listed_through};
  const auto full = encode_ids({command, order.live, order.dead});
  if (full.size() > wal::kHeadBytesMax || !decode_ids(full))
    return done({.refused = order.copysets});
  if (!store_.service.serving() || !flusher_.require_features(kFeaturePruning))
    return done({.not_leader = order.copysets});
  in_each_led(order.copysets, std::move(done), [&](Copyset& copyset, Answer answer) {
    answer = grants_.after_expiry(copyset, order.dead, std::move(answer));
    if (space_.fits_on_all_members(copyset, full))
      return queue_.propose_control(copyset, full, std::move(answer));
    const Code if_applied = order.live.empty() ? Code::kOk : Code::kNoSpace;
    queue_.propose_control(copyset, lean, [if_applied, answer = std::move(answer)](Code code) {
      answer(code == Code::kOk ? if_applied : code);
    });
  });
}

void Fencing::enroll_closed(Copyset& copyset, std::vector<VolumeId> ids, uint64_t version) {
  const VolumeId closed_through = closed_by_log(store_, copyset);
  std::erase_if(ids, [&](VolumeId id) {
    return id == 0 || id > closed_through || copyset.layers.named(id) ||
           copyset.fences.has_record(id);
  });
  if (ids.empty() || version == 0) return;
  queue_.propose_control(copyset, encode_ids({{.version = version}, std::move(ids)}), [](Code) {});
}

void Fencing::in_each_led(const std::vector<CopysetId>& copysets,
                          std::function<void(FenceResult)> done,
                          const std::function<void(Copyset&, Answer)>& propose) {
  const auto call = std::make_shared<OrderCall>(std::move(done));
  for (CopysetId id : copysets) {
    Answer answer = call->expect(id);
    Copyset* copyset = copysets_.find_led(id);
    copyset ? propose(*copyset, std::move(answer)) : answer(Code::kNotLeader);
  }
  call->let_go();
}

}  // namespace curve::copyset
