// Makes NFS-Ganesha before version 9.11 usable for clients with Linux 6.19 or later.
//
// These clients ask for directory delegations. A server that has none must answer NFS4ERR_NOTSUPP
// (RFC 8881, section 17). Older Ganeshas answer NFS4ERR_OP_ILLEGAL, which programs see as "Remote
// I/O error". No setting changes that, so this file replaces the handler in Ganesha's table of
// operations, before `main` runs. The table has no symbol, and is recognized by its entries' names.
// If it is not recognized, nothing is changed, and the share server warns about an old Ganesha.

#include <link.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <span>

namespace {

constexpr uint32_t kGetDirDelegation = 46;
constexpr uint32_t kNotSupported = 10004;

// The start of every operation's result. The status is in a union that also holds pointers.
struct Result {
  uint32_t operation;
  alignas(void*) uint32_t status;
};
using Handler = int (*)(void* arguments, void* request, Result* result);

// An entry of the table, whose index is the operation's number. Number 0 is illegal.
struct Operation {
  uintptr_t name;
  Handler handler;
  std::byte rest[24];
};

Handler answer_illegal = nullptr;

int answer_not_supported(void* arguments, void* request, Result* result) {
  const int outcome = answer_illegal(arguments, request, result);
  result->operation = kGetDirDelegation;
  result->status = kNotSupported;
  return outcome;
}

template <typename T>
T* at(uintptr_t address) {
  return reinterpret_cast<T*>(address);  // NOLINT(performance-no-int-to-ptr): ELF gives numbers
}

// `entry` may be any bytes, so its name is read only if it lies in the library.
bool is_named(const dl_phdr_info& library, const Operation& entry, const char* name) {
  const size_t bytes = std::strlen(name) + 1;
  for (const auto& segment : std::span(library.dlpi_phdr, library.dlpi_phnum)) {
    if (segment.p_type != PT_LOAD || (segment.p_flags & PF_R) == 0) continue;
    const uintptr_t offset = entry.name - library.dlpi_addr - segment.p_vaddr;
    if (offset < segment.p_memsz && bytes <= segment.p_memsz - offset) {
      return std::memcmp(at<char>(entry.name), name, bytes) == 0;
    }
  }
  return false;
}

// The loader has made the whole pages below `constants_end` read-only.
bool replace_handler(Operation* table, uintptr_t constants_end) {
  Handler& handler = table[kGetDirDelegation].handler;
  if (handler != table[0].handler) return true;  // this Ganesha answers correctly by itself
  const auto page_bytes = static_cast<uintptr_t>(getpagesize());
  const uintptr_t page = reinterpret_cast<uintptr_t>(&handler) & ~(page_bytes - 1);
  if (mprotect(at<void>(page), page_bytes, PROT_READ | PROT_WRITE) != 0) return false;
  answer_illegal = handler;
  handler = answer_not_supported;
  if (page + page_bytes <= constants_end) mprotect(at<void>(page), page_bytes, PROT_READ);
  return true;
}

int correct_library(dl_phdr_info* library, size_t /*size*/, void* /*unused*/) {
  if (std::strstr(library->dlpi_name, "libganesha_nfsd") == nullptr) return 0;
  constexpr size_t kTableBytes = (kGetDirDelegation + 1) * sizeof(Operation);
  for (const auto& segment : std::span(library->dlpi_phdr, library->dlpi_phnum)) {
    if (segment.p_type != PT_GNU_RELRO) continue;
    const uintptr_t begin = library->dlpi_addr + segment.p_vaddr;
    const uintptr_t end = begin + segment.p_memsz;
    for (uintptr_t address = begin & ~(alignof(Operation) - 1); address + kTableBytes <= end;
         address += alignof(Operation)) {
      auto* table = at<Operation>(address);
      if (is_named(*library, table[0], "OP_ILLEGAL") &&
          is_named(*library, table[kGetDirDelegation], "OP_GET_DIR_DELEGATION")) {
        return replace_handler(table, end) ? 1 : 0;
      }
    }
  }
  return 0;
}

[[gnu::constructor]] void start() {
  if (dl_iterate_phdr(correct_library, nullptr) != 0) {
    dprintf(STDOUT_FILENO, "CURVE :INFO :directory delegations\n");  // for the share server
  }
}

}  // namespace
