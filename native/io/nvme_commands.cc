// See nvme_commands.h.
#include "native/io/nvme_commands.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "native/base/types.h"

namespace curve::io {
namespace {

constexpr uint32_t kForceUnitAccess = 1u << 30;
constexpr uint64_t kBlocksMax = 1u << 16;  // the width of a command's length field
constexpr uint64_t kBioPagesMax = 256;     // the kernel maps a command's memory into one bio

// A status as Linux reports it: the code in bits 0 to 7, and the code's type in bits 8 to 10.
constexpr int32_t kDoNotRetry = 0x4000;
constexpr int32_t kTypeAndCodeMask = 0x7ff;
constexpr int32_t kTypeMask = 0x700;
constexpr int32_t kMediaErrorType = 0x200;

enum Status : int32_t {
  kInvalidOpcode = 0x001,
  kInvalidField = 0x002,
  kInvalidNamespace = 0x00b,
  kWriteProtected = 0x020,
  kCapacityExceeded = 0x081,
  kReservationConflict = 0x083,
  kReadOnlyRange = 0x182,
  kAccessDenied = 0x286,
};

int errno_of(int32_t status) {
  switch (status & kTypeAndCodeMask) {
    case kInvalidOpcode:
    case kInvalidField:
      return EOPNOTSUPP;
    case kInvalidNamespace:
      return ENODEV;
    case kWriteProtected:
    case kReadOnlyRange:
      return EROFS;
    case kCapacityExceeded:
      return ENOSPC;
    case kReservationConflict:
    case kAccessDenied:
      return EACCES;
    default:  // includes media errors: to the WAL's readers, ENODATA means a reused segment
      return EIO;
  }
}

uint64_t address_of(const void* memory) { return reinterpret_cast<uintptr_t>(memory); }

}  // namespace

NvmeCommands::NvmeCommands(const NvmeNamespace& space, NvmeOpcode opcode, const FileOp& op)
    : space_(space),
      opcode_(opcode),
      force_unit_access_(opcode == NvmeOpcode::kWrite && op.durable && space.volatile_cache),
      bytes_max_(std::min(space.transfer_bytes_max / kSectorBytes * kSectorBytes,
                          kBlocksMax * space.block_bytes)),
      pages_max_(std::min(space.segments_max, kBioPagesMax)),
      flush_due_(opcode == NvmeOpcode::kFlush && space.volatile_cache),
      offset_bytes_(op.offset_bytes),
      parts_(opcode == NvmeOpcode::kFlush ? std::span<const iovec>() : op.iov) {}

std::optional<NvmeCommand> NvmeCommands::next() {
  NvmeCommand command;
  command.fields.opcode = static_cast<uint8_t>(opcode_);
  command.fields.nsid = space_.id;
  if (std::exchange(flush_due_, false)) return command;
  while (!parts_.empty() && taken_bytes_ == parts_.front().iov_len) {
    parts_ = parts_.subspan(1);
    taken_bytes_ = 0;
  }
  if (parts_.empty()) return std::nullopt;
  uint64_t bytes = taken_bytes_ == 0 ? take_parts(command) : 0;
  if (bytes == 0) bytes = take_piece(command);
  const uint64_t first_block = offset_bytes_ / space_.block_bytes;
  command.fields.cdw10 = static_cast<uint32_t>(first_block);
  command.fields.cdw11 = static_cast<uint32_t>(first_block >> 32);
  command.fields.cdw12 = static_cast<uint32_t>(bytes / space_.block_bytes - 1);
  if (force_unit_access_) command.fields.cdw12 |= kForceUnitAccess;
  offset_bytes_ += bytes;
  return command;
}

uint64_t NvmeCommands::take_parts(NvmeCommand& command) {
  uint64_t bytes = 0, pages = 0;
  uint32_t count = 0;
  for (const iovec& part : parts_) {
    const uint64_t end_bytes = address_of(part.iov_base) % space_.page_bytes + part.iov_len;
    pages += (end_bytes + space_.page_bytes - 1) / space_.page_bytes;
    if (pages > pages_max_ || bytes + part.iov_len > bytes_max_) break;
    bytes += part.iov_len;
    ++count;
  }
  if (count < 2) return 0;
  command.vectored = true;
  command.fields.addr = address_of(parts_.data());
  command.fields.data_len = count;
  parts_ = parts_.subspan(count);
  return bytes;
}

uint64_t NvmeCommands::take_piece(NvmeCommand& command) {
  const uint64_t address = address_of(parts_.front().iov_base) + taken_bytes_;
  const uint64_t bytes = std::min({parts_.front().iov_len - taken_bytes_, bytes_max_,
                                   pages_max_ * space_.page_bytes - address % space_.page_bytes});
  command.fields.addr = address;
  command.fields.data_len = static_cast<uint32_t>(bytes);
  taken_bytes_ += bytes;
  return bytes;
}

bool sector_aligned(const FileOp& op) {
  uint64_t bits = op.offset_bytes;
  for (const iovec& part : op.iov) bits |= address_of(part.iov_base) | part.iov_len;
  return bits % kSectorBytes == 0;
}

int32_t nvme_outcome(int32_t so_far, NvmeOpcode opcode, int32_t completion) {
  if (completion == 0 || (so_far != 0 && so_far != -EAGAIN)) return so_far;
  if (completion < 0) return -EAGAIN;  // a reset, a timeout, no path, or no memory
  // A second Flush could succeed although the first one has lost the cached data (R2).
  const bool cache_lost =
      opcode == NvmeOpcode::kFlush && (completion & kTypeMask) == kMediaErrorType;
  return cache_lost || (completion & kDoNotRetry) ? -errno_of(completion) : -EAGAIN;
}

}  // namespace curve::io
