#include "native/chunkstore/prewriter.h"

#include <algorithm>
#include <utility>

#include "native/base/log.h"

namespace curve::chunkstore {

namespace {

constexpr uint32_t kZerosBytes = 1u << 20;
// The pause after a write is this many times as long as the write took.
constexpr uint64_t kBusyPauseFactor = 99, kIdlePauseFactor = 1;

}  // namespace

Prewriter::Prewriter(io::Loop& loop, io::File& file, base::BufferPool& pool,
                     const std::string& path, const Geometry& geometry, BlockSpace& space)
    : loop_(loop), file_(file), pool_(pool), path_(path), geometry_(geometry), space_(space) {
  timer_.owner = op_.owner = this;
  timer_.fire = [](io::Timer* timer) { static_cast<Prewriter*>(timer->owner)->write_next(); };
  op_.done = [](io::Op* op) { static_cast<Prewriter*>(op->owner)->written(); };
}

Prewriter::~Prewriter() { disable(); }

void Prewriter::enable(std::function<bool()> is_busy) {
  // Through the page cache, a failed write of zeros would fail the store's next sync (R2).
  if (!file_.direct()) return;
  const uint64_t begin = geometry_.block_offset(1);
  for (const io::Range& range : file_.unwritten_sync(begin, space_.total() * kBlockBytes)) {
    const uint64_t first = (range.offset_bytes - begin + kBlockBytes - 1) / kBlockBytes;
    const uint64_t end = (range.offset_bytes - begin + range.bytes) / kBlockBytes;
    if (end <= first) continue;
    unwritten_.push_back({static_cast<uint32_t>(first + 1), static_cast<uint32_t>(end - first)});
  }
  enabled_ = !unwritten_.empty();
  if (enabled_) base::log(base::LogLevel::kInfo, "store_file_being_written", {{"path", path_}});
  is_busy_ = std::move(is_busy);
}

void Prewriter::disable() {
  enabled_ = false;
  if (timer_.armed()) loop_.disarm(&timer_);
}

void Prewriter::checkpoint_ended() {
  if (enabled_ && idle() && !timer_.armed()) loop_.arm(&timer_, loop_.now_ns());
}

// Blocks that are in use are passed over, because their users write them. False: none is left.
bool Prewriter::hold_next() {
  for (; !unwritten_.empty(); unwritten_.pop_front()) {
    BlockSpace::Run& run = unwritten_.front();
    held_ = space_.hold_free(run, kZerosBytes / kBlockBytes);
    if (idle()) continue;
    const uint32_t passed = held_.first + held_.count - run.first;
    run = {run.first + passed, run.count - passed};
    return true;
  }
  return false;
}

void Prewriter::write_next() {
  // A hold takes at most half of what is available (R8). The next checkpoint tries again.
  if (space_.available() < 2) return;
  if (!hold_next()) {
    base::log(base::LogLevel::kInfo, "store_file_written", {{"path", path_}});
    zeros_ = {};
    return disable();
  }
  if (!zeros_) {
    zeros_ = pool_.take(kZerosBytes);
    std::ranges::fill(zeros_.span(), std::byte{0});
  }
  begun_ns_ = loop_.now_ns();
  iov_ = {zeros_.data(), size_t{held_.count} * kBlockBytes};
  op_.iov = {&iov_, 1};
  op_.offset_bytes = geometry_.block_offset(held_.first);
  file_.write(&op_);
}

// A failed write of free blocks loses nothing. The server still sees the disk's error, and reopens
// the store without a prewriter (chunkserver/reopening.py).
void Prewriter::written() {
  space_.release_trimmed(std::exchange(held_, {}));
  if (op_.result < 0) {
    base::log(base::LogLevel::kWarning, "prewrite_failed",
              {{"path", path_}, {"errno", int64_t{-op_.result}}});
    disable();
  }
  if (!enabled_) return;
  const bool others_allocate = std::exchange(free_blocks_, space_.free()) != space_.free();
  const uint64_t factor = others_allocate || is_busy_() ? kBusyPauseFactor : kIdlePauseFactor;
  const uint64_t now = loop_.now_ns();
  loop_.arm(&timer_, now + (now - begun_ns_) * factor);
}

}  // namespace curve::chunkstore
