// Waits on the loop until a descriptor is readable. Unlike a bare io::Op, a watch may be destroyed
// at any time outside its own callback: a wait that the kernel still has frees itself.
// Thread: the loop's.
#pragma once

#include <functional>
#include <memory>

#include "native/io/readiness.h"

namespace curve::exports::vhost {

class Watch {
 public:
  Watch(io::Loop& loop, int fd, std::function<void()> readable)
      : loop_(loop), fd_(fd), readable_(std::move(readable)) {
    op_->owner = this;
    op_->done = [](io::Op* op) {
      auto* self = static_cast<Watch*>(op->owner);
      self->armed_ = false;
      self->readable_();
    };
  }
  Watch(const Watch&) = delete;
  Watch& operator=(const Watch&) = delete;
  ~Watch() {
    if (!armed_ || loop_.abandoned()) return;
    op_->done = [](io::Op* op) { delete op; };
    io::cancel_wait(loop_, op_.release());
  }

  // The callback runs once, in a later turn.
  void arm() {
    if (!std::exchange(armed_, true)) io::wait_readable(loop_, op_.get(), fd_);
  }

 private:
  io::Loop& loop_;
  const int fd_;
  const std::function<void()> readable_;
  std::unique_ptr<io::Op> op_ = std::make_unique<io::Op>();
  bool armed_ = false;
};

}  // namespace curve::exports::vhost
