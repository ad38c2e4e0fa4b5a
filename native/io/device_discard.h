// Discards a range of a block device without blocking the caller. io_uring can do that only from
// Linux 6.12 on, and its fallocate makes a device write zeros instead. So a thread calls
// BLKDISCARD.
#pragma once

#include <cstdint>

namespace curve::io {

// Returns a pipe, which the caller must close, or -errno. The pipe gives the outcome as an int32_t:
// 0 or -errno. The device stays open, and so keeps its lock, until the discard has ended.
int begin_device_discard(int device_fd, uint64_t offset_bytes, uint64_t bytes);

}  // namespace curve::io
