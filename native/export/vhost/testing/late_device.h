// A RamDevice whose requests can be held before they take effect. Like the volume client, it then
// touches a request's memory late, and still carries out a write that was disowned.
#pragma once

#include <deque>

#include "native/export/testing/ram_device.h"

namespace curve::exports::vhost {

class LateDevice final : public client::BlockDevice {
 public:
  LateDevice(io::Loop& loop, uint64_t size_bytes) : ram(loop, size_bytes) {}

  void submit(client::IoRequest* request) override {
    holds ? held.push_back(request) : ram.submit(request);
  }
  void disown(client::IoRequest* request) override {
    Copy& copy = copies_.emplace_back();
    for (const iovec& part : request->iov)
      copy.data.append(static_cast<char*>(part.iov_base), part.iov_len);
    copy.part = {copy.data.data(), copy.data.size()};
    request->iov = {&copy.part, 1};
  }
  uint64_t size_bytes() const override { return ram.size_bytes(); }
  bool read_only() const override { return false; }

  void release(size_t position) {
    ram.submit(held.at(position));
    held.erase(held.begin() + static_cast<ptrdiff_t>(position));
  }
  void release_all() {
    holds = false;
    while (!held.empty()) release(0);
  }

  RamDevice ram;
  bool holds = false;
  std::deque<client::IoRequest*> held;

 private:
  struct Copy {
    std::string data;
    iovec part{};
  };
  std::deque<Copy> copies_;
};

}  // namespace curve::exports::vhost
