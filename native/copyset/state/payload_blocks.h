// The payload of a large write goes straight into blocks of the chunk store, and its WAL record
// names them in an annotation (docs/formats/wal.md). This is the codec of that annotation: the byte
// 1 as its version, three zeros, and the block numbers in order, 32 bits each. Any thread.
#pragma once

#include <array>
#include <cstring>
#include <optional>
#include <span>
#include <vector>

#include "native/base/types.h"

namespace curve::copyset {

inline constexpr size_t kPayloadBlocksMax = kIoBytesMax / kBlockBytes;
inline constexpr uint8_t kPayloadBlocksVersion = 1;

struct PayloadBlocks {
  std::array<uint32_t, kPayloadBlocksMax> blocks{};
  uint32_t count = 0;
};

inline void encode_payload_blocks(const PayloadBlocks& blocks, std::vector<std::byte>& annotation) {
  annotation.resize(4 + 4 * size_t{blocks.count});
  const uint8_t head[4] = {kPayloadBlocksVersion};
  std::memcpy(annotation.data(), head, sizeof head);
  std::memcpy(annotation.data() + 4, blocks.blocks.data(), 4 * size_t{blocks.count});
}

inline std::optional<PayloadBlocks> decode_payload_blocks(std::span<const std::byte> annotation) {
  if (annotation.size() < 8 || annotation.size() % 4 != 0 ||
      annotation[0] != std::byte{kPayloadBlocksVersion} ||
      annotation.size() > 4 + 4 * kPayloadBlocksMax) {
    return std::nullopt;
  }
  PayloadBlocks out;
  out.count = static_cast<uint32_t>(annotation.size() / 4 - 1);
  std::memcpy(out.blocks.data(), annotation.data() + 4, 4 * size_t{out.count});
  return out;
}

}  // namespace curve::copyset
