// See nvme_device.h.
#include "native/io/nvme_device.h"

#include <liburing.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <array>
#include <cassert>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "native/base/types.h"
#include "native/io/passthrough.h"

namespace curve::io {
namespace {

namespace fs = std::filesystem;

using IdentifyData = std::array<uint8_t, 4096>;
constexpr uint8_t kIdentifyOpcode = 6;
enum class Identify : uint32_t { kNamespace = 0, kController = 1 };
constexpr size_t kWriteCacheOffset = 525;  // VWC of the controller
constexpr size_t kFormatIndexOffset = 26;  // FLBAS of the namespace
constexpr size_t kFormatsOffset = 128;     // each has MS (2 bytes), LBADS and RP

// Empty for anything but a device.
fs::path sysfs_directory(const struct stat& info) {
  if (!S_ISCHR(info.st_mode) && !S_ISBLK(info.st_mode)) return {};
  const fs::path links = S_ISCHR(info.st_mode) ? "/sys/dev/char" : "/sys/dev/block";
  const std::string number =
      std::to_string(major(info.st_rdev)) + ":" + std::to_string(minor(info.st_rdev));
  std::error_code ignored;
  return fs::canonical(links / number, ignored);
}

fs::path sysfs_directory(const std::string& path) {
  struct stat info {};
  return stat(path.c_str(), &info) == 0 ? sysfs_directory(info) : fs::path();
}

// 0 if it cannot be read.
uint64_t number_in(const fs::path& attribute) {
  uint64_t number = 0;
  std::ifstream(attribute) >> number;
  return number;
}

// `result` is -errno or an NVMe status.
Error refused(const std::string& what, int result) {
  std::string reason = result < 0 ? std::strerror(-result) : "status " + std::to_string(result);
  if (result == -EACCES) {
    reason +=
        "; passthrough needs CAP_SYS_ADMIN before Linux 6.2, and if the controller has no log of "
        "supported commands";
  }
  return {Code::kIo, what + " failed: " + reason};
}

Outcome identify(int fd, Identify what, uint32_t namespace_id, IdentifyData& into) {
  nvme_admin_cmd command{};
  command.opcode = kIdentifyOpcode;
  command.nsid = namespace_id;
  command.addr = reinterpret_cast<uintptr_t>(into.data());
  command.data_len = sizeof into;
  command.cdw10 = static_cast<uint32_t>(what);
  const int status = ioctl(fd, NVME_IOCTL_ADMIN_CMD, &command);
  if (status != 0) return refused("Identify", status < 0 ? -errno : status);
  return {};
}

Outcome read_format(int fd, NvmeNamespace& space) {
  IdentifyData data{};
  if (auto read = identify(fd, Identify::kController, 0, data); !read) return read;
  // A cache that is present but disabled counts too, because it can be enabled at any time.
  space.volatile_cache = data[kWriteCacheOffset] & 1;
  if (auto read = identify(fd, Identify::kNamespace, space.id, data); !read) return read;
  const size_t selector = data[kFormatIndexOffset];
  const uint8_t* format = &data[kFormatsOffset + 4 * ((selector & 0x0f) | (selector & 0x60) >> 1)];
  if (format[0] != 0 || format[1] != 0)
    return Error{Code::kInvalid, "the namespace is formatted with metadata in each block"};
  if (format[2] < 9 || format[2] > 12)
    return Error{Code::kInvalid, "the namespace's blocks do not have 512 to 4096 bytes"};
  space.block_bytes = 1u << format[2];
  return {};
}

Outcome read_limits(int block_fd, NvmeNamespace& space) {
  struct stat info {};
  if (fstat(block_fd, &info) != 0) return refused("fstat", -errno);
  const fs::path disk = sysfs_directory(info);
  // Commands would bypass the operator's `blockdev --setro`.
  if (number_in(disk / "ro") != 0) return Error{Code::kReadOnly, "the block device is read-only"};
  // The driver derives this limit from MDTS, and lowers it to what it can map for DMA.
  space.transfer_bytes_max = number_in(disk / "queue/max_hw_sectors_kb") * 1024;
  space.segments_max = number_in(disk / "queue/max_segments");
  space.page_bytes = static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  if (space.transfer_bytes_max < kSectorBytes || space.segments_max == 0)
    return Error{Code::kIo, "the transfer limits cannot be read from " + disk.string()};
  return {};
}

// A security module can allow the ioctls and still refuse commands by io_uring. The loop's ring
// does not run yet, so the read gets a ring of its own.
Outcome try_read(int fd, const NvmeNamespace& space) {
  io_uring ring;
  int result = io_uring_queue_init(1, &ring, kPassthroughRingFlags);
  if (result < 0) return refused("creating a ring", result);
  alignas(kSectorBytes) std::byte sector[kSectorBytes];
  const iovec part{sector, sizeof sector};
  FileOp op;
  op.iov = {&part, 1};
  io_uring_sqe* entry = io_uring_get_sqe(&ring);
  assert(entry != nullptr);  // the ring is new
  prepare_command(entry, fd, *NvmeCommands(space, NvmeOpcode::kRead, op).next());
  result = io_uring_submit(&ring);
  if (result > 0) {
    io_uring_cqe* completion = nullptr;
    do {
      result = io_uring_wait_cqe(&ring, &completion);
    } while (result == -EINTR);
    if (result == 0) result = completion->res;
  }
  io_uring_queue_exit(&ring);
  if (result < 0) return refused("a read by IORING_OP_URING_CMD", result);
  return {};  // even the status of a bad sector shows that commands reach the controller
}

}  // namespace

bool is_nvme_generic(const std::string& path) {
  const fs::path directory = sysfs_directory(path);
  std::error_code ignored;
  return !directory.empty() &&
         fs::read_symlink(directory / "subsystem", ignored).filename() == "nvme-generic";
}

Result<std::string> resolve_nvme_generic(const std::string& path) {
  if (!is_nvme_generic(path)) return path;
  // Both devices are children of one controller or subsystem, and their names end in the same nY.
  const fs::path generic = sysfs_directory(path);
  const std::string generic_name = generic.filename();
  const std::string ending = "n" + generic_name.substr(generic_name.rfind('n') + 1);
  std::error_code error;
  for (fs::directory_iterator each(generic.parent_path(), error), end; !error && each != end;
       each.increment(error)) {
    const std::string name = each->path().filename();
    if (!name.starts_with("nvme") || !name.ends_with(ending)) continue;
    const std::string node = "/dev/" + name;
    if (sysfs_directory(node) == each->path()) return node;
    return Error{Code::kInvalid, path + ": its block device " + node +
                                     " is missing or is another device; a store needs both, so "
                                     "give both to a container"};
  }
  return Error{Code::kInvalid, path +
                                   ": the kernel has no block device for this namespace; format "
                                   "it with blocks of 512 or 4096 bytes and no metadata"};
}

Result<NvmeNamespace> probe_nvme(int generic_fd, int block_fd) {
  const int id = ioctl(generic_fd, NVME_IOCTL_ID);
  if (id == -1) return refused("NVME_IOCTL_ID", -errno);
  NvmeNamespace space{.id = static_cast<uint32_t>(id)};
  if (auto read = read_format(generic_fd, space); !read) return read.error();
  if (auto read = read_limits(block_fd, space); !read) return read.error();
  if (auto read = try_read(generic_fd, space); !read) return read.error();
  return space;
}

}  // namespace curve::io
