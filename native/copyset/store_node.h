// A StoreServer on a native thread of its own, for a process whose control is elsewhere (Python):
// calls go in by a queue, answers come back as events. Nothing of the I/O path comes here. Thread:
// any one control thread. open(), status() and stop() block (briefly), the rest never does.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "native/copyset/store_server.h"

namespace curve::copyset {

enum class StoreEventType : uint8_t {
  kFormDone,  // joining, too
  kFenceDone,
  kDeleteDone,
  kStopped,
  kMembersDone,
  kRemoveDone,    // `applied`: removed
  kTransferDone,  // `applied`: started
  kCheckDone,
  kTraceDone,
  kWriteOffDone,
  kLayersDone,
  kFeaturesDone,  // `applied`: enabled
  kMissed,        // has no ticket
  kAnnexDone,
  kTied,      // has no ticket
  kTiesDone,  // `done`: as Ties::obey returns them
};
struct StoreEvent {
  StoreEventType type = StoreEventType::kStopped;
  uint64_t ticket = 0;
  std::vector<CopysetId> done = {};
  std::vector<CopysetId> not_leader = {};
  std::vector<CopysetId> no_space = {};
  std::vector<CopysetId> refused = {}, working = {};  // kLayersDone
  std::string error = {};                             // kMembersDone: why not now
  bool applied = false;
  StoreId leader = {};
  Index config_index = 0;
  raft::Config config = {};
  CheckReport report = {};  // kCheckDone
  TraceReport trace = {};   // kTraceDone
  WriteOffOutcome write_off = {};
  std::vector<Miss> misses = {};
  std::vector<Tie> ties = {};
  int32_t result = 0;  // kAnnexDone: 0 or -errno
  std::string bytes = {};
};

class StoreNode {
 public:
  static Outcome format(const StorePaths& paths, const StoreFormat& format);
  static Result<bool> exists(const StorePaths& paths);
  static Result<std::unique_ptr<StoreNode>> open(const StorePaths& paths, const std::string& listen,
                                                 std::span<const std::byte> secret,
                                                 const ServerOptions& options);
  ~StoreNode();
  void start();
  void stop();
  int fd() const;
  std::vector<StoreEvent> poll(size_t max);
  const std::string& address() const;  // bound
  StoreId store_id() const;
  StoreId cluster_id() const;
  Incarnation incarnation() const;
  bool direct_io() const;
  void set_access(const wire::AccessRules& rules);
  wire::Refusals refusals();  // blocks briefly
  // R19, as in replica::Witness. exchange_marks() checks what the metaservers remember, and returns
  // the mark that may replace it. The first three calls are for the time after start().
  bool awaits_admission();  // blocks briefly, like exchange_marks()
  bool went_on();           // likewise
  void admit();
  replica::Mark exchange_marks(const replica::Mark& seen);
  void set_peer(const StoreId& store, const std::string& address);
  uint64_t form(std::vector<replica::Genesis> copysets);
  uint64_t fence(VolumeId volume, Epoch floor, Epoch ceiling, std::vector<Epoch> revoked,
                 std::vector<CopysetId> copysets, uint64_t version = 0);
  uint64_t change_ids(const IdOrder& order);
  uint64_t delete_volume(VolumeId volume, std::vector<CopysetId> copysets);
  uint64_t enable_features(uint64_t features);
  uint64_t change_layers(const LayerOrder& order);
  std::optional<std::vector<LayerName>> layer_names(CopysetId copyset);  // blocks briefly
  // For each copyset and snapshot; nothing where the copyset is not led here. Blocks briefly.
  std::vector<std::optional<uint64_t>> freed_blocks(
      const std::vector<std::pair<CopysetId, VolumeId>>& snapshots);
  std::optional<CopysetDescription> describe(CopysetId copyset, uint64_t from_id);  // likewise
  bool count_space(CopysetId copyset, SpaceCensus& census);                         // likewise
  void fail_load_waits(VolumeId base);
  uint64_t transfer(CopysetId copyset, const StoreId& to);
  uint64_t join(std::vector<CopysetId> copysets, bool again);
  uint64_t change_members(const MemberOrder& order);
  uint64_t remove_replica(CopysetId copyset, Index config_index, Term leader_term);
  uint64_t write_off(const WriteOffOrder& order);
  void set_tie_pools(const std::vector<uint32_t>& pools);
  uint64_t break_ties(const std::vector<Tie>& orders);
  void set_limits(const SyncLimits& limits);
  uint64_t open_headroom(VolumeId volume, uint64_t duration_ns, bool automatic);
  void expect_space(uint64_t duration_ns);
  IoCounters take_io_counters(ByCopyset by);
  uint64_t access_annex(bool is_write, uint32_t slot, uint64_t offset_bytes, std::string bytes);
  void checkpoint();  // soon
  ServerStatus status(bool with_copysets);
  std::vector<uint64_t> mapped_blocks(const std::vector<VolumeId>& volumes);
  void scrub(uint64_t bytes_per_second);
  uint64_t check(const CheckRequest& request);
  uint64_t trace(const TraceRequest& request);
  void cancel(uint64_t ticket);  // of a check or a trace

 private:
  void run_in_short_turns(const std::function<bool()>& step);

  struct State;
  std::unique_ptr<State> state_;
  explicit StoreNode(std::unique_ptr<State> state);
};

}  // namespace curve::copyset
