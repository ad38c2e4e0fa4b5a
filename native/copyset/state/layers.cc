#include "native/copyset/state/layers.h"

#include <utility>

#include "native/base/mutant.h"

namespace curve::copyset {

namespace {

struct LayerRecord {
  LayerId id = 0, parent = 0;
  VolumeId owner = 0, name = 0;
  uint64_t serial = 0;  // a base has none, and keeps its `base_chunks` here
};
static_assert(sizeof(LayerRecord) == Layers::kEncodedBytes);

bool is_serial(uint64_t serial) { return serial != 0 && serial < kNewLayerBit; }
bool is_volume_id(VolumeId id) { return is_serial(id); }

}  // namespace

size_t Layer::depth() const {
  size_t layers = 0;
  for (const Layer* layer = this; layer; layer = layer->parent) ++layers;
  return layers;
}

const Layer& Layer::root() const {
  const Layer* layer = this;
  while (layer->parent) layer = layer->parent;
  return *layer;
}

const Layer* Layers::find(LayerId id) const {
  const auto found = by_id_.find(id);
  return found == by_id_.end() ? nullptr : &found->second;
}

bool Layers::is_dropped(LayerId id, const Fences& fences) const {
  if (CURVE_MUTANT("r15_deleted_volume_has_no_layers") && fences.deleted(id)) return true;
  if (find(id)) return false;
  return (id & kNewLayerBit) != 0 || named(id) != nullptr || fences.deleted(id) ||
         is_closed(id, fences);
}

// While a head is merged into its parent, clients write to the parent and the head forgets.
Code Layers::admits(const RangeCommand& range) const {
  const Layer* head = named(range.volume);
  const LayerId target = range.chunk_key().volume;
  if (!head) return target == range.volume && range.upper == 0 ? Code::kOk : Code::kBusy;
  if (head->is_snapshot()) return Code::kReadOnly;
  if (CURVE_MUTANT("r15_write_to_a_former_head")) return Code::kOk;
  const Layer* parent = head->parent;
  const bool good = range.upper == 0 ? target == head->id
                                     : range.upper == head->id && parent && parent->id == target &&
                                           parent->is_mergeable();
  return good ? Code::kOk : Code::kBusy;
}

// ---- changes

Code Layers::may_cut(const NameCommand& cut, const Fences& fences) const {
  if (!is_volume_id(cut.volume) || !is_volume_id(cut.snapshot) || !is_serial(cut.serial))
    return Code::kInvalid;
  if (fences.deleted(cut.volume) || fences.deleted(cut.snapshot)) return Code::kNoVolume;
  if ((is_closed(cut.volume, fences) || is_closed(cut.snapshot, fences)) &&
      !CURVE_MUTANT("r15_cut_of_a_closed_id"))
    return Code::kBusy;
  const Layer* head = named(cut.volume);
  const bool is_late = head && (!head->is_head() || head->serial >= cut.serial);
  return is_late || named(cut.snapshot) || find(cut.serial | kNewLayerBit) ? Code::kNoVolume
                                                                           : Code::kOk;
}

Code Layers::cut(std::span<const NameCommand> cuts, const Fences& fences) {
  const auto is_done = [&](const NameCommand& cut) {
    const Layer* layer = named(cut.snapshot);
    return layer && layer->serial == cut.serial;
  };
  if (std::all_of(cuts.begin(), cuts.end(), is_done)) return Code::kOk;
  std::set<uint64_t> ids;
  for (const NameCommand& cut : cuts) {
    if (const Code code = may_cut(cut, fences); code != Code::kOk) return code;
    ids.insert({cut.volume, cut.snapshot, cut.serial | kNewLayerBit});
  }
  if (ids.size() != 3 * cuts.size()) return Code::kInvalid;
  before_change();
  for (const NameCommand& cut : cuts) {
    Layer& frozen = named(cut.volume) ? *by_name_.at(cut.volume) : add(cut.volume, cut.volume);
    set_name(frozen, cut.snapshot, cut.serial);
    add_head(cut, &frozen);
  }
  return Code::kOk;
}

Code Layers::branch(const NameCommand& command, const Fences& fences) {
  if (!is_volume_id(command.volume) || !is_serial(command.serial)) return Code::kInvalid;
  if (fences.deleted(command.volume)) return Code::kNoVolume;
  if (is_closed(command.volume, fences)) return Code::kBusy;
  const Layer* head = named(command.volume);
  if (head && !head->is_head()) return Code::kNoVolume;
  if (head && head->serial >= command.serial && !CURVE_MUTANT("r15_late_branch")) return Code::kOk;
  const Layer* base = named(command.snapshot);
  if (command.snapshot != 0 && (!base || !base->is_snapshot())) return Code::kNoVolume;
  if (find(command.serial | kNewLayerBit)) return Code::kInvalid;
  remove_name(command.volume);
  add_head(command, base ? by_name_.at(command.snapshot) : nullptr);
  return Code::kOk;
}

Code Layers::load(const NameCommand& command, const Fences& fences) {
  const VolumeId loader = command.snapshot;
  if (!is_volume_id(command.volume) || !is_volume_id(loader) || loader == command.volume ||
      !is_serial(command.serial))
    return Code::kInvalid;
  if (fences.deleted(command.volume) || fences.deleted(loader)) return Code::kNoVolume;
  if (const Layer* head = named(command.volume))
    return head->is_head() && head->serial >= command.serial ? Code::kOk : Code::kNoVolume;
  if (is_closed(command.volume, fences) || is_closed(loader, fences)) return Code::kBusy;
  if (named(loader) || find(loader) || find(command.serial | kNewLayerBit)) return Code::kInvalid;
  remove_name(command.volume);
  Layer& base = add(loader, command.volume);
  base.base_chunks = command.base_chunks;
  set_name(base, loader, 0);
  add_head(command, &base);
  return Code::kOk;
}

Code Layers::change_chain(const ChainCommand& command) {
  const Layer* found = find(command.child);
  if (!found || !found->parent || found->parent->id != command.parent) return Code::kNoVolume;
  if (command.type != CommandType::kDetach && !found->parent->is_mergeable()) return Code::kInvalid;
  before_change();
  Layer& child = by_id_.at(command.child);
  Layer& parent = *child.parent;
  if (command.type != CommandType::kJoinDown) {
    set_parent(child, command.type == CommandType::kJoinUp ? parent.parent : nullptr);
    drop_unused(&parent);
    return Code::kOk;
  }
  const VolumeId name = child.name;
  const uint64_t serial = child.serial;
  set_name(child, 0, 0);
  parent.owner = child.owner;
  parent.base_chunks = 0;
  set_name(parent, name, serial);
  while (!child.children.empty()) set_parent(by_id_.at(*child.children.begin()), &parent);
  drop_unused(&child);
  return Code::kOk;
}

void Layers::remove_name(VolumeId name) {
  before_change();
  const auto found = by_name_.find(name);
  if (found == by_name_.end()) {
    if (!find(name)) dropped_.push_back(name);
    return;
  }
  Layer* layer = found->second;
  set_name(*layer, 0, 0);
  drop_unused(layer);
}

Layer& Layers::add(LayerId id, VolumeId owner) {
  Layer& layer = by_id_[id];
  layer.id = id;
  layer.owner = owner;
  if (bytes_total_) *bytes_total_ += kEncodedBytes;
  return layer;
}

void Layers::add_head(const NameCommand& command, Layer* parent) {
  Layer& head = add(command.serial | kNewLayerBit, command.volume);
  set_name(head, command.volume, command.serial);
  set_parent(head, parent);
}

void Layers::set_name(Layer& layer, VolumeId name, uint64_t serial) {
  by_name_.erase(layer.name);
  loading_ -= layer.is_loading();
  layer.name = name;
  loading_ += layer.is_loading();
  layer.serial = serial;
  if (name != 0) by_name_[name] = &layer;
  note_mergeable(layer);
}

void Layers::set_parent(Layer& layer, Layer* parent) {
  if (Layer* old = std::exchange(layer.parent, parent)) {
    old->children.erase(layer.id);
    note_mergeable(*old);
  }
  if (!parent) return;
  parent->children.insert(layer.id);
  note_mergeable(*parent);
}

void Layers::note_mergeable(const Layer& layer) {
  if (layer.is_mergeable())
    mergeable_.insert(layer.id);
  else
    mergeable_.erase(layer.id);
}

void Layers::drop_unused(Layer* layer) {
  while (layer && layer->name == 0 && layer->children.empty()) {
    Layer* parent = layer->parent;
    set_parent(*layer, nullptr);
    dropped_.push_back(layer->id);
    by_id_.erase(dropped_.back());
    if (bytes_total_) *bytes_total_ -= kEncodedBytes;
    layer = parent;
  }
}

// ---- checkpoints and backfills

void Layers::encode(base::Writer& writer) const {
  for (const auto& [id, layer] : by_id_) {
    writer.put(LayerRecord{id, layer.parent ? layer.parent->id : 0, layer.owner, layer.name,
                           layer.base_chunks != 0 ? layer.base_chunks : layer.serial});
  }
}

bool Layers::decode(base::Reader& reader) {
  clear();
  std::vector<LayerRecord> records;
  bool good = reader.left() % kEncodedBytes == 0;
  while (good && reader.left() != 0) {
    const LayerRecord& record = records.emplace_back(reader.get<LayerRecord>());
    good = record.id != 0 && record.owner != 0 && !find(record.id) && !named(record.name);
    if (!good) break;
    Layer& layer = add(record.id, record.owner);
    set_name(layer, record.name, record.serial);
    if ((layer.is_loading() || layer.name == 0) && !CURVE_MUTANT("r17_restart_ends_the_load"))
      layer.base_chunks = static_cast<uint32_t>(std::exchange(layer.serial, 0));
  }
  for (const LayerRecord& record : records) {
    good = good && (record.parent == 0 || find(record.parent));
    if (good && record.parent != 0) set_parent(by_id_.at(record.id), &by_id_.at(record.parent));
  }
  if (good && is_sound()) return true;
  clear();
  return false;
}

// Checks the invariants, and that every layer can be reached from a root, which rules out cycles.
bool Layers::is_sound() const {
  std::vector<const Layer*> reached;
  for (const auto& [id, layer] : by_id_) {
    if (layer.children.empty() ? layer.name == 0 : layer.is_head()) return false;
    if (layer.parent && layer.base_chunks != 0) return false;
    if (!layer.parent) reached.push_back(&layer);
  }
  for (size_t next = 0; next < reached.size(); ++next)
    for (const LayerId child : reached[next]->children) reached.push_back(find(child));
  return reached.size() == by_id_.size();
}

void Layers::clear() {
  before_change();
  if (bytes_total_) *bytes_total_ -= encoded_bytes();
  by_id_.clear();
  by_name_.clear();
  mergeable_.clear();
  loading_ = 0;
}

void Layers::mark_for_checkpoint() {
  marked_ = true;
  as_marked_.reset();
}

void Layers::before_change() {
  if (!marked_ || CURVE_MUTANT("r15_checkpoint_has_a_later_table")) return;
  as_marked_ = take_for_checkpoint();
}

std::vector<std::byte> Layers::take_for_checkpoint() {
  std::vector<std::byte> bytes =
      std::exchange(as_marked_, std::nullopt).value_or(std::vector<std::byte>{});
  base::Writer writer(bytes);
  if (std::exchange(marked_, false)) encode(writer);
  return bytes;
}

bool decode_fences_and_layers(std::span<const std::byte> bytes, Fences& fences, Layers& layers) {
  base::Reader reader(bytes);
  return fences.merge(reader) && layers.decode(reader);
}

}  // namespace curve::copyset
