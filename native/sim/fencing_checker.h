// What the requests of one attachment may end with:
//  - R12: once a fence is complete every answer counts as given before it, and a request that began
//  later may only fail; a write that was not answered may happen until then, not after it;
//  - I/O does not fail, but with what block_device.h allows: kFenced and kNoVolume once a fence was
//  begun, kNoSpace for a write (space_checker.h), kShuttingDown once the client is closed.
// Thread: the world's.
#pragma once

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>

#include "native/base/status.h"
#include "native/sim/register_checker.h"
#include "native/sim/verdict.h"

namespace curve::sim {

class FencingChecker {
 public:
  // `name` is that of the attachment, for messages.
  FencingChecker(Verdict& verdict, RegisterChecker& registers, std::string name)
      : verdict_(verdict), registers_(registers), name_(std::move(name)) {}

  void expect_fence() { fence_expected_ = true; }
  void expect_failed_loads() { failed_loads_expected_ = true; }
  void expect_end() { end_expected_ = true; }
  void fenced(uint64_t now_ns);
  void begun(uint64_t write);
  // Of a request that began at `begin_ns`; `write`: its number, 0 if it was none.
  void answered(uint64_t write, uint64_t begin_ns);
  void failed(uint64_t write, Code code, uint64_t now_ns, bool sent_again = false);
  // An answer that comes now counts as given then.
  uint64_t given_ns(uint64_t now_ns) const { return std::min(now_ns, fence_ns_); }
  bool refused() const { return refused_; }
  // What may still happen: when the attachment is gone, until another one's fence is complete.
  const std::set<uint64_t>& open_writes() const { return open_writes_; }

 private:
  Verdict& verdict_;
  RegisterChecker& registers_;
  const std::string name_;
  bool fence_expected_ = false, failed_loads_expected_ = false, end_expected_ = false,
       refused_ = false;
  uint64_t fence_ns_ = kForever;
  std::set<uint64_t> open_writes_;
};

}  // namespace curve::sim
