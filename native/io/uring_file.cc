// Files and block devices: opening, locking, asynchronous and start-up I/O.
// A File's handle_ is the descriptor (low 32 bits) and what was found out when it was opened, so
// that closing needs no loop. A File on NVMe passthrough has the block device as that descriptor
// (passthrough.h). Thread: the loop's own; the *_sync functions and open() submit nothing to its
// ring.
#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdlib>
#include <cstring>
#include <memory>
#include <utility>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/base/types.h"
#include "native/io/device_discard.h"
#include "native/io/nvme_device.h"
#include "native/io/passthrough.h"
#include "native/io/uring_backend.h"

namespace curve::io {
namespace {

constexpr int64_t kDirect = int64_t{1} << 32;
constexpr int64_t kBlockDevice = int64_t{1} << 33;
constexpr size_t kZeroBytes = 1u << 20;
constexpr uint64_t kRetriesMax = 16;

// Op::backend of a FileOp; [0] stays 0 (see run_ready).
enum Slot {
  kFd = 1,
  kExpected = 2,
  kRequest = 3,
  kRetries = 4,
  kLength = 5,    // of a hole
  kPipe = 5,      // of a discard: device_discard.h
  kCommands = 5,  // of any other request: its NVMe commands in flight
};
enum class Request : uint64_t { kRead, kWrite, kSync, kPunchHole, kDiscard };

int fd_of(int64_t handle) { return static_cast<int>(handle & 0xffffffff); }

struct FreeDeleter {
  void operator()(void* memory) const { std::free(memory); }
};
using AlignedMemory = std::unique_ptr<std::byte, FreeDeleter>;

AlignedMemory aligned_zeros(size_t bytes) {
  auto* memory = static_cast<std::byte*>(std::aligned_alloc(kSectorBytes, bytes));
  if (memory) std::memset(memory, 0, bytes);
  return AlignedMemory(memory);
}

Error open_error(const std::string& path, const char* what, int error) {
  Code code = Code::kIo;
  const char* remedy = "see the system log";
  switch (error) {
    case ENOENT:
      code = Code::kNotFound;
      remedy = "check the path, or create it first";
      break;
    case EACCES:
    case EPERM:
      code = Code::kReadOnly;
      remedy = "check owner and mode; the process needs read and write access";
      break;
    case EROFS:
      code = Code::kReadOnly;
      remedy = "the file system is mounted read-only";
      break;
    case ENOSPC:
    case EDQUOT:
      code = Code::kNoSpace;
      remedy = "free some space";
      break;
    case EMFILE:
    case ENFILE:
      remedy = "raise the limit of open files (ulimit -n)";
      break;
    case EBUSY:
      code = Code::kLocked;
      remedy = "it is mounted or in use by another process";
      break;
    case EISDIR:
      code = Code::kInvalid;
      remedy = "it is a directory";
      break;
    default:
      break;
  }
  return {code, path + ": " + what + ": " + std::strerror(error) + "; " + remedy};
}

// The directory entry of a new file must outlive a power cut too.
int sync_directory_of(const std::string& path) {
  const size_t slash = path.rfind('/');
  const std::string directory = slash == std::string::npos ? "." : path.substr(0, slash + 1);
  const int fd = ::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return errno;
  const int error = fsync(fd) == 0 ? 0 : errno;
  ::close(fd);
  return error;
}

int open_or_create(const std::string& path, int flags, bool create, int* error) {
  int fd = -1;
  *error = outlast(EBUSY, [&] {  // a block device with O_EXCL
    fd = ::open(path.c_str(), flags);
    return fd >= 0 ? 0 : errno;
  });
  if (fd >= 0 || !create || *error != ENOENT) return fd;
  fd = ::open(path.c_str(), flags | O_CREAT, 0600);
  *error = errno;
  if (fd < 0) return fd;
  *error = sync_directory_of(path);
  if (*error == 0) return fd;
  ::close(fd);
  return -1;
}

// Btrfs puts each overwrite in a new place and frees an extent only when all of it is overwritten,
// so a store would outgrow its file system. Only an empty file without compression takes the flag.
// `curve health` reports a store that lacks it.
void turn_off_copy_on_write(int fd) {
  struct statfs system {};
  int flags = 0;
  if (fstatfs(fd, &system) != 0 || system.f_type != BTRFS_SUPER_MAGIC) return;
  if (ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0) return;
  flags &= ~(FS_COMPR_FL | FS_NOCOMP_FL);
  ioctl(fd, FS_IOC_SETFLAGS, &flags);
  flags |= FS_NOCOW_FL;
  ioctl(fd, FS_IOC_SETFLAGS, &flags);
}

// After a failed sync, the kernel keeps pages as clean that the disk lacks. Recovery must read what
// the disk has (R2). Dirty pages stay, and recovery's own sync answers for them.
void drop_cached_pages(int fd) {
  if (!CURVE_MUTANT("r2_recover_from_page_cache")) posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
}

// Whether the file takes direct I/O at sector granularity: some file systems only refuse when it is
// used.
bool direct_works(int fd) {
  const AlignedMemory probe = aligned_zeros(kSectorBytes);
  return probe && (pread(fd, probe.get(), kSectorBytes, 0) >= 0 || errno != EINVAL);
}

// Of the open file description: also another File of this process conflicts, and a fork does not.
int lock(int fd, bool read_only) {
  struct flock whole {};
  whole.l_type = read_only ? F_RDLCK : F_WRLCK;
  whole.l_whence = SEEK_SET;
  return fcntl(fd, F_OFD_SETLK, &whole) == 0 ? 0 : errno;
}

// Null if the block device has to be used. The log says which it is.
std::unique_ptr<Passthrough> try_passthrough(LoopBackend& loop, const std::string& path,
                                             const std::string& block_path, int block_fd) {
  auto opened = Passthrough::open(loop, path, block_fd, probe_nvme);
  if (!opened) {
    base::log(base::LogLevel::kWarning, "nvme_passthrough_unavailable",
              {{"path", path}, {"using", block_path}, {"reason", opened.error().message}});
    return nullptr;
  }
  const NvmeNamespace& space = (*opened)->space();
  base::log(base::LogLevel::kInfo, "nvme_passthrough",
            {{"path", path},
             {"block_bytes", uint64_t{space.block_bytes}},
             {"transfer_bytes_max", space.transfer_bytes_max},
             {"segments_max", space.segments_max},
             {"write_cache", space.volatile_cache ? "volatile" : "none"}});
  return std::move(*opened);
}

// The block device takes retries and discards, and decides about misaligned transfers.
bool suits_passthrough(const FileOp& op) {
  const auto request = static_cast<Request>(op.backend[kRequest]);
  if (op.backend[kRetries] > 0 || request >= Request::kPunchHole) return false;
  return request == Request::kSync || sector_aligned(op);
}

bool has_commands_in_flight(const FileOp& op) {
  return op.backend[kCommands] > 0 &&
         static_cast<Request>(op.backend[kRequest]) < Request::kPunchHole;
}

void note_end(LiveFileActivity& activity, Request request, int32_t result) {
  if (request == Request::kRead) count_one(activity.reads_ended);
  if (request == Request::kWrite) count_one(activity.writes_ended);
  if (result >= 0 || request > Request::kSync) return;
  auto& latest = request == Request::kRead ? activity.read_errno : activity.write_errno;
  latest = static_cast<uint64_t>(-result);
}

NvmeOpcode opcode_of(const FileOp& op) {
  const auto request = static_cast<Request>(op.backend[kRequest]);
  if (request == Request::kSync) return NvmeOpcode::kFlush;
  return request == Request::kRead ? NvmeOpcode::kRead : NvmeOpcode::kWrite;
}

}  // namespace

File::File(File&& other) noexcept
    : loop_(std::exchange(other.loop_, nullptr)),
      handle_(std::exchange(other.handle_, -1)),
      passthrough_(std::exchange(other.passthrough_, nullptr)) {}

File& File::operator=(File&& other) noexcept {
  std::swap(loop_, other.loop_);
  std::swap(handle_, other.handle_);
  std::swap(passthrough_, other.passthrough_);
  return *this;
}

File::~File() {
  delete passthrough_;
  if (handle_ >= 0) ::close(fd_of(handle_));
}

Result<File> File::open(Loop& loop, const std::string& path, const FileOptions& options) {
  const auto resolved = resolve_nvme_generic(path);
  if (!resolved) return resolved.error();
  if (*resolved != path) {
    auto file = open(loop, *resolved, options);
    if (!file) return Error{file.error().code, path + " is " + file.error().message};
    if (options.direct && loop.backend()->takes_nvme_commands()) {
      file->passthrough_ =
          try_passthrough(*loop.backend(), path, *resolved, fd_of(file->handle_)).release();
    }
    return file;
  }
  int flags = (options.read_only ? O_RDONLY : O_RDWR) | O_CLOEXEC;
  struct stat info {};
  const bool device = stat(path.c_str(), &info) == 0 && S_ISBLK(info.st_mode);
  if (device && options.lock && !options.read_only) flags |= O_EXCL;  // fails when it is mounted
  int error = 0;
  bool direct = options.direct;
  int fd = open_or_create(path, flags | (direct ? O_DIRECT : 0), options.create, &error);
  if (direct && (fd < 0 ? error == EINVAL : !direct_works(fd))) {
    direct = false;
    if (fd >= 0) ::close(fd);
    fd = open_or_create(path, flags, options.create, &error);
  }
  if (fd < 0) return open_error(path, "cannot open", error);
  File file;
  file.loop_ = &loop;
  file.handle_ = fd | (direct ? kDirect : 0) | (device ? kBlockDevice : 0);
  auto& files = loop.backend()->files_;
  files.resize(std::max(files.size(), static_cast<size_t>(fd) + 1));
  const auto activity = std::make_shared<LiveFileActivity>();
  files[static_cast<size_t>(fd)].activity = activity;
  if (fstat(fd, &info) != 0) return open_error(path, "cannot look at", errno);
  if (!S_ISREG(info.st_mode) && !S_ISBLK(info.st_mode)) {
    return Error{Code::kInvalid, path + ": is neither a file nor a block device"};
  }
  if (options.create && !device && info.st_size == 0) turn_off_copy_on_write(fd);
  if (!options.lock) return file;
  error = outlast(EAGAIN, [&] { return lock(fd, options.read_only); });
  if (error == EAGAIN || error == EACCES) {
    return Error{Code::kLocked,
                 path + ": is locked: another process uses it; stop that process first"};
  }
  if (error != 0) return open_error(path, "cannot lock", error);
  drop_cached_pages(fd);
  publish_file_activity(fd, activity);
  return file;
}

uint64_t File::size_bytes() const {
  uint64_t bytes = 0;
  if (handle_ & kBlockDevice) return ioctl(fd_of(handle_), BLKGETSIZE64, &bytes) == 0 ? bytes : 0;
  struct stat info {};
  return fstat(fd_of(handle_), &info) == 0 ? static_cast<uint64_t>(info.st_size) : 0;
}

bool File::direct() const { return handle_ & kDirect; }

IoPath File::io_path() const {
  if (passthrough_) return IoPath::kNvmePassthrough;
  return handle_ & kBlockDevice ? IoPath::kBlock : IoPath::kFile;
}

Work File::work() const {
  const LoopBackend& backend = *loop_->backend();
  const LoopBackend::OpenFile& file = backend.files_[static_cast<size_t>(fd_of(handle_))];
  return {file.reads.busy_ns(backend.now_ns()), file.reads.units(), file.writes.units()};
}

Silence File::silence() const {
  const LoopBackend& backend = *loop_->backend();
  const LoopBackend::OpenFile& file = backend.files_[static_cast<size_t>(fd_of(handle_))];
  return {file.reads.silent_ns(backend.now_ns()), file.writes.silent_ns(backend.now_ns())};
}

// --- asynchronous ---

// A transfer of one part that lies in pinned memory: the kernel knows its pages.
void LoopBackend::fix(io_uring_sqe* entry, const iovec& part) const {
  const auto* from = static_cast<const std::byte*>(part.iov_base);
  for (size_t index = 0; index < pinned_.size(); ++index) {
    const std::span<std::byte> memory = pinned_[index];
    if (from < memory.data() || from + part.iov_len > memory.data() + memory.size()) continue;
    entry->opcode = entry->opcode == IORING_OP_READ ? IORING_OP_READ_FIXED : IORING_OP_WRITE_FIXED;
    entry->buf_index = static_cast<uint16_t>(index);
    return;
  }
}

void LoopBackend::submit_commands(FileOp* op, Passthrough& passthrough) {
  op->backend[kCommands] = passthrough.submit(op, opcode_of(*op));
  if (op->backend[kCommands] == 0) file_completed(op, 0);
}

// An operation ends, or is retried, only after its last command: until then the controller uses its
// memory, and a first write could overtake a later one.
void LoopBackend::command_completed(FileOp* op, int32_t result) {
  files_[op->backend[kFd]].passthrough->completed(op, opcode_of(*op), result);
  if (--op->backend[kCommands] > 0) return;
  file_completed(op, op->result < 0 ? op->result : static_cast<int32_t>(op->backend[kExpected]));
}

void LoopBackend::submit_file(FileOp* op) {
  Passthrough* passthrough = files_[op->backend[kFd]].passthrough;
  if (passthrough && suits_passthrough(*op)) return submit_commands(op, *passthrough);
  io_uring_sqe* entry = request();
  const int fd = static_cast<int>(op->backend[kFd]);
  const auto count = static_cast<unsigned>(op->iov.size());
  const iovec* first = op->iov.data();
  switch (static_cast<Request>(op->backend[kRequest])) {
    case Request::kRead:
      if (count == 1) {  // saves the kernel a copy of the vector
        io_uring_prep_read(entry, fd, first->iov_base, static_cast<unsigned>(first->iov_len),
                           op->offset_bytes);
        fix(entry, *first);
      } else {
        io_uring_prep_readv(entry, fd, first, count, op->offset_bytes);
      }
      break;
    case Request::kWrite:
      if (count == 1) {
        io_uring_prep_write(entry, fd, first->iov_base, static_cast<unsigned>(first->iov_len),
                            op->offset_bytes);
        fix(entry, *first);
      } else {
        io_uring_prep_writev(entry, fd, first, count, op->offset_bytes);
      }
      if (op->durable) entry->rw_flags = RWF_DSYNC;
      break;
    case Request::kSync:
      io_uring_prep_fsync(entry, fd, IORING_FSYNC_DATASYNC);
      break;
    case Request::kDiscard:
      io_uring_prep_read(entry, static_cast<int>(op->backend[kPipe]), &op->result,
                         sizeof op->result, 0);
      break;
    case Request::kPunchHole:
      io_uring_prep_fallocate(entry, fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                              static_cast<off_t>(op->offset_bytes),
                              static_cast<off_t>(op->backend[kLength]));
      break;
  }
  tag(entry, Completion::kFile, op);
}

void LoopBackend::file_completed(FileOp* op, int32_t result) {
  if (has_commands_in_flight(*op)) return command_completed(op, result);
  if ((result == -EAGAIN || result == -EINTR) && op->backend[kRetries]++ < kRetriesMax) {
    submit_file(op);
    return;
  }
  OpenFile& file = files_[op->backend[kFd]];
  if (static_cast<Request>(op->backend[kRequest]) == Request::kRead)
    file.reads.end(now_ns(), op->backend[kExpected]);
  if (static_cast<Request>(op->backend[kRequest]) == Request::kWrite)
    file.writes.end(now_ns(), op->backend[kExpected]);
  if (static_cast<Request>(op->backend[kRequest]) == Request::kDiscard) {
    // If the read failed, this waits for the discard, which must not outlive its operation.
    const auto pipe_fd = static_cast<int>(op->backend[kPipe]);
    while (result < 0 && ::read(pipe_fd, &op->result, sizeof op->result) < 0 && errno == EINTR) {
    }
    ::close(pipe_fd);
    result = op->result;
  }
  if (result >= 0 && static_cast<uint64_t>(result) != op->backend[kExpected]) result = -EIO;
  note_end(*file.activity, static_cast<Request>(op->backend[kRequest]), result);
  finish(op, result);
}

namespace {

void start(Loop* loop, int64_t handle, FileOp* op, Request request) {
  LoopBackend* backend = loop->backend();
  if (backend->abandoned_) return;
  uint64_t bytes = 0;
  if (request <= Request::kWrite) {
    for (const iovec& part : op->iov) bytes += part.iov_len;
  }
  op->backend[0] = 0;
  op->backend[kFd] = static_cast<uint64_t>(fd_of(handle));
  op->backend[kExpected] = bytes;
  op->backend[kRequest] = static_cast<uint64_t>(request);
  op->backend[kRetries] = 0;
  if (request < Request::kPunchHole) op->backend[kCommands] = 0;
  if (bytes > INT32_MAX || op->iov.size() > IOV_MAX) return backend->finish(op, -EINVAL);
  LoopBackend::OpenFile& file = backend->files_[op->backend[kFd]];
  if (request == Request::kRead) {
    file.reads.begin(backend->now_ns());
    count_one(file.activity->reads_begun);
  } else if (request == Request::kWrite) {
    file.writes.begin(backend->now_ns());
    count_one(file.activity->writes_begun);
  }
  backend->starting_.push_back(op);
}

}  // namespace

void File::read(FileOp* op) { start(loop_, handle_, op, Request::kRead); }
void File::write(FileOp* op) { start(loop_, handle_, op, Request::kWrite); }
void File::sync(FileOp* op) { start(loop_, handle_, op, Request::kSync); }

void File::discard(FileOp* op, uint64_t offset_bytes, uint64_t bytes) {
  op->offset_bytes = offset_bytes;
  if (!(handle_ & kBlockDevice)) {
    op->backend[kLength] = bytes;
    return start(loop_, handle_, op, Request::kPunchHole);
  }
  if (loop_->abandoned()) return;
  const int pipe_fd = begin_device_discard(fd_of(handle_), offset_bytes, bytes);
  op->backend[0] = 0;
  if (pipe_fd < 0) return loop_->backend()->finish(op, pipe_fd);
  op->backend[kPipe] = static_cast<uint64_t>(pipe_fd);
  start(loop_, handle_, op, Request::kDiscard);
}

// --- start-up ---

int File::read_sync(uint64_t offset_bytes, std::span<std::byte> into) {
  while (!into.empty()) {
    const ssize_t n =
        pread(fd_of(handle_), into.data(), into.size(), static_cast<off_t>(offset_bytes));
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return -errno;
    if (n == 0) return -EIO;
    into = into.subspan(static_cast<size_t>(n));
    offset_bytes += static_cast<uint64_t>(n);
  }
  return 0;
}

int File::write_sync(uint64_t offset_bytes, std::span<const std::byte> from) {
  while (!from.empty()) {
    const ssize_t n =
        pwrite(fd_of(handle_), from.data(), from.size(), static_cast<off_t>(offset_bytes));
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return -errno;
    if (n == 0) return -EIO;
    from = from.subspan(static_cast<size_t>(n));
    offset_bytes += static_cast<uint64_t>(n);
  }
  return 0;
}

int File::sync_sync() { return fsync(fd_of(handle_)) == 0 ? 0 : -errno; }

namespace {

int write_zeros(File& file, uint64_t from, uint64_t to) {
  const AlignedMemory zeros = aligned_zeros(kZeroBytes);
  if (!zeros) return -ENOMEM;
  while (from < to) {
    const size_t bytes = static_cast<size_t>(std::min<uint64_t>(kZeroBytes, to - from));
    const int result = file.write_sync(from, {zeros.get(), bytes});
    if (result != 0) return result;
    from += bytes;
  }
  return 0;
}

int truncate_to(int fd, uint64_t bytes) {
  return ftruncate(fd, static_cast<off_t>(bytes)) == 0 ? 0 : -errno;
}

// A file system keeps what it could allocate of a request that has failed. Returns `error`.
int give_back(int fd, uint64_t had_bytes, int error) {
  (void)truncate_to(fd, had_bytes);
  return error;
}

}  // namespace

int File::allocate_zeroed_sync(uint64_t bytes) {
  const int fd = fd_of(handle_);
  int result = 0;
  if (handle_ & kBlockDevice) {
    if (bytes > size_bytes()) return -ENOSPC;
    uint64_t range[2] = {0, bytes};
    if (ioctl(fd, BLKZEROOUT, range) != 0) result = write_zeros(*this, 0, bytes);
  } else {
    // First in one piece, so that the extents are few; then written, so that none stays
    // "unwritten".
    const uint64_t had_bytes = size_bytes();
    if (fallocate(fd, 0, 0, static_cast<off_t>(bytes)) != 0 && errno == ENOSPC) result = -ENOSPC;
    if (result == 0) result = truncate_to(fd, bytes);
    if (result == 0) result = write_zeros(*this, 0, bytes);
    if (result != 0) return give_back(fd, had_bytes, result);
  }
  return result == 0 ? sync_sync() : result;
}

int File::allocate_sync(uint64_t bytes) {
  const int fd = fd_of(handle_);
  const uint64_t now_bytes = size_bytes();
  if (handle_ & kBlockDevice) return bytes > now_bytes ? -ENOSPC : 0;
  int result = 0;
  if (fallocate(fd, 0, 0, static_cast<off_t>(bytes)) != 0) {
    result = errno == EOPNOTSUPP ? write_zeros(*this, now_bytes, bytes) : -errno;
    if (result != 0) return give_back(fd, now_bytes, result);
  }
  if (now_bytes > bytes) result = truncate_to(fd, bytes);
  return result == 0 ? sync_sync() : result;
}

std::vector<Range> File::unwritten_sync(uint64_t offset_bytes, uint64_t bytes) {
  constexpr uint32_t kExtentsPerCall = 1024;
  std::vector<uint64_t> memory((sizeof(fiemap) + kExtentsPerCall * sizeof(fiemap_extent)) / 8);
  auto* map = reinterpret_cast<fiemap*>(memory.data());
  std::vector<Range> found;
  const uint64_t end = offset_bytes + bytes;
  for (uint64_t at = offset_bytes; at < end;) {
    std::ranges::fill(memory, 0);
    map->fm_start = at;
    map->fm_length = end - at;
    map->fm_extent_count = kExtentsPerCall;
    if (ioctl(fd_of(handle_), FS_IOC_FIEMAP, map) != 0 || map->fm_mapped_extents == 0) break;
    for (const fiemap_extent& extent : std::span(map->fm_extents, map->fm_mapped_extents)) {
      const uint64_t first = std::max<uint64_t>(at, extent.fe_logical);
      at = std::min<uint64_t>(end, extent.fe_logical + extent.fe_length);
      if (extent.fe_flags & FIEMAP_EXTENT_UNWRITTEN) found.push_back({first, at - first});
    }
  }
  return found;
}

}  // namespace curve::io
