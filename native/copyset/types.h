// The options, orders and reports that cross the boundary of a store (store_server.h). They are
// plain values, which every folder of native/copyset may use.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "native/base/histogram.h"
#include "native/base/latency.h"
#include "native/base/placement.h"
#include "native/base/status.h"
#include "native/chunkstore/chunkstore.h"
#include "native/raft/host.h"
#include "native/replica/replica.h"
#include "native/wal/wal.h"

namespace curve::copyset {

// Formats that a store uses only after all servers have agreed (docs/formats/store.md).
inline constexpr uint64_t kFeatureLayers = 1, kFeatureLoading = 2, kFeatureGuards = 4,
                          kFeaturePruning = 8;
inline constexpr uint64_t kFeaturesSupported =
    kFeatureLayers | kFeatureLoading | kFeatureGuards | kFeaturePruning;
inline uint64_t layer_features(bool loading) {
  return kFeatureLayers | (loading ? kFeatureLoading : 0);
}

// The two files or block devices of a store.
struct StorePaths {
  std::string wal, data;
  static StorePaths in(const std::string& directory) {
    return {directory + "/wal", directory + "/data"};
  }
};

struct StoreFormat {
  StoreId store, cluster;
  uint64_t data_bytes = 0, wal_bytes = 0;  // of the two files; devices: their size when 0
  uint64_t wal_segment_bytes = 0;          // 0: by the size of the WAL
  uint32_t reserve_percent = 2;            // of the blocks: leaders accept no new ones there (R8)
  bool fixed_map = false;                  // see chunkstore::FormatOptions
  bool force = false;                      // also over a store, which is destroyed first
  bool zeroed = false;  // all of the data is written once: docs/guides/several-hosts.md
};

struct ServerOptions {
  raft::HostOptions raft{.supervised = true};
  wal::Options wal;
  // What has come is moved to its place and into a checkpoint once nobody has written for so long,
  // and at the latest so long after it came; sooner when the log has become fuller.
  uint64_t checkpoint_idle_ns = 2'000'000'000, checkpoint_interval_ns = 60'000'000'000;
  uint32_t background_blocks_max = 16;  // in flight
  // Chunks or fences that a background pass is through with in one turn of the loop (a fifth of a
  // millisecond), but at least those of one copyset. Likewise pages that are listed for a replica
  // which is filled.
  uint32_t background_step_max = 512;
  // Back-pressure: per client connection, and of all together, of which each then has its share.
  uint64_t session_bytes_max = 64u << 20, sessions_bytes_max = 1u << 30;
  // Writes that find the log full wait for room, up to so many and so many bytes of payload.
  // frontend/load_waits.cc derives its own limits from these.
  uint64_t waiting_bytes_max = 64u << 20;
  uint32_t waiting_requests_max = 4096;
  bool fair_queues = true;  // frontend/fair_queues.h
  // state/grants.h. Only simulations turn it off, for all stores, so that fences are quicker.
  bool near_reads = true;
  uint32_t unauthenticated_max = 256;
  // A leader hands over when its device has been silent for so long (server/device_watchdog.h).
  // Disks stall for a quarter of a second and go on; to hand over takes some milliseconds.
  uint64_t device_silent_ns = 400'000'000;
  uint64_t data_bytes = 0;        // the store grows to it when it opens (chunkstore::Growth)
  uint32_t headroom_percent = 0;  // space/headroom.h
  uint64_t sync_bytes_inflight_max = 4u << 20;
  chunkstore::DeltaLogOptions delta_log;
  uint64_t checksum_cache_bytes = uint64_t{1} << 30;  // 0: no limit
  bool checksum_copy = false;                         // for tests: ChecksumOptions::full_copy
  uint64_t journal_bytes = 0;  // backfill/journal.h; 0: by the size of the store
  // Free blocks of a device are discarded (chunkstore/trimmer.h). A file keeps its space, which the
  // store has promised to writes (R8), unless a test sets `trim_files`.
  bool trim = true, trim_files = false;
  bool prewrite = false;  // free blocks of a file are written once (chunkstore/prewriter.h)
  uint64_t scrub_bytes_per_second = 8u << 20;                     // 0: only on request
  uint64_t scrub_interval_ns = 7ull * 24 * 3600 * 1'000'000'000;  // from one pass to the next
  uint64_t layer_bytes_per_second = 0;  // at most, by all merges and flattenings; 0: no limit
};

struct CopysetStatus {
  CopysetId copyset;
  raft::Role role;
  Term term;
  StoreId leader;
  StoreId preferred;
  Index first, last, commit, applied;
  bool damaged, syncing, contradicted;
  bool learner;  // no voter of its configuration, or without one (R1)
  Index config_index;
  bool config_settled;                         // leader
  uint64_t used_blocks;                        // mapped, or set aside for what is in the log (R8)
  uint64_t sync_bytes_done, sync_bytes_total;  // while it is being filled; 0 of 0: not known yet
  uint64_t
      blocked_ns;  // for how long this leader has lacked a majority with space for its log (R8)
  std::vector<raft::Member> members;
  std::vector<raft::Progress> progress;  // leader only
  bool operator==(const CopysetStatus&) const = default;
};

struct ServerCounters {
  uint64_t reads = 0, writes = 0, zeroes = 0, read_bytes = 0, written_bytes = 0, refused = 0,
           parked = 0, waited = 0, waited_for_turn = 0,
           bounced = 0,  // for the lease; for room in the log; told to come again
      resignations = 0,  // R8: terms that leaders ended because followers were full
      handed_over = 0;   // copysets, by a store that was unfit or full, or whose device was silent
  // R4: of large writes, put in their place at once; of those, found torn by the start.
  uint64_t direct_bytes = 0, torn_payloads = 0;
  uint64_t checkpoint_fence_bytes = 0;  // encoded for checkpoints
  uint64_t wal_appends = 0, checkpoints = 0, background_blocks = 0, syncs_started = 0,
           syncs_finished = 0, sync_bytes = 0;
  uint64_t corrupt_reads = 0, merges = 0;
  // R11, in sectors: found damaged here, repaired (read again since), given up; answers to peers,
  // answers dropped because the sector had changed
  uint64_t damaged_sectors = 0, repaired_sectors = 0, repairs_failed = 0, repairs_answered = 0,
           repairs_dropped = 0, blocks_restored = 0;
  uint64_t layer_bytes_moved = 0, layer_jobs = 0;  // by merges and flattening; finished ones
  uint64_t load_misses = 0;
  uint64_t near_reads = 0;       // served as a follower
  uint64_t status_requests = 0;  // for the allocated or the changed sectors of a chunk
};

// The reading of a whole store in the background (scrub/scrubber.h).
struct ScrubStatus {
  bool running = false;
  uint64_t bytes_per_second = 0;
  uint64_t passes = 0;                       // whole ones
  uint64_t started_ns = 0, finished_ns = 0;  // wall clock: this pass; the last whole one
  uint64_t blocks_done = 0, blocks_total = 0;
  uint64_t damaged_blocks = 0, damaged_pages = 0;  // found by scrub; repaired: see ServerCounters
  uint64_t chunks_compared = 0, chunks_differ = 0;
};

// Chunks 0 .. chunks - 1 of the volume that lie in this copyset.
struct CheckRequest {
  VolumeId volume = 0, placement_id = 0;
  uint32_t chunks = 0, copysets = 1;  // of the volume; of the pool
  base::Layout layout;                // of the volume
  CopysetId copyset = 0;
  uint64_t ticket = 0;  // for cancel(); of those that run each has its own
};
// How the replicas of one copyset's part of a volume compare.
struct CheckReport {
  Code code = Code::kOk;  // kNotLeader: ask `leader`; kBusy: try again
  StoreId leader;
  uint64_t chunks = 0, replicas = 0;
  struct Difference {
    StoreId store;
    uint32_t chunk = 0;
    bool missing = false;  // no answer in time, or being filled
    uint32_t blocks = 0;   // whose content or written sectors differ from those of most replicas
    uint32_t damaged_blocks =
        0;  // with sectors that it could not read (and that are being repaired)
  };
  std::vector<Difference> differences;
};

// Of the requests that ended well, on the store that led: from frame to answer. replicate: from the
// log index to applied. wal_append: from the write to the WAL to durable.
struct ServerLatency {
  base::Latency read, write, replicate, wal_append;
};

// Where writes of a volume spend their time (frontend/trace.h). kCommit is what they wait for; kLog
// and kFollower go on side by side within it. Client, network, queue, commit and answer make the
// total.
enum class TraceStage : uint8_t {
  kClient,    // in the client, before it was sent
  kNetwork,   // there and back, with what lies in sockets
  kQueue,     // in the leader: a merge, room in the log, its turn
  kLog,       // from the log index to durable on the leader
  kFollower,  // from the log index to durable on the first follower, as the leader hears it
  kCommit,    // from the log index to durable on a majority
  kAnswer,    // from there to applied and answered
  kTotal,     // as the client sees it
};
inline constexpr size_t kTraceStages = 8;
inline constexpr uint64_t kTraceNsMax = 600'000'000'000;
struct TraceRequest {
  VolumeId volume = 0;
  uint64_t duration_ns = 0;
  uint64_t ticket = 0;  // as that of a check
};
struct TraceReport {
  Code code = Code::kOk;  // kBusy: another volume's trace runs here
  VolumeId volume = 0;
  uint64_t writes = 0;                  // led here, answered
  uint64_t whole = 0;                   // of those, the client's part is known
  std::vector<base::Histogram> stages;  // kTraceStages, by TraceStage
};

// Why a store should not lead at present (fitness/fitness.h).
struct Unfitness {
  enum class Cause : uint8_t { kNone, kLink, kDisk, kDeposed };
  Cause cause = Cause::kNone;
  VolumeId volume = 0;                     // kLink: whose client has complained last
  uint64_t read_ns = 0, peer_read_ns = 0;  // kDisk: at least so long; the median of its peers
};

// Sectors of a volume or a snapshot that no replica has supplied (repair/unreadable.h).
struct UnreadableRange {
  CopysetId copyset = 0;
  VolumeId volume = 0;
  uint32_t chunk = 0, offset_bytes = 0, bytes = 0;
  bool lost = false;             // reads fail; otherwise they wait
  bool inherited = false;        // from the source of a clone
  std::vector<StoreId> awaited;  // replicas that may have the sectors
};
struct UnreadableStatus {
  uint64_t sectors = 0;
  bool has_untracked = false;           // since the start, a failed repair is missing from that
  std::vector<UnreadableRange> ranges;  // some, in copysets that no other store leads
};

struct ServerStatus {
  UnreadableStatus unreadable;
  Unfitness unfitness;
  std::string growth_obstacle;  // why the store is smaller than ServerOptions::data_bytes
  uint32_t pages_lost = 0;
  ScrubStatus scrub;
  StoreId store, cluster;
  Incarnation incarnation = 0;
  uint64_t reverted_at_ns = 0;  // wall clock, when a revert was last found (R19); 0: never
  uint64_t blocks_total = 0, blocks_free = 0, blocks_reserved = 0, blocks_pending_free = 0;
  uint64_t pages_total = 0, pages_free = 0, pages_pending_free = 0;
  uint64_t blocks_of_map = 0, blocks_headroom = 0;  // the headroom counts as free
  // Blocks in use. Or the same share of the blocks as is used of the possible pages,
  // if that is more. CopysetStatus::used_blocks is counted likewise.
  uint64_t blocks_used = 0;
  bool full = false;  // writes that need new space are refused
  uint64_t wal_capacity_bytes = 0, wal_used_bytes = 0;
  uint64_t wal_undrained_bytes = 0, overlay_blocks = 0;  // log and blocks that wait for their place
  uint64_t fence_bytes = 0, fence_bytes_max = 0;  // in a checkpoint; more volumes are refused then
  uint64_t annex_bytes = 0;                       // of each slot
  uint64_t wal_start_position = 0, wal_head_position = 0, wal_sequence = 0;  // docs/formats/wal.md
  uint64_t features = 0;                                                     // enabled
  uint64_t layers = 0, layers_to_merge = 0;                                  // of all replicas
  uint64_t map_written_bytes = 0, map_read_bytes = 0, delta_log_bytes = 0;
  uint64_t checksum_cache_used_bytes = 0, checksum_hits = 0, checksum_misses = 0;
  uint64_t longest_turn_ns = 0;  // of the loop since the start, in processor time
  uint64_t polled_ns = 0;
  uint64_t load_waits = 0;  // requests
  bool direct_io = true;
  io::IoPath io_path = io::IoPath::kFile;  // of the data
  bool wal_torn_tail = false, wal_damaged = false;
  uint32_t sessions = 0;
  ServerCounters counters;
  ServerLatency latency;
  std::string failure;  // not empty: out of service, and why
  std::vector<CopysetStatus> copysets;
  std::vector<replica::PeerStatus> peers;
};

// How it went, per copyset of the call.
struct FenceResult {
  std::vector<CopysetId> applied = {};
  std::vector<CopysetId> not_leader = {};  // lead somewhere else (or nowhere now): ask there
  // Refused: the checkpoints of this store or of a peer have no room for more fences (R8).
  std::vector<CopysetId> no_space = {};
  std::vector<CopysetId> refused = {}, working = {};  // of a LayerOrder or an IdOrder
};

// As ChangeIdsRequest in curve_py/proto/chunkserver.proto.
enum class IdStep : uint8_t { kRetire = 1, kSweep = 2, kPrune = 3 };
struct IdOrder {
  IdStep step = IdStep::kRetire;
  uint64_t version = 0;
  std::vector<CopysetId> copysets = {};
  std::vector<VolumeId> dead = {}, live = {};
  VolumeId listed_through = 0;
};

// One step of a snapshot, a clone, a rollback (R15) or a load (R17).
// curve_py/proto/chunkserver.proto says what each step does, and when it is refused.
enum class LayerStep : uint8_t { kHold = 1, kCut = 2, kBranch = 3, kFlatten = 4, kLoad = 5 };
inline constexpr size_t kGroupVolumesMax = 256;  // in one copyset
inline constexpr size_t kLayerDepthMax = 512;    // a cut or a branch beyond it finds no space
inline constexpr uint64_t kHoldNsMax = 2'000'000'000;
struct LayerItem {
  CopysetId copyset = 0;
  VolumeId volume = 0, snapshot = 0;
  uint64_t serial = 0;
  uint32_t base_chunks = 0;
};
struct LayerOrder {
  LayerStep step = LayerStep::kHold;
  std::vector<LayerItem> items;
  uint64_t hold_id = 0, hold_ns = 0;
  uint64_t version = 0;  // of a state of the metaservers that has the ids which get a layer
};
// A volume or a snapshot that has layers in a copyset.
struct LayerName {
  VolumeId volume = 0;
  bool is_snapshot = false;
  uint64_t serial = 0;
};

// A request waits for this part of a loading base (R17).
struct Miss {
  VolumeId base = 0;
  uint32_t chunk = 0, offset_bytes = 0, bytes = 0;

  uint32_t end_bytes() const { return offset_bytes + bytes; }
  bool contains(const Miss& other) const {
    return base == other.base && chunk == other.chunk && offset_bytes <= other.offset_bytes &&
           end_bytes() >= other.end_bytes();
  }
  bool operator==(const Miss&) const = default;
};

// These have the fields of the messages with the same names in curve_py/proto/chunkserver.proto.
struct DescribedFence {
  uint64_t volume_id = 0, floor_epoch = 0, ceiling_epoch = 0;
  std::vector<Epoch> revoked_epochs;
};
struct DeletedIds {
  uint64_t first_id = 0, last_id = 0;
};
struct DescribedLayer {
  uint64_t id = 0, parent_id = 0, owner_id = 0, name_id = 0, serial = 0;
  bool loading = false;
  uint32_t base_chunks = 0;
};
// A part of what the deletion of a snapshot frees.
struct FreedSpace {
  int64_t sectors = 0;      // negative where a merge makes whole blocks of packed ones
  uint32_t next_chunk = 0;  // where the next part begins; 0: this was the last
};
struct LayerChunks {
  uint64_t layer_id = 0;
  uint32_t lowest_chunk = 0, highest_chunk = 0, chunk_count = 0;
  bool operator==(const LayerChunks&) const = default;
};
struct CopysetDescription {
  std::vector<DescribedFence> fences;
  std::vector<DeletedIds> deleted;
  std::vector<DescribedLayer> layers;
  std::vector<LayerChunks> data;
  uint64_t next_id = 0;
  uint64_t closed_through_id = 0, horizon_version = 0, listed_through_id = 0;
};

// One change of a copyset's members, or of its preferred leader.
// kEvict is kRemove, but also removes a voter that keeps up while another one does not.
enum class MemberChange : uint8_t { kAddLearner, kPromote, kRemove, kPrefer, kEvict };
struct MemberOrder {
  CopysetId copyset = 0;
  MemberChange change = MemberChange::kAddLearner;
  StoreId store;
  uint32_t voters_min = 0;  // kRemove leaves at least so many voters
  // Not 0: the change is made only to the configuration of this index. Where ties are broken, two
  // voters become more or fewer only by such an order, because a late one must do nothing (R28).
  Index config_index = 0;
};
struct MemberOutcome {
  bool applied = false;  // committed, now or earlier
  StoreId leader;        // not applied: who leads; none when unknown
  std::string busy;      // not applied, led here: why not now
  Index config_index = 0;
  raft::Config config;  // in force
};

// R28: a voter's request to go on without the other one, or the metaservers' order to do so.
struct Tie {
  CopysetId copyset = 0;
  Term term = 0;
  StoreId other;
};

// The configuration that a leader has in force, settled (raft::Group::config_settled).
struct CommittedConfig {
  Index index = 0;  // 0: genesis
  Term leader_term = 0;
};

// A copyset whose majority is gone for good goes on with what is left (raft::Group::write_off), by
// order of an operator. R12: newer fences than it knows may be lost with the others, so that it
// admits no client before the metaserver has told them all again.
enum class WriteOffStep : uint8_t {
  kHold,   // this replica admits no client for 10 s, and says how good it is
  kLead,   // without `lost`; of the survivors only for the one with the best log
  kAdmit,  // clients again: every fence is told
  // R21: the copyset continues with one replica. The others first fall silent, and keep their data.
  kAbandon,
  kLeadAlone,
};
struct WriteOffOrder {
  CopysetId copyset = 0;
  WriteOffStep step = WriteOffStep::kHold;
  std::vector<StoreId> lost;
  Term term = 0;  // kAbandon, kLeadAlone: above the terms of all histories before the order
};
struct WriteOffOutcome {
  bool leads = false;  // surely, by a committed configuration without any of `lost`
  Term last_term = 0;  // of its log: the greater (term, index), the better
  Index last_index = 0;
  std::string why;           // not empty: it can never lead, or not now
  bool absent = false;       // the store is out of service, so that it says nothing of its replica
  bool has_content = false;  // it could lead alone
  bool damaged = false, contradicted = false;
  Term term = 0;
};

struct SyncLimits {
  uint64_t bytes_per_second = 0;  // taken in by chunk sync, all copysets together; 0: no limit
  uint32_t syncs_at_once = 4;     // copysets being filled at a time; 0: no limit
};

// As in curve_py/proto/activity.proto.
struct VolumeIo {
  VolumeId volume_id = 0;
  uint64_t reads = 0, writes = 0, read_bytes = 0, written_bytes = 0, read_ns = 0, write_ns = 0;
  uint64_t epoch = 0, copyset_id = 0;
};

struct ByCopyset {
  uint32_t counting_ms = 0, rows_max = 0;
};

struct IoCounters {
  uint64_t duration_ns = 0;
  std::vector<VolumeIo> volumes;
};

}  // namespace curve::copyset
