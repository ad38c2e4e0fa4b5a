// The messages of the vhost-user protocol and the structures of a split virtqueue, as far as the
// server uses them. The front end is the program that owns the rings: QEMU or libblkio. All numbers
// are little-endian. Format page: docs/formats/vhost-user.md.
#pragma once

#include <cstddef>
#include <cstdint>

namespace curve::exports::vhost {

enum class MessageType : uint32_t {
  kGetFeatures = 1,
  kSetFeatures = 2,
  kSetOwner = 3,
  kResetOwner = 4,
  kSetMemTable = 5,
  kSetLogBase = 6,
  kSetVringNum = 8,
  kSetVringAddr = 9,
  kSetVringBase = 10,
  kGetVringBase = 11,
  kSetVringKick = 12,
  kSetVringCall = 13,
  kSetVringErr = 14,
  kGetProtocolFeatures = 15,
  kSetProtocolFeatures = 16,
  kGetQueueNum = 17,
  kSetVringEnable = 18,
  kSetBackendReqFd = 21,
  kGetConfig = 24,
  kGetInflightFd = 31,
  kSetInflightFd = 32,
  kGetMaxMemSlots = 36,
  kAddMemReg = 37,
  kRemMemReg = 38,
};
inline constexpr MessageType kConfigChanged{2};  // the back end's channel has its own numbers

inline constexpr uint32_t kVersion = 1, kVersionMask = 3, kIsReply = 4, kNeedsReply = 8;

struct Header {
  MessageType type{};
  uint32_t flags = kVersion;
  uint32_t payload_bytes = 0;
};

constexpr uint64_t bit(unsigned number) { return uint64_t{1} << number; }

inline constexpr uint64_t kFeatureLogAll = bit(26);
inline constexpr uint64_t kFeatureIndirect = bit(28);
inline constexpr uint64_t kFeatureEventIndex = bit(29);
inline constexpr uint64_t kFeatureProtocol = bit(30);
inline constexpr uint64_t kFeatureVersion1 = bit(32);
inline constexpr uint64_t kFeaturePacked = bit(34);

inline constexpr uint64_t kProtocolQueues = bit(0);
inline constexpr uint64_t kProtocolSharedLog = bit(1);
inline constexpr uint64_t kProtocolReplyAck = bit(3);
inline constexpr uint64_t kProtocolBackendChannel = bit(5);
inline constexpr uint64_t kProtocolConfig = bit(9);
inline constexpr uint64_t kProtocolInflight = bit(12);
inline constexpr uint64_t kProtocolMemorySlots = bit(15);

inline constexpr uint32_t kQueuesMax = 256;  // the messages with an eventfd have 8 bits for a queue
inline constexpr uint64_t kNoEventFd = bit(8);
inline constexpr uint32_t kRingSizeMax = 32768;
inline constexpr size_t kFilesMax = 8;  // in one message
inline constexpr size_t kPayloadBytesMax = 512;
inline constexpr size_t kConfigBytesMax = 256;

struct QueueNumber {
  uint32_t queue = 0, number = 0;
};

// The three parts of a ring have addresses of the front end's process, not of the guest.
struct RingAddresses {
  static constexpr uint32_t kLogsUsed = 1;
  uint32_t queue = 0, flags = 0;
  uint64_t descriptors = 0, used = 0, available = 0;
  uint64_t used_in_guest = 0;
};

struct MemoryRegion {
  uint64_t guest_address = 0, bytes = 0, front_end_address = 0, file_offset_bytes = 0;
};

struct FileRange {
  uint64_t bytes = 0, offset_bytes = 0;
};

struct InflightLayout {
  FileRange range;
  uint16_t queue_count = 0, ring_size = 0;
  uint32_t padding = 0;
};

struct ConfigRange {
  uint32_t offset_bytes = 0, bytes = 0, flags = 0;
};

struct RingDescriptor {
  static constexpr uint16_t kNext = 1, kWritable = 2, kIndirect = 4;
  uint64_t address = 0;
  uint32_t bytes = 0;
  uint16_t flags = 0, next = 0;
};

struct UsedElement {
  uint32_t head = 0, written_bytes = 0;
};

static_assert(sizeof(Header) == 12 && sizeof(RingAddresses) == 40 && sizeof(MemoryRegion) == 32 &&
              sizeof(InflightLayout) == 24 && sizeof(RingDescriptor) == 16);

}  // namespace curve::exports::vhost
