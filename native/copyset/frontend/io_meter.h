// IoMeter counts the answered requests of each volume, for `curve top` and the dashboard. It counts
// only for a while after each take(), so a store that is not watched pays one comparison for each
// request. While it counts, it allocates once for each busy volume between two calls.
// Thread: the loop's.
#pragma once

#include <unordered_map>

#include "native/copyset/types.h"

namespace curve::copyset {

class IoMeter {
 public:
  static constexpr uint64_t kCountingNs = 15'000'000'000;

  void count(VolumeId volume, bool is_read, uint64_t bytes, uint64_t began_ns, uint64_t now_ns) {
    if (now_ns >= until_ns_) return;
    VolumeIo& io = volumes_[volume];
    io.volume_id = volume;
    ++(is_read ? io.reads : io.writes);
    (is_read ? io.read_bytes : io.written_bytes) += bytes;
    (is_read ? io.read_ns : io.write_ns) += now_ns - began_ns;
  }

  // The counts since the previous call, or nothing if the counting has stopped since.
  IoCounters take(uint64_t now_ns) {
    IoCounters taken;
    if (now_ns < until_ns_) {
      taken.duration_ns = now_ns - (until_ns_ - kCountingNs);
      for (const auto& [volume, io] : volumes_) taken.volumes.push_back(io);
    }
    volumes_.clear();
    until_ns_ = now_ns + kCountingNs;
    return taken;
  }

 private:
  std::unordered_map<VolumeId, VolumeIo> volumes_;
  uint64_t until_ns_ = 0;
};

}  // namespace curve::copyset
