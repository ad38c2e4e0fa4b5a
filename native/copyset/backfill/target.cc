#include "native/copyset/backfill/target.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

#include "native/base/bytes.h"
#include "native/base/crc32c.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/sectors/lookup.h"
#include "native/raft/config.h"
#include "native/wire/codec.h"

namespace curve::copyset {

namespace {

constexpr uint64_t kPollNs = 20'000'000;
constexpr uint64_t kRetryNs = 200'000'000;
constexpr uint64_t kSayAgainNs = 10'000'000'000;
constexpr uint64_t kSpaceAgainNs = 1'000'000'000;
// A backfill that lacks space lists the pages again after this time, and later if they are many.
constexpr uint64_t kListAgainNs = 5'000'000'000, kListAgainNsPerPage = 100'000;
// This is longer than the leader throttles writers for a silent target.
constexpr uint64_t kFencesAgainNs = 20'000'000'000;
// While space is short, the plan looks this far ahead for blocks whose removal frees some.
constexpr size_t kWantedMax = 1 << 20;
constexpr uint64_t kSilentNs = 10'000'000'000;  // a leader that does not answer: others go on
constexpr uint64_t kTargetWindows = 4;          // all copysets together, in windows of one
constexpr uint32_t kPassesMax = 32;             // of a leader that does not keep to that
// What a request for changed sectors takes of the budget until its size is known. A disk does about
// four small writes in the time of one block.
constexpr uint64_t kSectorsCost = kBlockBytes / 4;

uint64_t cost_of(const BackfillPlan::Want& want) {
  return want.only_changed ? kSectorsCost : kBlockBytes;
}

}  // namespace

base::Buffer unpack(base::BufferPool& pool, base::Buffer packed, uint16_t mask) {
  if (mask == 0 || mask == UINT16_MAX) return packed;
  base::Buffer block = pool.take(kBlockBytes);
  const std::byte* next = packed.data();
  each_run(mask, [&](uint32_t first, uint32_t count) {
    std::memcpy(block.data() + first * kSectorBytes, next, count * kSectorBytes);
    next += count * kSectorBytes;
    return true;
  });
  return block;
}

struct BackfillTargets::Write {
  BackfillTargets* owner = nullptr;
  BackfillTarget* target = nullptr;
  std::weak_ptr<bool> alive;  // of the target
  BackfillPlan::Want want{};
  uint64_t bytes = 0;  // that it counts for in its pass
  base::Buffer payload;
  chunkstore::WriteOp op;
  uint16_t clear = 0, holes = 0;
  uint32_t blocks = 0, pages = 0;  // reserved while it runs (R8)
};

BackfillTargets::BackfillTargets(const Store& store, const Copysets& copysets, const Uses& uses)
    : store_(store), copysets_(copysets), uses_(uses) {}
BackfillTargets::~BackfillTargets() = default;

void BackfillTargets::offered(Copyset& copyset, const StoreId& leader) {
  if (!store_.service.serving()) return;
  std::unique_ptr<BackfillTarget>& target = targets_[copyset];
  if (target) {
    if (target->leader() != leader) target->restart(leader);
  } else if (uses_.budget.has_free_turn()) {
    target = std::make_unique<BackfillTarget>(*this, copyset, leader);
    target->start();
  }
}

void BackfillTargets::on_reply(const StoreId& peer, wire::Connection* connection,
                               wire::Frame& frame) {
  SyncReplyBody body;
  if (!wire::load_body(frame.body, body)) return store_.replica.malformed(connection, "sync reply");
  const Copyset* copyset = copysets_.find(body.copyset);
  BackfillTarget* target = copyset ? targets_[*copyset].get() : nullptr;
  if (target && target->leader() == peer && !target->reply(frame))
    store_.replica.malformed(connection, "sync reply");
}

void BackfillTargets::peer_closed(const StoreId& peer) {
  for (const auto& [id, copyset] : copysets_) {
    BackfillTarget* target = targets_[*copyset].get();
    if (target && target->leader() == peer) target->lost();
  }
}

void BackfillTargets::end(const Copyset& copyset) { targets_[copyset].reset(); }

void BackfillTargets::submit(std::unique_ptr<Write> write) {
  Write* raw = write.get();
  raw->owner = this;
  raw->op.done = [](io::Op* op) {
    auto* ended = static_cast<Write*>(op->owner);
    ended->owner->write_done(ended);
  };
  writes_[raw] = std::move(write);
  store_.chunks.write(&raw->op);
}

void BackfillTargets::write_done(Write* write) {
  const auto owned = writes_.extract(write);
  const chunkstore::WriteOp& op = write->op;
  store_.chunks.unreserve(write->blocks, write->pages);
  if (op.result < 0) store_.service.fail(Code::kIo);
  if (const auto damaged = static_cast<uint16_t>((op.damaged & op.mask) | op.bad))
    uses_.repair.want(
        {.copyset = op.copyset, .chunk = op.chunk, .block = op.block, .mask = damaged});
  if (write->alive.expired()) return uses_.budget.return_bytes(cost_of(write->want));
  write->target->block_written(*write);
}

BackfillTarget::BackfillTarget(BackfillTargets& owner, Copyset& copyset, const StoreId& leader)
    : owner_(owner),
      store_(owner.store_),
      uses_(owner.uses_),
      copyset_(copyset),
      leader_(leader),
      plan_(store_, copyset) {
  copyset_.backfill = &state_;
  // A reply to a request from before a restart is older than S, and must not match this tag (R10).
  if (!CURVE_MUTANT("r10_answers_to_an_earlier_life")) attempt_ = store_.loop.random_u64();
  (void)take_turn();
  bind_timer<&BackfillTarget::poll>(timer_, this);
}

BackfillTarget::~BackfillTarget() {
  copyset_.backfill = nullptr;
  give_turn_back();
  store_.loop.disarm(&timer_);
  uses_.budget.return_bytes(std::exchange(unsubmitted_cost_, 0));
}

void BackfillTarget::poll() {
  store_.loop.arm(&timer_, store_.now_ns() + kPollNs);
  pump();
}

// R10: the state is durable before the first change.
void BackfillTarget::start() {
  ++store_.counters.syncs_started;
  base::log(base::LogLevel::kInfo, "sync_started",
            {{"copyset", copyset_.id}, {"from", leader_.text()}, {"applied", copyset_.applied}});
  copyset_.raft().begin_sync(store_.now_ns());
  if (!CURVE_MUTANT("r10_filled_source_knows_changes")) uses_.source.forget_targets(copyset_.id);
  after_checkpoint([this] {
    uses_.direct_writes.let_go_of(copyset_.id);  // R4: blocks are changed in place from here on
    store_.chunks.drop_lost_pages(copyset_.id);  // an absent page is fetched whole
    state_.phase = Phase::kBeginning;
    uses_.space.reservations.release_unused(copyset_);
    restart(leader_);
  });
  store_.loop.arm(&timer_, store_.now_ns() + kPollNs);
}

// A checkpoint that has no space for the fences is tried again, because volumes may be deleted
// meanwhile.
void BackfillTarget::after_checkpoint(std::function<void()> then) {
  uses_.flusher.flush_now(
      [this, alive = std::weak_ptr<bool>(alive_), then = std::move(then)](Code code) mutable {
        if (alive.expired()) return;
        if (code == Code::kOk) return then();
        if (code != Code::kNoSpace) return;
        then_ = std::move(then);
        checkpoint_after_ns_ = store_.now_ns() + kRetryNs;
      });
}

void BackfillTarget::restart(const StoreId& leader) {
  leader_ = leader;
  lost();
  pump();
}

bool BackfillTarget::take_turn() {
  has_turn_ = has_turn_ || uses_.budget.take_turn();
  return has_turn_;
}

void BackfillTarget::give_turn_back() {
  if (std::exchange(has_turn_, false)) uses_.budget.return_turn();
}

// A backfill whose leader is silent gives up its turn and its budget. It keeps waiting for a list,
// which can take long.
void BackfillTarget::look_at_leader(uint64_t now) {
  const bool begins = state_.phase == Phase::kBeginning;
  const bool asked = begins ? begin_sent_ : listing_ || !asked_.empty();
  if (!asked) heard_ns_ = now;
  if (now < heard_ns_ + kSilentNs) return;
  begins ? give_turn_back() : lost();
}

// Replies to what was asked before are ignored from now on; a new attempt begins once own writes
// have ended.
void BackfillTarget::lost() {
  if (state_.phase == Phase::kMarking || state_.phase == Phase::kFinishing ||
      state_.phase == Phase::kDone)
    return;
  begin_pass(0);
  bytes_done_ = bytes_total_ = 0;
  passes_ = 0;
  head_.clear();
  asked_.clear();
  ready_.clear();
  uses_.budget.return_bytes(std::exchange(unsubmitted_cost_, 0));
  if (!CURVE_MUTANT("liveness_fill_without_leader_goes_first")) give_turn_back();
  requested_ = writes_;
}

void BackfillTarget::begin_pass(Index passed) {
  ++attempt_;
  state_.phase = Phase::kBeginning;
  begin_sent_ = listing_ = false;
  bytes_of_pass_ = 0;
  plan_.reset(passed);
}

void BackfillTarget::send(SyncKind kind, const Want& want) {
  wire::Connection* connection = store_.replica.peer_connection(leader_);
  if (!connection) return;
  SyncRequestBody body;
  body.kind = static_cast<uint8_t>(kind);
  body.cursor = plan_.pages_listed();
  body.copyset = copyset_.id;
  body.volume = want.chunk.volume;
  body.chunk = want.chunk.chunk;
  body.block = want.block;
  body.sectors =
      static_cast<uint8_t>(want.only_changed ? SyncSectors::kChanged : SyncSectors::kAll);
  if (kind == SyncKind::kBegin) {
    body.applied = plan_.unchanged_since();
    body.commit = copyset_.raft().commit();
    body.cursor = static_cast<uint32_t>(head_.size());
  }
  connection->send(wire::FrameType::kSyncRequest, attempt_, wire::body_bytes(body));
}

bool BackfillTarget::reply(wire::Frame& frame) {
  if (frame.tag != attempt_ || state_.phase == Phase::kMarking || state_.phase >= Phase::kFinishing)
    return true;
  heard_ns_ = store_.now_ns();
  base::Reader reader(frame.body);
  const auto body = reader.get<SyncReplyBody>();
  const auto rest = reader.raw(reader.left());
  if (!reader.ok() || std::max(body.index, body.term) > wire::kNumberMax) return false;
  if (body.code != 0) {  // the peer does not lead, or cannot read the block
    lost();
    begin_after_ns_ = store_.now_ns() + kRetryNs;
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

bool BackfillTarget::on_head(const SyncReplyBody& reply, std::span<const std::byte> part) {
  if (state_.phase != Phase::kBeginning || part.empty() || reply.count <= head_.size())
    return false;
  part = part.first(std::min(part.size(), reply.count - head_.size()));
  head_.insert(head_.end(), part.begin(), part.end());
  if (head_.size() < reply.count) {
    send(SyncKind::kBegin);
    return true;
  }
  const std::vector<std::byte> whole = std::exchange(head_, {});
  return on_begin(reply, whole);
}

bool BackfillTarget::on_begin(const SyncReplyBody& reply, std::span<const std::byte> rest) {
  base::Reader reader(rest);
  const auto bytes_total = reader.get<uint64_t>();
  state_.config_index = reader.get<uint64_t>();
  auto config = raft::decode_config(reader.raw(reader.get<uint32_t>()));
  const auto fences = reader.raw(reader.left());
  Fences check;
  Layers layers;
  if (!reader.ok() || !config || !decode_fences_and_layers(fences, check, layers)) return false;
  // The replica may know more than when it asked.
  const bool older = reply.index < copyset_.raft().commit() && !CURVE_MUTANT("r10_fill_with_less");
  const uint64_t features = (layers.all().empty() ? 0 : layer_features(layers.is_loading())) |
                            (check.has_horizon() ? kFeaturePruning : 0);
  if (older || !uses_.flusher.require_features(features)) {
    lost();
    begin_after_ns_ = store_.now_ns() + kRetryNs;
    return true;
  }
  if (passes_ == 0) bytes_done_ = 0;
  bytes_total_ = bytes_done_ + bytes_total;
  state_.index = reply.index;
  state_.term = reply.term;
  begun_in_ = copyset_.raft().term();
  begun_ns_ = store_.now_ns();
  state_.config = *config;
  state_.fences.assign(fences.begin(), fences.end());
  state_.fence_bytes = check.charged_bytes() + layers.encoded_bytes();
  if (!uses_.space.fences.backfill_fits(copyset_) &&
      !CURVE_MUTANT("liveness_filled_fences_do_not_fit")) {
    wait_for_fences();
    return true;
  }
  state_.phase = Phase::kCopying;
  pump();
  return true;
}

// Precedes each change of a block. If an earlier leader sent content newer than S, the page counts
// as complete only through S from now on (R10).
void BackfillTarget::clear(const ChunkKey& chunk, uint16_t block, uint16_t mask) {
  const auto page = static_cast<uint8_t>(block / chunkstore::kBlocksPerPage);
  const Index here = store_.chunks.page_index({copyset_.id, chunk, page});
  store_.chunks.clear(copyset_.id, chunk, block, mask, std::min(here, state_.index));
}

void BackfillTarget::clear_gone() {
  for (uint32_t left = kBackfillPagesPerTurn; left > 0 && !plan_.gone.empty(); --left) {
    const BackfillPlan::Gone gone = plan_.gone.front();
    plan_.gone.pop_front();
    for (uint64_t blocks = gone.blocks; blocks != 0; blocks &= blocks - 1) {
      const auto block = static_cast<uint16_t>(gone.page.page * chunkstore::kBlocksPerPage +
                                               std::countr_zero(blocks));
      clear(gone.page.chunk, block, UINT16_MAX);
    }
    part_done(gone.page);
  }
}

// The blocks that this pass has copied may have been deleted since. Only a new list frees them.
bool BackfillTarget::needs_new_list(uint64_t now) const {
  return waits_for_space_ && requested_ == 0 &&
         std::max(newest_, copyset_.raft().last_index()) > state_.index &&
         now >= begun_ns_ + kListAgainNs + plan_.pages_listed() * kListAgainNsPerPage &&
         !CURVE_MUTANT("liveness_full_backfill_misses_a_deletion");
}

void BackfillTarget::pump() {
  const uint64_t now = store_.now_ns();
  if (then_ && now >= checkpoint_after_ns_) after_checkpoint(std::exchange(then_, nullptr));
  // With the term of the history that goes on, an abandoned replica could not be removed (R21).
  if (copyset_.raft().contradicted() && !CURVE_MUTANT("r21_abandoned_replica_is_backfilled"))
    return lost();
  if (state_.phase == Phase::kBeginning && !begin_sent_ && writes_ == 0 && now >= begin_after_ns_ &&
      store_.replica.peer_connection(leader_) && take_turn()) {
    begin_sent_ = true;
    heard_ns_ = now;
    send(SyncKind::kBegin);
  }
  look_at_leader(now);
  if (state_.phase != Phase::kCopying) return;
  if (needs_new_list(now)) return lost();
  write_next();
  plan_.compare_some(waits_for_space_ ? kWantedMax
                                      : store_.options.sync_bytes_inflight_max / kSectorsCost);
  ask_for_blocks(now);
  if ((plan_.wanted.empty() || waits_for_space_) && plan_.needs_pages() && !listing_) {
    listing_ = true;
    send(SyncKind::kPages);
  }
  if (plan_.all_compared() && plan_.wanted.empty() && plan_.gone.empty() && requested_ == 0 &&
      complete_.empty())
    end_pass();
}

// If the leader's log had wrapped by the end of the last backfill, the same would happen again at
// the same rate. The last pass is short, so it may then ignore the limits (R10).
bool BackfillTarget::is_urgent() const {
  const bool again = copyset_.backfilled_at != 0 && copyset_.backfilled_at == copyset_.applied;
  return again &&
         bytes_total_ - std::min(bytes_total_, bytes_done_) <=
             store_.wal.capacity_bytes() / kLastPassShare &&
         !CURVE_MUTANT("liveness_fill_is_always_late");
}

bool BackfillTarget::ask_for_next(uint64_t now) {
  const uint64_t bytes_max = store_.options.sync_bytes_inflight_max;
  const Want& want = plan_.wanted.front();
  if (requested_ >= bytes_max / cost_of(want) ||
      !uses_.budget.take_bytes(cost_of(want), now, kTargetWindows * bytes_max, is_urgent()))
    return false;
  ++requested_;
  unsubmitted_cost_ += cost_of(want);
  asked_.emplace(std::pair(want.chunk, want.block), want);
  send(SyncKind::kBlock, want);
  plan_.wanted.pop_front();
  return true;
}

void BackfillTarget::ask_for_blocks(uint64_t now) {
  if (now < ask_after_ns_) return;
  for (size_t left = std::min<size_t>(plan_.wanted.size(), kBackfillPagesPerTurn); left > 0;
       --left) {
    if (!take_turn()) return;
    if (has_place_for(plan_.wanted.front())) {
      if (!ask_for_next(now)) return;
      waits_for_space_ = false;
      continue;
    }
    plan_.wanted.push_back(plan_.wanted.front());
    plan_.wanted.pop_front();
  }
  if (plan_.wanted.empty() || requested_ != 0) return;
  // Nothing can go on, unless the next one is empty there by now: others may.
  wait_for_space();
  ask_after_ns_ = now + kSpaceAgainNs;
  (void)ask_for_next(now);
  if (!CURVE_MUTANT("liveness_fill_without_space_goes_first")) give_turn_back();
}

// The replica now holds everything through S. Another pass follows only if this one was long.
// Passes get shorter, because the leader throttles fast writers (BackfillSource::keep_ahead).
void BackfillTarget::end_pass() {
  const uint64_t longest = store_.wal.capacity_bytes() / kLastPassShare;
  if (bytes_of_pass_ <= longest || ++passes_ == kPassesMax) return finish();
  begin_pass(state_.index);
  pump();
}

bool BackfillTarget::on_pages(const SyncReplyBody& reply, std::span<const std::byte> rest) {
  if (!listing_ || rest.size() != reply.count * sizeof(SyncPage)) return false;
  listing_ = false;
  if (!plan_.add_pages(rest, reply.count)) return false;
  newest_ = std::max(newest_, reply.index);
  pump();
  return true;
}

bool BackfillTarget::on_block(const SyncReplyBody& reply, std::span<const std::byte> rest,
                              base::Buffer payload) {
  if (!(reply.flags & SyncReplyBody::kPackedPayload)) return false;
  const auto holes = static_cast<uint16_t>(reply.count >> 16);
  const auto sectors = static_cast<uint16_t>(reply.count);
  const size_t payload_bytes = static_cast<size_t>(std::popcount(reply.written)) * kSectorBytes;
  const auto asked = asked_.find({{reply.volume, reply.chunk}, reply.block});
  if (rest.size() != kSectorsPerBlock * 4 || payload.size() != payload_bytes ||
      (holes & reply.written) != 0 || ((holes | reply.written) & ~sectors) != 0 ||
      asked == asked_.end() || (sectors != UINT16_MAX && !asked->second.only_changed))
    return false;
  payload = unpack(store_.pool, std::move(payload), reply.written);
  auto write = std::make_unique<Write>();
  write->want = asked_.extract(asked).mapped();
  write->bytes = static_cast<uint64_t>(std::popcount(sectors)) * kSectorBytes;
  uses_.budget.settle(cost_of(write->want), write->bytes);
  if (reply.flags & SyncReplyBody::kClientsSlowed) uses_.budget.note_source_slowed();
  write->target = this;
  write->alive = alive_;
  write->op.owner = write.get();
  write->op.copyset = copyset_.id;
  write->op.chunk = {reply.volume, reply.chunk};
  write->op.block = reply.block;
  write->op.mask = reply.written;
  // Otherwise a replica might not fit where its source does (R8).
  write->op.may_pack = reply.flags & SyncReplyBody::kPackedBlock;
  write->op.unverified = UINT16_MAX;  // write_done() has them repaired
  std::memcpy(write->op.crc.data(), rest.data(), rest.size());
  write->op.damaged =
      static_cast<uint16_t>(reply.term & reply.written);  // what is here may be good
  for (uint32_t i = 0; i < kSectorsPerBlock; ++i) {
    if (!((reply.written & ~write->op.damaged) >> i & 1)) continue;
    const auto sector = payload.bytes().subspan(i * kSectorBytes, kSectorBytes);
    if (base::crc32c(sector) != write->op.crc[i]) {
      base::log(base::LogLevel::kError, "sync_block_damaged",
                {{"copyset", copyset_.id}, {"from", leader_.text()}});
      restart(leader_);
      return true;
    }
  }
  newest_ = std::max(newest_, reply.index);
  // Not before the page is complete.
  write->op.index = CURVE_MUTANT("r10_page_complete_early") ? state_.index : 0;
  write->clear = sectors & ~reply.written;
  write->holes = holes;
  write->payload = std::move(payload);
  write->op.from = write->payload.bytes();
  store_.counters.sync_bytes += payload_bytes;
  ready_.push_back(std::move(write));
  pump();
  return true;
}

// The block is as the leader has it. The last part of a page makes the page count as complete at S,
// also after a restart.
void BackfillTarget::block_done(const Write& write) {
  const auto& [chunk, block, only_changed] = write.want;
  --requested_;
  bytes_done_ += write.bytes;
  bytes_of_pass_ += write.bytes;
  uses_.budget.return_bytes(cost_of(write.want));
  part_done({copyset_.id, chunk, static_cast<uint8_t>(block / chunkstore::kBlocksPerPage)});
}

void BackfillTarget::part_done(const chunkstore::PageId& page) {
  if (plan_.part_done(page)) complete_.emplace_back(page, state_.index);
}

// Changes the chunk store directly; not while a checkpoint runs (R5).
void BackfillTarget::write_next() {
  if (store_.chunks.checkpoint_running()) return;
  mark_complete();  // of an attempt before, while nothing of this one is on its way to these pages
  clear_gone();
  for (size_t left = ready_.size(); left > 0; --left) {
    std::unique_ptr<Write> write = std::move(ready_.front());
    ready_.pop_front();
    unsubmitted_cost_ -= cost_of(write->want);
    clear(write->op.chunk, write->op.block, write->clear);
    if (!punch(*write) || !reserve(*write)) {  // asked for again; what gives blocks back goes on
      plan_.wanted.push_back(write->want);
      --requested_;
      uses_.budget.return_bytes(cost_of(write->want));
      continue;
    }
    if (write->op.mask == 0) {
      ask_after_ns_ = 0;  // where space is short: perhaps more of it is empty there
      block_done(*write);
      continue;
    }
    ++writes_;
    owner_.submit(std::move(write));
  }
  mark_complete();
  if ((waits_for_space_ && has_turn_) || store_.chunks.needs_checkpoint())
    uses_.space.local.want_flush();
}

void BackfillTarget::block_written(const Write& write) {
  --writes_;
  block_done(write);
  pump();
}

void BackfillTarget::mark_complete() {
  for (const auto& [page, index] : complete_) {
    const auto first = static_cast<uint16_t>(page.page * chunkstore::kBlocksPerPage);
    store_.chunks.clear(copyset_.id, page.chunk, first, 0, index);  // the page's index only
  }
  complete_.clear();
}

void BackfillTarget::wait_for_space() {
  waits_for_space_ = true;
  if (uses_.budget.may_ask_for_flush(store_.now_ns())) uses_.space.local.want_flush();
  say_it_waits("blocks");
}

void BackfillTarget::say_it_waits(const char* what) {
  const uint64_t now = store_.now_ns();
  if (said_waits_ns_ != 0 && now < said_waits_ns_ + kSayAgainNs) return;
  said_waits_ns_ = now;
  base::log(base::LogLevel::kError, "sync_waits_for_space",
            {{"copyset", copyset_.id}, {"for", std::string(what)}});
}

// False: the holes need a page, and none is free now.
bool BackfillTarget::punch(const Write& write) {
  const chunkstore::WriteOp& op = write.op;
  if (write.holes == 0) return true;
  const uint32_t pages = pages_for({op.chunk, op.block});
  if (!store_.chunks.reserve(0, pages, true)) {
    wait_for_space();
    return false;
  }
  const bool punched = store_.chunks.punch(copyset_.id, op.chunk, op.block, write.holes, 0);
  store_.chunks.unreserve(0, pages);
  return punched;
}

bool BackfillTarget::may_grow() const {
  // A demoted replica has had this space as a voter, and nothing else can be the second copy (R28).
  const bool returns =
      raft::voters_in(state_.config) == 1 && store_.replica.host().breaks_ties(copyset_.id);
  return uses_.space.local.backfill_may_grow(returns || raft::is_voter(state_.config, store_.id) ||
                                             raft::is_voter(copyset_.raft().config(), store_.id));
}

// A backfill takes no block that writes need (R8). False: no other block is free now.
bool BackfillTarget::reserve(Write& write) {
  const chunkstore::WriteOp& op = write.op;
  const auto state = store_.chunks.block_state(copyset_.id, op.chunk, op.block);
  const bool in_place =
      state.packed != 0 ? (op.mask & ~state.packed) == 0 : (state.written & ~write.clear) != 0;
  if (op.mask == 0 || in_place) return true;
  const uint32_t pages = pages_for({op.chunk, op.block});
  if (!may_grow() || !store_.chunks.reserve(1, pages, true)) {
    wait_for_space();
    return false;
  }
  waits_for_space_ = false;
  write.blocks = 1;
  write.pages = pages;
  return true;
}

uint32_t BackfillTarget::pages_for(const Want& want) const {
  const auto page = static_cast<uint8_t>(want.block / chunkstore::kBlocksPerPage);
  return store_.chunks.has_page({copyset_.id, want.chunk, page}) ? 0 : 1;
}

// What would find no place is not fetched.
bool BackfillTarget::has_place_for(const Want& want) const {
  if (store_.chunks.is_mapped(copyset_.id, want.chunk, want.block) &&
      store_.chunks.packed_sectors(copyset_.id, want.chunk, want.block) == 0)
    return true;
  const uint32_t pages = pages_for(want);
  if (!may_grow() || !store_.chunks.reserve(1, pages, true)) return false;
  store_.chunks.unreserve(1, pages);
  return true;
}

// The replica is about to acknowledge entries again, so its log behind S needs reservations (R8).
// If the log disagrees with the leader's at S, it is dropped instead.
void BackfillTarget::finish() {
  const uint64_t now = store_.now_ns();
  if (now < ask_after_ns_) return;  // with a later pump()
  // The replica may have voted in a forced reconfiguration, for a log that ends before S (R10).
  if (raft::history_may_be_lost(begun_in_, copyset_.raft().term())) return lost();
  const bool fences_fit = uses_.space.fences.backfill_fits(copyset_) ||
                          CURVE_MUTANT("liveness_filled_fences_do_not_fit");
  if (!fences_fit) return wait_for_fences();
  const bool log_stays = copyset_.raft().term_at(state_.index) == state_.term;
  if (log_stays && !uses_.space.reservations.reserve_log(copyset_, state_.index)) {
    ask_after_ns_ = now + kSpaceAgainNs;
    give_turn_back();
    return wait_for_space();
  }
  waits_for_space_ = false;
  state_.phase = Phase::kFinishing;
  uses_.space.fences.backfill_finishes(copyset_);
  const auto prepared = [this, alive = std::weak_ptr<bool>(alive_)](Code code) {
    if (alive.expired() || code != Code::kOk) return;
    uses_.flusher.flush_now([this, alive](Code written) {
      if (!alive.expired()) last_checkpoint(written);
    });
  };
  store_.replica.prepare_finish_sync(*copyset_.group, state_.index, state_.term, prepared);
}

// If the fences no longer fit, the checkpoint before stays valid and says "being backfilled". The
// next checkpoint is made without this replica's new fences.
void BackfillTarget::last_checkpoint(Code code) {
  if (code == Code::kNoSpace) {
    if (!CURVE_MUTANT("liveness_filled_fences_do_not_fit")) state_.phase = Phase::kCopying;
    copyset_.raft().prepare_finish_sync(0, 0);
    return wait_for_fences();
  }
  if (code != Code::kOk) return;
  copyset_.fences.clear();
  (void)decode_fences_and_layers(state_.fences, copyset_.fences, copyset_.layers);
  copyset_.applied = std::max(copyset_.applied, state_.index);
  uses_.space.fences.release(copyset_, copyset_.applied);
  if (!CURVE_MUTANT("r10_backfilled_changes_are_known"))
    copyset_.changes_known_since = copyset_.applied;
  copyset_.backfilled_at = state_.index;
  copyset_.backfilled_through = std::max(copyset_.backfilled_through, newest_);
  store_.replica.finish_sync(*copyset_.group, state_.index, state_.term, state_.config,
                             state_.config_index);
  ++store_.counters.syncs_finished;
  base::log(base::LogLevel::kInfo, "sync_finished",
            {{"copyset", copyset_.id}, {"index", state_.index}});
  state_.phase = Phase::kDone;
  owner_.end(copyset_);  // ends this object: the last statement
}

// The leader is asked again later, when deleted volumes may have made its fences smaller.
void BackfillTarget::wait_for_fences() {
  lost();
  begin_after_ns_ = store_.now_ns() + kFencesAgainNs;
  say_it_waits("fences");
}

}  // namespace curve::copyset
