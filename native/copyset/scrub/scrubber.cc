#include "native/copyset/scrub/scrubber.h"

#include <algorithm>
#include <bit>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/sectors/lookup.h"

namespace curve::copyset {

namespace {

constexpr uint8_t kScrubRecordVersion = 1;
constexpr uint64_t kBusyShare = 4;     // of its rate is left to it beside foreground work
constexpr uint32_t kBusyRequests = 4;  // open ones of clients: foreground work
constexpr uint64_t kIdleCheckNs = 60'000'000'000;  // whether a pass is due
constexpr uint64_t kSecondNs = 1'000'000'000;
constexpr uint64_t kSlowBytesPerSecond = 8u << 20;
constexpr size_t kComparisonsMax = 256;  // open ones, at which a pass waits for the other replicas
constexpr uint64_t kComparisonsPollNs = 5'000'000;
constexpr uint64_t kSaveBlocks = 4096;  // a checkpoint remembers the position at least so often

}  // namespace

Scrubber::Scrubber(const Store& store, const Copysets& copysets, Repair& repair, Space& space,
                   Flusher& flusher, const Merges& merges, BackgroundBudget& budget,
                   std::function<uint64_t()> open_requests)
    : store_(store),
      copysets_(copysets),
      flusher_(flusher),
      budget_(budget),
      pace_(budget),
      open_requests_(std::move(open_requests)),
      restorer_(store, copysets, repair, space.reservations, merges),
      comparisons_(store, copysets, space.queue, restorer_, status_,
                   [this] { volume_checks_.check_again(); }),
      volume_checks_(store, copysets, comparisons_) {
  bind_timer<&Scrubber::tick>(timer_, this);
  bind_completion<&Scrubber::roots_done>(roots_op_, this);
  bind_completion<&Scrubber::log_done>(log_op_, this);
  bind_completion<&Scrubber::page_done>(page_op_, this);
  status_.bytes_per_second = store.options.scrub_bytes_per_second;
}

Scrubber::~Scrubber() {
  if (timer_.armed()) store_.loop.disarm(&timer_);
}

void Scrubber::stop() {
  stopped_ = true;
  if (timer_.armed()) store_.loop.disarm(&timer_);
  comparisons_.stop();
  volume_checks_.stop();
}

void Scrubber::arm(uint64_t delay_ns) {
  if (!stopped_) store_.loop.arm(&timer_, store_.now_ns() + delay_ns);
}

// The rate at which the pass ends a tenth of the interval before the next one is due. A pass that
// is late already gets another tenth.
uint64_t Scrubber::needed_bytes_per_second() const {
  if (store_.options.scrub_bytes_per_second == 0) return 0;
  const uint64_t interval_ns = store_.options.scrub_interval_ns, now = store_.loop.wall_ns();
  const uint64_t end_ns = std::min(status_.started_ns, now) + interval_ns / 10 * 9;
  const uint64_t left_ns = now < end_ns ? end_ns - now : interval_ns / 10;
  const uint64_t blocks = std::max(status_.blocks_total, store_.chunks.blocks_with_data());
  return (blocks - std::min(blocks, status_.blocks_done)) * kBlockBytes /
         std::max<uint64_t>(left_ns / kSecondNs, 1);
}

// Accounts for a read. Foreground work slows a pass down only as far as its deadline allows.
void Scrubber::pace(uint64_t bytes) {
  const uint64_t now = store_.now_ns(), needed = needed_bytes_per_second();
  const uint64_t own = status_.bytes_per_second;
  if (pass_ == Pass::kPeriodic) {
    const uint64_t share = open_requests_() > kBusyRequests ? kBusyShare : 1;
    pace_.spend_at_fixed_rate(bytes, std::max({own / share, needed, uint64_t{1}}), now);
  } else if (needed > budget_.job_bytes_per_second()) {
    budget_.note_hurried_job(bytes);
    pace_.spend_at_fixed_rate(bytes, needed, now);
  } else {
    pace_.spend(bytes, pass_ == Pass::kLimited ? std::max(own, needed) : 0, now);
  }
}

void Scrubber::start() {
  comparisons_.start();
  if (status_.started_ns == 0) status_.started_ns = store_.loop.wall_ns();
  arm(status_.running ? 0 : std::min(kIdleCheckNs, store_.options.scrub_interval_ns));
}

void Scrubber::request(uint64_t limit_bytes_per_second) {
  if (limit_bytes_per_second != 0) return begin(Pass::kLimited, limit_bytes_per_second);
  if (pass_ != Pass::kLimited) begin(Pass::kUnlimited, store_.options.scrub_bytes_per_second);
}

void Scrubber::begin(Pass pass, uint64_t bytes_per_second) {
  pass_ = pass;
  status_.bytes_per_second = bytes_per_second != 0 ? bytes_per_second : kSlowBytesPerSecond;
  if (!status_.running) {
    status_.running = true;
    status_.started_ns = store_.loop.wall_ns();
    status_.blocks_done = 0;
    status_.blocks_total = store_.chunks.blocks_with_data();
    at_ = {};
    block_ = chunkstore::kBlocksPerPage;
    roots_read_ = false;
  }
  pace_.forget_limit();
  arm(0);
}

ScrubStatus Scrubber::status() const {
  ScrubStatus status = status_;
  if (pass_ == Pass::kUnlimited) status.bytes_per_second = budget_.job_bytes_per_second();
  if (status.running)
    status.bytes_per_second = std::max(status.bytes_per_second, needed_bytes_per_second());
  return status;
}

void Scrubber::encode(base::Writer& writer) const {
  writer.put(kScrubRecordVersion);
  writer.put(static_cast<uint8_t>(pass_));
  writer.put(at_.page);
  writer.put(at_.copyset);
  writer.put(at_.chunk.volume);
  writer.put(at_.chunk.chunk);
  for (uint64_t value :
       {status_.bytes_per_second, status_.passes, status_.started_ns, status_.finished_ns,
        status_.blocks_done, status_.blocks_total, status_.damaged_blocks, status_.damaged_pages,
        status_.chunks_compared, status_.chunks_differ})
    writer.put(value);
}

// Absent in stores of earlier versions.
void Scrubber::decode(base::Reader& reader) {
  if (reader.left() == 0 || reader.get<uint8_t>() != kScrubRecordVersion) return;
  pass_ = std::min(static_cast<Pass>(reader.get<uint8_t>()), Pass::kUnlimited);
  status_.running = pass_ != Pass::kNone;
  at_.page = reader.get<uint8_t>();
  at_.copyset = reader.get<CopysetId>();
  at_.chunk.volume = reader.get<VolumeId>();
  at_.chunk.chunk = reader.get<uint32_t>();
  for (uint64_t* value :
       {&status_.bytes_per_second, &status_.passes, &status_.started_ns, &status_.finished_ns,
        &status_.blocks_done, &status_.blocks_total, &status_.damaged_blocks,
        &status_.damaged_pages, &status_.chunks_compared, &status_.chunks_differ})
    *value = reader.get<uint64_t>();
  block_ = 0;
  if (!reader.ok()) status_ = {}, at_ = {}, pass_ = Pass::kNone;
  if (!status_.running) status_.bytes_per_second = store_.options.scrub_bytes_per_second;
}

void Scrubber::tick() {
  if (stopped_ || checking_ || store_.service.failed()) return;
  if (!status_.running) {
    const uint64_t now = store_.loop.wall_ns();
    const uint64_t interval = store_.options.scrub_interval_ns;
    // A start in the future: the clock was wrong then or is now, by years perhaps.
    const bool due = now >= status_.started_ns + interval || now < status_.started_ns;
    if (due && store_.options.scrub_bytes_per_second)
      return begin(Pass::kPeriodic, store_.options.scrub_bytes_per_second);
    return arm(std::min(kIdleCheckNs, store_.options.scrub_interval_ns));
  }
  if (const uint64_t now = store_.now_ns(); now < pace_.resume_ns())
    return arm(pace_.resume_ns() - now);
  if (!roots_read_ && !CURVE_MUTANT("r5_scrub_skips_roots")) {
    checking_ = roots_read_ = true;
    return store_.chunks.check_roots(&roots_op_);
  }
  if (!log_read_ && !CURVE_MUTANT("r5_scrub_skips_the_delta_log")) {
    checking_ = true;
    return store_.chunks.check_log(&log_op_);
  }
  if (read_page_blocks()) return;
  if (comparisons_.open_count() >= kComparisonsMax) return arm(kComparisonsPollNs);
  if (at_.copyset && block_ >= chunkstore::kBlocksPerPage) {
    const auto next = store_.chunks.next_page(at_.copyset, at_);
    if (!next || next->chunk != at_.chunk) chunk_done();
  }
  if (!next_page()) return finish();
  checking_ = true;
  page_op_.id = at_;
  store_.chunks.check_page(&page_op_);
}

// False: the page has no more blocks, and all its reads have ended.
bool Scrubber::read_page_blocks() {
  const uint64_t now = store_.now_ns();
  const size_t reads_max = pass_ == Pass::kPeriodic ? 1 : budget_.job_blocks_max(now);
  while (reads_.size() < reads_max && now >= pace_.resume_ns() && read_next_block()) {
  }
  return !reads_.empty();
}

// False: that was the last one.
bool Scrubber::next_page() {
  if (at_.copyset && !restorer_.is_backfilled(at_.copyset)) {
    if (const auto next = store_.chunks.next_page(at_.copyset, at_)) {
      at_ = *next;
      block_ = 0;
      return true;
    }
  }
  const auto& groups = store_.replica.groups();
  for (auto it = groups.upper_bound(at_.copyset); it != groups.end(); ++it) {
    if (restorer_.is_backfilled(it->first)) continue;
    if (const auto first = store_.chunks.next_page(it->first, before_first_page(it->first))) {
      at_ = *first;
      block_ = 0;
      return true;
    }
  }
  return false;
}

bool Scrubber::read_next_block() {
  if (!at_.copyset || !restorer_.is_worth_reading(at_.copyset, at_.chunk.volume)) return false;
  for (; block_ < chunkstore::kBlocksPerPage; ++block_) {
    const uint32_t block = at_.page * chunkstore::kBlocksPerPage + block_;
    if (block >= kBlocksPerChunk) continue;
    if (!store_.chunks.is_mapped(at_.copyset, at_.chunk, static_cast<uint16_t>(block))) continue;
    Read& read = reads_.emplace_back();
    read.buffer = store_.pool.take(kBlockBytes);
    read.op.copyset = at_.copyset;
    read.op.chunk = at_.chunk;
    read.op.block = static_cast<uint16_t>(block);
    read.op.background = true;
    read.op.first_sector = 0;
    read.op.sectors = kSectorsPerBlock;
    read.op.into = read.buffer.span().first(kBlockBytes);
    read.op.owner = this;
    read.op.done = [](io::Op* op) {
      auto& scrubber = *static_cast<Scrubber*>(op->owner);
      scrubber.block_done(*static_cast<chunkstore::ReadOp*>(op));
      scrubber.reads_.remove_if([op](const Read& each) { return &each.op == op; });
    };
    ++block_;
    pace(kBlockBytes);
    store_.chunks.read(&read.op);
    return true;
  }
  return false;
}

// R5: a store that is idle has no other root that is whole, and would not start again.
void Scrubber::roots_done(int32_t result) {
  checking_ = false;
  if (stopped_) return;
  if (result == -EILSEQ) {
    ++status_.damaged_pages;
    flusher_.mark_dirty();  // the next checkpoint makes another
  }
  log_op_.next = log_op_.end = 0;
  log_read_ = store_.chunks.usage().log_bytes == 0;
  arm(0);
}

void Scrubber::log_done(int32_t result) {
  checking_ = false;
  if (stopped_) return;
  log_read_ = result == -ENOENT;
  if (result == -EILSEQ) {
    ++status_.damaged_pages;
    flusher_.mark_dirty();  // the next checkpoint gives the segment up
  }
  pace(2 * uint64_t{kBlockBytes});
  arm(0);
}

void Scrubber::page_done(int32_t result) {
  checking_ = false;
  if (stopped_) return;
  if (result == -EILSEQ) {
    status_.damaged_pages += !store_.chunks.is_lost(at_);  // see count_lost_page()
    flusher_.mark_dirty();                                 // the next checkpoint writes it again
    base::log(base::LogLevel::kError, "page_damaged",
              {{"store", store_.id.text()},
               {"copyset", at_.copyset},
               {"volume", at_.chunk.volume},
               {"chunk", uint64_t{at_.chunk.chunk}},
               {"page", uint64_t{at_.page}},
               {"offset", page_op_.offset_bytes}});
  }
  pace(chunkstore::kBlocksPerPage);
  arm(0);
}

void Scrubber::block_done(const chunkstore::ReadOp& op) {
  if (stopped_) return;
  ++status_.blocks_done;
  if (++since_saved_ >= kSaveBlocks) {
    since_saved_ = 0;
    flusher_.mark_dirty();
  }
  if (op.result < 0 && restorer_.repair_block(op.copyset, op.chunk, op.block)) {
    ++status_.damaged_blocks;
    // At the speed of the disk, a large damaged area would pile up repairs.
    if (pass_ == Pass::kUnlimited)
      pace_.spend_at_fixed_rate(kBlockBytes, kSlowBytesPerSecond, store_.now_ns());
  }
  arm(0);
}

// After the leader has read a whole chunk, it compares the replicas.
void Scrubber::chunk_done() {
  Copyset* copyset = copysets_.find_led(at_.copyset);
  if (copyset && !copyset->is_dropped(at_.chunk.volume))
    comparisons_.compare(*copyset, at_.chunk, Comparison::Cause::kRequest);
}

void Scrubber::finish() {
  status_.running = false;
  pass_ = Pass::kNone;
  ++status_.passes;
  status_.finished_ns = store_.loop.wall_ns();
  at_ = {};
  block_ = 0;
  flusher_.mark_dirty();
  base::log(base::LogLevel::kInfo, "scrub_finished",
            {{"store", store_.id.text()},
             {"blocks", status_.blocks_done},
             {"damaged_blocks", status_.damaged_blocks},
             {"damaged_pages", status_.damaged_pages}});
  arm(std::min(kIdleCheckNs, store_.options.scrub_interval_ns));
}

}  // namespace curve::copyset
