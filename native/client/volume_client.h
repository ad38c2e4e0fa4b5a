// The native volume client: splits requests at chunk boundaries, routes each piece to the leader of
// its copyset, retries through leader changes, verifies checksums. It knows the control plane only
// as a volume map (docs/formats/volume-map.md) that its owner gives it and renews. Invariants: R13
// (a retried piece goes only over a newer connection or to a newer term; connection counter rises),
// R12 (a fenced client answers kFenced to everything, for good; for a move, see moving.cc). A write
// is done only when every piece is acknowledged as durable. Overlapping requests in flight may be
// applied in any order, as on any disk. Thread: the loop's; submit() etc. are to be called there.
// Nothing blocks; no allocation per request in steady state.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "native/base/placement.h"
#include "native/base/status.h"
#include "native/client/block_device.h"
#include "native/client/throttle.h"
#include "native/io/io.h"
#include "native/wire/ticket.h"

namespace curve::client {

struct StoreAddress {
  StoreId store;
  io::Address address;
  uint8_t distance = 0;  // from the client; only its order among the stores matters
};
struct CopysetRoute {
  std::vector<uint16_t> stores;  // indexes into VolumeMap::stores
  uint8_t preferred = 0;         // position in `stores`
};
// Stores know a volume by its data id: its id, with the number of its last move above these bits.
// Its snapshots have the same number (R27).
inline constexpr VolumeId kPlainIdMask = (VolumeId{1} << 53) - 1;

struct VolumeMap {
  uint64_t version = 0;
  VolumeId volume = 0;  // the data id
  uint64_t placement_id = 0;
  uint64_t size_bytes = 0;
  Epoch epoch = 0;
  bool read_only = false;
  bool exclusive = false;  // no other client writes the volume under this fence
  bool moving = false;     // a refusal by the fence means: wait for the next map (R27)
  base::Layout layout;
  uint32_t pool = 0;
  std::vector<StoreAddress> stores;
  std::vector<CopysetRoute> copysets;  // power of two
  QosLimits qos;
  std::optional<wire::Ticket> ticket;
  uint64_t ticket_generation = 0;  // of the keyring; it orders maps of one version
};
Result<VolumeMap> decode_volume_map(std::span<const std::byte> bytes);

struct ClientOptions {
  uint64_t request_timeout_ns =
      300'000'000;  // then the leader is doubted: other replicas are probed
  uint64_t retry_min_ns = 5'000'000, retry_max_ns = 200'000'000;
  // A store that owes an answer and says nothing that long is dialled anew; 5 times as long where
  // much is on its way.
  uint64_t dead_connection_ns = 1'000'000'000;
  uint32_t inflight_pieces_max = 4096;       // further ones wait in the client
  uint64_t inflight_bytes_max = 256u << 20;  // likewise
  // False: a large write keeps its unaligned edges, as in version 0.1.0. Stores must take both.
  bool splits_at_blocks = true;
  // A piece that has waited so long makes the client test its links (link_tests.h). 0: never.
  uint64_t slow_ns = 100'000'000;
  // A change that is refused for lack of space is repeated for so long, and then fails (R8).
  // Time in which no store says that it lacks space does not count.
  uint64_t space_wait_ns = 30'000'000'000;
};

// The piece that has waited longest, and what the client suspects.
struct Stall {
  enum class Suspect : uint32_t {
    kStore = 0,     // `store` leads and its link is well: its disk, its followers, space or a load
    kLink = 1,      // the link to `store`, and not those to the other replicas
    kOwnLink = 2,   // several replicas are reached badly or not at all
    kNoLeader = 3,  // the replicas that answer know no leader
  };
  VolumeId volume = 0;
  Epoch epoch = 0;
  uint64_t waited_ns = 0;  // 0: no piece waits
  CopysetId copyset = 0;
  StoreId store;
  Suspect suspect = Suspect::kStore;
  uint32_t reserved = 0;
};
static_assert(sizeof(Stall) == 56);  // curve_py/client/core/stalls.py reads these bytes

struct ClientStats {
  uint64_t reads = 0, writes = 0, read_bytes = 0, written_bytes = 0, retries = 0, reconnects = 0,
           leader_changes = 0, inflight = 0;
  uint64_t errors = 0;                 // requests of any type that failed
  uint64_t read_ns = 0, write_ns = 0;  // the summed durations of `reads` and of `writes`
  uint64_t completed = 0;              // requests of any type, with any result
  uint64_t longest_ns = 0;
  uint64_t checksum_failures = 0;  // of data read; such a read is repeated
  uint64_t near_reads = 0;         // pieces that a follower has served
  uint64_t unanswered = 0;         // pieces that wait for a store, and not for the I/O limits
  uint64_t throttled = 0;          // requests that could not be sent at once under the I/O limits
};

class VolumeClient final : public BlockDevice {
 public:
  // `secret` is copied. A map's ticket replaces it. With neither, requests wait for a ticket.
  static std::unique_ptr<VolumeClient> open(io::Loop& loop, base::BufferPool& pool, VolumeMap map,
                                            std::span<const std::byte> secret,
                                            const ClientOptions& options = {});
  ~VolumeClient() override;  // after close() has ended (or Loop::abandon)
  void submit(IoRequest* request) override;
  // What still waited for room is dropped (kCancelled). A flush waits for the disowned changes:
  // nobody else can know when they end.
  void disown(IoRequest* request) override;
  uint64_t size_bytes() const override;
  bool read_only() const override;
  // Takes a newer map of the same attachment. After a move, it has another epoch or pool.
  void update_map(VolumeMap map);
  bool fenced() const;
  // R12: the attachment is over, as the metaservers say; no store may be there to say so.
  void lose();
  ClientStats stats() const;
  Stall stall() const;
  // Requests in flight end with kShuttingDown; `closed` runs when all connections are gone.
  void close(std::function<void()> closed);

 private:
  struct State;
  std::unique_ptr<State> state_;
  explicit VolumeClient(std::unique_ptr<State> state);
};

}  // namespace curve::client
