// Comparisons finds replicas whose content differs. The leader appends a kDigest entry, and each
// replica reports what it holds of the chunk at exactly that index, whatever is written meanwhile
// (R6). Reconciler acts on the result.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "native/copyset/scrub/chunk_digest.h"
#include "native/copyset/scrub/messages.h"
#include "native/copyset/scrub/reconciler.h"

namespace curve::copyset {

struct Comparison {
  struct Answer {
    uint32_t damaged_blocks = 0;
    Digests digests{};
    uint32_t empty_chunks =
        0;  // of the layer, from this one on; 0 also if the replica does not say
  };
  enum class Cause : uint8_t {
    kRequest,    // of scrub or a volume check
    kNewLeader,  // the previous leader has just compared the chunk
    kFollowUp,   // of Reconciler
  };
  Cause cause = Cause::kRequest;
  std::weak_ptr<const void> check;  // the volume check that asked, if one did
  uint64_t id = 0;
  CopysetId copyset = 0;
  ChunkKey chunk;
  uint64_t deadline_ns = 0;
  std::vector<StoreId> members;
  std::vector<StoreId> awaited;    // the members that can answer; no other answer counts
  std::optional<StoreId> refuser;  // the member that has ended it with kBusy
  std::map<StoreId, Answer> answers;
  std::function<void(Comparison&, Code)> done;
};

class Comparisons {
 public:
  // It counts in `status`. `on_tick` runs soon after look_soon(), outside any callback.
  Comparisons(const Store& store, const Copysets& copysets, WaitQueue& queue, Restorer& restorer,
              ScrubStatus& status, std::function<void()> on_tick);
  ~Comparisons();
  void start();
  void stop();
  bool stopped() const { return stopped_; }
  size_t open_count() const { return comparisons_.size(); }
  bool idle() const { return readers_.empty() && digests_.empty(); }

  // On the leader. For a volume `check`, each replica also reads the chunk from its device.
  // The `excused` members are not waited for.
  void compare(Copyset& copyset, const ChunkKey& chunk, Comparison::Cause cause,
               const std::shared_ptr<const void>& check = {},
               std::function<void(Comparison&, Code)> done = {},
               std::span<const StoreId> excused = {});
  // For each block, the digest that most replicas hold; in a tie, that of `self`.
  static Digests most(const Comparison& comparison, const StoreId& self);
  void look_soon();

  void digest_wanted(Copyset& copyset, const DigestCommand& command, Index index);
  void on_digest(wire::Connection* connection, wire::Frame& frame);
  void peer_closed(const StoreId& peer);
  void became_leader(const Copyset& copyset);

 private:
  using Answer = Comparison::Answer;
  struct Asked;
  struct Reader;
  struct Compared {
    CopysetId copyset = 0;
    ChunkKey chunk;
    uint64_t at_ns = 0;
  };
  void proposed(uint64_t id, Code code);
  void accept(const StoreId& store, const ChunkDigestBody& body, const Digests& digests,
              uint32_t empty);
  void remember(const StoreId& asker, CopysetId copyset, const ChunkKey& chunk);
  void send(const StoreId& asker, const ChunkDigestBody& body, const Digests& digests,
            uint32_t empty = 0);
  void digest_computed(const DigestCommand& command, ChunkDigestBody body,
                       const std::optional<Digests>& digests);
  void read_chunk(const StoreId& asker, const ChunkDigestBody& body, const Digests& digests);
  void reader_next(Reader* reader);
  void end(uint64_t id, Code code);
  void expire();
  bool is_expected(const StoreId& member) const;  // connected, or likely to be back soon
  static bool has_all(const Comparison& comparison);

  const Store store_;
  const Copysets& copysets_;
  WaitQueue& queue_;
  Restorer& restorer_;
  Reconciler reconciler_;
  ScrubStatus& status_;
  std::function<void()> on_tick_;
  bool stopped_ = false;
  io::Timer expire_timer_;
  uint64_t next_id_ = 0;
  std::map<uint64_t, std::unique_ptr<Comparison>> comparisons_;
  std::map<Asked*, std::unique_ptr<Asked>> asked_;  // entries that are not yet applied
  std::map<ChunkDigest*, std::unique_ptr<ChunkDigest>> digests_;  // that wait for checksums
  std::map<Reader*, std::unique_ptr<Reader>> readers_;
  std::map<StoreId, uint64_t> closed_ns_;  // when a peer's connection last broke
  std::deque<Compared> compared_;          // lately, for another leader
  std::vector<Compared> again_;            // of those, the ones that are led here now
};

}  // namespace curve::copyset
