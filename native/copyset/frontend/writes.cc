#include "native/copyset/frontend/writes.h"

#include <algorithm>

#include "native/base/crc32c.h"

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
  if (uses_.queue.must_queue(*request->copyset, *request)) return wait(request);
  if (uses_.merges.is_locked(*request->copyset, request->chunk())) {
    if (uses_.sessions.too_many_orphans()) return uses_.router.answer(request, Code::kBusy);
    return uses_.merges.wait_for_lock(request);
  }
  const bool partial = write && (body.offset_bytes % kSectorBytes || body.bytes % kSectorBytes);
  partial ? uses_.merges.start(request) : propose(request);
}

// A discard of sectors that are not written needs no log entry, so mkfs discards a new volume of
// any size at once. It is answered like a read, under the lease (R9), and only while no write is in
// flight that could land behind it (R13).
bool Writes::discards_nothing(const Request& request) const {
  const Copyset& copyset = *request.copyset;
  if (!uses_.reads.may_read(copyset) || copyset.applied != copyset.raft().last_index())
    return false;
  const ChunkKey chunk = request.chunk();
  const uint32_t end = request.first_sector() + request.sector_count();
  for (uint32_t sector = request.first_sector(); sector < end;) {
    const uint32_t block = sector / kSectorsPerBlock;
    const uint32_t block_end = std::min(end, (block + 1) * kSectorsPerBlock);
    const bool mapped =
        store_.chunks.block_state(copyset.id, chunk, static_cast<uint16_t>(block)).physical != 0;
    if (!mapped && !copyset.overlay.has_block(chunk, block)) sector = block_end;
    for (; sector < block_end; ++sector) {
      const OverlaySector found = copyset.overlay.find(chunk, sector);
      if (found.present ? !found.zero : mapped) return false;
    }
  }
  return true;
}

void Writes::propose(Request* request) {
  Copyset& copyset = *request->copyset;
  const bool write = request->type == wire::FrameType::kWrite;
  if (!write && discards_nothing(*request)) return uses_.router.answer(request, Code::kOk);
  const RangeCommand command{.type = write ? CommandType::kWrite : CommandType::kZero,
                             .chunk = request->body.chunk,
                             .volume = request->body.volume,
                             .epoch = request->body.epoch,
                             .first_sector = request->first_sector(),
                             .sectors = request->sector_count()};
  uint32_t new_blocks = 0;
  if (write && CURVE_MUTANT("r8_set_aside_while_waiting"))
    (void)uses_.reservations.reserve_as_leader(copyset, command, new_blocks);
  if (!uses_.backfill.admits_write(copyset)) return wait(request);
  const uint64_t bytes = request->payload.size();
  const Code code = store_.replica.may_propose(*copyset.group, bytes, sizeof command);
  if (code != Code::kOk && code != Code::kBusy) return uses_.router.answer(request, code);
  const bool wal_full = !store_.replica.has_room(bytes, sizeof command) ||
                        !uses_.flusher.backpressure().admits_write();
  if (wal_full) uses_.flusher.hurry();
  if (code == Code::kBusy || wal_full) return wait(request);
  switch (write ? uses_.reservations.reserve_as_leader(copyset, command, new_blocks)
                : SpaceVerdict::kOk) {
    case SpaceVerdict::kOk:
      return append(request, command, new_blocks);
    case SpaceVerdict::kWait:
      return wait(request);
    case SpaceVerdict::kComing:  // in the queue it would block writes that need no new blocks
      ++store_.counters.bounced;
      return uses_.router.answer(request, Code::kBusy);
    case SpaceVerdict::kFull:
      return uses_.router.answer(request, Code::kNoSpace);
  }
}

void Writes::wait(Request* request) {
  if (uses_.queue.add(*request->copyset, *request, request->payload.size()))
    return uses_.sessions.stop_holding(request);
  ++store_.counters.bounced;
  uses_.router.answer(request, Code::kBusy);
}

void Writes::append(Request* request, const RangeCommand& command, uint32_t new_blocks) {
  Copyset& copyset = *request->copyset;
  const bool write = command.type == CommandType::kWrite;
  const uint64_t bytes = write ? request->body.bytes : 0;
  replica::EntryRef entry = store_.replica.take_entry();
  const auto head = wire::body_bytes(command);
  entry->head.assign(head.begin(), head.end());
  if (write) {
    entry->sector_crcs = request->crcs;
    entry->payload = std::move(request->payload);
  }
  entry->context = static_cast<Proposal*>(request);
  store_.replica.propose(*copyset.group, entry);
  uses_.backfill.proposed(copyset, command, bytes);
  request->proposed = true;
  request->proposed_ns = store_.now_ns();
  uses_.sessions.stop_holding(request);
  uses_.reservations.proposed(copyset, command, entry->index, new_blocks);
  if (uses_.trace && uses_.trace->wants(*request)) {
    request->index = entry->index;
    uses_.trace->proposed(request);
  }
  write ? ++store_.counters.writes : ++store_.counters.zeroes;
  store_.counters.written_bytes += bytes;
  if (request->merging) uses_.merges.end(request);
}

}  // namespace curve::copyset
