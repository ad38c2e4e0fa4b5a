// How much of RLIMIT_MEMLOCK one event loop may use. Registered buffers count against that limit,
// and since Linux 6.14 the rings do too. The kernel adds up all processes of one user, across
// containers, so each loop takes only a small share. Limits: docs/reference/limits.md.
// Any thread; nothing here blocks.
#pragma once

#include <cstdint>
#include <string>

namespace curve::io {

// The largest ring that takes only two pages of 4 KiB.
inline constexpr uint32_t kRingEntriesMin = 64;

// Raises the soft limit of this process to the hard one, and returns it in bytes. Returns
// UINT64_MAX where there is no limit, or where the process has CAP_IPC_LOCK.
uint64_t raise_locked_memory_limit();

// `wanted_entries`, halved until the ring fits its share of the limit, but not below
// kRingEntriesMin. A smaller ring only submits a large batch in several system calls.
uint32_t ring_entries_within(uint64_t limit_bytes, uint32_t wanted_entries);

// Registered buffers are an optimization, so they must leave room for the rings of other processes.
bool may_pin(uint64_t limit_bytes, uint64_t buffer_bytes);

// Names the limit and how to raise it, for a ring that the kernel refused with ENOMEM.
std::string locked_memory_remedy();

}  // namespace curve::io
