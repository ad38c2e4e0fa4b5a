// Makes every NFS-Ganesha read and write recovery records in the format of version 4.3.
//
// The records are on the share's volume, and a client keeps its locks only if the next Ganesha
// understands its record. That Ganesha may be newer or older. Version 15 differs in two ways:
// - It lets a client reclaim only if the record holds a marker file. Version 4.3 writes no marker,
//   and ignores a record that has one. Here, the marker is never created and always seems to exist.
// - It gives the wrong length for a client id in hexadecimal, and then rejects its own record.
// Ganesha calls these functions from any thread. It reaches the files of clients by other calls.

#undef _FILE_OFFSET_BITS  // with it, `stat` would be a second definition of `stat64`

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstring>

namespace {

constexpr int kClientIdBytesMax = 1024;  // NFS4_OPAQUE_LIMIT

bool is_marker(const char* path) {
  const char* name = std::strrchr(path, '/');
  return name != nullptr && std::strcmp(name, "/reclaim_complete") == 0;
}

template <typename Status>
int report_empty_file(Status* status) {
  *status = {};
  status->st_mode = S_IFREG;
  return 0;
}

bool fits_file_name(unsigned char byte) { return byte >= ' ' && byte <= '~' && byte != '/'; }

[[gnu::constructor]] void start() {
  if (dlsym(RTLD_DEFAULT, "nfs4_recovery_init") != nullptr) {
    dprintf(STDOUT_FILENO, "CURVE :INFO :recovery records\n");  // for the share server
  }
}

}  // namespace

extern "C" {

int creat64(const char* file, mode_t mode) {
  if (is_marker(file)) return open("/dev/null", O_WRONLY);
  return open(file, O_WRONLY | O_CREAT | O_TRUNC, mode);
}

int creat(const char* file, mode_t mode) { return creat64(file, mode); }

int stat64(const char* file, struct stat64* buf) noexcept {
  return is_marker(file) ? report_empty_file(buf) : fstatat64(AT_FDCWD, file, buf, 0);
}

int stat(const char* file, struct stat* buf) noexcept {
  return is_marker(file) ? report_empty_file(buf) : fstatat(AT_FDCWD, file, buf, 0);
}

// Ganesha's function prints `(LENGTH:VALUE)`. Only the name of a record has `forbidden` characters.
// A Linux client with an `nfs4_unique_id` has a slash in its id.
int display_opaque_value_max_impl(void* output, const void* value, int bytes, int bytes_max,
                                  const char* forbidden, int flags) {
  const auto print = reinterpret_cast<decltype(&display_opaque_value_max_impl)>(
      dlsym(RTLD_NEXT, "display_opaque_value_max_impl"));
  const auto* id = static_cast<const unsigned char*>(value);
  if (forbidden == nullptr || id == nullptr || bytes <= 0 || bytes > kClientIdBytesMax ||
      std::all_of(id, id + bytes, fits_file_name)) {
    return print(output, value, bytes, bytes_max, forbidden, flags);
  }
  char text[2 * kClientIdBytesMax + 3] = "0x";
  int length = 2;
  for (int index = 0; index < bytes; ++index) {
    length += std::snprintf(text + length, 3, "%02x", id[index]);
  }
  return print(output, text, length, bytes_max, forbidden, flags);
}

}  // extern "C"
