// StoreServer is the core of a chunkserver: one store (chunk store and WAL), its replicas, its
// peers and its clients, on one event loop. It works without any metaserver.
//
// This header is the interface for the rest of the program. server/ implements it by connecting the
// other folders, which ARCHITECTURE.md lists.
//
// Thread: the loop's. format() and open() may block; nothing else does.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "native/base/buffer.h"
#include "native/copyset/types.h"
#include "native/io/io.h"
#include "native/wire/access.h"

namespace curve::copyset {

class SpaceCensus;

class StoreServer {
 public:
  // kExists where a complete store is, or a log that was in use. The superblocks come last: cut off
  // before, it left no store, and is done again with another id (R1).
  static Outcome format(io::Loop& loop, const StorePaths& paths, const StoreFormat& format);
  // Whether format() came to its end there. Takes no lock.
  static Result<bool> exists(io::Loop& loop, const StorePaths& paths);
  // As much as one client may have in flight (session_bytes_max), in the sizes that come most: a
  // client on this machine that writes because memory is short must not need more of it for that.
  // Before the loop runs; the pool outlives the loop.
  static void prepare(io::Loop& loop, base::BufferPool& pool);
  // Errors say which structure at which offset and what to do. `secret` is copied.
  static Result<std::unique_ptr<StoreServer>> open(io::Loop& loop, base::BufferPool& pool,
                                                   const StorePaths& paths,
                                                   std::span<const std::byte> secret,
                                                   const ServerOptions& options);
  ~StoreServer();

  Result<io::Address> listen(const io::Address& address);
  void start();
  // Answers what can be answered, closes everything; `stopped` runs when no operation is in flight
  // any more.
  void stop(std::function<void()> stopped);
  // The store is out of service (device error): called once.
  void on_failure(std::function<void(Code, std::string)> failed);

  const StoreId& store_id() const;
  const StoreId& cluster_id() const;
  bool direct_io() const;
  Incarnation incarnation() const;
  void set_access(wire::AccessRules rules);  // R18; they replace the secret of open()
  const wire::Refusals& refusals() const;
  void set_peer(const StoreId& store, const io::Address& address);
  void form(const replica::Genesis& genesis, std::function<void(Code)> done);  // idempotent
  // R12. Applied where this store leads; `done` when each copyset has answered. `version` is that
  // of a state of the metaservers that has the volume. A closed id is answered with `not_leader`
  // unless that version is new enough (state/fences.h).
  void fence(VolumeId volume, Epoch floor, Epoch ceiling, const std::vector<Epoch>& revoked,
             const std::vector<CopysetId>& copysets, std::function<void(FenceResult)> done,
             uint64_t version = 0);
  void delete_volume(VolumeId volume, const std::vector<CopysetId>& copysets,
                     std::function<void(FenceResult)> done);
  // Like fence(). It answers `not_leader` until it has enabled kFeaturePruning.
  void change_ids(const IdOrder& order, std::function<void(FenceResult)> done);
  // `done(kOk)` when a checkpoint names the features, so that older programs refuse the store.
  void enable_features(uint64_t features, std::function<void(Code)> done);
  // R15. Like fence(). It answers `not_leader` until it has enabled the step's features.
  void change_layers(const LayerOrder& order, std::function<void(FenceResult)> done);
  // These return nothing unless this store leads the copyset and has its lease.
  std::optional<std::vector<LayerName>> layer_names(CopysetId copyset) const;
  std::optional<FreedSpace> freed_space(CopysetId copyset, VolumeId snapshot,
                                        uint32_t from_chunk = 0) const;  // if deleted
  std::optional<CopysetDescription> describe(CopysetId copyset, uint64_t from_id) const;
  // Takes the next step of the census. False: this store has no replica of the copyset.
  bool count_space(CopysetId copyset, SpaceCensus& census) const;
  // R17. `report` gets each miss at once, and twice a second while its request waits.
  void on_misses(std::function<void(std::vector<Miss>)> report);
  // The requests that wait for this base now end with kNotLoaded.
  void fail_load_waits(VolumeId base);
  // `for_long`: as raft::Group::transfer_to.
  [[nodiscard]] Code transfer(CopysetId copyset, const StoreId& to, bool for_long = false);
  StoreId leader_of(CopysetId copyset) const;  // as far as this store knows; else none
  // R1: replicas without configuration and vote. Idempotent. `done` with those that are here now,
  // durably. `again`: they were here and are lost (R3).
  void join(const std::vector<CopysetId>& copysets,
            std::function<void(std::vector<CopysetId>)> done, bool again = false);
  // By the leader; idempotent; `done` when committed, or when it is clear that it will not be.
  void change_members(const MemberOrder& order, std::function<void(MemberOutcome)> done);
  // Takes the replica off this store, which is no member by the configuration `without`. What it
  // promised stays (R2); its space comes back with the next checkpoint. `done(true)` when that is
  // durable, also when there was none; false: it may be a member by a later configuration.
  void remove_replica(CopysetId copyset, const CommittedConfig& without,
                      std::function<void(bool)> done);
  WriteOffOutcome write_off(const WriteOffOrder& order);  // idempotent
  // R28 (control/ties.h). `ask` gets the requests for the metaservers, repeatedly.
  void on_ties(std::function<void(std::vector<Tie>)> ask);
  void set_tie_pools(std::vector<uint32_t> pools);
  std::vector<CopysetId> break_ties(std::span<const Tie> orders);
  void set_limits(const SyncLimits& limits);
  // Returns how many blocks the volume may take from the headroom (space/headroom.h).
  uint64_t open_headroom(VolumeId volume, uint64_t duration_ns, bool automatic);
  void expect_space(uint64_t duration_ns);    // space/shortage.h
  IoCounters take_io_counters(ByCopyset by);  // frontend/io_meter.h
  // The annex of the chunk store (chunkstore/annex.cc). A read returns as many bytes as `bytes`
  // has. `done` gets 0 or -errno, as AnnexOp says.
  void access_annex(bool is_write, uint32_t slot, uint64_t offset_bytes, std::string bytes,
                    std::function<void(int32_t, std::string)> done);
  void checkpoint_now(std::function<void(Code)> done);
  // Begins a pass now, or goes on with the one that runs; see Scrubber::request().
  void scrub(uint64_t bytes_per_second);
  // Every replica reads its part of the volume, and they are compared. Led here only.
  void check_volume(const CheckRequest& request, std::function<void(CheckReport)> done);
  // The writes of one volume that this store leads from now on; `done` when the time is over.
  void trace(const TraceRequest& request, std::function<void(TraceReport)> done);
  void cancel(uint64_t ticket);  // a check or a trace: it is done soon, a check as kCancelled
  ServerStatus status(bool with_copysets) const;
  uint64_t syncs_started() const;  // of its counters, without the cost of all the rest
  // Of all replicas here; `with_unflushed`, also the blocks that the next flush will map.
  uint64_t mapped_blocks(VolumeId volume, bool with_unflushed = false) const;
  replica::Replica& replica();

  // For tests and the simulation: maps, reference counts and free space agree,
  // and what is counted as it goes (fences) is what a count finds. Slow.
  Outcome check() const;
  // R8, at any time: a block that is set aside has its page, or one is set aside, too.
  Outcome check_reservations() const;
  // For tests and the simulation: the state of one copyset as this replica has applied it. May not
  // be called with I/O in flight on it; content is compared by CRC32C per sector (zero sectors
  // included).
  struct SectorView {
    bool written = false;
    uint32_t crc = 0;
    uint64_t data_offset_bytes = 0;  // in the data file; 0: not there (yet)
    bool packed = false;
    bool dropped = false;  // its layer is gone, and the next flush cycle frees it
  };
  bool has_lost_pages(CopysetId copyset) const;  // visit_sectors() leaves those out
  void visit_sectors(
      CopysetId copyset,
      const std::function<void(const ChunkKey&, uint32_t sector, SectorView)>& visit) const;
  // Likewise: the encoded table of layers, and then the holes of all layers that are not dropped.
  // Replicas that have applied the same entries return the same bytes.
  std::vector<std::byte> encode_layers(CopysetId copyset) const;
  std::vector<std::byte> encode_fences(CopysetId copyset) const;  // with tombstones and horizon

 private:
  struct Parts;  // server/parts.h
  explicit StoreServer(std::unique_ptr<Parts> parts);
  std::unique_ptr<Parts> parts_;
};

}  // namespace curve::copyset
