// IoMeter counts the answered requests of each attachment, in two independent windows: one for
// `curve top` and the dashboard, and one by copyset for the choice of leaders. A window counts only
// for a while after each take(), so a store that is not asked pays two comparisons for each
// request. While a window counts, it allocates once for each row between two calls.
// Thread: the loop's.
#pragma once

#include <algorithm>
#include <unordered_map>

#include "native/copyset/types.h"
#include "native/wire/frame.h"

namespace curve::copyset {

class IoMeter {
 public:
  static constexpr uint64_t kCountingNs = 15'000'000'000;
  static constexpr size_t kCopysetRowsMax = 32768;  // further attachments are counted as volume 0

  void count(const wire::RequestBody& body, bool is_read, uint64_t bytes, uint64_t began_ns,
             uint64_t now_ns) {
    if (now_ns < rates_.until_ns) {
      VolumeIo& io = rates_.rows[{body.volume, body.epoch, 0}];
      ++(is_read ? io.reads : io.writes);
      (is_read ? io.read_bytes : io.written_bytes) += bytes;
      (is_read ? io.read_ns : io.write_ns) += now_ns - began_ns;
    }
    if (now_ns < copysets_.until_ns) {
      Key key{body.volume, body.epoch, body.copyset};
      if (copysets_.rows.size() >= kCopysetRowsMax && !copysets_.rows.contains(key))
        key = {0, 0, body.copyset};
      VolumeIo& io = copysets_.rows[key];
      ++(is_read ? io.reads : io.writes);
    }
  }

  // The counts since the previous call for that window, or nothing if it has stopped since.
  IoCounters take(uint64_t now_ns, ByCopyset by_copyset = {}) {
    if (!by_copyset.counting_ms) return rates_.take(now_ns, kCountingNs);
    IoCounters taken = copysets_.take(now_ns, uint64_t{by_copyset.counting_ms} * 1'000'000);
    keep_busiest(taken.volumes, by_copyset.rows_max);
    return taken;
  }

 private:
  struct Key {
    uint64_t volume, epoch, copyset;
    bool operator==(const Key&) const = default;
  };

  struct Hash {
    size_t operator()(const Key& key) const noexcept {
      constexpr uint64_t kOdd = 0x9e3779b97f4a7c15;
      return (key.volume * kOdd + key.epoch) * kOdd + key.copyset;
    }
  };

  struct Window {
    IoCounters take(uint64_t now_ns, uint64_t counting_ns) {
      IoCounters taken;
      if (now_ns < until_ns) {
        taken.duration_ns = now_ns - since_ns;
        taken.volumes.reserve(rows.size());
        for (auto& [key, io] : rows) {
          io.volume_id = key.volume;
          io.epoch = key.epoch;
          io.copyset_id = key.copyset;
          taken.volumes.push_back(io);
        }
      }
      rows.clear();
      since_ns = now_ns;
      until_ns = now_ns + counting_ns;
      return taken;
    }

    std::unordered_map<Key, VolumeIo, Hash> rows;
    uint64_t since_ns = 0, until_ns = 0;
  };

  // Sums the other rows by copyset, as volume 0, so that each copyset's total stays.
  static void keep_busiest(std::vector<VolumeIo>& rows, uint32_t count) {
    if (rows.size() <= count) return;
    std::ranges::nth_element(rows, rows.begin() + count, std::greater{},
                             [](const VolumeIo& io) { return io.reads + io.writes; });
    std::unordered_map<uint64_t, VolumeIo> rest;
    for (; rows.size() > count; rows.pop_back()) {
      VolumeIo& sum = rest[rows.back().copyset_id];
      sum.copyset_id = rows.back().copyset_id;
      sum.reads += rows.back().reads;
      sum.writes += rows.back().writes;
    }
    for (const auto& [copyset, sum] : rest) rows.push_back(sum);
  }

  Window rates_, copysets_;
};

}  // namespace curve::copyset
