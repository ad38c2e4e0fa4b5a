// See namespace.h.
#include "native/export/nvme/namespace.h"

#include <utility>

#include "native/base/mutant.h"

namespace curve::exports::nvme {
namespace {

constexpr uint32_t kDatasetRangeBytes = 16;
constexpr uint32_t kDatasetDeallocate = 1u << 2;  // in dword 11
constexpr uint32_t kZeroesDeallocate = 1u << 25;  // in dword 12

struct BlockRange {
  uint64_t first = 0, count = 0;
};

uint32_t range_count(const SubmissionEntry& entry) {
  return entry.opcode == kDatasetManagement ? (entry.dword10 & 0xff) + 1 : 1;
}

BlockRange range_of(const Command& command, uint32_t index) {
  const SubmissionEntry& entry = command.entry;
  if (entry.opcode == kFlush) return {};
  if (entry.opcode != kDatasetManagement)
    return {uint64_t{entry.dword11} << 32 | entry.dword10, (entry.dword12 & 0xffff) + 1};
  const auto range = command.bytes().subspan(size_t{index} * kDatasetRangeBytes);
  return {load<uint64_t>(range, 8), load<uint32_t>(range, 4)};
}

bool changes_data(const SubmissionEntry& entry) {
  return entry.opcode != kRead && entry.opcode != kFlush;
}

client::IoType type_of(const SubmissionEntry& entry) {
  switch (entry.opcode) {
    case kRead:
      return client::IoType::kRead;
    case kWrite:
      return client::IoType::kWrite;
    case kWriteZeroes:
      return client::IoType::kWriteZeroes;
    case kDatasetManagement:
      return client::IoType::kDiscard;
    default:
      return client::IoType::kFlush;
  }
}

}  // namespace

// The configuration may lag behind a resize that a previous device has shown to hosts.
uint64_t Namespace::size_bytes() const {
  return device_ ? device_->size_bytes() : std::max(config_.size_bytes, previous_size_bytes_);
}

void Namespace::set_device(client::BlockDevice* device) {
  previous_size_bytes_ = size_bytes();
  device_ = device;
  is_fenced_ = false;
  ++state_changes_;
}

void Namespace::execute(Command* command, bool read_only) {
  ++stats_.commands;
  const SubmissionEntry& entry = command->entry;
  const Status status = check(*command, read_only);
  const bool is_hint = entry.opcode == kDatasetManagement && !(entry.dword11 & kDatasetDeallocate);
  if (status != Status::kSuccess || is_hint) return finish(command, status);
  command->target = this;
  command->next_range = 0;
  if (orphan_count_ > 0 && !CURVE_MUTANT("r13_nvme_overtakes_orphans"))
    return behind_orphans_.push_back(command);
  submit(command);
}

Status Namespace::check(const Command& command, bool read_only) const {
  const SubmissionEntry& entry = command.entry;
  bool has_right_size = false;
  switch (entry.opcode) {
    case kRead:
    case kWrite:
      has_right_size = entry.data_bytes == range_of(command, 0).count * config_.sector_bytes;
      break;
    case kDatasetManagement:  // a host may send unused ranges too
      has_right_size = entry.data_bytes >= range_count(entry) * kDatasetRangeBytes;
      break;
    case kFlush:
    case kWriteZeroes:
      has_right_size = entry.data_bytes == 0;
      break;
    default:
      return Status::kInvalidOpcode;
  }
  if (!has_right_size) return Status::kInvalidDataLength;
  const bool is_for_all = entry.opcode == kFlush && entry.namespace_id == kAllNamespaces;
  if (entry.namespace_id != kNamespaceId && !is_for_all) return Status::kInvalidNamespace;
  if (!is_active()) return status_of(Code::kFenced);
  if (read_only && changes_data(entry)) return Status::kWriteProtected;
  const uint64_t blocks = size_bytes() / config_.sector_bytes;
  for (uint32_t index = 0; index < range_count(entry); ++index) {
    const BlockRange range = range_of(command, index);
    if (range.first > blocks || range.count > blocks - range.first) return Status::kOutOfRange;
  }
  return Status::kSuccess;
}

Status Namespace::status_of(Code code) const {
  switch (code) {
    case Code::kOk:
      return Status::kSuccess;
    case Code::kNoSpace:
      return Status::kCapacityExceeded;
    case Code::kReadOnly:
      return Status::kWriteProtected;
    case Code::kCorrupt:  // a media error makes the host neither retry nor try another path
      return Status::kUnrecoveredReadError;
    case Code::kFenced:  // a path error makes the host wait for another path
      return config_.is_multipath() ? Status::kAnaInaccessible : Status::kReservationConflict;
    default:
      return Status::kInternalError;
  }
}

// Submits the command's next range. Only Dataset Management has more than one.
void Namespace::submit(Command* command) {
  if (!device_) return finish(command, status_of(Code::kFenced));
  const SubmissionEntry& entry = command->entry;
  const BlockRange range = range_of(*command, command->next_range++);
  client::IoRequest& request = command->request;
  request = {};
  request.type = type_of(entry);
  request.offset_bytes = range.first * config_.sector_bytes;
  request.bytes = range.count * config_.sector_bytes;
  request.no_unmap = entry.opcode == kWriteZeroes && !(entry.dword12 & kZeroesDeallocate);
  if (entry.opcode == kWrite) request.buffers = {&command->data, 1};
  if (entry.opcode == kRead) {
    command->memory = {command->data.data(), command->data.size()};
    request.iov = {&command->memory, 1};
  }
  request.owner = command;
  request.done = [](client::IoRequest* done) {
    auto* own = static_cast<Command*>(done->owner);
    own->target->on_done(own);
  };
  in_device_.push_back(command);
  device_->submit(&request);
}

void Namespace::on_done(Command* command) {
  command->unlink();
  if (!command->connection->is_open()) {  // its result may be from a previous device
    if (std::exchange(command->is_orphan, false) && --orphan_count_ == 0) {
      while (Command* waiting = behind_orphans_.pop_front()) submit(waiting);
    }
    return command->connection->release(command);
  }
  Code code = command->request.code;
  if (code != Code::kOk && !device_) code = Code::kFenced;  // the host sends it again
  if (code == Code::kOk && command->next_range < range_count(command->entry))
    return submit(command);
  if (code == Code::kFenced && !std::exchange(is_fenced_, true)) ++state_changes_;
  finish(command, status_of(code));
}

void Namespace::finish(Command* command, Status status) {
  const uint32_t bytes = command->entry.data_bytes;
  if (status != Status::kSuccess) {
    ++stats_.errors;
  } else if (command->entry.opcode == kRead) {
    ++counts_.reads;
    counts_.read_bytes += bytes;
    stats_.read_bytes += bytes;
  } else if (command->entry.opcode == kWrite) {
    ++counts_.writes;
    counts_.written_bytes += bytes;
    stats_.written_bytes += bytes;
  }
  command->complete(status);
}

bool Namespace::abort(const Connection& connection, uint16_t command_id) {
  for (Command* each = behind_orphans_.front(); each; each = behind_orphans_.next(each)) {
    if (each->connection != &connection || each->entry.command_id != command_id) continue;
    each->unlink();
    finish(each, Status::kAborted);
    return true;
  }
  return false;
}

void Namespace::abandon(const Connection& connection) {
  for (Command* each = in_device_.front(); each; each = in_device_.next(each)) {
    if (each->connection != &connection || !changes_data(each->entry)) continue;
    each->is_orphan = true;
    ++orphan_count_;
  }
  for (Command *each = behind_orphans_.front(), *next = nullptr; each; each = next) {
    next = behind_orphans_.next(each);
    if (each->connection != &connection) continue;
    each->unlink();
    each->connection->release(each);
  }
}

}  // namespace curve::exports::nvme
