// Counts the operations on each open file, and remembers their errors, so that another thread can
// tell a disk that hangs or fails (curve_py/service/disk_watch.py). That thread cannot ask the
// event loop, because a frozen file system can block the loop inside its submission. Thread: the
// file's loop writes, and any thread reads.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

namespace curve::io {

template <class Number>
struct FileActivityOf {
  Number reads_begun{}, reads_ended{}, writes_begun{}, writes_ended{};
  Number read_errno{}, write_errno{};  // the latest, or 0; a failed sync is a failed write
  bool is_open = true;
};
using FileActivity = FileActivityOf<uint64_t>;
using LiveFileActivity = FileActivityOf<std::atomic<uint64_t>>;

// Each counter has one writer, so it needs no locked instruction.
inline void count_one(std::atomic<uint64_t>& counter) {
  counter.store(counter.load(std::memory_order_relaxed) + 1, std::memory_order_relaxed);
}

// Makes file_activity() read `activity` for the file that `fd` names, for as long as it lives.
void publish_file_activity(int fd, const std::shared_ptr<LiveFileActivity>& activity);

// By the file's st_dev and st_ino. Never waits for a disk.
FileActivity file_activity(uint64_t device, uint64_t inode);

}  // namespace curve::io
