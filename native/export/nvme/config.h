// What the owner of a target tells it, what the target reports, and its limits. The limits are
// listed in docs/guides/nvme.md. Plain values, any thread.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "native/base/types.h"

namespace curve::exports::nvme {

inline constexpr uint32_t kNamespaceId = 1, kAnaGroup = 1;  // a subsystem has one of each
inline constexpr uint32_t kTransferBytesMax = kIoBytesMax;
inline constexpr uint32_t kCapsuleDataBytesMax = 16 * 1024;
inline constexpr uint16_t kQueueEntriesMax = 128;
inline constexpr uint16_t kIoQueuesMax = 8;  // one thread serves them all, so more gain nothing
inline constexpr uint8_t kEventRequestsMax = 4;
inline constexpr uint16_t kSlots = 15, kControllersPerSlot = 4096;
inline constexpr uint32_t kConnectionsMax = 4096;
inline constexpr uint64_t kAdmissionNs = 30'000'000'000;  // to connect and authenticate
// Data of commands and of unsent answers. Beyond either limit, further transfers wait.
inline constexpr uint64_t kConnectionBytesMax = 16u << 20, kTargetBytesMax = 512u << 20;

struct Key {
  uint8_t hash_id = 0;  // of the function that binds the secret to an NQN; 0: none
  std::string secret;   // empty: there is no key
  bool operator==(const Key&) const = default;
};

struct HostAccess {
  Key key, controller_key;
  bool read_only = false;
  bool operator==(const HostAccess&) const = default;
};

struct Path {
  std::string address;  // IP:PORT
  uint16_t slot = 0;
  bool operator==(const Path&) const = default;
};

struct SubsystemConfig {
  std::string nqn;
  std::array<uint8_t, 16> uuid{};
  std::string firmware;
  uint64_t size_bytes = 0;               // while there is no device
  uint32_t sector_bytes = kSectorBytes;  // the size of a logical block: 512 or 4096
  bool read_only = false;
  std::map<std::string, HostAccess> hosts;  // by NQN
  bool any_host = false;
  uint16_t slot = 0;        // selects controller ids that no other path uses
  std::vector<Path> paths;  // with this one; empty if there can be no other

  bool is_multipath() const { return !paths.empty(); }
  bool operator==(const SubsystemConfig&) const = default;
};

// Two machines that keep replacing each other's controller, because they have one NQN.
struct Rivals {
  std::string host_nqn, ip, other_ip;
};

struct SubsystemStatus {
  std::string nqn;
  bool active = false;
  std::vector<std::string> hosts;  // that have a controller
  std::vector<Rivals> rivals;
  std::vector<std::string> misdirected_hosts;  // that have lately sent I/O to this standby
};

struct TargetStats {
  uint64_t connections = 0;  // now
  uint64_t commands = 0, errors = 0, read_bytes = 0, written_bytes = 0;
  uint64_t refusals = 0, digest_errors = 0;
};

}  // namespace curve::exports::nvme
