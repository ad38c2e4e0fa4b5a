// Prewriter writes zeros over the parts of a store's file that were allocated but never written.
// XFS and ext4 commit their journal for the first durable write to such a part, which makes a
// single large write take two to three times as long. It writes one piece at a time, and keeps the
// disk busy for at most a hundredth of the time while the store has other work.
//
// Invariant (R5): such a write is a use of its blocks. It covers only free blocks, and none of them
// is allocated until it has ended.
//
// The file system knows what is unwritten, so the store records no progress. Thread: the loop's.
#pragma once

#include <deque>
#include <functional>
#include <string>

#include "native/base/buffer.h"
#include "native/chunkstore/block_space.h"
#include "native/chunkstore/layout.h"
#include "native/io/io.h"

namespace curve::chunkstore {

class Prewriter {
 public:
  Prewriter(io::Loop& loop, io::File& file, base::BufferPool& pool, const std::string& path,
            const Geometry& geometry, BlockSpace& space);
  ~Prewriter();
  Prewriter(const Prewriter&) = delete;
  Prewriter& operator=(const Prewriter&) = delete;

  // May block, because it asks the file system. Writing begins after the next checkpoint. Until
  // then, the durable root may name blocks that look free because their page could not be read.
  void enable(std::function<bool()> is_busy);
  void disable();  // a running write goes on until idle()
  bool idle() const { return held_.count == 0; }
  void checkpoint_ended();

 private:
  bool hold_next();
  void write_next();
  void written();

  io::Loop& loop_;
  io::File& file_;
  base::BufferPool& pool_;
  const std::string& path_;
  const Geometry& geometry_;
  BlockSpace& space_;
  std::function<bool()> is_busy_;
  bool enabled_ = false;
  std::deque<BlockSpace::Run> unwritten_;  // in order
  BlockSpace::Run held_;
  uint64_t begun_ns_ = 0;
  uint64_t free_blocks_ = 0;  // after the last write; a change shows that the store has other work
  base::Buffer zeros_;
  iovec iov_{};
  io::FileOp op_;
  io::Timer timer_;
};

}  // namespace curve::chunkstore
