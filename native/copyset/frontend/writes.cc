#include "native/copyset/frontend/writes.h"

#include <algorithm>

#include "native/base/crc32c.h"
#include "native/copyset/frontend/empty_chunks.h"
#include "native/copyset/sectors/view.h"

namespace curve::copyset {

namespace {

bool payload_is_intact(const Request& request) {
  const uint32_t begin = request.body.offset_bytes, end = begin + request.body.bytes;
  uint32_t at = begin;
  for (uint32_t crc : request.crcs) {
    const uint32_t next = std::min(end, (at / kSectorBytes + 1) * kSectorBytes);
    if (base::crc32c(request.payload.bytes().subspan(at - begin, next - at)) != crc) return false;
    at = next;
  }
  return true;
}

}  // namespace

void Writes::start(Request* request) {
  const wire::RequestBody& body = request->body;
  if (body.flags & ~wire::kFlagMayUnmap) return uses_.router.answer(request, Code::kInvalid);
  const bool write = request->type == wire::FrameType::kWrite;
  if (write && !request->verified) {
    if (!payload_is_intact(*request)) return uses_.router.answer(request, Code::kBadChecksum);
    request->verified = true;
  }
  if (request->copyset->is_blocked()) return bounce_for_space(request);
  if (!uses_.fair_queues.enter(request)) return;
  if (uses_.queue.must_queue(*request->copyset, *request)) return wait(request);
  if (uses_.merges.is_locked(*request->copyset, request->chunk())) {
    if (uses_.sessions.too_many_orphans()) return uses_.router.answer(request, Code::kBusy);
    return uses_.merges.wait_for_lock(request);
  }
  const bool partial = write && (body.offset_bytes % kSectorBytes || body.bytes % kSectorBytes);
  partial ? uses_.merges.start(request) : propose(request);
}

// A discard of sectors that are not written needs no log entry, so mkfs discards a new volume of
// any size at once. It is answered like a shared read (R9), and only while no write is in
// flight that could land behind it (R13).
bool Writes::discards_nothing(const Request& request) const {
  const Copyset& copyset = *request.copyset;
  if (!uses_.reads.may_read(copyset) || copyset.applied != copyset.raft().last_index())
    return false;
  // The layers below a head may have what the head lacks.
  const bool head_only = CURVE_MUTANT("r15_discard_looks_at_the_head");
  const Layer* head = copyset.layers.named(request.body.volume);
  if (head && head->expects(request.body.chunk)) return false;
  if (chunks_empty_in_chain(store_, copyset, request.chunk()) != 0) return true;
  const RangeCommand range = command_for(request, nullptr);
  for (uint32_t block = range.first_block(); block <= range.last_block(); ++block) {
    const uint16_t mask = range.mask_in(block);
    const uint16_t data = head && head_only
                              ? coverage_of(store_, copyset, {head->id, range.chunk}, block).data
                              : view_of(store_, copyset, request.chunk(), block, mask).allocated();
    if (data & mask) return false;
  }
  return true;
}

// `layer` is null for a volume that has no snapshots. A discard needs holes only where it has to
// hide something, because holes take pages of the map. A loader's hole says that the source has
// zeros there (R17).
RangeCommand Writes::command_for(const Request& request, const Layer* layer) const {
  const bool write = request.type == wire::FrameType::kWrite;
  RangeCommand command{.type = write ? CommandType::kWrite : CommandType::kZero,
                       .chunk = request.body.chunk,
                       .volume = request.body.volume,
                       .epoch = request.body.epoch,
                       .first_sector = request.first_sector(),
                       .sectors = request.sector_count(),
                       .layer = layer ? layer->id : 0};
  if (!write && layer &&
      (layer->expects(command.chunk) ||
       chain_has_data(store_, *request.copyset, layer->parent, command)))
    command.type = CommandType::kHole;
  return command;
}

void Writes::propose(Request* request) {
  Copyset& copyset = *request->copyset;
  const bool write = request->type == wire::FrameType::kWrite;
  if (copyset.is_blocked()) return bounce_for_space(request);
  if (uses_.holds.is_held(copyset, request->body.volume)) return wait(request, true);
  if (uses_.holds.table_is_changing(copyset)) return wait(request);
  const Layer* head = copyset.layers.named(request->body.volume);
  if (head && head->is_snapshot()) return uses_.router.answer(request, Code::kReadOnly);
  if (!write && discards_nothing(*request)) {
    return Reads::is_confirmed(*request) || CURVE_MUTANT("r9_discard_trusts_the_clock")
               ? uses_.router.answer(request, Code::kOk)
               : uses_.reads.park(request);
  }
  const bool to_parent = head && uses_.jobs.empties(copyset, *head);
  RangeCommand command = command_for(*request, to_parent ? head->parent : head);
  if (to_parent) command.upper = head->id;
  Admission::Verdict verdict = uses_.admission.ask(copyset, command);
  if (to_parent && verdict.lacks_space()) {
    // The head may have the block already. What the parent is about to get must stay hidden.
    command = command_for(*request, head);
    if (!write) command.type = CommandType::kHole;
    verdict = uses_.admission.ask(copyset, command);
  }
  if (verdict.waits) return wait(request);
  if (verdict.admitted()) return append(request, command, verdict);
  if (verdict.code == Code::kBusy) return bounce_for_space(request);
  uses_.router.answer(request, verdict.code);
}

// The write waits in the client. Here it would hold up writes that need no new blocks.
void Writes::bounce_for_space(Request* request) {
  ++store_.counters.bounced;
  request->lacks_space = true;
  uses_.router.answer(request, Code::kBusy);
}

void Writes::wait(Request* request, bool held) {
  if (uses_.queue.add(*request->copyset, *request, request->payload.size(), held))
    return uses_.sessions.stop_holding(request);
  ++store_.counters.bounced;
  uses_.router.answer(request, Code::kBusy);
}

void Writes::append(Request* request, const RangeCommand& command,
                    const Admission::Verdict& verdict) {
  Copyset& copyset = *request->copyset;
  const bool write = command.type == CommandType::kWrite;
  const Index index = uses_.admission.append(copyset, command, verdict, std::move(request->payload),
                                             request->crcs, request);
  if (command.layer != 0) uses_.jobs.client_appended(copyset, command);
  request->proposed = true;
  request->proposed_ns = store_.now_ns();
  uses_.sessions.stop_holding(request);
  if (uses_.trace && uses_.trace->wants(*request)) {
    request->index = index;
    uses_.trace->proposed(request);
  }
  write ? ++store_.counters.writes : ++store_.counters.zeroes;
  if (write) store_.counters.written_bytes += request->body.bytes;
  if (request->merging) uses_.merges.end(request);
}

}  // namespace curve::copyset
