// Scrubber finds corruption before a client does, while other replicas still have the data. It
// slowly reads every page and block of the store, has corrupt ones repaired, and has the replicas
// of each chunk compared.
//
// It reads one block at a time and yields to foreground work, as long as the pass still ends
// within its interval. Its position is part of the checkpoint, so a restart goes on where it was.
#pragma once

#include "native/copyset/flush/flusher.h"
#include "native/copyset/scrub/volume_checks.h"

namespace curve::copyset {

class Scrubber {
 public:
  // `open_requests` counts the requests of clients and peers that the store is working on.
  Scrubber(const Store& store, const Copysets& copysets, Repair& repair, Space& space,
           Flusher& flusher, const Merges& merges, std::function<uint64_t()> open_requests);
  ~Scrubber();
  void start();
  void stop();
  bool idle() const { return !reading_ && comparisons_.idle(); }
  void begin(uint64_t bytes_per_second);
  ScrubStatus status() const;
  void count_lost_page() { ++status_.damaged_pages; }  // however it was found
  // Its part of the store's record in a checkpoint.
  void encode(base::Writer& writer) const;
  void decode(base::Reader& reader);

  Comparisons& comparisons() { return comparisons_; }
  VolumeChecks& volume_checks() { return volume_checks_; }

 private:
  void tick();
  void arm(uint64_t delay_ns);
  uint64_t needed_bytes_per_second() const;
  void pace(uint64_t bytes);
  bool next_page();
  bool read_next_block();
  void roots_done(int32_t result);
  void log_done(int32_t result);
  void page_done(int32_t result);
  void block_done(int32_t result);
  void chunk_done();
  void finish();

  const Store store_;
  const Copysets& copysets_;
  Flusher& flusher_;
  std::function<uint64_t()> open_requests_;
  ScrubStatus status_;
  Restorer restorer_;
  Comparisons comparisons_;
  VolumeChecks volume_checks_;
  chunkstore::PageId at_;  // the page being read; copyset 0: none yet
  uint32_t block_ = 0;     // the next one of that page
  uint64_t due_ns_ = 0;    // of the next read
  uint64_t since_saved_ = 0;
  bool reading_ = false, stopped_ = false;
  bool roots_read_ = true;  // in this pass; each start of the store reads them too
  bool log_read_ = true;
  base::Buffer buffer_;
  chunkstore::CheckRootsOp roots_op_;
  chunkstore::CheckLogOp log_op_;
  chunkstore::CheckPageOp page_op_;
  chunkstore::ReadOp read_op_;
  io::Timer timer_;
};

}  // namespace curve::copyset
