// SpaceCensus counts the space of one replica by owner: by the volume that wrote each layer, which
// may be deleted by now. It works from memory, in steps of less than a millisecond. It keeps only
// ids between two steps, so the copyset may change meanwhile; the figures are exact if it does not.
// Thread: `step` runs on the loop's, and nothing else may run at the same time.
#pragma once

#include <cstdint>
#include <map>
#include <unordered_set>
#include <vector>

namespace curve::copyset {

struct Store;
struct Copyset;

// In sectors, with the writes that are not flushed yet.
struct OwnerSpace {
  uint64_t owner = 0;          // 0 stands for the dropped layers, which the next flush frees
  uint64_t total = 0;          // all its layers
  uint64_t head = 0;           // the layer that it writes
  uint64_t shared = 0;         // its layers that another owner reads
  uint64_t live = 0;           // its head and its layers below that, if they were merged
  uint64_t live_unshared = 0;  // likewise, down to the first shared layer
};

class SpaceCensus {
 public:
  void step(const Store& store, const Copyset& copyset);
  bool is_done() const { return stage_ == Stage::kDone; }
  std::vector<OwnerSpace> owners() const;  // those that take space

  uint64_t used_blocks = 0;  // as in the copyset's status; the caller of `step` sets it

 private:
  enum class Stage : uint8_t { kFindShared, kNextLayer, kCountLayer, kMergeChain, kDone };

  void find_shared(const Copyset& copyset);
  void next_layer(const Store& store, const Copyset& copyset);
  void count_layer(const Store& store, const Copyset& copyset);
  void merge_chain(const Store& store, const Copyset& copyset);

  Stage stage_ = Stage::kFindShared;
  uint64_t layer_id_ = 0;
  uint32_t next_chunk_ = 0;
  int64_t lookups_left_ = 0;  // in this step
  std::unordered_set<uint64_t> shared_;
  std::map<uint64_t, OwnerSpace> owners_;
};

}  // namespace curve::copyset
