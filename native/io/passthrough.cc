// See passthrough.h.
#include "native/io/passthrough.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <bit>
#include <cerrno>
#include <cstdio>
#include <cstring>

#include "native/base/log.h"
#include "native/io/uring_backend.h"

namespace curve::io {
namespace {

// Commands bypass the block device's page cache. A dirty page would later overwrite their data, and
// a clean one would show old data to programs that read the block device.
void empty_page_cache(int block_fd) {
  sync_file_range(block_fd, 0, 0,
                  SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
  posix_fadvise(block_fd, 0, 0, POSIX_FADV_DONTNEED);
}

std::string completion_text(int32_t completion) {
  if (completion < 0) return std::strerror(-completion);
  char text[16];
  std::snprintf(text, sizeof text, "0x%04x", static_cast<unsigned>(completion));
  return text;
}

}  // namespace

// The entries of these rings have twice the size of their type. If GCC 14 inlines this function,
// it takes the write to the second half for an overflow.
[[gnu::noinline]] void prepare_command(io_uring_sqe* entry, int generic_fd,
                                       const NvmeCommand& command) {
  auto* bytes = reinterpret_cast<std::byte*>(entry);
  std::memset(bytes, 0, 2 * sizeof *entry);
  entry->opcode = IORING_OP_URING_CMD;
  entry->fd = generic_fd;
  entry->cmd_op = command.vectored ? NVME_URING_CMD_IO_VEC : NVME_URING_CMD_IO;
  std::memcpy(bytes + offsetof(io_uring_sqe, cmd), &command.fields, sizeof command.fields);
}

Result<std::unique_ptr<Passthrough>> Passthrough::open(LoopBackend& loop, const std::string& path,
                                                       int block_fd, Probe probe) {
  const int fd = ::open(path.c_str(), (fcntl(block_fd, F_GETFL) & O_ACCMODE) | O_CLOEXEC);
  if (fd < 0) {
    return Error{Code::kIo, std::string("cannot open it: ") + std::strerror(errno) +
                                "; the process needs read and write access"};
  }
  std::unique_ptr<Passthrough> passthrough(new Passthrough(loop, path, fd, block_fd));
  auto space = probe(fd, block_fd);
  if (!space) return space.error();
  passthrough->space_ = *space;
  if (const int error = loop.hold_open(block_fd)) {
    return Error{Code::kIo,
                 std::string("cannot register the block device: ") + std::strerror(error)};
  }
  empty_page_cache(block_fd);
  loop.files_[static_cast<size_t>(block_fd)].passthrough = passthrough.get();
  return passthrough;
}

Passthrough::~Passthrough() {
  loop_.files_[static_cast<size_t>(block_fd_)].passthrough = nullptr;
  loop_.stop_holding(block_fd_);
  empty_page_cache(block_fd_);
  ::close(generic_fd_);
}

uint64_t Passthrough::submit(FileOp* op, NvmeOpcode opcode) {
  op->result = 0;
  uint64_t count = 0;
  NvmeCommands commands(space_, opcode, *op);
  while (const auto command = commands.next()) {
    io_uring_sqe* entry = loop_.request();
    // No IORING_URING_CMD_FIXED for pinned memory: Linux 6.1 answers EINVAL to a command that uses
    // only a part of a registered buffer.
    prepare_command(entry, generic_fd_, *command);
    LoopBackend::tag(entry, Completion::kFile, op);
    ++count;
  }
  return count;
}

void Passthrough::completed(FileOp* op, NvmeOpcode opcode, int32_t completion) {
  op->result = nvme_outcome(op->result, opcode, completion);
  // The kernel does not log these failures. A dying disk fails every command, so only the 1st, 2nd,
  // 4th and so on get a line.
  if (completion == 0 || !std::has_single_bit(++failures_)) return;
  base::log(base::LogLevel::kWarning, "nvme_command_failed",
            {{"path", path_},
             {"opcode", static_cast<uint64_t>(opcode)},
             {"status", completion_text(completion)},
             {"outcome", op->result == -EAGAIN ? "retried by the block device" : "failed"},
             {"failures", failures_}});
}

}  // namespace curve::io
