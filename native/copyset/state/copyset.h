// Copyset is the state of one replica on this store: what its Raft log has applied so far. Only
// the state that several parts share is here. A part keeps its private state per copyset in a
// PerCopyset table.
//
// Invariant: a Copyset lives as long as its store, also after its replica was removed, so a pointer
// to it never dangles. `group` says whether the replica exists.
#pragma once

#include <memory>
#include <optional>
#include <unordered_map>
#include <vector>

#include "native/base/mutant.h"
#include "native/copyset/state/fences.h"
#include "native/copyset/state/layers.h"
#include "native/copyset/state/overlay.h"
#include "native/replica/replica.h"

namespace curve::copyset {

// The phase of a replica's backfill, and the state that the replica will have at its end (R10).
struct BackfillState {
  enum class Phase : uint8_t {
    kMarking,    // a checkpoint makes "being backfilled" durable
    kBeginning,  // the leader is asked for its index, configuration and fences
    kCopying,
    kFinishing,  // the last checkpoint is under way, and records the fields below
    kDone,
  };
  Phase phase = Phase::kMarking;
  Index index = 0;  // S, the leader's applied index when the current pass began
  Term term = 0;    // of the entry at S
  raft::Config config;
  Index config_index = 0;
  std::vector<std::byte> fences;  // encoded, with the table of layers behind them
  uint64_t fence_bytes = 0;       // that they will need in a checkpoint (R8)
};

struct Copyset {
  Copyset(CopysetId copyset, uint32_t table_slot, OverlayPool& pool, uint64_t& fence_bytes)
      : id(copyset), slot(table_slot), overlay(pool), fences(&fence_bytes), layers(&fence_bytes) {}

  bool is_led_here() const { return group != nullptr && group->is_leader(); }
  raft::Group& raft() const { return group->raft(); }  // precondition: the replica exists
  // This store leads, and cannot commit because followers have no space for its log (R8).
  bool is_blocked() const { return blocked_at && is_led_here() && raft().commit() == *blocked_at; }
  bool is_dropped(LayerId layer) const { return layers.is_dropped(layer, fences); }
  bool is_closed(VolumeId name) const { return layers.is_closed(name, fences); }
  bool is_finishing_backfill() const {
    return backfill != nullptr && backfill->phase == BackfillState::Phase::kFinishing;
  }
  bool is_copying_backfill() const {
    return backfill != nullptr && (backfill->phase == BackfillState::Phase::kBeginning ||
                                   backfill->phase == BackfillState::Phase::kCopying);
  }
  // A replica acknowledges nothing while it is backfilled (R10), so its log needs no reservations;
  // the backfill needs those same blocks. The log gets its reservations back before the end (R8).
  bool log_is_unreserved() const {
    return is_copying_backfill() && !CURVE_MUTANT("r8_fill_beside_the_log");
  }

  const CopysetId id;
  const uint32_t slot;  // in PerCopyset tables
  replica::ReplicaGroup* group = nullptr;
  Index applied = 0;
  Overlay overlay;
  Fences fences;
  Layers layers;
  // Counts the entries after which a volume may find an unchanged sector in another layer.
  uint64_t layer_moves = 0;
  // Layers dropped since the last flush cycle began. The next cycle frees their blocks.
  std::vector<LayerId> dropped_layers;
  Index dropped_through = 0;        // no entry behind this one has dropped data or tombstones
  std::optional<Index> blocked_at;  // the commit index at which FullStores found it blocked
  uint64_t borrows_after_ns = 0;    // until then, merges borrow nothing of the reserve (R8)
  // A forced reconfiguration may have lost fences. The replica admits no client until the
  // metaserver has sent all of them again (R12).
  uint64_t clients_held_until_ns = 0;

  const BackfillState* backfill = nullptr;  // while the replica is being backfilled
  Index backfilled_at = 0;                  // S of the last backfill
  // Backfilled blocks may be as new as this index. Until it is applied, the replica's blocks belong
  // to different indexes and must not be compared (R10). A restart forgets it.
  Index backfilled_through = 0;
  // The replica knows which sectors the entries behind this index have changed (ChangeJournal).
  Index changes_known_since = 0;

  // The contents of a removed replica go with the next flush cycle that begins.
  enum class Purge : uint8_t { kNone, kWanted, kRunning };
  Purge purge = Purge::kNone;
};

// All copysets that this store holds or has held since it started.
class Copysets {
 public:
  Copyset& find_or_add(CopysetId id) {
    auto& copyset = by_id_[id];
    if (!copyset) copyset = std::make_unique<Copyset>(id, slots_++, overlay_pool_, fence_bytes_);
    return *copyset;
  }
  Copyset& of(replica::ReplicaGroup& group) {
    if (!group.user) group.user = &find_or_add(group.id());
    return *static_cast<Copyset*>(group.user);
  }
  Copyset* find(CopysetId id) const {
    const auto found = by_id_.find(id);
    return found == by_id_.end() ? nullptr : found->second.get();
  }
  // Null also if the replica was removed.
  Copyset* find_replica(CopysetId id) const {
    Copyset* copyset = find(id);
    return copyset && copyset->group ? copyset : nullptr;
  }
  Copyset* find_led(CopysetId id) const {
    Copyset* copyset = find(id);
    return copyset && copyset->is_led_here() ? copyset : nullptr;
  }

  auto begin() const { return by_id_.begin(); }
  auto end() const { return by_id_.end(); }
  size_t size() const { return by_id_.size(); }
  const OverlayPool& overlay_pool() const { return overlay_pool_; }
  uint64_t fence_bytes() const { return fence_bytes_; }  // charged to all copysets, with layers

 private:
  OverlayPool overlay_pool_;
  uint64_t fence_bytes_ = 0;
  uint32_t slots_ = 0;
  std::unordered_map<CopysetId, std::unique_ptr<Copyset>> by_id_;
};

// A part's own state for each copyset, found without hashing. An item is created on first use and
// never moves.
template <class T>
class PerCopyset {
 public:
  T& operator[](const Copyset& copyset) { return at(copyset.slot); }
  const T& operator[](const Copyset& copyset) const { return at(copyset.slot); }

 private:
  T& at(uint32_t slot) const {
    while (slot >= items_.size()) items_.push_back(std::make_unique<T>());
    return *items_[slot];
  }
  mutable std::vector<std::unique_ptr<T>> items_;
};

// The leader attaches a Proposal to a log entry (Entry::context) to hear of its outcome. `finished`
// runs once, when the entry is applied or dropped.
struct Proposal {
  void (*finished)(Proposal* proposal, Code code) = nullptr;
  bool lacks_space = false;  // if it is refused or dropped, that is the reason
};

}  // namespace curve::copyset
