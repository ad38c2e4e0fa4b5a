#include "native/metanode/snapshot_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <utility>

#include "native/base/bytes.h"
#include "native/base/crc32c.h"

namespace curve::metanode {

namespace {

constexpr uint32_t kMagic = 0x504E5343;  // "CSNP"
constexpr uint32_t kVersion = 1;

Error failure(const std::string& what, const std::string& path) {
  return {Code::kIo, "cannot " + what + " " + path + ": " + std::strerror(errno) +
                         "; check the disk and its free space"};
}

bool write_all(int fd, std::span<const std::byte> data) {
  while (!data.empty()) {
    const ssize_t done = ::write(fd, data.data(), data.size());
    if (done < 0 && errno == EINTR) continue;
    if (done <= 0) return false;
    data = data.subspan(static_cast<size_t>(done));
  }
  return true;
}

Result<std::string> read_file(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return failure("open", path);
  std::string out;
  char piece[65536];
  for (;;) {
    const ssize_t got = ::read(fd, piece, sizeof piece);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) {
      ::close(fd);
      return failure("read", path);
    }
    if (got == 0) break;
    out.append(piece, static_cast<size_t>(got));
  }
  ::close(fd);
  return out;
}

Outcome check_state(const Snapshot& snapshot) {
  StateReader reader;
  std::vector<std::byte> piece;
  uint64_t offset = 0;
  do {
    piece.resize(std::min(kStatePieceBytes, snapshot.bytes - offset));
    if (auto read = reader.read(snapshot, offset, piece); !read) return read;
    offset += piece.size();
  } while (offset < snapshot.bytes);
  return {};
}

}  // namespace

bool sync_directory(const std::string& directory) {
  const int fd = ::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  const bool good = fd >= 0 && ::fsync(fd) == 0;
  if (fd >= 0) ::close(fd);
  return good;
}

Outcome StateReader::read(const Snapshot& snapshot, uint64_t offset, std::span<std::byte> into) {
  const int fd = ::open(snapshot.path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return failure("open", snapshot.path);
  const off_t size = ::lseek(fd, 0, SEEK_END);
  size_t done = 0;
  while (done < into.size()) {
    const ssize_t got =
        ::pread(fd, into.data() + done, into.size() - done, static_cast<off_t>(offset + done));
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) {
      Error error = failure("read", snapshot.path);
      ::close(fd);
      return error;
    }
    if (got == 0) break;
    done += static_cast<size_t>(got);
  }
  ::close(fd);
  if (offset == 0) {
    index_ = snapshot.index;
    checked_bytes_ = crc_ = 0;
  }
  bool intact = done == into.size() && static_cast<uint64_t>(size) == snapshot.bytes;
  if (intact && index_ == snapshot.index && offset == checked_bytes_) {
    crc_ = base::crc32c(into, crc_);
    checked_bytes_ += done;
    intact = checked_bytes_ < snapshot.bytes || crc_ == snapshot.crc;
  }
  if (intact) return {};
  return Error{Code::kCorrupt, snapshot.path + ": its " + std::to_string(size) +
                                   " bytes do not match the checksum in `snapshot`"};
}

void StateWriter::abandon() {
  if (fd_ < 0) return;
  ::close(fd_);
  fd_ = -1;
  ::unlink((written_.path + suffix_).c_str());
  written_ = {};
}

// What could not be written gives its space back.
Error StateWriter::give_up(const std::string& what) {
  Error error = failure(what, written_.path);
  abandon();
  return error;
}

Outcome StateWriter::begin(const std::string& directory, Index at, Term term) {
  abandon();
  written_ = {};
  written_.index = at;
  written_.term = term;
  written_.path = directory + "/state-" + std::to_string(at);
  fd_ = ::open((written_.path + suffix_).c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (fd_ < 0) return failure("create", written_.path);
  return {};
}

Outcome StateWriter::write(std::span<const std::byte> data) {
  if (fd_ < 0) return Error{Code::kInvalid, "snapshot_write without snapshot_begin"};
  if (!write_all(fd_, data)) return give_up("write");
  // Starts the writeback, so that finish() has little to wait for. Its fsync reports any failure.
  (void)::sync_file_range(fd_, static_cast<off_t>(written_.bytes), 0, SYNC_FILE_RANGE_WRITE);
  written_.bytes += data.size();
  written_.crc = base::crc32c(data, written_.crc);
  return {};
}

Result<Snapshot> StateWriter::finish() {
  if (fd_ < 0) return Error{Code::kInvalid, "snapshot_commit without snapshot_begin"};
  if (::fsync(fd_) != 0) return give_up("make durable");
  if (::rename((written_.path + suffix_).c_str(), written_.path.c_str()) != 0 ||
      !sync_directory(std::filesystem::path(written_.path).parent_path()))
    return give_up("name");
  ::close(fd_);
  fd_ = -1;
  return std::exchange(written_, {});
}

Outcome SnapshotFiles::begin(Index at, Term term) {
  index = at;
  return writer_.begin(directory, at, term);
}

Outcome SnapshotFiles::write(std::span<const std::byte> data) { return writer_.write(data); }

Result<Snapshot> SnapshotFiles::commit(std::span<const std::byte> blob) {
  auto snapshot = writer_.finish();
  if (!snapshot) return snapshot.error();
  snapshot->blob.assign(blob.begin(), blob.end());
  return publish(std::move(*snapshot));
}

void SnapshotFiles::keep(Index at) {
  std::lock_guard lock(mutex_);
  kept_.insert(at);
}

void SnapshotFiles::release(Index at) {
  std::lock_guard lock(mutex_);
  if (const auto found = kept_.find(at); found != kept_.end()) kept_.erase(found);
}

Result<Snapshot> SnapshotFiles::publish(Snapshot snapshot) {
  std::lock_guard lock(mutex_);
  if (snapshot.index < published_) {
    std::error_code ignored;
    if (!kept_.contains(snapshot.index)) std::filesystem::remove(snapshot.path, ignored);
    return Error{Code::kExists, "there is a newer snapshot than " + snapshot.path};
  }
  std::vector<std::byte> out;
  base::Writer writer(out);
  writer.put(kMagic);
  writer.put(kVersion);
  writer.put(snapshot.index);
  writer.put(snapshot.term);
  writer.put(snapshot.bytes);
  writer.put(snapshot.crc);
  writer.put(static_cast<uint32_t>(snapshot.blob.size()));
  writer.raw(snapshot.blob);
  writer.put(base::crc32c(out));
  const std::string path = directory + "/snapshot", temporary = path + ".new";
  const int fd = ::open(temporary.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  const bool good = fd >= 0 && write_all(fd, out) && ::fsync(fd) == 0;
  if (fd >= 0) ::close(fd);
  if (!good || ::rename(temporary.c_str(), path.c_str()) != 0) {
    Error error = failure("replace", path);
    ::unlink(temporary.c_str());
    if (snapshot.index > published_) ::unlink(snapshot.path.c_str());  // nothing names it
    return error;
  }
  published_ = snapshot.index;
  if (!sync_directory(directory)) return failure("replace", path);
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator(directory, ignored)) {
    const std::string name = entry.path().filename();
    if (!name.starts_with("state-")) continue;
    const Index at = std::strtoull(name.c_str() + 6, nullptr, 10);
    if (at < snapshot.index && !kept_.contains(at)) std::filesystem::remove(entry.path(), ignored);
  }
  return snapshot;
}

Result<Snapshot> SnapshotFiles::newest() {
  const std::string path = directory + "/snapshot";
  if (!std::filesystem::exists(path)) return Snapshot{};
  auto bytes = read_file(path);
  if (!bytes) return bytes.error();
  const auto all = std::as_bytes(std::span(*bytes));
  base::Reader reader(all);
  const Error damaged{Code::kCorrupt, path + " is damaged or truncated"};
  if (all.size() < 8 || reader.get<uint32_t>() != kMagic) return damaged;
  if (const auto version = reader.get<uint32_t>(); version != kVersion) {
    return Error{Code::kVersion, path + " has version " + std::to_string(version) +
                                     ", this software knows " + std::to_string(kVersion) +
                                     "; use the software that wrote it"};
  }
  Snapshot snapshot;
  snapshot.index = reader.get<uint64_t>();
  snapshot.term = reader.get<uint64_t>();
  snapshot.bytes = reader.get<uint64_t>();
  snapshot.crc = reader.get<uint32_t>();
  const auto blob = reader.raw(reader.get<uint32_t>());
  const auto crc = reader.get<uint32_t>();
  if (!reader.done() || base::crc32c(all.first(all.size() - 4)) != crc) return damaged;
  snapshot.blob.assign(blob.begin(), blob.end());
  snapshot.path = directory + "/state-" + std::to_string(snapshot.index);
  if (!std::filesystem::exists(snapshot.path))
    return Error{Code::kCorrupt, snapshot.path + " is missing, though " + path + " names it"};
  if (auto checked = check_state(snapshot); !checked) return checked.error();
  std::lock_guard lock(mutex_);
  published_ = snapshot.index;
  return snapshot;
}

}  // namespace curve::metanode
