#include "native/chunkstore/trimmer.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "native/base/log.h"

namespace curve::chunkstore {

namespace {

constexpr uint32_t kTrimBlocksMax = (128u << 20) / kBlockBytes;
// In a busy store, the pause after a discard is this many times as long as the discard took.
constexpr uint64_t kTrimPauseFactor = 9;
constexpr uint64_t kTrimPauseMinNs = 1'000'000;

}  // namespace

Trimmer::Trimmer(io::Loop& loop, io::File& file, const std::string& path, const Geometry& geometry,
                 BlockSpace& space)
    : loop_(loop), file_(file), path_(path), geometry_(geometry), space_(space) {
  timer_.owner = op_.owner = this;
  timer_.fire = [](io::Timer* timer) { static_cast<Trimmer*>(timer->owner)->trim_next(); };
  op_.done = [](io::Op* op) { static_cast<Trimmer*>(op->owner)->trimmed(); };
}

Trimmer::~Trimmer() { disable(); }

void Trimmer::disable() {
  enabled_ = false;
  if (timer_.armed()) loop_.disarm(&timer_);
}

void Trimmer::checkpoint_ended() {
  if (enabled_ && idle() && !timer_.armed()) loop_.arm(&timer_, loop_.now_ns());
}

void Trimmer::trim_next() {
  held_ = space_.hold_untrimmed(kTrimBlocksMax);
  if (idle()) return;
  begun_ns_ = loop_.now_ns();
  file_.discard(&op_, geometry_.block_offset(held_.first), uint64_t{held_.count} * kBlockBytes);
}

// A failed discard loses nothing, so the store stays in service. After the next checkpoint the
// trimmer goes on with other blocks.
void Trimmer::trimmed() {
  space_.release_trimmed(std::exchange(held_, {}));
  if (op_.result == -EOPNOTSUPP) {
    base::log(base::LogLevel::kInfo, "device_cannot_trim", {{"path", path_}});
    disable();
  } else if (op_.result < 0) {
    if (std::exchange(failure_logged_, true)) return;
    base::log(base::LogLevel::kWarning, "trim_failed",
              {{"path", path_}, {"errno", int64_t{-op_.result}}});
  } else if (enabled_) {
    const uint64_t now = loop_.now_ns();
    const uint64_t pause_ns = is_busy_() ? (now - begun_ns_) * kTrimPauseFactor : 0;
    loop_.arm(&timer_, now + std::max(pause_ns, kTrimPauseMinNs));
  }
}

}  // namespace curve::chunkstore
