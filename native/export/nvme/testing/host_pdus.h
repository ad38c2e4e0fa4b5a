// Builds the PDUs that a host sends, for tests and for the fuzzer. Test code only.
#pragma once

#include <vector>

#include "native/base/bytes.h"
#include "native/base/crc32c.h"
#include "native/export/nvme/config.h"
#include "native/export/nvme/protocol.h"

namespace curve::exports::nvme {

inline constexpr char kTestNqn[] = "nqn.2026-01.org.example:volume";
inline constexpr char kTestHostNqn[] = "nqn.2026-01.org.example:host";

class HostPdus {
 public:
  explicit HostPdus(std::vector<std::byte>& out) : out_(out) {}

  void pdu(PduType type, std::span<const std::byte> fields, std::span<const std::byte> data = {}) {
    const uint8_t flags = data.empty() ? digests_ & kHeaderDigest : digests_;
    const uint8_t header_bytes = sizeof(PduHeader) + fields.size();
    const uint8_t end = header_bytes + (flags & kHeaderDigest ? 4 : 0);
    const uint32_t total_bytes = end + data.size() + (flags & kDataDigest ? 4 : 0);
    base::Writer writer(out_);
    writer.put(PduHeader{type, flags, header_bytes, data.empty() ? uint8_t{} : end, total_bytes});
    writer.raw(fields);
    if (flags & kHeaderDigest) writer.put(base::crc32c(std::span(out_).last(header_bytes)));
    writer.raw(data);
    if (flags & kDataDigest) writer.put(base::crc32c(data));
  }
  void initialize(uint8_t digests) {
    pdu(PduType::kInitializeRequest, bytes_of(Initialize{.digests = digests}));
    digests_ = digests;
  }
  void command(SubmissionEntry entry, std::span<const std::byte> data = {}) {
    entry.data_type = data.empty() ? kDataByTransport : kDataInCapsule;
    if (!data.empty()) entry.data_bytes = data.size();
    pdu(PduType::kCommand, bytes_of(entry), data);
  }
  void connect(uint32_t queue_id, uint16_t controller_id, std::string_view nqn = kTestNqn,
               std::string_view host_nqn = kTestHostNqn) {
    std::array<std::byte, 1024> data{};
    store(data, 16, controller_id);
    store_text(std::span(data).subspan(256, 256), nqn, 0);
    store_text(std::span(data).subspan(512, 256), host_nqn, 0);
    command({.opcode = kFabrics,
             .namespace_id = kConnect,
             .dword10 = queue_id << 16,
             .dword11 = kQueueEntriesMax - 1},
            data);
  }
  void enable() {
    command({.opcode = kFabrics, .namespace_id = kPropertySet, .dword11 = 0x14, .dword12 = 1});
  }

 private:
  std::vector<std::byte>& out_;
  uint8_t digests_ = 0;
};

}  // namespace curve::exports::nvme
