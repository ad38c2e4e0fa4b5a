#include "native/io/device_discard.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <pthread.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <memory>
#include <tuple>
#include <utility>

namespace curve::io {
namespace {

struct DeviceDiscard {
  uint64_t range[2];
  int device_fd = -1, pipe_fd = -1;

  ~DeviceDiscard() {
    for (const int fd : {device_fd, pipe_fd})
      if (fd >= 0) ::close(fd);
  }
};

void* run_device_discard(void* argument) {
  const std::unique_ptr<DeviceDiscard> discard(static_cast<DeviceDiscard*>(argument));
  sigset_t signals;
  sigfillset(&signals);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  const int32_t outcome = ioctl(discard->device_fd, BLKDISCARD, discard->range) == 0 ? 0 : -errno;
  ::close(std::exchange(discard->device_fd, -1));  // the caller may open the device again at once
  std::ignore = ::write(discard->pipe_fd, &outcome, sizeof outcome);
  return nullptr;
}

}  // namespace

int begin_device_discard(int device_fd, uint64_t offset_bytes, uint64_t bytes) {
  std::unique_ptr<DeviceDiscard> discard(new DeviceDiscard{{offset_bytes, bytes}});
  discard->device_fd = fcntl(device_fd, F_DUPFD_CLOEXEC, 0);
  int ends[2];
  if (discard->device_fd < 0 || pipe2(ends, O_CLOEXEC) != 0) return -errno;
  discard->pipe_fd = ends[1];
  pthread_t thread;
  if (const int error = pthread_create(&thread, nullptr, run_device_discard, discard.get())) {
    ::close(ends[0]);
    return -error;
  }
  std::ignore = discard.release();  // the thread owns it now
  pthread_detach(thread);
  return ends[0];
}

}  // namespace curve::io
