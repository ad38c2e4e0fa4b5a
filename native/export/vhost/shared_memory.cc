#include "native/export/vhost/shared_memory.h"

#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string>

namespace curve::exports::vhost {

Result<SharedMemory> SharedMemory::map(int fd, FileRange range) {
  const auto failure = [](int error) {
    return Error{Code::kIo, std::string("shared memory cannot be mapped: ") + std::strerror(error)};
  };
  struct stat file {};
  if (fstat(fd, &file) != 0) return failure(errno);
  // An access beyond the end of a file would raise SIGBUS. A DAX device reports no size.
  const uint64_t file_bytes = S_ISREG(file.st_mode) ? file.st_size : INT64_MAX;
  if (range.bytes == 0 || range.bytes > file_bytes || range.offset_bytes > file_bytes - range.bytes)
    return Error{Code::kInvalid, "shared memory is empty, or ends beyond its file"};

  // hugetlbfs maps and unmaps only whole huge pages, and reports their size as its block size.
  const auto page_bytes = std::max<uint64_t>(getpagesize(), file.st_blksize);
  const uint64_t lead_bytes = range.offset_bytes % page_bytes;
  const uint64_t bytes = (lead_bytes + range.bytes + page_bytes - 1) / page_bytes * page_bytes;
  void* pages = mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, fd,
                     static_cast<off_t>(range.offset_bytes - lead_bytes));
  if (pages == MAP_FAILED) return failure(errno);
  // A core dump with the guest's memory would expose its secrets, and delay the server's restart.
  madvise(pages, bytes, MADV_DONTDUMP);

  SharedMemory memory;
  memory.pages_ = {pages, Unmap{bytes}};
  memory.bytes_ = {static_cast<std::byte*>(pages) + lead_bytes, range.bytes};
  return memory;
}

void SharedMemory::Unmap::operator()(void* pages) const { munmap(pages, bytes); }

}  // namespace curve::exports::vhost
