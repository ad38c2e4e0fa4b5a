// What the owner of a vhost-user-blk server tells it, and what the server counts.
#pragma once

#include <bit>
#include <cstdint>
#include <string>

namespace curve::exports::vhost {

struct DiskOptions {
  std::string serial;           // the guest sees the first 20 bytes
  uint32_t sector_bytes = 512;  // the logical block size
  bool read_only = false;
};

struct Stats {
  uint64_t connections = 0, queues = 0, inflight = 0;  // at present
  uint64_t connections_total = 0;
  uint64_t reads = 0, writes = 0, discards = 0, zeroes = 0, flushes = 0;  // that succeeded
  uint64_t bytes_read = 0, bytes_written = 0;
  uint64_t errors = 0;       // requests that failed
  uint64_t resubmitted = 0;  // requests that were found in the in-flight area
  uint64_t faults = 0;       // bad rings and bad messages
};

// A guest or a front end can repeat a fault for ever, so later ones are logged ever more rarely.
constexpr bool is_worth_logging(uint64_t count) { return count < 64 || std::has_single_bit(count); }

}  // namespace curve::exports::vhost
