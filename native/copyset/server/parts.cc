#include "native/copyset/server/parts.h"

#include <utility>

#include "native/base/log.h"
#include "native/copyset/state/apply.h"

namespace curve::copyset {

namespace {

constexpr uint64_t kStopPollNs = 5'000'000;
constexpr uint64_t kUnknownLogNs = 10'000'000'000;

wire::Identity identity_of(io::Loop& loop, const chunkstore::ChunkStore& chunks,
                           wire::Access& access) {
  wire::Identity identity;
  identity.role = wire::PeerRole::kStore;
  identity.id = chunks.store_id();
  identity.incarnation = chunks.incarnation();
  identity.run = loop.random_u64() | 1;
  identity.access = &access;
  return identity;
}

ServerOptions options_for(const chunkstore::ChunkStore& chunks, ServerOptions options) {
  options.raft.fresh = chunks.incarnation() == 1;
  return options;
}

}  // namespace

StoreServer::Parts::Parts(io::Loop& loop, base::BufferPool& pool,
                          const ServerOptions& server_options,
                          std::span<const std::byte> cluster_secret,
                          std::unique_ptr<chunkstore::ChunkStore> opened_chunks,
                          std::unique_ptr<wal::Wal> opened_wal)
    : options(options_for(*opened_chunks, server_options)),
      access(cluster_secret),
      chunks(std::move(opened_chunks)),
      wal(std::move(opened_wal)),
      identity(identity_of(loop, *chunks, access)),
      service([this](Code code, const char* why) { out_of_service(code, why); },
              [this] { check_stopped(); }),
      replica(loop, pool, *wal, *this, identity, options.raft),
      store{identity.id, options, loop, pool, *wal, *chunks, replica, service, counters},
      direct_writes(store, copysets),
      reader(store, direct_writes),
      repair(store, copysets, reader),
      repair_responder(store, copysets, repair),
      space(store, copysets),
      flusher(store, copysets, direct_writes, space, repair,
              {[this](Copyset& copyset, auto blocks) { backfill_source.flushing(copyset, blocks); },
               [this](base::Writer& writer) {
                 scrubber.encode(writer);
                 repair.unreadable().encode(writer);
               }}),
      backfill_source(store, copysets, reader, repair, budget),
      backfill_targets(store, copysets,
                       {direct_writes, repair, space, flusher, backfill_source, budget}),
      page_refills(store, copysets, repair, space, flusher, [this] { scrubber.count_lost_page(); }),
      admission(store, space.reservations, space.shortage, flusher, backfill_source),
      holds(store, space.queue),
      layer_jobs(store, reader, repair, space.queue, admission, holds, budget),
      fitness(store, [this] { budget.note_follower_slowed(); }),
      frontend(store, copysets, reader, repair, space.queue, space.shortage, admission, holds,
               layer_jobs, budget, fitness),
      scrubber(store, copysets, repair, space, flusher, frontend.merges(), budget,
               [this] {
                 return frontend.sessions().open_requests() - frontend.load_waits().size() +
                        backfill_source.open_reads() + repair.open_reads() +
                        repair_responder.open_reads();
               }),
      fencing(store, copysets, space.fences, space.queue, flusher, frontend.grants()),
      layer_orders(store, copysets, space.fences, fencing, flusher, holds, layer_jobs),
      membership(store, copysets, space.fences, flusher,
                 [this](Copyset& copyset) { replica_removed(copyset); }),
      ties(store, copysets),
      watchdog(store, space.queue),
      listener(store, identity, frontend) {
  hook_.owner = this;
  hook_.run = [](io::TurnHook* hook) { static_cast<Parts*>(hook->owner)->turn(); };
  bind_timer<&Parts::leave_service>(failure_timer_, this);
  bind_timer<&Parts::on_stop_timer>(stop_timer_, this);
}

StoreServer::Parts::~Parts() {
  if (failure_timer_.armed()) store.loop.disarm(&failure_timer_);
}

// ---- life cycle

void StoreServer::Parts::start() {
  store.loop.add_turn_hook(&hook_);
  flusher.start();
  replica.start();
  repair.start();
  scrubber.start();
  const auto is_busy = [this] { return budget.has_foreground(store.now_ns()); };
  if (options.trim && (options.trim_files || chunks->io_path() != io::IoPath::kFile)) {
    chunks->start_trimming(is_busy);
  } else if (options.prewrite) {
    chunks->start_prewriting(is_busy);
  }
}

void StoreServer::Parts::turn() {
  if (wal->failed() || chunks->failed()) service.fail(Code::kIo);
  if (frontend.trace()) frontend.trace()->look();
  if (space.poll(store.now_ns())) {
    direct_writes.space_wanted();
    flusher.mark_dirty();
    flusher.hurry();
  }
  if (repair.unreadable().take_checkpoint_wish()) flusher.mark_dirty();
  page_refills.poll();
  watchdog.poll();
  fitness.poll();
  turn_meter.turn_ended(store.loop);
  fitness.ask_to_slow_jobs(budget.observe(store.now_ns(), frontend.latency().read,
                                          frontend.latency().write, replica.append_latency()));
  frontend.unpark();
  if (!space.queue.empty()) space.queue.wake();
}

void StoreServer::Parts::out_of_service(Code code, const char* why) {
  if (chunks->has_lost_a_slot()) why = "it cannot read a page of its map; check the device";
  failure = std::string("the store is out of service: ") + why;
  base::log(base::LogLevel::kError, "store_failed",
            {{"store", identity.id.text()}, {"reason", failure}});
  store.loop.arm(&failure_timer_, store.now_ns());  // the caller is in the middle of its work
  if (on_failure) on_failure(code, failure);
}

// The process goes on, so that it can report the failure. Clients and peers find their connections
// closed and go elsewhere.
void StoreServer::Parts::leave_service() {
  if (service.stopping()) return;
  if (frontend.trace()) frontend.trace()->finish();
  stop_parts();
}

void StoreServer::Parts::stop(std::function<void()> done) {
  service.begin_stop();
  stopped_ = std::move(done);
  listener.stop_listening();
  if (frontend.trace()) frontend.trace()->finish();
  frontend.unpark();
  space.queue.wake();
  stop_parts();
  store.loop.arm(&stop_timer_, store.now_ns());
}

void StoreServer::Parts::stop_parts() {
  frontend.grants().stop();
  flusher.stop();
  layer_jobs.stop();
  repair.stop();
  scrubber.stop();
  chunks->leave_free_blocks_alone();
  listener.close_connections();
  replica.stop();
}

void StoreServer::Parts::on_stop_timer() {
  auto done = std::exchange(stopped_, nullptr);  // it must not run from inside the next call
  replica.refuse_unwritten();
  stopped_ = std::move(done);
  check_stopped();
}

// The owner may destroy the store once `stopped_` has run, so nothing may be in flight then.
void StoreServer::Parts::check_stopped() {
  if (!stopped_) return;
  if (!reader.idle() || !flusher.idle() || !repair.idle() || wal->busy() || !scrubber.idle() ||
      !listener.idle() || !fitness.idle() || !replica.idle() || chunks->holds_free_blocks() ||
      chunks->annex_running() || !page_refills.idle())
    return store.loop.arm(&stop_timer_, store.now_ns() + kStopPollNs);
  store.loop.disarm(&stop_timer_);
  store.loop.remove_turn_hook(&hook_);
  const auto done = std::exchange(stopped_, nullptr);
  replica.drop_proposals();
  done();
}

// ---- events of the Raft groups

void StoreServer::Parts::apply(replica::ReplicaGroup& group,
                               std::span<const replica::EntryRef> entries) {
  Copyset& copyset = copysets.of(group);
  copyset.group = &group;
  for (const replica::EntryRef& entry : entries) {
    if (met_unknown_entry_) return;
    const size_t dropped_before = copyset.dropped_layers.size();
    const Applied applied = apply_entry(copyset, *entry);
    switch (applied.effect) {
      case Applied::Effect::kNone:
        break;
      case Applied::Effect::kZeroed:
        space.reservations.discard_applied(copyset, *decode_range(entry->head));
        copyset.dropped_through = entry->index;
        break;
      case Applied::Effect::kLayersDropped:
        for (const LayerId layer : std::span(copyset.dropped_layers).subspan(dropped_before))
          space.local.layer_dropped(copyset, layer);
        copyset.dropped_through = entry->index;
        break;
      case Applied::Effect::kUnknown:  // skipping it would make this replica differ from the others
        if (CURVE_MUTANT("r6_skip_unknown_entry")) break;
        met_unknown_entry_ = true;
        return service.fail(Code::kVersion,
                            "its log has an entry that this program does not know; start it with "
                            "the version of the other chunkservers");
      case Applied::Effect::kDigestWanted:
        scrubber.comparisons().digest_wanted(copyset, *decode_command<DigestCommand>(entry->head),
                                             entry->index);
        break;
    }
    copyset.applied = entry->index;
    if (!repair.unreadable().empty() && applied.code == Code::kOk) {
      if (const auto range = decode_range(entry->head))
        repair.unreadable().overwritten(copyset.id, *range);
    }
    if (applied.writer != 0) frontend.fair_queues().note_writer(applied.writer);
    frontend.load_waits().applied(copyset, *entry);
    if (auto* proposal = static_cast<Proposal*>(std::exchange(entry->context, nullptr)))
      proposal->finished(proposal, applied.code);
  }
  space.reservations.batch_applied(copyset);
  space.fences.release(copyset, copyset.applied);
  holds.applied(copyset);
  layer_jobs.applied(copyset);
  flusher.mark_dirty();
}

// A follower acknowledges only an entry that it can apply, and that keeps older programs out of its
// store if they could not (R6).
bool StoreServer::Parts::may_acknowledge(const Copyset& copyset, std::span<const std::byte> head) {
  if (const auto type = command_type(head)) {
    if (needs_pruning(*type)) return flusher.require_features(kFeaturePruning);
    return !needs_layers(*type) ||
           flusher.require_features(layer_features(type == CommandType::kLoad));
  }
  if (unknown_logged_ns_ == 0 || store.now_ns() >= unknown_logged_ns_ + kUnknownLogNs) {
    unknown_logged_ns_ = store.now_ns();
    base::log(base::LogLevel::kError, "unknown_entry",
              {{"copyset", copyset.id},
               {"remedy", std::string("this replica stops here; upgrade this chunkserver")}});
  }
  return CURVE_MUTANT("r6_acknowledge_unknown_entry");
}

// A follower reserves space before it appends an entry (R8). The leader resends a refused one.
bool StoreServer::Parts::admit(replica::ReplicaGroup& group, Index index,
                               std::span<const std::byte> head) {
  const Copyset& copyset = copysets.of(group);
  if (!may_acknowledge(copyset, head)) return false;
  const auto range = decode_range(head);
  if (!range) return space.fences.reserve(copyset, index, head);
  if (range->restores) budget.note_followed_job(group.raft().leader());
  if (range->type != CommandType::kWrite) {
    return flusher.backpressure().overlay_has_space() &&
           space.reservations.reserve_as_follower(copyset, *range, index);
  }
  if (CURVE_MUTANT("r8_admit_without_space")) return true;
  if (!range->restores) budget.note_followed_write(store.now_ns());
  return space.reservations.reserve_as_follower(copyset, *range, index);
}

void StoreServer::Parts::dropped(replica::ReplicaGroup&, replica::Entry& entry) {
  auto* proposal = static_cast<Proposal*>(std::exchange(entry.context, nullptr));
  proposal->finished(proposal, Code::kDropped);
}

void StoreServer::Parts::role_changed(replica::ReplicaGroup& group) {
  Copyset& copyset = copysets.of(group);
  copyset.group = &group;
  space.role_changed(copyset);
  if (group.is_leader()) scrubber.comparisons().became_leader(copyset);
  // A backfill that a restart interrupted begins again with the current leader (R10).
  const StoreId leader = group.raft().leader();
  if (group.raft().syncing() && !leader.is_none() && leader != identity.id)
    backfill_targets.offered(copyset, leader);
  holds.role_changed(copyset);
  layer_jobs.role_changed(copyset);
  frontend.role_changed(copyset);
  ties.suspect_trouble();
}

void StoreServer::Parts::moved(replica::ReplicaGroup& group, replica::Entry& entry, uint64_t) {
  follow_moved_entry(copysets.of(group), entry);
}

void StoreServer::Parts::replica_removed(Copyset& copyset) {
  backfill_targets.end(copyset);
  backfill_source.forget(copyset.id);
  space.replica_removed(copyset);
  reader.fail_reads(copyset);
  holds.role_changed(copyset);
  layer_jobs.role_changed(copyset);
  frontend.replica_removed(copyset);
}

void StoreServer::Parts::peer_frame(const StoreId& peer, wire::Connection* connection,
                                    wire::Frame& frame) {
  switch (frame.type) {
    case wire::FrameType::kSyncRequest:
      return backfill_source.on_request(peer, connection, frame);
    case wire::FrameType::kSyncReply:
      if (page_refills.takes_reply(connection, frame)) return;
      return backfill_targets.on_reply(peer, connection, frame);
    case wire::FrameType::kRepairRequest:
      return repair_responder.on_request(peer, connection, frame);
    case wire::FrameType::kRepairReply:
      return repair.on_reply(connection, frame);
    case wire::FrameType::kChunkDigest:
      return scrubber.comparisons().on_digest(connection, frame);
    case wire::FrameType::kPeerFitness:
      return fitness.on_frame(connection, frame);
    default:
      return replica.malformed(connection, "unknown frame type");
  }
}

void StoreServer::Parts::peer_closed(const StoreId& peer) {
  repair.unreadable().peer_closed(peer);
  backfill_source.peer_closed(peer);
  backfill_targets.peer_closed(peer);
  scrubber.comparisons().peer_closed(peer);
  ties.suspect_trouble();
}

}  // namespace curve::copyset
