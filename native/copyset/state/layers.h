// Layers is a copyset's table of layers: which one each volume writes, which one each snapshot
// names, and which lies below which (docs/decisions/0023-layers.md). It holds no sector. A volume
// that is not in the table is the one layer with the volume's own id.
//
// Invariants (R15):
//  - Only log entries change the table. It travels with the fences, in checkpoints and backfills.
//  - A layer has at most one name. It lives while it has a name or a child, and its id is never
//    used again.
//  - The layer that a volume names, its head, has no child.
//  - A volume's serial only rises, so a late cut or branch changes nothing.
//  - A loading base is a root with at most one child. The loader's hidden volume names it (R17).
// Thread: the loop's.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "native/copyset/state/commands.h"
#include "native/copyset/state/fences.h"

namespace curve::copyset {

struct Layer {
  LayerId id = 0;
  Layer* parent = nullptr;
  VolumeId owner = 0;        // the volume that wrote it, or for which it is loaded
  VolumeId name = 0;         // its owner, a snapshot of its owner, its loader, or 0
  uint64_t serial = 0;       // of the cut or branch that last changed the name
  uint32_t base_chunks = 0;  // of a base's source, until the finished base is merged
  std::set<LayerId> children;

  bool is_head() const { return name == owner; }
  bool is_loading() const { return name == id && name != owner; }
  bool is_snapshot() const { return name != 0 && !is_head() && !is_loading(); }
  // Whether the loader may still bring the sectors of this chunk that the layer does not cover.
  bool expects(uint32_t chunk) const { return chunk < base_chunks && is_loading(); }
  // Nothing reads the layer except through its only child, so the two can become one.
  bool is_mergeable() const { return name == 0 && children.size() == 1; }
  size_t depth() const;
  const Layer& root() const;
};

class Layers {
 public:
  static constexpr uint64_t kEncodedBytes = 40;  // of one layer

  // `bytes_total` is that of Fences.
  explicit Layers(uint64_t* bytes_total = nullptr) : bytes_total_(bytes_total) {}
  ~Layers() { clear(); }
  Layers(const Layers&) = delete;
  Layers& operator=(const Layers&) = delete;

  const Layer* find(LayerId id) const;
  bool is_layered(LayerId id) const {  // the layer has a parent or a child
    const Layer* layer = find(id);
    return layer && (layer->parent || !layer->children.empty());
  }
  const Layer* named(VolumeId name) const {
    if (by_name_.empty()) return nullptr;
    const auto found = by_name_.find(name);
    return found == by_name_.end() ? nullptr : found->second;
  }
  const std::map<LayerId, Layer>& all() const { return by_id_; }
  const std::set<LayerId>& mergeable() const { return mergeable_; }
  bool is_loading() const { return loading_ != 0; }  // any of its layers
  // Whether the id may be a deleted one whose tombstone is gone. An entry that would give it a
  // fence or a layer is answered with kBusy, until the id is enrolled (R12).
  bool is_closed(VolumeId id, const Fences& fences) const {
    return id <= fences.horizon().closed_through && !named(id) && !fences.has_record(id);
  }
  // Whether nothing refers to the layer. Its pages may stay until the next flush cycle.
  bool is_dropped(LayerId id, const Fences& fences) const;
  // Whether a client's change goes to a layer that its volume may change now.
  Code admits(const RangeCommand& range) const;

  // Each returns the entry's answer. kOk also means that the change was made before.
  Code cut(std::span<const NameCommand> cuts, const Fences& fences);
  Code branch(const NameCommand& command, const Fences& fences);
  Code load(const NameCommand& command, const Fences& fences);
  Code change_chain(const ChainCommand& command);
  void remove_name(VolumeId name);
  // The layers that these calls have dropped since the last time.
  std::vector<LayerId> take_dropped() { return std::exchange(dropped_, {}); }

  // An empty table takes no bytes, so a copyset without snapshots keeps the released format.
  uint64_t encoded_bytes() const { return by_id_.size() * kEncodedBytes; }
  void encode(base::Writer& writer) const;
  // Replaces the table with the rest of the reader. False: malformed, and the table is empty.
  [[nodiscard]] bool decode(base::Reader& reader);
  void clear();
  // A checkpoint has the table of its cut, but takes it in a later turn, as it does the fences.
  void mark_for_checkpoint();
  std::vector<std::byte> take_for_checkpoint();

 private:
  Code may_cut(const NameCommand& cut, const Fences& fences) const;
  void before_change();
  Layer& add(LayerId id, VolumeId owner);
  void add_head(const NameCommand& command, Layer* parent);
  void set_name(Layer& layer, VolumeId name, uint64_t serial);
  void set_parent(Layer& layer, Layer* parent);
  void note_mergeable(const Layer& layer);
  void drop_unused(Layer* layer);
  bool is_sound() const;

  std::map<LayerId, Layer> by_id_;
  std::unordered_map<VolumeId, Layer*> by_name_;
  std::set<LayerId> mergeable_;
  size_t loading_ = 0;  // layers
  std::vector<LayerId> dropped_;
  uint64_t* bytes_total_;
  bool marked_ = false;                              // and not yet encoded
  std::optional<std::vector<std::byte>> as_marked_;  // once it is
};

// Reads what a checkpoint or a backfill carries for a copyset: the fences, and then the table.
// False: malformed.
[[nodiscard]] bool decode_fences_and_layers(std::span<const std::byte> bytes, Fences& fences,
                                            Layers& layers);

}  // namespace curve::copyset
