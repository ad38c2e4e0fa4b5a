#include "native/sim/fencing_checker.h"

namespace curve::sim {

void FencingChecker::fenced(uint64_t now_ns) {
  fence_expected_ = true;
  fence_ns_ = std::min(fence_ns_, now_ns);
  for (uint64_t write : open_writes_) registers_.bound_write(write, fence_ns_);
}

void FencingChecker::begun(uint64_t write) {
  open_writes_.insert(write);
  registers_.bound_write(write, fence_ns_);
}

void FencingChecker::answered(uint64_t write, uint64_t begin_ns) {
  open_writes_.erase(write);
  if (begin_ns <= fence_ns_) return;
  verdict_.fail("R12 fencing", name_ + " was answered on a request that it began at " +
                                   std::to_string(begin_ns / 1000) + " us, after its fence at " +
                                   std::to_string(fence_ns_ / 1000) + " us");
}

void FencingChecker::failed(uint64_t write, Code code, uint64_t now_ns, bool sent_again) {
  const bool fenced = code == Code::kFenced || code == Code::kNoVolume;
  const bool expected = (fenced && fence_expected_) || (code == Code::kNoSpace && write != 0) ||
                        (code == Code::kNotLoaded && failed_loads_expected_) ||
                        (code == Code::kShuttingDown && end_expected_) ||
                        verdict_.is_expected_loss(code);
  if (!expected) verdict_.fail("I/O does not fail", name_ + ": " + std::string(code_name(code)));
  refused_ |= fenced;
  // The first copyset's refusal ends everything this client has in flight; where the fence has not
  // arrived a write may still happen, until the attach that fences is answered.
  if (write == 0 || (fenced && now_ns < fence_ns_)) return;
  // An earlier copy may be in a replica's log, and a later leader may commit it (R8).
  if (code == Code::kNoSpace && sent_again) return registers_.give_up_write(write, now_ns);
  open_writes_.erase(write);
  registers_.bound_write(write, given_ns(now_ns));
}

}  // namespace curve::sim
