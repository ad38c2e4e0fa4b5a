#include "native/copyset/frontend/reads.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "native/copyset/frontend/empty_chunks.h"
#include "native/copyset/sectors/view.h"

namespace curve::copyset {

namespace {

constexpr uint64_t kHandOverAgainNs = 10'000'000'000;

// A comparison shows which sectors the other side has written. A ticket may learn that only of its
// own volume's snapshots and of its ancestors (R18).
bool may_compare(const Request& request) {
  if (!request.session || !request.session->claims.is_ticket()) return true;
  const Copyset& copyset = *request.copyset;
  const Layer* other = copyset.layers.named(request.since);
  // A snapshot from before the volume grew into this copyset has nothing here.
  if (!other)
    return !copyset.layers.find(request.since) && !copyset.fences.all().contains(request.since);
  const Layer* own = copyset.layers.named(request.body.volume);
  if (own && own->owner == other->owner) return true;
  while (own && own != other) own = own->parent;
  return own != nullptr;
}

// R9. During a live migration, two clients call themselves the sole writer. A leader has all writes
// of the other client only once it has applied the fence that shuts that client out.
bool needs_no_round(const Request& request) {
  if (!request.is_of_sole_writer()) return false;
  return !request.copyset->fences.admits_several(request.body.volume) ||
         CURVE_MUTANT("r9_sole_writer_beside_another") ||
         CURVE_MUTANT("r9_every_client_is_sole_writer");
}

}  // namespace

bool Reads::is_confirmed(Request& request) {
  raft::Group& raft = request.copyset->raft();
  if (request.round == 0) request.round = raft.ask_round();
  return raft.round_confirmed(request.round);
}

// A new leader normally reads only after it has committed its predecessor's entries. A blocked one
// cannot commit them, but it has them all. What none of them changes is the same either way (R8).
bool Reads::may_answer(const Request& request) const {
  const Copyset& copyset = *request.copyset;
  if (copyset.raft().lease_valid(store_.now_ns())) return true;
  return copyset.is_blocked() && copyset.raft().holds_lease(store_.now_ns()) &&
         !CURVE_MUTANT("r8_reads_wait_for_space") &&
         (!may_be_changed_by_log(request) || CURVE_MUTANT("r9_blocked_read_ignores_the_log"));
}

// A range of another volume counts too, because that volume may share layers with this one.
bool Reads::may_be_changed_by_log(const Request& request) const {
  const Copyset& copyset = *request.copyset;
  const uint32_t first = request.first_sector(), end = first + request.sector_count();
  for (Index index = copyset.applied + 1; index <= copyset.raft().read_index(); ++index) {
    if (copyset.raft().slot(index).type != raft::EntryType::kData) continue;
    const replica::Entry* entry = store_.replica.entry_at(*copyset.group, index);
    if (!entry) return true;
    if (command_type(entry->head) == CommandType::kDigest) continue;
    const auto range = decode_range(entry->head);
    if (!range || request.asks_for_bits()) return true;
    if (range->chunk == request.body.chunk && range->first_sector < end &&
        first < range->first_sector + range->sectors)
      return true;
  }
  return false;
}

void Reads::start(Request* request) {
  store_.replica.host().note_work(store_.now_ns());
  const bool is_current = needs_no_round(*request) || is_confirmed(*request);
  if (!is_current || !(may_read(*request->copyset) || may_answer(*request))) return park(request);
  if (request->asks_for_bits()) return block_status(request);
  if (sessions_.too_many_orphans()) return router_.answer(request, Code::kBusy);
  if (!CURVE_MUTANT("r17_read_does_not_wait") &&
      load_waits_.takes(request, request->first_sector(), request->sector_count()))
    return;
  read_sectors(request);
}

// A follower may lack the client's fence, so its refusal never says that the client is fenced.
bool Reads::may_serve_near(const Request& request) const {
  const Copyset& copyset = *request.copyset;
  const uint64_t now = store_.now_ns();
  if (!store_.service.serving() || copyset.clients_held_until_ns > now) return false;
  const bool is_whole = !copyset.backfill && copyset.applied >= copyset.backfilled_through &&
                        copyset.raft().follows_closely(now);
  return (is_whole || CURVE_MUTANT("r23_any_replica_serves")) &&
         request.body.term == copyset.raft().term() &&
         (copyset.fences.admits_only(request.body.volume, request.body.epoch) ||
          CURVE_MUTANT("r23_follower_ignores_the_fence"));
}

void Reads::start_near(Request* request) {
  if (!may_serve_near(*request) || sessions_.too_many_orphans())
    return router_.answer(request, Code::kNotLeader);
  const Index applied = request->copyset->applied;
  if (std::exchange(request->near_index, applied) > applied ||
      (load_waits_.would_wait(*request) && !CURVE_MUTANT("r17_near_read_of_unloaded_data")))
    return router_.answer(request, Code::kBusy);
  read_sectors(request);
}

void Reads::finish_near(Request* request) {
  const bool still_may =
      may_serve_near(*request) && request->copyset->backfilled_at <= request->near_index;
  const bool serves = request->read.code == Code::kOk &&
                      (still_may || CURVE_MUTANT("r23_follower_checks_at_start_only"));
  store_.counters.near_reads += serves;
  router_.answer(request, serves ? Code::kOk : Code::kNotLeader);
}

void Reads::read_sectors(Request* request) {
  ++store_.counters.reads;
  store_.counters.read_bytes += request->body.bytes;
  SectorRead& read = request->read;
  read.copyset = request->copyset;
  read.chunk = request->chunk();
  read.repairer = &repairer_;
  read.blocks_writes = false;
  read.owner = this;
  read.done = [](SectorRead* ended) {
    static_cast<Reads*>(ended->owner)->finish(static_cast<RequestRead*>(ended)->request);
  };
  reader_.begin(read, request->sector_count());
  reader_.add(read, request->first_sector(), request->sector_count(), 0);
  if (reader_.submit(read)) finish(request);
}

void Reads::finish(Request* request) {
  if (!request->session) return router_.answer(request, Code::kCancelled);
  if (request->read.code == Code::kNoCopyset || !request->copyset->group)
    return router_.answer(request, Code::kNoCopyset);
  if (request->is_near_read()) return finish_near(request);
  const bool is_lost = request->read.lost;  // like data, that is an answer only under the lease
  if (request->read.code != Code::kOk && !is_lost) return let_another_replica_answer(request);
  const Code leader = request->check_leader(store_.service);
  if (leader != Code::kOk) return router_.answer(request, leader);
  if (!may_answer(*request)) return park(request);  // reads again
  const Code fence = request->check_fence();
  router_.answer(request, fence == Code::kOk && is_lost ? Code::kCorrupt : fence);
}

// The hand-over is rare, because it may be that no replica can read the sectors.
void Reads::let_another_replica_answer(Request* request) {
  uint64_t& last_ns = waits_[*request->copyset].handed_over_ns;
  const uint64_t now = store_.now_ns();
  if (last_ns == 0 || now >= last_ns + kHandOverAgainNs) {
    last_ns = now;
    raft::Group& raft = request->copyset->raft();
    for (const raft::Member& member : raft.config().members) {
      if (member.store.is_none() || member.store == store_.id) continue;
      if (raft.transfer_to(member.store, now) == Code::kOk) break;
    }
  }
  router_.answer(request, Code::kBusy);
}

// The reply has one bit per sector, which is set if the sector is written or not loaded yet, or if
// it may differ from the other snapshot's.
void Reads::block_status(Request* request) {
  const Copyset& copyset = *request->copyset;
  ++store_.counters.status_requests;
  const bool changes = request->type == wire::FrameType::kChanged;
  if (changes && copyset.fences.deleted(request->since))
    return router_.answer(request, Code::kInvalid);
  const std::vector<LayerId> between =
      changes ? layers_between(copyset, request->body.volume, request->since)
              : std::vector<LayerId>{};
  // A closed snapshot either never reached this copyset, or is deleted and may have had any sector.
  const bool all_may_differ =
      (changes && (!may_compare(*request) || copyset.is_closed(request->since))) ||
      std::ranges::any_of(between, [&](LayerId id) {
        const Layer* layer = copyset.layers.find(id);
        return layer && layer->expects(request->body.chunk);
      });
  request->empty_chunks = 0;
  if (!all_may_differ) {
    request->empty_chunks = changes
                                ? chunks_empty_in_all(store_, copyset, between, request->body.chunk)
                                : chunks_empty_in_chain(store_, copyset, request->chunk());
  }
  const uint32_t first = request->first_sector(), sectors = request->sector_count();
  request->payload = store_.pool.take((sectors + 7) / 8);
  std::memset(request->payload.data(), 0, request->payload.size());
  if (request->empty_chunks != 0) return router_.answer(request, Code::kOk);
  for (uint32_t block = first / kSectorsPerBlock; block * kSectorsPerBlock < first + sectors;
       ++block) {
    const uint16_t wanted = mask_in_block(first, sectors, block);
    uint32_t bits =
        changes ? 0 : view_of(store_, copyset, request->chunk(), block, wanted).allocated();
    if (all_may_differ) bits = wanted;
    for (const LayerId layer : between)
      bits |= coverage_of(store_, copyset, {layer, request->body.chunk}, block).all() & wanted;
    for (; bits != 0; bits &= bits - 1) {
      const uint32_t i = block * kSectorsPerBlock + std::countr_zero(bits) - first;
      request->payload.data()[i / 8] |= static_cast<std::byte>(1u << (i % 8));
    }
  }
  router_.answer(request, Code::kOk);
}

bool Reads::is_wait_over(const Copyset& copyset, raft::Round round) const {
  const raft::Group& raft = copyset.raft();
  const uint64_t now = store_.now_ns();
  return (copyset.is_blocked() ? raft.holds_lease(now) : raft.lease_valid(now)) &&
         raft.round_confirmed(round);
}

void Reads::park(Request* request) {
  // Such a request needs a commit, which may take days. It waits in the client.
  if (request->copyset->is_blocked() && is_wait_over(*request->copyset, request->round)) {
    request->lacks_space = true;
    return router_.answer(request, Code::kBusy);
  }
  if (!may_read(*request->copyset)) ++store_.counters.parked;
  request->parked = true;
  Waits& waits = waits_[*request->copyset];
  if (waits.parked.empty()) parked_copysets_.push_back(request->copyset);
  if (waits.parked.empty() || request->round < waits.first_round)
    waits.first_round = request->round;
  waits.parked.push_back(request);
}

void Reads::unpark() {
  for (size_t i = 0; i < parked_copysets_.size();) {
    const Copyset& copyset = *parked_copysets_[i];
    if (!waits_[copyset].parked.empty() && copyset.is_led_here() && store_.service.serving() &&
        !is_wait_over(copyset, waits_[copyset].first_round)) {
      ++i;
      continue;
    }
    parked_copysets_[i] = parked_copysets_.back();
    parked_copysets_.pop_back();
    dispatch_parked(copyset);
  }
}

void Reads::dispatch_parked(const Copyset& copyset) {
  for (Request* request : std::exchange(waits_[copyset].parked, {})) {
    request->parked = false;
    router_.dispatch(request);
  }
}

void Reads::role_changed(Copyset& copyset) {
  if (!waits_[copyset].parked.empty() && std::find(parked_copysets_.begin(), parked_copysets_.end(),
                                                   &copyset) == parked_copysets_.end())
    parked_copysets_.push_back(&copyset);
}

void Reads::replica_removed(Copyset& copyset) {
  std::erase(parked_copysets_, &copyset);
  dispatch_parked(copyset);
}

}  // namespace curve::copyset
