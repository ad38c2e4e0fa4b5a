// Plans the requests that zero a range without changing what is allocated. Written sectors are
// overwritten with zeros. Unwritten sectors read as zeros already and are skipped, so the log of a
// new file system (mkfs.xfs) costs neither space nor time.
//
// This class does no I/O. The export submits each step, and asks for the next when it has
// succeeded.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "native/base/types.h"
#include "native/client/block_device.h"
#include "native/client/status_bits.h"

namespace curve::exports {

class Zeroing {
 public:
  static constexpr uint64_t kStatusBytes = 128 << 10;  // one bit per sector, so 4 GiB per step

  struct Step {
    client::IoType type;  // kBlockStatus, or kWriteZeroes with no_unmap
    uint64_t offset_bytes, bytes;
  };

  Zeroing() = default;  // has no steps
  Zeroing(uint64_t offset_bytes, uint64_t bytes) : at_(offset_bytes), end_(offset_bytes + bytes) {}

  // `status_bits` has kStatusBytes, or a bit for each sector that the range touches. It holds the
  // result of the latest kBlockStatus step.
  std::optional<Step> next(const uint8_t* status_bits) {
    skip(status_bits, false);
    if (at_ >= end_) return std::nullopt;
    if (at_ >= known_to_) {
      known_from_ = at_ / kSectorBytes * kSectorBytes;
      known_to_ = std::min(known_from_ + kStatusBytes * 8 * kSectorBytes, end_of_sector(end_ - 1));
      return Step{client::IoType::kBlockStatus, known_from_, known_to_ - known_from_};
    }
    const uint64_t from = at_;
    skip(status_bits, true);
    return Step{client::IoType::kWriteZeroes, from, at_ - from};
  }

 private:
  static uint64_t end_of_sector(uint64_t at) { return (at / kSectorBytes + 1) * kSectorBytes; }

  void skip(const uint8_t* status_bits, bool written) {
    const uint64_t stop = std::min(known_to_, end_);
    if (at_ >= stop) return;
    const uint64_t next = client::end_of_run(status_bits, (at_ - known_from_) / kSectorBytes,
                                             (known_to_ - known_from_) / kSectorBytes, written);
    at_ = std::clamp(known_from_ + next * kSectorBytes, at_, stop);
  }

  uint64_t at_ = 0, end_ = 0;               // what is left of the range
  uint64_t known_from_ = 0, known_to_ = 0;  // what the status bits describe
};

}  // namespace curve::exports
