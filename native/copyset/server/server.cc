// The calls of StoreServer. Formatting and opening happen here; the rest goes to the part that owns
// it.
#include <malloc.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "native/copyset/server/parts.h"

namespace curve::copyset {

namespace {

// A device may have another name after a restart of its machine: a log in the place of the data is
// no damaged store, and nothing is to be formatted or reported lost for it.
Error not_opened(io::Loop& loop, const StorePaths& paths, const Error& why) {
  if (why.code != Code::kCorrupt) return why;
  const StoreId store = wal::Wal::owner(loop, paths.data);
  if (store.is_none()) return why;
  return {Code::kInvalid, paths.data + ": is the log of store " + store.text() +
                              ", not a store's data; wal_device and data_device are exchanged: "
                              "put each in the place of the other, and format nothing"};
}

Outcome permit_growth(std::span<const chunkstore::GroupBlob> records) {
  if (features_of(records) & kFeatureGuards) return {};
  return Error{Code::kVersion,
               "a store grows only once it has the formats of its cluster, so start it again "
               "after it has registered"};
}

// With some numbers a store would wait for ever.
Outcome check_options(const ServerOptions& options) {
  const raft::HostOptions& raft = options.raft;
  if (options.background_blocks_max == 0)
    return Error{Code::kInvalid, "the store's option background_blocks_max must be at least 1"};
  if (raft.beat_interval_ns == 0 || raft.beat_interval_ns >= raft.lease_ns)
    return Error{Code::kInvalid, "the store's option beat_ms must be 1 to less than lease_ms"};
  if (raft.election_max_ns == 0 || raft.election_min_ns > raft.election_max_ns)
    return Error{Code::kInvalid,
                 "the store's option election_max_ms must be at least election_min_ms, and not 0"};
  return {};
}

}  // namespace

Outcome StoreServer::format(io::Loop& loop, const StorePaths& paths, const StoreFormat& format) {
  // R1: an old store ends before anything of the new one is written. The log comes first then: a
  // store exists once it is complete.
  if (format.force) {
    if (auto erased = chunkstore::ChunkStore::erase(loop, paths.data); !erased) return erased;
  } else {
    for (const std::string& path : {paths.data, paths.wal}) {  // they may be exchanged
      if (auto free = chunkstore::ChunkStore::check_free(loop, path); !free) return free;
      if (auto free = wal::Wal::check_free(loop, path); !free) return free;
    }
  }
  wal::FormatOptions wal_options;
  wal_options.store = format.store;
  wal_options.bytes = format.wal_bytes;
  wal_options.segment_bytes = format.wal_segment_bytes;
  if (auto made = wal::Wal::format(loop, paths.wal, wal_options); !made) return made;
  chunkstore::FormatOptions options;
  options.store = format.store;
  options.cluster = format.cluster;
  options.bytes = format.data_bytes;
  options.reserve_percent = format.reserve_percent;
  options.fixed_map = format.fixed_map;
  options.zeroed = format.zeroed;
  return chunkstore::ChunkStore::format(loop, paths.data, options);
}

void StoreServer::prepare(io::Loop& loop, base::BufferPool& pool) {
  // glibc would otherwise collect small freed pieces and join them all in one call, which takes
  // tens of milliseconds after a flush or a deletion.
  ::mallopt(M_MXFAST, 0);
  loop.pin({pool.prepare(4u << 10, 1024), pool.prepare(64u << 10, 128),
            pool.prepare(256u << 10, 32), pool.prepare(kIoBytesMax, 44)});
  // Database pages, and the largest request of a loop device. These get huge pages too, but do not
  // count against the limit of locked memory.
  pool.prepare(8u << 10, 256);
  pool.prepare(16u << 10, 128);
  pool.prepare(512u << 10, 32);
}

Result<bool> StoreServer::exists(io::Loop& loop, const StorePaths& paths) {
  return chunkstore::ChunkStore::exists(loop, paths.data);
}

Result<std::unique_ptr<StoreServer>> StoreServer::open(io::Loop& loop, base::BufferPool& pool,
                                                       const StorePaths& paths,
                                                       std::span<const std::byte> secret,
                                                       const ServerOptions& options) {
  if (auto sound = check_options(options); !sound) return sound.error();
  auto store = chunkstore::ChunkStore::open(
      loop, pool, paths.data, false, {options.data_bytes, permit_growth},
      {options.checksum_cache_bytes, options.checksum_copy, lone_replicas});
  if (!store) return not_opened(loop, paths, store.error());
  auto wal = wal::Wal::open(loop, pool, paths.wal, (*store)->store_id(), options.wal);
  if (!wal) return wal.error();
  auto parts =
      std::make_unique<Parts>(loop, pool, options, secret, std::move(*store), std::move(*wal));
  if (auto recovered = parts->recover(); !recovered) return recovered.error();
  // The start has held every record of the WAL, and the map's delta log. glibc would keep that
  // memory, which lies below the tables that were built from it. A small store has little to
  // return, and trimming would slow down simulations, which start thousands of them.
  constexpr uint64_t kManyRecords = 10'000, kManyBlocks = (16ull << 30) / kBlockBytes;
  if (parts->recovery.records >= kManyRecords || parts->chunks->blocks_total() >= kManyBlocks)
    ::malloc_trim(0);
  return std::unique_ptr<StoreServer>(new StoreServer(std::move(parts)));
}

StoreServer::StoreServer(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
StoreServer::~StoreServer() = default;

Result<io::Address> StoreServer::listen(const io::Address& address) {
  return parts_->listener.listen(address);
}
void StoreServer::start() { parts_->start(); }
void StoreServer::stop(std::function<void()> stopped) { parts_->stop(std::move(stopped)); }
void StoreServer::on_failure(std::function<void(Code, std::string)> failed) {
  parts_->on_failure = std::move(failed);
}
const StoreId& StoreServer::store_id() const { return parts_->identity.id; }
const StoreId& StoreServer::cluster_id() const { return parts_->chunks->cluster_id(); }
bool StoreServer::direct_io() const { return parts_->chunks->direct_io(); }
Incarnation StoreServer::incarnation() const { return parts_->identity.incarnation; }
replica::Replica& StoreServer::replica() { return parts_->replica; }

void StoreServer::set_access(wire::AccessRules rules) {
  parts_->access.set_rules(std::move(rules));
  parts_->replica.renew_connections();
}

const wire::Refusals& StoreServer::refusals() const { return parts_->access.refusals(); }

void StoreServer::set_peer(const StoreId& store, const io::Address& address) {
  parts_->replica.set_peer(store, address);
}

void StoreServer::form(const replica::Genesis& genesis, std::function<void(Code)> done) {
  if (!parts_->space.fences.replica_fits(genesis.group)) return done(Code::kNoSpace);
  parts_->copysets.find_or_add(genesis.group);
  replica::Genesis mine = genesis;
  mine.damaged |= parts_->has_lost_log();
  // R21: no volume uses a copyset before its first genesis is confirmed.
  const bool is_first = mine.damaged && !genesis.damaged && !parts_->replica.find(genesis.group);
  parts_->replica.form_group(
      mine, [parts = parts_.get(), id = mine.group, is_first, done = std::move(done)](Code code) {
        if (is_first && code == Code::kOk) parts->replica.find(id)->raft().allow_loss();
        done(code);
      });
}

void StoreServer::join(const std::vector<CopysetId>& copysets,
                       std::function<void(std::vector<CopysetId>)> done, bool again) {
  parts_->membership.join(copysets, std::move(done), again || parts_->has_lost_log());
}

void StoreServer::change_members(const MemberOrder& order,
                                 std::function<void(MemberOutcome)> done) {
  parts_->membership.change_members(order, std::move(done));
}

void StoreServer::remove_replica(CopysetId copyset, const CommittedConfig& without,
                                 std::function<void(bool)> done) {
  parts_->membership.remove_replica(copyset, without, std::move(done));
}

WriteOffOutcome StoreServer::write_off(const WriteOffOrder& order) {
  return parts_->membership.write_off(order);
}

void StoreServer::fence(VolumeId volume, Epoch floor, Epoch ceiling,
                        const std::vector<Epoch>& revoked, const std::vector<CopysetId>& copysets,
                        std::function<void(FenceResult)> done, uint64_t version) {
  parts_->fencing.fence(volume, floor, ceiling, revoked, copysets, std::move(done), version);
}

void StoreServer::delete_volume(VolumeId volume, const std::vector<CopysetId>& copysets,
                                std::function<void(FenceResult)> done) {
  parts_->fencing.delete_volume(volume, copysets, std::move(done));
}

void StoreServer::change_ids(const IdOrder& order, std::function<void(FenceResult)> done) {
  parts_->fencing.change_ids(order, std::move(done));
}

void StoreServer::enable_features(uint64_t features, std::function<void(Code)> done) {
  parts_->flusher.enable_features(features, std::move(done));
}

void StoreServer::change_layers(const LayerOrder& order, std::function<void(FenceResult)> done) {
  parts_->layer_orders.carry_out(order, std::move(done));
}

void StoreServer::on_ties(std::function<void(std::vector<Tie>)> ask) {
  parts_->ties.on_ties(std::move(ask));
}

void StoreServer::set_tie_pools(std::vector<uint32_t> pools) {
  parts_->ties.set_pools(std::move(pools));
}

std::vector<CopysetId> StoreServer::break_ties(std::span<const Tie> orders) {
  return parts_->ties.obey(orders);
}

void StoreServer::on_misses(std::function<void(std::vector<Miss>)> report) {
  parts_->frontend.load_waits().on_misses(std::move(report));
}

void StoreServer::fail_load_waits(VolumeId base) { parts_->frontend.load_waits().fail(base); }

Code StoreServer::transfer(CopysetId copyset, const StoreId& to, bool for_long) {
  replica::ReplicaGroup* group = parts_->replica.find(copyset);
  return group ? group->raft().transfer_to(to, parts_->store.now_ns(), for_long) : Code::kNoCopyset;
}

StoreId StoreServer::leader_of(CopysetId copyset) const {
  replica::ReplicaGroup* group = parts_->replica.find(copyset);
  return group ? group->raft().leader() : StoreId{};
}

void StoreServer::set_limits(const SyncLimits& limits) {
  parts_->budget.set_limits(limits, parts_->store.now_ns());
}

uint64_t StoreServer::open_headroom(VolumeId volume, uint64_t duration_ns, bool automatic) {
  return parts_->space.headroom.open(volume, duration_ns, automatic);
}

void StoreServer::expect_space(uint64_t duration_ns) {
  parts_->space.shortage.expect_space(duration_ns);
}

IoCounters StoreServer::take_io_counters(ByCopyset by) {
  return parts_->frontend.take_io_counters(by);
}

void StoreServer::access_annex(bool is_write, uint32_t slot, uint64_t offset_bytes,
                               std::string bytes, std::function<void(int32_t, std::string)> done) {
  struct Call : chunkstore::AnnexOp {
    base::Buffer buffer;
    std::function<void(int32_t, std::string)> answer;
  };
  if (bytes.empty() || bytes.size() > kIoBytesMax) return done(-EINVAL, {});
  auto call = std::make_unique<Call>();
  call->buffer = parts_->store.pool.take(bytes.size());
  call->answer = std::move(done);
  call->is_write = is_write;
  call->slot = slot;
  call->offset_bytes = offset_bytes;
  call->bytes = call->buffer.span();
  if (is_write) std::memcpy(call->buffer.data(), bytes.data(), bytes.size());
  call->done = [](io::Op* op) {
    const std::unique_ptr<Call> ended(static_cast<Call*>(op));
    const size_t read = ended->is_write || ended->result != 0 ? 0 : ended->buffer.size();
    ended->answer(ended->result, {reinterpret_cast<const char*>(ended->buffer.data()), read});
  };
  parts_->chunks->access_annex(call.release());
}

void StoreServer::checkpoint_now(std::function<void(Code)> done) {
  parts_->flusher.flush_now(std::move(done));
}

void StoreServer::scrub(uint64_t bytes_per_second) { parts_->scrubber.request(bytes_per_second); }

void StoreServer::check_volume(const CheckRequest& request, std::function<void(CheckReport)> done) {
  parts_->scrubber.volume_checks().check(request, std::move(done));
}

void StoreServer::trace(const TraceRequest& request, std::function<void(TraceReport)> done) {
  parts_->frontend.start_trace(request, std::move(done));
}

void StoreServer::cancel(uint64_t ticket) {
  parts_->scrubber.volume_checks().cancel(ticket);
  Trace* running = parts_->frontend.trace();
  if (running && running->ticket() == ticket) running->finish();
}

}  // namespace curve::copyset
