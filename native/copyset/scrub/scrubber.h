// Scrubber finds corruption before a client does, while other replicas still have the data. It
// reads every page and block of the store, has corrupt ones repaired, and has the replicas of each
// chunk compared.
//
// The periodic pass slowly reads one block at a time. A requested pass reads as fast as the
// BackgroundBudget allows. Both yield to foreground work, as long as the pass still ends within its
// interval. The position is part of the checkpoint, so a restart goes on where it was.
#pragma once

#include <list>

#include "native/copyset/backfill/job_pace.h"
#include "native/copyset/flush/flusher.h"
#include "native/copyset/scrub/volume_checks.h"

namespace curve::copyset {

class Scrubber {
 public:
  // `open_requests` counts the requests of clients and peers that the store is working on.
  Scrubber(const Store& store, const Copysets& copysets, Repair& repair, Space& space,
           Flusher& flusher, const Merges& merges, BackgroundBudget& budget,
           std::function<uint64_t()> open_requests);
  ~Scrubber();
  void start();
  void stop();
  bool idle() const { return !checking_ && reads_.empty() && comparisons_.idle(); }
  // Begins a pass, or hurries the one that runs. A limit of 0 keeps that of a requested pass that
  // runs, and otherwise means none.
  void request(uint64_t limit_bytes_per_second);
  ScrubStatus status() const;
  void count_lost_page() { ++status_.damaged_pages; }  // however it was found
  // Its part of the store's record in a checkpoint.
  void encode(base::Writer& writer) const;
  void decode(base::Reader& reader);

  Comparisons& comparisons() { return comparisons_; }
  VolumeChecks& volume_checks() { return volume_checks_; }

 private:
  // The values are stored. Older versions take all but 0 for a pass at the stored rate.
  enum class Pass : uint8_t { kNone = 0, kPeriodic = 1, kLimited = 2, kUnlimited = 3 };
  struct Read {
    base::Buffer buffer;
    chunkstore::ReadOp op;
  };

  void begin(Pass pass, uint64_t bytes_per_second);
  void tick();
  bool read_page_blocks();
  void arm(uint64_t delay_ns);
  uint64_t needed_bytes_per_second() const;
  void pace(uint64_t bytes);
  bool next_page();
  bool read_next_block();
  void roots_done(int32_t result);
  void log_done(int32_t result);
  void page_done(int32_t result);
  void block_done(const chunkstore::ReadOp& op);
  void chunk_done();
  void finish();

  const Store store_;
  const Copysets& copysets_;
  Flusher& flusher_;
  BackgroundBudget& budget_;
  JobPace pace_;
  std::function<uint64_t()> open_requests_;
  ScrubStatus status_;
  Restorer restorer_;
  Comparisons comparisons_;
  VolumeChecks volume_checks_;
  chunkstore::PageId at_;  // the page being read; copyset 0: none yet
  uint32_t block_ = 0;     // the next one of that page
  Pass pass_ = Pass::kNone;
  uint64_t since_saved_ = 0;
  bool checking_ = false;  // the roots, the delta log or a page
  bool stopped_ = false;
  bool roots_read_ = true;  // in this pass; each start of the store reads them too
  bool log_read_ = true;
  chunkstore::CheckRootsOp roots_op_;
  chunkstore::CheckLogOp log_op_;
  chunkstore::CheckPageOp page_op_;
  std::list<Read> reads_;  // in flight, all of the page `at_`
  io::Timer timer_;
};

}  // namespace curve::copyset
