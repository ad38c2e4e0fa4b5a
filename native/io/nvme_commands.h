// Translates file operations into commands of the NVM Command Set, and their statuses into errors.
// The block layer does this work for a block device. With passthrough the kernel neither splits a
// command nor adds FUA to it, and it never retries one.
//
// Invariant (R2): on a controller with a volatile write cache, every command of a durable write
// carries Force Unit Access, and a sync is a Flush.
// No I/O and no allocation; any thread.
#pragma once

#include <linux/nvme_ioctl.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

#include "native/io/io.h"

namespace curve::io {

enum class NvmeOpcode : uint8_t { kFlush = 0, kWrite = 1, kRead = 2 };

// The format of a namespace, and the limits of one command.
struct NvmeNamespace {
  uint32_t id = 0;
  uint32_t block_bytes = 0;  // at most kSectorBytes
  bool volatile_cache = true;
  uint64_t transfer_bytes_max = 0;  // the lower of MDTS and the driver's limit; a sector or more
  uint64_t segments_max = 0;        // each page of memory can take one segment; at least 1
  uint64_t page_bytes = 0;
};

struct NvmeCommand {
  nvme_uring_cmd fields{};
  bool vectored = false;  // `addr` and `data_len` are an array of iovec and its length
};

// The commands of one operation, which may run in any order. A command transfers either a run of
// whole parts or a piece of one part, so it can point into the operation's own vector.
class NvmeCommands {
 public:
  // Both must outlive this object. A read or write must be sector_aligned().
  NvmeCommands(const NvmeNamespace& space, NvmeOpcode opcode, const FileOp& op);
  // Empty after the last command. An operation may need no command at all.
  std::optional<NvmeCommand> next();

 private:
  // Each sets the command's memory and returns its bytes. take_parts() returns 0 unless several
  // parts fit.
  uint64_t take_parts(NvmeCommand& command);
  uint64_t take_piece(NvmeCommand& command);

  const NvmeNamespace& space_;
  const NvmeOpcode opcode_;
  const bool force_unit_access_;
  const uint64_t bytes_max_;
  const uint64_t pages_max_;
  bool flush_due_;
  uint64_t offset_bytes_;
  std::span<const iovec> parts_;  // that are left
  uint64_t taken_bytes_ = 0;      // of the first of them
};

// Whether the offset, and the address and length of each part, are multiples of kSectorBytes.
bool sector_aligned(const FileOp& op);

// The outcome of an operation after one more of its commands has completed: 0, -EAGAIN if the
// operation may be tried again, or a final -errno. `so_far` begins as 0. `completion` is io_uring's
// result: an NVMe status, or -errno if the controller gave none.
int32_t nvme_outcome(int32_t so_far, NvmeOpcode opcode, int32_t completion);

}  // namespace curve::io
