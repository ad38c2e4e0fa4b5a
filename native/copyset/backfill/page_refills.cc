#include "native/copyset/backfill/page_refills.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "native/base/crc32c.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/sectors/lookup.h"
#include "native/wire/codec.h"

namespace curve::copyset {

namespace {

constexpr size_t kRefillsMax = 1024, kLostPagesPerTick = 128;
constexpr size_t kRunningRefillsMax = 8;  // each holds up to 3.25 MiB
constexpr uint64_t kRefillTickNs = 5'000'000, kRefillPauseNsMax = 1'000'000'000;
constexpr uint64_t kRefillAnswerNs = 5'000'000'000;  // a source may first try to repair a sector
constexpr uint64_t kRefillHandOverNs = 10'000'000'000;

uint32_t blocks_of_page(const chunkstore::PageId& page) {
  return std::min(chunkstore::kBlocksPerPage,
                  kBlocksPerChunk - page.page * chunkstore::kBlocksPerPage);
}

BlockPlace place_in(const chunkstore::PageId& page, uint32_t slot) {
  return {page.copyset, page.chunk,
          static_cast<uint16_t>(page.page * chunkstore::kBlocksPerPage + slot)};
}

void log_page(base::LogLevel level, const char* event, const chunkstore::PageId& page) {
  base::log(level, event,
            {{"copyset", page.copyset},
             {"volume", page.chunk.volume},
             {"chunk", uint64_t{page.chunk.chunk}},
             {"page", uint64_t{page.page}}});
}

}  // namespace

struct PageRefills::Block {
  base::Buffer content;
  uint16_t holes = 0;
  bool is_submitted = false;
  chunkstore::WriteOp write;
};

struct PageRefills::Refill {
  enum class Phase : uint8_t { kPausing, kAsking, kFetched, kWriting, kWritten };
  PageRefills* owner = nullptr;
  chunkstore::PageId page;
  Phase phase = Phase::kPausing;
  Index oldest = 0, newest = 0;  // the content is of indexes in this range
  std::vector<StoreId> peers;    // that this round has yet to ask
  StoreId source;                // none: the page is given up
  uint64_t tag = 0;
  uint64_t due_ns = 0, pause_ns = kRefillTickNs, hand_over_ns = 0;
  std::map<uint32_t, Block> blocks;  // by their place in the page
  uint32_t writes = 0;               // in flight
  bool is_void = false;              // it has ended, and waits only for its writes
};

PageRefills::PageRefills(const Store& store, const Copysets& copysets, Repair& repair, Space& space,
                         Flusher& flusher, std::function<void()> on_lost)
    : store_(store),
      copysets_(copysets),
      repair_(repair),
      space_(space),
      flusher_(flusher),
      on_lost_(std::move(on_lost)) {
  bind_timer<&PageRefills::tick>(timer_, this);
}

PageRefills::~PageRefills() {
  if (timer_.armed()) store_.loop.disarm(&timer_);
}

bool PageRefills::idle() const {
  return std::ranges::all_of(refills_, [](const auto& each) { return each.second->writes == 0; });
}

void PageRefills::poll() {
  if (std::exchange(is_unsaved_, false)) flusher_.mark_dirty();
  if (store_.chunks.lost_pages().empty() && refills_.empty()) return;
  if (!timer_.armed() && store_.service.serving())
    store_.loop.arm(&timer_, store_.now_ns() + kRefillTickNs);
}

// Null if the page is not to be refilled now. A backfill drops the pages that were lost before it.
Copyset* PageRefills::owner_of(const chunkstore::PageId& page) const {
  Copyset* copyset = copysets_.find_replica(page.copyset);
  const bool is_wanted = copyset && store_.chunks.is_lost(page) && !copyset->raft().syncing() &&
                         !copyset->is_dropped(page.chunk.volume);
  return is_wanted ? copyset : nullptr;
}

// A backfill that passes the deletion of a layer only empties its pages, and those can be lost too.
void PageRefills::drop_if_deleted(const chunkstore::PageId& page) {
  Copyset* copyset = copysets_.find_replica(page.copyset);
  const LayerId layer = page.chunk.volume;
  if (!copyset || !copyset->is_dropped(layer) || std::ranges::count(copyset->dropped_layers, layer))
    return;
  copyset->dropped_layers.push_back(layer);
  is_unsaved_ = true;
}

// A store can lose very many pages, so each tick looks at only a few.
void PageRefills::add_refills() {
  const std::set<chunkstore::PageId>& lost = store_.chunks.lost_pages();
  auto next = lost.lower_bound(cursor_);
  for (size_t left = kLostPagesPerTick; left != 0 && next != lost.end(); --left, ++next) {
    drop_if_deleted(*next);
    const Copyset* copyset = owner_of(*next);
    if (!copyset || refills_.contains(*next) || refills_.size() >= kRefillsMax) continue;
    Refill& refill = *(refills_[*next] = std::make_unique<Refill>());
    refill.owner = this;
    refill.page = *next;
    refill.oldest = copyset->applied;
    on_lost_();
  }
  cursor_ = next == lost.end() ? chunkstore::PageId{} : *next;
}

void PageRefills::tick() {
  if (!store_.service.serving()) return;
  std::erase_if(refills_, [&](const auto& each) {
    if (!each.second->is_void && !owner_of(each.first)) end(*each.second);
    return each.second->is_void && each.second->writes == 0;
  });
  add_refills();
  running_ = static_cast<size_t>(std::ranges::count_if(
      refills_, [](const auto& each) { return each.second->phase != Refill::Phase::kPausing; }));
  for (const auto& [page, refill] : refills_) {
    Copyset* copyset = owner_of(page);
    if (copyset && !refill->is_void && refill->writes == 0) advance(*refill, *copyset);
  }
}

// Sectors that the source could not read stay known as unreadable.
void PageRefills::end(Refill& refill) {
  refill.is_void = true;
  for (uint32_t slot = 0; slot < blocks_of_page(refill.page); ++slot) {
    const auto block = refill.blocks.find(slot);
    const uint16_t damaged = block == refill.blocks.end() ? 0 : block->second.write.damaged;
    repair_.unreadable().forget(place_in(refill.page, slot), static_cast<uint16_t>(~damaged));
  }
}

// The flush has skipped a change that the source may lack.
bool PageRefills::is_outdated(const Refill& refill, const Copyset& copyset) const {
  return std::min(store_.chunks.page_index(refill.page), copyset.applied) > refill.oldest &&
         !CURVE_MUTANT("r25_refill_misses_a_flush");
}

void PageRefills::advance(Refill& refill, Copyset& copyset) {
  if (is_outdated(refill, copyset)) {
    refill.oldest = copyset.applied;
    if (refill.phase != Refill::Phase::kPausing) {
      begin_round(refill, copyset);
      return ask_next_peer(refill, copyset);
    }
  }
  const bool is_due = store_.now_ns() >= refill.due_ns;
  switch (refill.phase) {
    case Refill::Phase::kPausing:
      if (!is_due || running_ >= kRunningRefillsMax) return;
      ++running_;
      begin_round(refill, copyset);
      return ask_next_peer(refill, copyset);
    case Refill::Phase::kAsking:
      if (is_due || !store_.replica.peer_connection(refill.source)) ask_next_peer(refill, copyset);
      return;
    case Refill::Phase::kFetched:
    case Refill::Phase::kWriting:
      write_blocks(refill);
      break;
    case Refill::Phase::kWritten:
      finish(refill, copyset);
      break;
  }
  if (refill.is_void || !is_due) return;
  // The content has waited for space, or for a log that stands still. Other pages get a turn.
  hand_over(refill, copyset);
  if (refill.writes != 0 || running_ < kRunningRefillsMax) return;
  refill.blocks.clear();
  refill.phase = Refill::Phase::kPausing;
  refill.due_ns = store_.now_ns() + kRefillPauseNsMax;
}

// ---- fetching

// The leader is asked first, because it has applied the most.
void PageRefills::begin_round(Refill& refill, const Copyset& copyset) {
  const raft::Group& raft = copyset.raft();
  refill.peers.clear();
  for (const raft::Member& member : std::span(raft.config().members).first(raft.config().count))
    if (member.store != store_.id) refill.peers.push_back(member.store);
  std::stable_partition(refill.peers.begin(), refill.peers.end(),
                        [&](const StoreId& peer) { return peer != raft.leader(); });
}

void PageRefills::ask_next_peer(Refill& refill, Copyset& copyset) {
  refill.blocks.clear();
  refill.newest = 0;
  wire::Connection* connection = nullptr;
  for (; !connection && !refill.peers.empty(); refill.peers.pop_back()) {
    refill.source = refill.peers.back();
    connection = store_.replica.peer_connection(refill.source);
  }
  if (!connection) return nobody_supplied(refill, copyset);
  refill.phase = Refill::Phase::kAsking;
  refill.tag = store_.loop.random_u64();
  refill.due_ns = store_.now_ns() + kRefillAnswerNs;
  for (uint32_t slot = 0; slot < blocks_of_page(refill.page); ++slot) {
    const SyncRequestBody body{.kind = static_cast<uint8_t>(SyncKind::kBlock),
                               .sectors = static_cast<uint8_t>(SyncSectors::kAll),
                               .for_lost_page = 1,
                               .copyset = copyset.id,
                               .volume = refill.page.chunk.volume,
                               .chunk = refill.page.chunk.chunk,
                               .block = place_in(refill.page, slot).block,
                               .applied = refill.oldest,
                               .commit = copyset.raft().term()};
    connection->send(wire::FrameType::kSyncRequest, refill.tag, wire::body_bytes(body));
  }
}

bool PageRefills::takes_reply(wire::Connection* connection, wire::Frame& frame) {
  const auto found = std::ranges::find_if(refills_, [&](const auto& each) {
    const Refill& refill = *each.second;
    return refill.phase == Refill::Phase::kAsking && refill.tag == frame.tag &&
           refill.source == connection->peer_id();
  });
  if (found == refills_.end()) return false;
  if (!take_block(*found->second, frame)) store_.replica.malformed(connection, "sync reply");
  return true;
}

// False: the reply is malformed.
bool PageRefills::take_block(Refill& refill, wire::Frame& frame) {
  base::Reader reader(frame.body);
  const auto reply = reader.get<SyncReplyBody>();
  if (!reader.ok()) return false;
  if (reply.code != 0) {
    refused(refill, reply);
    return true;
  }
  const auto crcs = reader.get<chunkstore::BlockChecksums>();
  const auto holes = static_cast<uint16_t>(reply.count >> 16);
  const uint32_t slot = reply.block % chunkstore::kBlocksPerPage;
  const BlockPlace place{reply.copyset, {reply.volume, reply.chunk}, reply.block};
  if (!reader.done() || slot >= blocks_of_page(refill.page) ||
      place != place_in(refill.page, slot) || refill.blocks.contains(slot) ||
      (holes & reply.written) != 0 || reply.index > wire::kNumberMax ||
      frame.payload.size() != static_cast<size_t>(std::popcount(reply.written)) * kSectorBytes)
    return false;
  Block& block = refill.blocks[slot];
  block.content = unpack(store_.pool, frame.payload.keep(), reply.written);
  block.holes = CURVE_MUTANT("r25_refill_without_holes") ? 0 : holes;
  block.write.mask = reply.written;
  block.write.damaged = static_cast<uint16_t>(reply.term & reply.written);
  block.write.may_pack = reply.flags & SyncReplyBody::kPackedBlock;
  block.write.crc = crcs;
  for (uint32_t s = 0; s < kSectorsPerBlock; ++s) {
    if ((reply.written & ~block.write.damaged) >> s & 1 &&
        base::crc32c(block.content.bytes().subspan(s * kSectorBytes, kSectorBytes)) != crcs[s]) {
      refill.blocks.erase(slot);
      return false;
    }
  }
  refill.newest = std::max(refill.newest, reply.index);
  refill.due_ns = store_.now_ns() + kRefillAnswerNs;
  if (refill.blocks.size() == blocks_of_page(refill.page)) refill.phase = Refill::Phase::kFetched;
  return true;
}

// The next tick asks the next peer.
void PageRefills::refused(Refill& refill, const SyncReplyBody& reply) {
  ++refill.tag;
  refill.due_ns = 0;
  const uint16_t failed = static_cast<Code>(reply.code) == Code::kCorrupt ? UINT16_MAX : 0;
  for (uint32_t slot = 0; slot < blocks_of_page(refill.page); ++slot) {
    repair_.unreadable().peer_answered(place_in(refill.page, slot), refill.source, wire::kNumberMax,
                                       failed, static_cast<uint16_t>(~failed));
  }
}

// The page's sectors count as unreadable. Health then names them and the stores that they wait for,
// and the rule for a lost sector decides when the wait ends (R11, R24).
void PageRefills::nobody_supplied(Refill& refill, Copyset& copyset) {
  refill.phase = Refill::Phase::kPausing;
  refill.due_ns = store_.now_ns() + refill.pause_ns;
  refill.pause_ns = std::min(2 * refill.pause_ns, kRefillPauseNsMax);
  for (uint32_t slot = 0; slot < blocks_of_page(refill.page); ++slot) {
    const BlockPlace place = place_in(refill.page, slot);
    repair_.unreadable().failed_here(place, 0, true);
    if (repair_.unreadable().known(place) == 0) break;  // the table is full
    for (uint32_t sector = 1; sector < kSectorsPerBlock; ++sector)
      repair_.unreadable().failed_here(place, sector, true);
  }
  if (!copyset.is_led_here()) return;
  const raft::Group& raft = copyset.raft();
  // A sole replica need not wait, and so keeps the writes that are still in its log.
  const bool is_alone = raft.config().count == 1 && raft.config_index() <= raft.commit();
  if (is_alone || repair_.unreadable().lost(place_in(refill.page, 0)) != 0 ||
      CURVE_MUTANT("r25_page_is_given_up_early"))
    give_up(refill);
}

// A peer that has the page can serve it while this replica cannot.
void PageRefills::hand_over(Refill& refill, Copyset& copyset) {
  const uint64_t now = store_.now_ns();
  if (refill.source.is_none() || !copyset.is_led_here() || now < refill.hand_over_ns) return;
  if (copyset.raft().transfer_to(refill.source, now) == Code::kOk)
    refill.hand_over_ns = now + kRefillHandOverNs;
}

// Only the leader does this, and the followers copy its page. Writes then heal the sectors.
void PageRefills::give_up(Refill& refill) {
  log_page(base::LogLevel::kError, "page_not_refilled", refill.page);
  const base::Buffer zeros = store_.pool.take(kBlockBytes);
  std::memset(zeros.data(), 0, kBlockBytes);
  for (uint32_t slot = 0; slot < blocks_of_page(refill.page); ++slot) {
    Block& block = refill.blocks[slot];
    block.content = zeros;
    block.write.mask = block.write.damaged = UINT16_MAX;
    block.write.crc.fill(~base::crc32c_zero_sector());
  }
  refill.source = {};
  refill.phase = Refill::Phase::kFetched;
  refill.due_ns = store_.now_ns() + kRefillAnswerNs;
}

// ---- writing

// Like a voter's backfill, this takes no block that a write needs (R8).
void PageRefills::write_blocks(Refill& refill) {
  if (store_.chunks.checkpoint_running()) return;
  if (refill.phase == Refill::Phase::kFetched && !store_.chunks.begin_refill(refill.page)) return;
  refill.phase = Refill::Phase::kWriting;
  for (auto& [slot, block] : refill.blocks) {
    if (block.is_submitted || block.write.mask == 0) continue;
    if (!space_.local.backfill_may_grow(true) || !store_.chunks.reserve(1, 0, true)) {
      if (store_.chunks.usage().blocks_pending_free != 0) space_.local.want_flush();
      return;
    }
    chunkstore::WriteOp& write = block.write;
    write.copyset = refill.page.copyset;
    write.chunk = refill.page.chunk;
    write.block = place_in(refill.page, slot).block;
    write.from = block.content.bytes();
    write.refills = block.is_submitted = true;
    write.owner = &refill;
    write.done = [](io::Op* op) {
      Refill& ended = *static_cast<Refill*>(op->owner);
      --ended.writes;
      if (op->result < 0) ended.owner->store_.service.fail(Code::kIo);
    };
    ++refill.writes;
    store_.chunks.unreserve(1, 0);  // the write takes its block within the call
    store_.chunks.write(&write);
  }
  refill.phase = Refill::Phase::kWritten;
}

// The page comes back between two flush cycles, because a cycle plans with what the map has.
void PageRefills::finish(Refill& refill, Copyset& copyset) {
  if (copyset.applied < refill.newest && !CURVE_MUTANT("r25_refill_ahead_of_the_log")) return;
  if (!flusher_.idle()) {
    if (std::exchange(awaits_cycle_, true)) return;
    return flusher_.after_cycle([this](Code code) {
      awaits_cycle_ = false;
      if (code == Code::kOk) tick();
    });
  }
  if (!space_.reservations.reserve_lost_page(copyset, refill.page)) return;
  std::array<uint16_t, chunkstore::kBlocksPerPage> holes{};
  for (const auto& [slot, block] : refill.blocks) holes[slot] = block.holes;
  store_.chunks.end_refill(refill.page, holes, refill.oldest);
  end(refill);
  ++copyset.layer_moves;  // a read that has waited for the page looks through the layers again
  if (!refill.source.is_none()) log_page(base::LogLevel::kWarning, "page_refilled", refill.page);
  for (const auto& [slot, block] : refill.blocks) {
    const auto [id, chunk, number] = place_in(refill.page, slot);
    if (block.write.damaged != 0)
      repair_.want({.copyset = id, .chunk = chunk, .block = number, .mask = block.write.damaged});
  }
  is_unsaved_ = true;
}

}  // namespace curve::copyset
