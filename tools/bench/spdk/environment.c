/* The services that SPDK's NVMe driver expects from DPDK, provided by the C library.
 *
 * The TCP transport needs only memory, a clock and a host identifier, so the initiator runs
 * without huge pages or root. The driver also refers to PCI and ring functions that are never
 * called here; those abort. Every function may be called on any thread. */
#include <malloc.h>
#include <sys/random.h>

#include "spdk/env.h"
#include "spdk/util.h"
#include "spdk/uuid.h"

enum { kCacheLineBytes = 64, kTicksPerSecond = 1000 * 1000 * 1000 };

void* spdk_zmalloc(size_t size, size_t align, uint64_t* physical, int socket, uint32_t flags) {
  void* memory;

  if (posix_memalign(&memory, spdk_max(align, kCacheLineBytes), size) != 0) return NULL;
  return memset(memory, 0, size);
}

void* spdk_realloc(void* old, size_t size, size_t align) {
  void* memory = spdk_zmalloc(size, align, NULL, SPDK_ENV_SOCKET_ID_ANY, 0);

  if (memory && old) {
    memcpy(memory, old, spdk_min(size, malloc_usable_size(old)));
    free(old);
  }
  return memory;
}

void spdk_free(void* memory) { free(memory); }

/* The driver reserves one zone for the life of the process, and no other process shares it. */
void* spdk_memzone_reserve(const char* name, size_t size, int socket, unsigned flags) {
  return spdk_zmalloc(size, 0, NULL, socket, 0);
}
void* spdk_memzone_lookup(const char* name) { return NULL; }
int spdk_memzone_free(const char* name) { return 0; }
bool spdk_process_is_primary(void) { return true; }

uint64_t spdk_get_ticks(void) {
  struct timespec now;

  clock_gettime(CLOCK_MONOTONIC, &now);
  return (uint64_t)now.tv_sec * kTicksPerSecond + now.tv_nsec;
}
uint64_t spdk_get_ticks_hz(void) { return kTicksPerSecond; }
void spdk_delay_us(unsigned int microseconds) { usleep(microseconds); }

void spdk_uuid_generate(struct spdk_uuid* uuid) {
  if (getentropy(uuid->u.raw, sizeof(uuid->u.raw)) != 0) abort();
}

int spdk_uuid_fmt_lower(char* text, size_t size, const struct spdk_uuid* uuid) {
  if (size < SPDK_UUID_STRING_LEN) return -EINVAL;
  for (size_t i = 0; i < sizeof(uuid->u.raw); i++) {
    if (i == 4 || i == 6 || i == 8 || i == 10) *text++ = '-';
    text += sprintf(text, "%02x", uuid->u.raw[i]);
  }
  return 0;
}

/* The driver works without PCI hot-plug events. */
int nvme_uevent_connect(void) { return -1; }

int spdk_pci_addr_compare(const struct spdk_pci_addr* a, const struct spdk_pci_addr* b) { abort(); }
int spdk_pci_addr_parse(struct spdk_pci_addr* address, const char* text) { abort(); }
void spdk_pci_device_detach(struct spdk_pci_device* device) { abort(); }
uint64_t spdk_vtophys(void* memory, uint64_t* size) { abort(); }
size_t spdk_ring_dequeue(struct spdk_ring* ring, void** objects, size_t count) { abort(); }
void spdk_ring_free(struct spdk_ring* ring) { abort(); }
