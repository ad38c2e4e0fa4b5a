// Sends the reads, writes and syncs of one File to an NVMe namespace by IORING_OP_URING_CMD.
// The File itself has the namespace's block device open. That descriptor holds the lock, does the
// blocking I/O of start-up, and repeats an operation whose command may be retried: the block layer
// knows how to wait for a controller reset or for another path.
//
// Invariant: the lock outlasts every command, even if the process is killed. Otherwise a late write
// could overwrite the data of the next process. A command keeps only the generic device open, so
// the ring holds the block device as a registered file.
// Thread: the loop's own.
#pragma once

#include <liburing.h>

#include <cstdint>
#include <memory>
#include <string>

#include "native/base/status.h"
#include "native/io/io.h"
#include "native/io/nvme_commands.h"

namespace curve::io {

inline constexpr unsigned kPassthroughRingFlags = IORING_SETUP_SQE128 | IORING_SETUP_CQE32;

// `entry` belongs to a ring with kPassthroughRingFlags.
void prepare_command(io_uring_sqe* entry, int generic_fd, const NvmeCommand& command);

class Passthrough {
 public:
  // Routes the operations of the File that has `block_fd` to the generic device `path`, until the
  // result is destroyed. The error says why the File must keep using the block device. May block.
  using Probe = Result<NvmeNamespace> (*)(int generic_fd, int block_fd);
  static Result<std::unique_ptr<Passthrough>> open(LoopBackend& loop, const std::string& path,
                                                   int block_fd, Probe probe);
  ~Passthrough();
  Passthrough(const Passthrough&) = delete;
  Passthrough& operator=(const Passthrough&) = delete;

  const NvmeNamespace& space() const { return space_; }
  // Queues the commands of `op`, and returns how many completions will follow. Never blocks.
  uint64_t submit(FileOp* op, NvmeOpcode opcode);
  // Adds one of those completions to `op->result`, which is then an nvme_outcome().
  void completed(FileOp* op, NvmeOpcode opcode, int32_t completion);

 private:
  Passthrough(LoopBackend& loop, const std::string& path, int generic_fd, int block_fd)
      : loop_(loop), path_(path), generic_fd_(generic_fd), block_fd_(block_fd) {}

  LoopBackend& loop_;
  const std::string path_;
  const int generic_fd_;  // owned
  const int block_fd_;
  NvmeNamespace space_;
  uint64_t failures_ = 0;
};

}  // namespace curve::io
