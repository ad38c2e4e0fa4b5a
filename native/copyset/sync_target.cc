// The side of chunk sync that is filled (sync.h). R10: durable before the first change; R8: takes
// no block that was promised to a write. One loop thread.
#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

#include "native/base/bytes.h"
#include "native/base/crc32c.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/background.h"
#include "native/copyset/external.h"
#include "native/copyset/repair.h"
#include "native/copyset/sync.h"
#include "native/raft/config.h"
#include "native/wire/codec.h"

namespace curve::copyset {

namespace {

constexpr uint64_t kPollNs = 20'000'000;
constexpr uint64_t kRetryNs = 200'000'000;
constexpr uint64_t kSayAgainNs = 10'000'000'000;
constexpr uint64_t kPassForSpaceNs = 3'000'000'000;
constexpr uint64_t kSilentNs = 10'000'000'000;  // a leader that does not answer: others go on
constexpr uint64_t kTargetWindows = 4;          // all copysets together, in windows of one
constexpr uint32_t kPassesMax = 32;             // of a leader that does not keep to that

}  // namespace

struct SyncTarget::Write {
  SyncTarget* target = nullptr;
  StoreServer::State* server = nullptr;
  std::weak_ptr<bool> alive;
  base::Buffer payload;
  chunkstore::WriteOp op;
  uint16_t clear = 0;
  uint16_t damaged = 0;            // R11: what is written there has not the content of its CRC
  uint32_t blocks = 0, pages = 0;  // R8: set aside while it runs
};

SyncTarget::SyncTarget(StoreServer::State& server, Copyset& copyset, const StoreId& leader)
    : server_(server), copyset_(copyset), leader_(leader) {
  // R10: an answer to what an earlier life of this store asked, which is older than S, is not one
  // to this attempt.
  if (!CURVE_MUTANT("r10_answers_to_an_earlier_life")) attempt_ = server.loop.random_u64();
  (void)take_turn();
  timer_.owner = this;
  timer_.fire = [](io::Timer* timer) {
    SyncTarget* target = static_cast<SyncTarget*>(timer->owner);
    target->server_.loop.arm(&target->timer_, target->server_.loop.now_ns() + kPollNs);
    target->pump();
  };
}

SyncTarget::~SyncTarget() {
  give_turn_back();
  server_.loop.disarm(&timer_);
  server_.sync_budget.give_back(uint64_t{requested_ - writes_} * kBlockBytes);
}

bool SyncTarget::log_has_no_space() const {
  return (phase_ == Phase::kBeginning || phase_ == Phase::kListing) &&
         !CURVE_MUTANT("r8_fill_beside_the_log");
}

// R10: the state is durable before the first change.
void SyncTarget::start() {
  ++server_.counters.syncs_started;
  base::log(base::LogLevel::kInfo, "sync_started",
            {{"copyset", copyset_.id}, {"from", leader_.text()}, {"applied", copyset_.applied}});
  copyset_.group->raft().begin_sync(server_.loop.now_ns());
  if (!CURVE_MUTANT("r10_filled_source_knows_changes"))
    server_.sync_source->forget_fillings(copyset_.id);
  after_checkpoint([this] {
    server_.external->let_go_of(copyset_.id);  // R4: blocks are changed in place from here on
    phase_ = Phase::kBeginning;
    server_.sweep_reservations(copyset_);
    restart(leader_);
  });
  server_.loop.arm(&timer_, server_.loop.now_ns() + kPollNs);
}

// One that has no room for the fences of this store is tried again: volumes may be deleted.
void SyncTarget::after_checkpoint(std::function<void()> then) {
  server_.background->run_now(
      [this, alive = std::weak_ptr<bool>(alive_), then = std::move(then)](Code code) mutable {
        if (alive.expired()) return;
        if (code == Code::kOk) return then();
        if (code != Code::kNoSpace) return;
        then_ = std::move(then);
        checkpoint_after_ns_ = server_.loop.now_ns() + kRetryNs;
      });
}

void SyncTarget::restart(const StoreId& leader) {
  leader_ = leader;
  lost();
  pump();
}

// Who is asked and does not lead (any more) may be the last there is: others go on meanwhile.
bool SyncTarget::take_turn() {
  has_turn_ = has_turn_ || server_.sync_budget.begin();
  return has_turn_;
}

void SyncTarget::give_turn_back() {
  if (std::exchange(has_turn_, false)) --server_.sync_budget.running;
}

// Who keeps quiet keeps neither a turn nor the budget. A list may take its time.
void SyncTarget::look_at_leader(uint64_t now) {
  const bool begins = phase_ == Phase::kBeginning;
  const bool asked = begins ? begin_sent_ : listing_ || !asked_.empty();
  if (!asked) heard_ns_ = now;
  if (now < heard_ns_ + kSilentNs) return;
  begins ? give_turn_back() : lost();
}

// Replies to what was asked before are ignored from now on; a new attempt begins once own writes
// have ended.
void SyncTarget::lost() {
  if (phase_ == Phase::kMarking || phase_ == Phase::kFinishing || phase_ == Phase::kDone) return;
  ++attempt_;
  phase_ = Phase::kBeginning;
  begin_sent_ = false;
  bytes_done_ = bytes_total_ = 0;  // it waits in line, and says so
  passed_ = 0;
  passes_ = 0;
  head_.clear();
  wanted_.clear();
  asked_.clear();
  gone_.clear();
  ready_.clear();
  pages_left_.clear();
  server_.sync_budget.give_back(uint64_t{requested_ - writes_} * kBlockBytes);
  if (!CURVE_MUTANT("liveness_fill_without_leader_goes_first")) give_turn_back();
  requested_ = writes_;
  begin_list();
}

void SyncTarget::begin_list() {
  pass_blocks_ = 0;
  listed_ = 0;
  pages_.clear();
  listing_ = all_listed_ = all_planned_ = false;
  last_page_ = {copyset_.id, {0, 0}, 255};
}

void SyncTarget::send(SyncKind kind, uint64_t tag, const ChunkKey& chunk, uint32_t block) {
  wire::Connection* connection = server_.replica->peer_connection(leader_);
  if (!connection) return;
  SyncRequestBody body;
  body.kind = static_cast<uint8_t>(kind);
  body.cursor = listed_;
  body.copyset = copyset_.id;
  body.volume = chunk.volume;
  body.chunk = chunk.chunk;
  body.block = block;
  if (kind == SyncKind::kBegin) {
    body.applied = unchanged_since();
    body.commit = copyset_.group->raft().commit();
    body.cursor = static_cast<uint32_t>(head_.size());
  }
  connection->send(wire::FrameType::kSyncRequest, tag, wire::body_bytes(body));
}

bool SyncTarget::reply(wire::Frame& frame) {
  if (frame.tag != attempt_ || phase_ == Phase::kMarking || phase_ >= Phase::kFinishing)
    return true;
  heard_ns_ = server_.loop.now_ns();
  base::Reader reader(frame.body);
  const auto body = reader.get<SyncReplyBody>();
  const auto rest = reader.raw(reader.left());
  if (!reader.ok() || std::max(body.index, body.term) > wire::kNumberMax) return false;
  if (body.code != 0) {  // it does not lead (now), or has damage of its own
    lost();
    begin_after_ns_ = server_.loop.now_ns() + kRetryNs;
    return true;
  }
  switch (static_cast<SyncKind>(body.kind)) {
    case SyncKind::kBegin:
      return on_head(body, frame.payload.bytes());
    case SyncKind::kPages:
      return on_pages(body, rest);
    case SyncKind::kBlock:
      return on_block(body, rest, frame.payload.keep());
  }
  return false;
}

bool SyncTarget::on_head(const SyncReplyBody& reply, std::span<const std::byte> part) {
  if (phase_ != Phase::kBeginning || part.empty() || reply.count <= head_.size()) return false;
  part = part.first(std::min(part.size(), reply.count - head_.size()));
  head_.insert(head_.end(), part.begin(), part.end());
  if (head_.size() < reply.count) {
    send(SyncKind::kBegin, attempt_, {}, 0);
    return true;
  }
  const std::vector<std::byte> whole = std::exchange(head_, {});
  return on_begin(reply, whole);
}

bool SyncTarget::on_begin(const SyncReplyBody& reply, std::span<const std::byte> rest) {
  base::Reader reader(rest);
  const auto bytes_total = reader.get<uint64_t>();
  config_index_ = reader.get<uint64_t>();
  auto config = raft::decode_config(reader.raw(reader.get<uint32_t>()));
  const auto fences = reader.raw(reader.left());
  Fences check;
  base::Reader fence_reader(fences);
  if (!reader.ok() || !config || !check.merge(fence_reader) || !fence_reader.done()) return false;
  if (reply.index < copyset_.group->raft().commit() &&
      !CURVE_MUTANT("r10_fill_with_less")) {  // it knows more than when it asked
    lost();
    begin_after_ns_ = server_.loop.now_ns() + kRetryNs;
    return true;
  }
  if (passed_ == 0) bytes_done_ = 0;
  bytes_total_ = bytes_done_ + bytes_total;
  index_ = reply.index;
  term_ = reply.term;
  begun_in_ = copyset_.group->raft().term();
  config_ = *config;
  fences_.assign(fences.begin(), fences.end());
  fence_bytes_ = std::max<uint64_t>(check.bytes_to_come(), fences.size());
  if (!server_.filled_fences_fit(copyset_) && !CURVE_MUTANT("liveness_filled_fences_do_not_fit")) {
    wait_for_fences();
    return true;
  }
  phase_ = Phase::kListing;
  pump();
  return true;
}

void SyncTarget::clear(const ChunkKey& chunk, uint16_t block, uint16_t mask) {
  const auto page = static_cast<uint8_t>(block / chunkstore::kBlocksPerPage);
  const Index here = server_.store->page_index({copyset_.id, chunk, page});
  server_.store->clear(copyset_.id, chunk, block, mask, std::min(here, index_));
}

void SyncTarget::clear_gone() {
  for (uint32_t left = kSyncPagesAtOnce; left > 0 && !gone_.empty(); --left) {
    const Gone gone = gone_.front();
    gone_.pop_front();
    for (uint64_t blocks = gone.blocks; blocks != 0; blocks &= blocks - 1) {
      const auto block = static_cast<uint16_t>(gone.page.page * chunkstore::kBlocksPerPage +
                                               std::countr_zero(blocks));
      clear(gone.page.chunk, block, UINT16_MAX);
    }
    part_done(gone.page);
  }
}

void SyncTarget::pump() {
  const uint64_t now = server_.loop.now_ns();
  if (then_ && now >= checkpoint_after_ns_) after_checkpoint(std::exchange(then_, nullptr));
  if (phase_ == Phase::kBeginning && !begin_sent_ && writes_ == 0 && now >= begin_after_ns_ &&
      server_.replica->peer_connection(leader_) && take_turn()) {
    begin_sent_ = true;
    heard_ns_ = now;
    send(SyncKind::kBegin, attempt_, {}, 0);
  }
  look_at_leader(now);
  if (phase_ != Phase::kListing) return;
  write_next();
  plan();
  ask_for_blocks(now);
  if ((wanted_.empty() || waits_for_space_) && pages_.empty() && !all_listed_ && !listing_) {
    listing_ = true;
    send(SyncKind::kPages, attempt_, {}, 0);
  }
  if (all_planned_ && wanted_.empty() && gone_.empty() && requested_ == 0 && complete_.empty())
    end_pass();
}

// R10: a filling ends. When the last one did, the leader's log had gone round already, and at the
// same pace it would again. A last pass is short, so it may go without the limits.
bool SyncTarget::hurries() const {
  const bool again = copyset_.filled_at != 0 && copyset_.filled_at == copyset_.applied;
  return again &&
         bytes_total_ - std::min(bytes_total_, bytes_done_) <=
             server_.wal->capacity_bytes() / kLastPassShare &&
         !CURVE_MUTANT("liveness_fill_is_always_late");
}

bool SyncTarget::ask_for_next(uint64_t now) {
  const uint64_t bytes_max = server_.options.sync_bytes_inflight_max;
  if (requested_ >= bytes_max / kBlockBytes ||
      !server_.sync_budget.take(kBlockBytes, now, kTargetWindows * bytes_max, hurries()))
    return false;
  ++requested_;
  asked_.insert(wanted_.front());
  send(SyncKind::kBlock, attempt_, wanted_.front().chunk, wanted_.front().block);
  wanted_.pop_front();
  return true;
}

void SyncTarget::ask_for_blocks(uint64_t now) {
  if (now < ask_after_ns_) return;
  for (size_t left = std::min<size_t>(wanted_.size(), kSyncPagesAtOnce); left > 0; --left) {
    if (!take_turn()) return;
    if (has_place_for(wanted_.front())) {
      if (!ask_for_next(now)) return;
      waits_for_space_ = false;
      continue;
    }
    wanted_.push_back(wanted_.front());
    wanted_.pop_front();
  }
  if (wanted_.empty() || requested_ != 0) return;
  // Nothing can go on, unless the next one is empty there by now: others may.
  wait_for_space();
  ask_after_ns_ = now + kSpaceAgainNs;
  (void)ask_for_next(now);
  if (!CURVE_MUTANT("liveness_fill_without_space_goes_first")) give_turn_back();
}

// The replica is as its leader was at S, or later. Another pass only if this one was long; they get
// shorter, since the leader slows those who write faster than half of it (SyncSource::keep_ahead).
void SyncTarget::end_pass() {
  const uint64_t longest = server_.wal->capacity_bytes() / kLastPassShare / kBlockBytes;
  if (pass_blocks_ <= longest || ++passes_ == kPassesMax) return finish();
  passed_ = index_;
  ++attempt_;
  phase_ = Phase::kBeginning;
  begin_sent_ = false;
  begin_list();
  pump();
}

bool SyncTarget::on_block(const SyncReplyBody& reply, std::span<const std::byte> rest,
                          base::Buffer payload) {
  if (rest.size() != kSectorsPerBlock * 4 || payload.size() != kBlockBytes ||
      asked_.erase({{reply.volume, reply.chunk}, reply.block}) == 0)
    return false;
  auto write = std::make_unique<Write>();
  write->target = this;
  write->server = &server_;
  write->alive = alive_;
  write->op.owner = write.get();
  write->op.copyset = copyset_.id;
  write->op.chunk = {reply.volume, reply.chunk};
  write->op.block = reply.block;
  write->op.mask = reply.written;
  std::memcpy(write->op.crc.data(), rest.data(), rest.size());
  const auto here = server_.store->block_state(copyset_.id, write->op.chunk, reply.block);
  for (uint32_t i = 0; i < kSectorsPerBlock; ++i) {
    const auto sector = payload.bytes().subspan(i * kSectorBytes, kSectorBytes);
    if (reply.term >> i & 1) {  // what is here already may be good
      const bool same = here.physical && (here.written >> i & 1) && here.crc[i] == write->op.crc[i];
      if (same) write->op.mask &= static_cast<uint16_t>(~(1u << i));
      if (!same) write->damaged |= static_cast<uint16_t>(1u << i);
      continue;
    }
    if ((reply.written >> i & 1) && base::crc32c(sector) != write->op.crc[i]) {
      base::log(base::LogLevel::kError, "sync_block_damaged",
                {{"copyset", copyset_.id}, {"from", leader_.text()}});
      restart(leader_);
      return true;
    }
  }
  holds_ = std::max(holds_, reply.index);
  // Not before the page is complete.
  write->op.index = CURVE_MUTANT("r10_page_complete_early") ? index_ : 0;
  write->clear = static_cast<uint16_t>(~reply.written);
  write->payload = std::move(payload);
  write->op.from = write->payload.bytes();
  server_.counters.sync_bytes += kBlockBytes;
  ready_.push_back(std::move(write));
  pump();
  return true;
}

// The block is as the leader has it. The last part of a page makes the page count as complete at S,
// also after a restart.
void SyncTarget::block_done(const ChunkKey& chunk, uint16_t block) {
  --requested_;
  bytes_done_ += kBlockBytes;
  server_.sync_budget.give_back(kBlockBytes);
  part_done({copyset_.id, chunk, static_cast<uint8_t>(block / chunkstore::kBlocksPerPage)});
}

void SyncTarget::part_done(const chunkstore::PageId& page) {
  const auto left = pages_left_.find(page);
  if (left == pages_left_.end() || --left->second != 0) return;
  pages_left_.erase(left);
  complete_.emplace_back(page, index_);
}

// Changes the chunk store directly; not while a checkpoint runs (R5).
void SyncTarget::write_next() {
  if (server_.store->checkpoint_running()) return;
  mark_complete();  // of an attempt before, while nothing of this one is on its way to these pages
  clear_gone();
  for (size_t left = ready_.size(); left > 0; --left) {
    std::unique_ptr<Write> write = std::move(ready_.front());
    ready_.pop_front();
    clear(write->op.chunk, write->op.block, write->clear);
    if (!reserve(*write)) {  // asked for again; what gives blocks back goes on
      wanted_.push_back({write->op.chunk, write->op.block});
      --requested_;
      server_.sync_budget.give_back(kBlockBytes);
      continue;
    }
    if (write->op.mask == 0) {
      ask_after_ns_ = 0;  // where space is short: perhaps more of it is empty there
      block_done(write->op.chunk, write->op.block);
      continue;
    }
    ++writes_;
    write->op.done = [](io::Op* op) {
      Write* raw_write = static_cast<Write*>(op->owner);
      std::shared_ptr<void> keep = std::move(raw_write->server->sync_writes[raw_write]);
      raw_write->server->sync_writes.erase(raw_write);
      raw_write->server->store->unreserve(raw_write->blocks, raw_write->pages);
      if (op->result < 0) raw_write->server->failed(Code::kIo);
      if (raw_write->damaged != 0) {
        raw_write->server->repair->want({.copyset = raw_write->op.copyset,
                                         .chunk = raw_write->op.chunk,
                                         .block = raw_write->op.block,
                                         .mask = raw_write->damaged});
      }
      if (raw_write->alive.expired()) return raw_write->server->sync_budget.give_back(kBlockBytes);
      SyncTarget* target = raw_write->target;
      --target->writes_;
      target->block_done(raw_write->op.chunk, raw_write->op.block);
      target->pump();
    };
    Write* raw = write.get();
    server_.sync_writes[raw] = std::shared_ptr<Write>(std::move(write));
    server_.store->write(&raw->op);
  }
  mark_complete();
  server_.wants_space |= waits_for_space_ && has_turn_;  // who has none cannot use it yet
}

void SyncTarget::mark_complete() {
  for (const auto& [page, index] : complete_) {
    const auto first = static_cast<uint16_t>(page.page * chunkstore::kBlocksPerPage);
    server_.store->clear(copyset_.id, page.chunk, first, 0, index);  // the page's index only
  }
  complete_.clear();
}

void SyncTarget::wait_for_space() {
  waits_for_space_ = true;
  const uint64_t now = server_.loop.now_ns();
  if (now >= server_.fill_wanted_space_ns + kPassForSpaceNs) {  // a pass may give some back
    server_.fill_wanted_space_ns = now;
    server_.wants_space = true;
  }
  say_it_waits("blocks");
}

void SyncTarget::say_it_waits(const char* what) {
  const uint64_t now = server_.loop.now_ns();
  if (said_waits_ns_ != 0 && now < said_waits_ns_ + kSayAgainNs) return;
  said_waits_ns_ = now;
  base::log(base::LogLevel::kError, "sync_waits_for_space",
            {{"copyset", copyset_.id}, {"for", std::string(what)}});
}

// R8: what is filled in takes no block that was promised to a write. False: there is none now.
bool SyncTarget::reserve(Write& write) {
  const chunkstore::WriteOp& op = write.op;
  const auto state = server_.store->block_state(copyset_.id, op.chunk, op.block);
  if (op.mask == 0 || (state.written & ~write.clear) != 0) return true;  // in place, or nothing
  const uint32_t pages = pages_for({op.chunk, op.block});
  if (!server_.store->reserve(1, pages, true)) {
    wait_for_space();
    return false;
  }
  waits_for_space_ = false;
  write.blocks = 1;
  write.pages = pages;
  return true;
}

uint32_t SyncTarget::pages_for(const Want& want) const {
  const auto page = static_cast<uint8_t>(want.block / chunkstore::kBlocksPerPage);
  return server_.store->has_page({copyset_.id, want.chunk, page}) ? 0 : 1;
}

// What would find no place is not fetched.
bool SyncTarget::has_place_for(const Want& want) const {
  if (server_.store->is_mapped(copyset_.id, want.chunk, want.block)) return true;
  const uint32_t pages = pages_for(want);
  if (!server_.store->reserve(1, pages, true)) return false;
  server_.store->unreserve(1, pages);
  return true;
}

}  // namespace curve::copyset
