#include "native/io/file_activity.h"

#include <sys/stat.h>

#include <map>
#include <mutex>
#include <utility>

namespace curve::io {
namespace {

std::mutex published_mutex;
std::map<std::pair<uint64_t, uint64_t>, std::weak_ptr<LiveFileActivity>> published;

}  // namespace

void publish_file_activity(int fd, const std::shared_ptr<LiveFileActivity>& activity) {
  struct stat info {};
  if (fstat(fd, &info) != 0) return;
  std::lock_guard lock(published_mutex);
  std::erase_if(published, [](const auto& each) { return each.second.expired(); });
  published[{info.st_dev, info.st_ino}] = activity;
}

FileActivity file_activity(uint64_t device, uint64_t inode) {
  std::lock_guard lock(published_mutex);
  const auto found = published.find({device, inode});
  const auto live = found == published.end() ? nullptr : found->second.lock();
  if (!live) return {.is_open = false};
  return {live->reads_begun,  live->reads_ended, live->writes_begun,
          live->writes_ended, live->read_errno,  live->write_errno};
}

}  // namespace curve::io
