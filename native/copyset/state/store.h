// Store names the layers on which every part of native/copyset stands: the event loop, the two
// devices and the Raft groups. It knows none of those parts. A part that needs another part gets a
// reference to it in its constructor.
//
// Thread: the loop's, like everything in native/copyset except StoreNode.
#pragma once

#include <functional>
#include <utility>

#include "native/base/buffer.h"
#include "native/chunkstore/chunkstore.h"
#include "native/copyset/types.h"
#include "native/io/io.h"

namespace curve::copyset {

// Says whether the store still takes new work, and lets a part report why it should not.
class ServiceState {
 public:
  using OnFailure = std::function<void(Code, const char* why)>;
  ServiceState(OnFailure on_failure, std::function<void()> on_request_end)
      : on_failure_(std::move(on_failure)), on_request_end_(std::move(on_request_end)) {}

  bool serving() const { return !stopping_ && !failed_; }
  bool stopping() const { return stopping_; }
  bool failed() const { return failed_; }

  void begin_stop() { stopping_ = true; }
  // A write or sync of a device failed. The store acknowledges nothing from now on (R2).
  void fail(Code code, const char* why = kDeviceFailed) {
    if (!std::exchange(failed_, true)) on_failure_(code, why);
  }
  // A request of a client or a peer has ended. A store that is stopping may have waited for it.
  void request_ended() {
    if (stopping_) on_request_end_();
  }

 private:
  static constexpr const char* kDeviceFailed = "its device failed a write; check the device";
  OnFailure on_failure_;
  std::function<void()> on_request_end_;
  bool stopping_ = false, failed_ = false;
};

struct Store {
  const StoreId& id;
  const ServerOptions& options;
  io::Loop& loop;
  base::BufferPool& pool;
  wal::Wal& wal;
  chunkstore::ChunkStore& chunks;
  replica::Replica& replica;
  ServiceState& service;
  ServerCounters& counters;

  uint64_t now_ns() const { return loop.now_ns(); }
};

// Makes a timer call `owner->*Method()`.
template <auto Method, class Owner>
void bind_timer(io::Timer& timer, Owner* owner) {
  timer.owner = owner;
  timer.fire = [](io::Timer* fired) { (static_cast<Owner*>(fired->owner)->*Method)(); };
}

// Makes the completion of an operation call `owner->*Method(result)`.
template <auto Method, class Owner>
void bind_completion(io::Op& op, Owner* owner) {
  op.owner = owner;
  op.done = [](io::Op* ended) { (static_cast<Owner*>(ended->owner)->*Method)(ended->result); };
}

}  // namespace curve::copyset
