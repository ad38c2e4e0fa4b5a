// Trimmer tells the device which blocks are free, so that an SSD or a thin volume can reuse their
// space. It sends one discard at a time. While clients use the store, it keeps the device busy for
// at most a tenth of the time.
//
// Invariant (R5): a discard is a use of its blocks. It covers only free blocks, and none of them is
// allocated until it has ended.
//
// Nothing on disk says what was trimmed, so every start trims all free blocks once.
// Thread: the loop's.
#pragma once

#include <functional>
#include <string>

#include "native/chunkstore/block_space.h"
#include "native/chunkstore/layout.h"
#include "native/io/io.h"

namespace curve::chunkstore {

class Trimmer {
 public:
  Trimmer(io::Loop& loop, io::File& file, const std::string& path, const Geometry& geometry,
          BlockSpace& space);
  ~Trimmer();

  // Trimming begins after the next checkpoint. Until then, the durable root may name blocks that
  // look free because their page could not be read.
  void enable(std::function<bool()> is_busy) {
    enabled_ = true;
    is_busy_ = std::move(is_busy);
  }
  void disable();  // a running discard goes on until idle()
  bool idle() const { return held_.count == 0; }
  void checkpoint_ended();

 private:
  void trim_next();
  void trimmed();

  io::Loop& loop_;
  io::File& file_;
  const std::string& path_;
  const Geometry& geometry_;
  BlockSpace& space_;
  std::function<bool()> is_busy_;
  bool enabled_ = false, failure_logged_ = false;
  BlockSpace::Run held_;
  uint64_t begun_ns_ = 0;
  io::FileOp op_;
  io::Timer timer_;
};

}  // namespace curve::chunkstore
