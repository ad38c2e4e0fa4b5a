// The data structures that a host reads about a subsystem: Identify data and log pages. Comments
// give the specification's names of the fields. Pure functions, not for the I/O path.
#pragma once

#include <string>
#include <vector>

#include "native/export/nvme/namespace.h"

namespace curve::exports::nvme {

using Page = std::vector<std::byte>;

enum LogId : uint8_t {
  kSupportedLogs = 0x00,
  kErrorLog = 0x01,
  kHealthLog = 0x02,
  kFirmwareLog = 0x03,
  kChangedNamespacesLog = 0x04,
  kEffectsLog = 0x05,
  kAnaLog = 0x0c,
  kDiscoveryLog = 0x70,
};

inline constexpr size_t kIdentifyBytes = 4096;

// A subsystem as one controller shows it.
struct View {
  const SubsystemConfig& config;
  const Namespace& space;
  uint16_t controller_id;
  bool read_only;
  bool has_namespace_changed;
};

uint32_t supported_events(const SubsystemConfig& config);
// Fills `page`, which has kIdentifyBytes of zeros.
Status identify(const View& view, const SubmissionEntry& entry, std::span<std::byte> page);
// The log that a Get Log Page command names. Empty if the subsystem has no such log.
Page log_page(const View& view, const SubmissionEntry& entry);

struct Discovered {
  uint64_t generation = 0;
  std::vector<const SubsystemConfig*> subsystems;
};
// The discovery log, up to at least `end_bytes`. A subsystem without paths is at `own_address`.
Page discovery_log(const Discovered& found, const std::string& own_address, uint64_t end_bytes);

}  // namespace curve::exports::nvme
