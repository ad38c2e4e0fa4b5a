#include "native/export/vhost/inflight.h"

#include <fcntl.h>
#include <sys/mman.h>

#include <algorithm>
#include <cerrno>

#include "native/base/mutant.h"

namespace curve::exports::vhost {
namespace {

constexpr uint16_t kRecordVersion = 1;
constexpr uint64_t kRecordAlignmentBytes = 64;

// A driver may choose a larger ring than the front end has announced, as SeaBIOS does. This is the
// largest that QEMU accepts.
constexpr uint32_t kEntriesMin = 1024;

uint32_t entry_count(const InflightLayout& layout) {
  return std::max<uint32_t>(layout.ring_size, kEntriesMin);
}

uint64_t record_bytes(const InflightLayout& layout) {
  const uint64_t bytes = sizeof(InflightHeader) + entry_count(layout) * sizeof(InflightEntry);
  return (bytes + kRecordAlignmentBytes - 1) / kRecordAlignmentBytes * kRecordAlignmentBytes;
}

}  // namespace

std::optional<std::vector<uint16_t>> InflightRecord::recover(uint16_t used_index) {
  if (!header_) return std::nullopt;
  if (load_acquire(header_->version) == 0) {
    // A migrated guest brings a ring that is in use. With a used index of 0 here, the next recovery
    // would take the request at head 0 for answered.
    if (!CURVE_MUTANT("r22_new_area_starts_at_zero")) header_->used_index = used_index;
    header_->ring_size = static_cast<uint16_t>(entries_.size());
    store_release(header_->version, kRecordVersion);
    return std::nullopt;
  }
  const uint16_t last_head = load_acquire(header_->last_head);
  if (header_->used_index != used_index && last_head < entries_.size() &&
      !CURVE_MUTANT("r22_repeats_an_answered_request")) {
    answered(last_head, used_index);
  }
  std::vector<std::pair<uint64_t, uint16_t>> found;
  for (size_t head = 0; head < entries_.size(); ++head) {
    if (entries_[head].inflight) found.emplace_back(load_acquire(entries_[head].order), head);
  }
  std::ranges::sort(found);
  std::vector<uint16_t> heads;
  for (const auto& [order, head] : found) {
    heads.push_back(head);
    last_order_ = order;
  }
  return heads;
}

void InflightRecord::taken(uint16_t head) {
  if (!header_ || CURVE_MUTANT("r22_request_is_not_recorded")) return;
  entries_[head].order = ++last_order_;
  store_release(entries_[head].inflight, 1);
}

void InflightRecord::answering(uint16_t head) {
  if (header_) store_release(header_->last_head, head);
}

void InflightRecord::answered(uint16_t head, uint16_t used_index) {
  if (!header_) return;
  store_release(entries_[head].inflight, 0);
  store_release(header_->used_index, used_index);
}

Result<Descriptor> InflightArea::create(InflightLayout& layout) {
  if (layout.queue_count > kQueuesMax || layout.ring_size > kRingSizeMax)
    return Error{Code::kInvalid, "the in-flight area is for too many or too large queues"};
  layout.range = {layout.queue_count * record_bytes(layout), 0};
  Descriptor file(memfd_create("curve-inflight", MFD_CLOEXEC | MFD_ALLOW_SEALING));
  if (!file || ftruncate(file, static_cast<off_t>(layout.range.bytes)) != 0 ||
      fcntl(file, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) != 0) {
    return Error{Code::kIo, std::string("cannot create an in-flight area: ") + strerror(errno)};
  }
  return file;
}

Outcome InflightArea::adopt(const InflightLayout& layout, int fd) {
  if (layout.range.bytes < layout.queue_count * record_bytes(layout) ||
      layout.range.offset_bytes % alignof(InflightHeader) != 0) {
    return Error{Code::kInvalid, "the in-flight area is misaligned, or too small for its queues"};
  }
  auto memory = SharedMemory::map(fd, layout.range);
  if (!memory) return memory.error();
  memory_ = std::move(*memory);
  layout_ = layout;
  return {};
}

std::optional<InflightRecord> InflightArea::record(uint32_t queue, uint32_t ring_size) const {
  if (memory_.bytes().empty()) return InflightRecord{};
  if (queue >= layout_.queue_count || ring_size > entry_count(layout_)) return std::nullopt;
  auto* header = reinterpret_cast<InflightHeader*>(&memory_.bytes()[queue * record_bytes(layout_)]);
  return InflightRecord(header, {reinterpret_cast<InflightEntry*>(header + 1), ring_size});
}

}  // namespace curve::exports::vhost
