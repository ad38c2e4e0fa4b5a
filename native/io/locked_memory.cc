// See locked_memory.h.
#include "native/io/locked_memory.h"

#include <linux/capability.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace curve::io {
namespace {

constexpr uint64_t kRingBytesPerEntry = 100;  // a submission, its index, and two completions
constexpr uint64_t kRingsPerLimit = 64;
constexpr uint64_t kPinsPerLimit = 16;

bool has_ipc_lock() {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3]{};
  return syscall(SYS_capget, &header, sets) == 0 && (sets[0].effective & CAP_TO_MASK(CAP_IPC_LOCK));
}

rlimit current_limit() {
  rlimit limit{RLIM_INFINITY, RLIM_INFINITY};
  getrlimit(RLIMIT_MEMLOCK, &limit);
  return limit;
}

}  // namespace

uint64_t raise_locked_memory_limit() {
  rlimit limit = current_limit();
  const rlimit raised{limit.rlim_max, limit.rlim_max};
  if (limit.rlim_cur < limit.rlim_max && setrlimit(RLIMIT_MEMLOCK, &raised) == 0) limit = raised;
  return limit.rlim_cur == RLIM_INFINITY || has_ipc_lock() ? UINT64_MAX : limit.rlim_cur;
}

uint32_t ring_entries_within(uint64_t limit_bytes, uint32_t wanted_entries) {
  uint32_t entries = wanted_entries;
  while (entries / 2 >= kRingEntriesMin &&
         entries * kRingBytesPerEntry > limit_bytes / kRingsPerLimit) {
    entries /= 2;
  }
  return entries;
}

bool may_pin(uint64_t limit_bytes, uint64_t buffer_bytes) {
  return buffer_bytes <= limit_bytes / kPinsPerLimit;
}

std::string locked_memory_remedy() {
  const rlim_t limit_bytes = current_limit().rlim_cur;
  if (limit_bytes == RLIM_INFINITY) return "the machine or the container is out of memory";
  return "the io_uring rings of all processes of user " + std::to_string(getuid()) +
         " on this machine count against RLIMIT_MEMLOCK, which is " +
         std::to_string(limit_bytes / 1024) +
         " KiB; raise it (ulimit -l, or LimitMEMLOCK= in the systemd unit of the service or of the "
         "container runtime), or run this process as another user";
}

}  // namespace curve::io
