#include "native/copyset/backfill/source.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "native/base/bytes.h"
#include "native/base/crc32c.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/sectors/lookup.h"
#include "native/wire/codec.h"

namespace curve::copyset {

namespace {

constexpr uint32_t kPagesPerReply = 1024;
constexpr uint64_t kGoesOnNs = 10'000'000'000;

// A backfill leaves blocks of different indexes, and a corrupt log may leave blocks of none (R10).
bool is_at_its_index(const Copyset& copyset) {
  if (!copyset.group) return false;
  const raft::Group& raft = copyset.raft();
  return !raft.syncing() && !raft.damaged() && !raft.silent() &&
         copyset.applied >= copyset.backfilled_through;
}

// Moves the sectors of `mask` to the start of the read's buffer, and returns their number.
uint32_t pack(SectorRead& read, uint16_t mask) {
  uint32_t packed = 0;
  each_run(mask, [&](uint32_t first, uint32_t count) {
    if (first != packed) std::memmove(read.slot(packed), read.slot(first), count * kSectorBytes);
    packed += count;
    return true;
  });
  return packed;
}

bool is_in_lost_page(const Store& store, const SyncRequestBody& body) {
  return store.chunks.is_lost({body.copyset, {body.volume, body.chunk}, page_of(body.block)});
}

// If a sole voter's only peer is the target, each would wait for the other for ever (R24).
bool may_be_refilled_first(const Copyset& copyset) {
  const raft::Config& config = copyset.raft().config();
  return config.count != 2 || raft::voters_in(config) != 1 ||
         CURVE_MUTANT("liveness_lost_page_stops_the_return");
}

// The target stores these sectors as unreadable, like those of a page that is given up.
void fill_as_lost(SectorRead& read, uint16_t mask) {
  for (; mask != 0; mask &= mask - 1) {
    const auto slot = static_cast<uint32_t>(std::countr_zero(mask));
    std::memset(read.slot(slot), 0, kSectorBytes);
    read.crcs[slot] = ~base::crc32c_zero_sector();
  }
}

}  // namespace

BackfillSource::BackfillSource(const Store& store, const Copysets& copysets, SectorReader& reader,
                               Repair& repair, BackgroundBudget& budget)
    : store_(store),
      copysets_(copysets),
      reader_(reader),
      repair_(repair),
      budget_(budget),
      journal_(store) {
  bind_timer<&BackfillSource::list_some>(timer_, this);
  pace_timer_.fire = [](io::Timer*) {};
}

BackfillSource::~BackfillSource() {
  store_.loop.disarm(&timer_);
  if (pace_timer_.armed()) store_.loop.disarm(&pace_timer_);
}

void BackfillSource::refuse(wire::Connection* connection, SyncKind kind, CopysetId copyset,
                            Code code, uint64_t tag, uint8_t flags) {
  if (!connection) return;
  SyncReplyBody reply;
  reply.flags = flags;
  reply.kind = static_cast<uint8_t>(kind);
  reply.code = static_cast<uint16_t>(code);
  reply.copyset = copyset;
  connection->send(wire::FrameType::kSyncReply, tag, wire::body_bytes(reply));
}

bool BackfillSource::has_list(CopysetId copyset, const StoreId& peer) const {
  const auto pass = passes_.find({copyset, peer});
  return pass != passes_.end() && pass->second.listed;
}

void BackfillSource::on_request(const StoreId& peer, wire::Connection* connection,
                                wire::Frame& frame) {
  base::Reader reader(frame.body);
  const auto body = reader.get<SyncRequestBody>();
  const auto kind = static_cast<SyncKind>(body.kind);
  if (!reader.done() || kind < SyncKind::kBegin || kind > SyncKind::kBlock ||
      body.block >= kBlocksPerChunk || body.sectors == 0 ||
      body.sectors > static_cast<uint8_t>(SyncSectors::kChanged))
    return store_.replica.malformed(connection, "sync request");
  Copyset* copyset = copysets_.find_replica(body.copyset);
  if (kind == SyncKind::kBlock && body.for_lost_page) {
    const Code code = copyset ? may_refill(*copyset, body) : Code::kNoCopyset;
    if (code == Code::kOk) return block(peer, *copyset, body, frame.tag);
    return refuse(connection, kind, body.copyset, code, frame.tag, SyncReplyBody::kForLostPage);
  }
  if (!copyset) return refuse(connection, kind, body.copyset, Code::kNoCopyset, frame.tag);
  const auto pass = passes_.find({body.copyset, peer});
  const bool listed = has_list(body.copyset, peer);
  switch (kind) {
    case SyncKind::kBegin:
      if (body.cursor == 0) {
        std::erase_if(listings_, [&](const Listing& each) {
          return each.copyset == body.copyset && each.peer == peer;
        });
        Listing& listing = listings_.emplace_back();
        listing.copyset = body.copyset;
        listing.peer = peer;
        listing.asked = body;
        listing.tag = frame.tag;
        return store_.loop.arm(&timer_, store_.now_ns());
      }
      if (!listed) return refuse(connection, kind, body.copyset, Code::kBusy, frame.tag);
      return send_head(connection, body.copyset, pass->second, body.cursor, frame.tag);
    case SyncKind::kPages:
      // An empty list would mean that there are no pages, so without a list the request is refused
      // (R10).
      if (!listed && !CURVE_MUTANT("r10_no_list_is_empty"))
        return refuse(connection, kind, body.copyset, Code::kBusy, frame.tag);
      return pages(peer, connection, *copyset, body, frame.tag);
    case SyncKind::kBlock:
      if (is_in_lost_page(store_, body) && may_be_refilled_first(*copyset))
        return refuse(connection, kind, body.copyset, Code::kBusy, frame.tag);
      return block(peer, *copyset, body, frame.tag);
  }
}

// kCorrupt: this replica has nothing of the page either. kBusy: it may have something later (R25).
Code BackfillSource::may_refill(const Copyset& copyset, const SyncRequestBody& body) const {
  const chunkstore::PageId page{copyset.id, {body.volume, body.chunk}, page_of(body.block)};
  if (store_.chunks.is_lost(page) || (copyset.raft().syncing() && !store_.chunks.has_page(page)))
    return Code::kCorrupt;
  const bool is_behind = copyset.applied < body.applied && !CURVE_MUTANT("r25_refill_from_laggard");
  return store_.service.serving() && is_at_its_index(copyset) && !is_behind &&
                 copyset.raft().term() == body.commit && !copyset.is_dropped(body.volume)
             ? Code::kOk
             : Code::kBusy;
}

void BackfillSource::list_some() {
  for (uint32_t left = store_.options.background_step_max; left > 0 && !listings_.empty();) {
    if (list(listings_.front(), left)) listings_.pop_front();
  }
  if (!listings_.empty()) store_.loop.arm(&timer_, store_.now_ns());
}

// Lists up to `left` more pages. Returns true when the target has its answer.
bool BackfillSource::list(Listing& listing, uint32_t& left) {
  const auto refused = [&](Code code) {
    refuse(store_.replica.peer_connection(listing.peer), SyncKind::kBegin, listing.copyset, code,
           listing.tag);
    return true;
  };
  Copyset* copyset = copysets_.find_replica(listing.copyset);
  if (!copyset) return refused(Code::kNoCopyset);
  if (!listing.begun) {
    if (const Code code = begin_listing(listing, *copyset); code != Code::kOk) return refused(code);
    --left;
  }
  const auto pass = passes_.find({listing.copyset, listing.peer});
  if (pass == passes_.end()) return refused(Code::kBusy);
  while (listing.overlay_next) {
    if (left == 0) return false;
    left -= std::min(left, 1 + list_overlay(listing, *copyset, pass->second));
  }
  if (listing.collecting) {
    const Index since = listing.asked.applied;
    if (!journal_.collect(copyset->id, since, listing.cursor, left, pass->second.changed))
      return false;
    listing.collecting = false;
    if (copyset->changes_known_since <= since) listing.known_since = since;
  }
  for (; left > 0; --left) {
    if (!list_next(listing, *copyset, pass->second)) return true;
  }
  return false;
}

// The whole answer is as of S, the index that is applied now. A change during the listing is in the
// log behind S, so it does not matter whether the list has it.
Code BackfillSource::begin_listing(Listing& listing, Copyset& copyset) {
  const raft::Group& raft = copyset.raft();
  const SyncRequestBody& asked = listing.asked;
  const bool leads = copyset.group->is_leader() &&
                     (!CURVE_MUTANT("r10_fill_needs_lease") || raft.lease_valid(store_.now_ns()));
  // A replica is never backfilled with less than it has applied, or with a configuration that comes
  // after S (R10).
  const bool older = copyset.applied < asked.commit && !CURVE_MUTANT("r10_fill_with_less");
  if (!leads) return Code::kNotLeader;
  if (older || raft.committed_config_index() > copyset.applied) return Code::kBusy;
  listing.begun = true;
  if (!goes_on(copyset.id)) paces_[copyset].lift();  // left from an earlier backfill
  Pass& pass = passes_[{copyset.id, listing.peer}];
  pass.asked(store_.now_ns());
  listing.before = std::exchange(pass, {});
  listing.before.pages = {};
  listing.before.changed = {};
  listing.follows = listing.before.start != 0 && asked.applied >= listing.before.start;
  // A later pass does not depend on the journal, which may forget changes during a long one.
  if (listing.follows && !CURVE_MUTANT("r10_passes_do_not_shrink")) {
    listing.known_since = listing.before.start;
    pass.changed = std::move(listing.before.moved);
  }
  listing.collecting =
      !listing.follows && asked.applied != 0 && copyset.changes_known_since <= asked.applied;
  listing.at = before_first_page(copyset.id);
  listing.overlay_next = copyset.overlay.chunk_after({});
  pass.since = asked.applied;
  pass.start = copyset.applied;
  pass.term = raft.term_at(copyset.applied);
  pass.begun_ns = pass.busy_ns = store_.now_ns();
  base::Writer writer(pass.head);
  writer.put(uint64_t{0});  // how much it is, see list_next()
  const auto config = raft::encode_config(raft.committed_config());
  writer.put(raft.committed_config_index());
  writer.put(static_cast<uint32_t>(config.size()));
  writer.raw(config);
  if (!CURVE_MUTANT("r12_sync_without_fences"))
    copyset.fences.encode(writer);
  else
    writer.put(uint32_t{0});
  copyset.layers.encode(writer);
  return Code::kOk;
}

// Takes in one chunk of the overlay, and returns its number of blocks. A change that is flushed
// before its chunk's turn reaches the pass through flushing().
uint32_t BackfillSource::list_overlay(Listing& listing, const Copyset& copyset, Pass& pass) {
  const ChunkKey chunk = *listing.overlay_next;
  listing.overlay_next = copyset.overlay.chunk_after(chunk);
  if (copyset.is_dropped(chunk.volume)) return 0;
  uint32_t blocks = 0;
  for (uint32_t block = 0; block < kBlocksPerChunk; ++block) {
    if (!copyset.overlay.has_block(chunk, block)) continue;
    const uint8_t number = page_of(block);
    SyncPage& page = listing.newer[{copyset.id, chunk, number}];
    page.volume = chunk.volume;
    page.chunk = chunk.chunk;
    page.page = number;
    page.blocks |= uint64_t{1} << (block % chunkstore::kBlocksPerPage);
    pass.changed.add(chunk, block, copyset.overlay.changed_since(chunk, block, pass.since));
    ++blocks;
  }
  return blocks;
}

// False: that was the last one, and the target has its answer.
bool BackfillSource::list_next(Listing& listing, Copyset& copyset, Pass& pass) {
  const auto stored = store_.chunks.next_page(copyset.id, listing.at);
  const auto newer = listing.newer.begin();
  if (newer != listing.newer.end() && (!stored || newer->first < *stored)) {
    listing.at = newer->first;
    add_page(listing, newer->second, pass);
    listing.newer.erase(newer);
    return true;
  }
  if (stored) {
    listing.at = *stored;
    SyncPage page;
    if (newer != listing.newer.end() && newer->first == *stored) {
      page = newer->second;
      listing.newer.erase(newer);
    }
    // The next flush cycle drops the pages of a dropped layer here. A target that is backfilled
    // past the deletion would keep them for ever.
    if (copyset.is_dropped(stored->chunk.volume)) return true;
    page.volume = stored->chunk.volume;
    page.chunk = stored->chunk.chunk;
    page.page = stored->page;
    // An empty page is listed like an absent one, without an index, because its index says nothing
    // about what the target holds there (R10).
    const uint64_t mapped = store_.chunks.covered_in_page(*stored);
    if (mapped != 0 || CURVE_MUTANT("r10_empty_page_has_an_index"))
      page.index = store_.chunks.page_index(*stored);
    page.blocks |= mapped;
    add_page(listing, page, pass);
    return true;
  }
  pass.listed = true;
  pass.bytes = listing.sectors * kSectorBytes;
  std::memcpy(pass.head.data(), &pass.bytes, sizeof pass.bytes);
  if (listing.follows) keep_ahead(copyset, listing.before, pass.bytes);
  send_head(store_.replica.peer_connection(listing.peer), copyset.id, pass, 0, listing.tag);
  return false;
}

// If the leader knows every change behind an index that the target has, a page counts as unchanged
// since that index, except for the blocks in `recent` (R10).
void BackfillSource::add_page(Listing& listing, SyncPage page, Pass& pass) {
  if (listing.known_since != 0) page.index = std::min(page.index, listing.known_since);
  int changed_sectors = 0;
  if (const ChangedSectors::Masks* masks = pass.changed.of_page(listing.at)) {
    for (uint32_t block = 0; block < masks->size(); ++block) {
      page.recent |= uint64_t{(*masks)[block] != 0} << block;
      changed_sectors += std::popcount((*masks)[block]);
    }
  }
  pass.pages.push_back(page);
  const bool whole = page.index == 0 || page.index > listing.asked.applied;
  const int blocks = std::popcount(whole ? page.blocks | page.recent : page.recent);
  listing.sectors += whole ? static_cast<uint64_t>(blocks) * kSectorsPerBlock
                           : static_cast<uint64_t>(changed_sectors);
}

// A backfill must end whatever the clients do (R10). If about as much changed during the last pass
// as it fetched, writes are throttled to half of the rate at which blocks were fetched.
void BackfillSource::keep_ahead(Copyset& copyset, const Pass& before, uint64_t bytes) {
  const uint64_t now = store_.now_ns();
  const uint64_t longest = store_.wal.capacity_bytes() / kLastPassShare;
  if (before.bytes <= longest) return;  // too short to measure the rate
  if (bytes <= before.bytes / 4 * 3 || now <= before.begun_ns) return;
  if (CURVE_MUTANT("r10_writers_are_not_slowed")) return;
  const double seconds = static_cast<double>(now - before.begun_ns) / 1e9;
  const double filled = static_cast<double>(before.bytes) / kBlockBytes;
  paces_[copyset].limit(static_cast<uint64_t>(filled / seconds / 2), now);
  base::log(base::LogLevel::kWarning, "writes_slowed_for_sync",
            {{"copyset", copyset.id},
             {"blocks_per_second", paces_[copyset].blocks_per_second()},
             {"filled_bytes", before.bytes},
             {"changed_bytes", bytes}});
}

// Fences of very many volumes do not fit a frame's body, and may not fit a payload: the target asks
// for the rest. All of it is as of S.
void BackfillSource::send_head(wire::Connection* connection, CopysetId copyset, Pass& pass,
                               uint32_t from, uint64_t tag) {
  if (!connection) return;
  if (from >= pass.head.size())
    return refuse(connection, SyncKind::kBegin, copyset, Code::kBusy, tag);
  SyncReplyBody reply;
  reply.kind = static_cast<uint8_t>(SyncKind::kBegin);
  reply.copyset = copyset;
  reply.index = pass.start;
  reply.term = pass.term;
  reply.count = static_cast<uint32_t>(pass.head.size());
  const size_t bytes = std::min<size_t>(reply.count - from, wire::kPayloadBytesMax);
  base::Buffer payload = store_.pool.take((bytes + kSectorBytes - 1) / kSectorBytes * kSectorBytes);
  std::memset(payload.data(), 0, payload.size());
  std::memcpy(payload.data(), pass.head.data() + from, bytes);
  if (from + bytes == reply.count) pass.head = {};
  connection->send(wire::FrameType::kSyncReply, tag, wire::body_bytes(reply), {}, payload, 0,
                   static_cast<uint32_t>(payload.size()));
}

void BackfillSource::pages(const StoreId& peer, wire::Connection* connection, Copyset& copyset,
                           const SyncRequestBody& body, uint64_t tag) {
  std::vector<SyncPage>& list = passes_[{copyset.id, peer}].pages;
  const uint32_t from = std::min<uint32_t>(body.cursor, static_cast<uint32_t>(list.size()));
  const uint32_t count =
      std::min<uint32_t>(kPagesPerReply, static_cast<uint32_t>(list.size()) - from);
  for (uint32_t i = from; i < from + count; ++i) {
    // What was in the overlay when the list was made may be in the store now; what came since is
    // behind S.
    SyncPage& page = list[i];
    const chunkstore::PageId id{
        copyset.id, {page.volume, page.chunk}, static_cast<uint8_t>(page.page)};
    page.blocks |= store_.chunks.covered_in_page(id);
  }
  SyncReplyBody reply;
  reply.kind = static_cast<uint8_t>(SyncKind::kPages);
  reply.copyset = copyset.id;
  reply.count = count;
  reply.index = copyset.applied;  // what is not in it may be gone since S, but not behind this
  connection->send(
      wire::FrameType::kSyncReply, tag, wire::body_bytes(reply),
      {reinterpret_cast<const std::byte*>(list.data() + from), count * sizeof(SyncPage)});
}

void BackfillSource::block(const StoreId& peer, Copyset& copyset, const SyncRequestBody& body,
                           uint64_t tag) {
  budget_.note_served();
  BlockRead& block = reads_.emplace_back();
  block.for_lost_page = body.for_lost_page;
  if (const auto pass = passes_.find({copyset.id, peer});
      pass != passes_.end() && !block.for_lost_page) {
    pass->second.asked(store_.now_ns());
    const uint16_t changed = pass->second.changed.of_block({body.volume, body.chunk}, body.block);
    if (body.sectors == static_cast<uint8_t>(SyncSectors::kChanged) && changed != 0)
      block.sectors = changed;
  }
  block.source = this;
  block.peer = peer;
  block.tag = tag;
  block.block = static_cast<uint16_t>(body.block);
  SectorRead& read = block.read;
  read.copyset = &copyset;
  read.chunk = {body.volume, body.chunk};
  read.repairer = &repair_;
  read.background = true;
  read.owner = &block;
  read.done = [](SectorRead* ended) {
    auto* owner = static_cast<BlockRead*>(ended->owner);
    owner->source->send_block(*owner);
  };
  const uint32_t first = body.block * kSectorsPerBlock;
  if (!copyset.is_dropped(body.volume)) {
    const bool is_lost = is_in_lost_page(store_, body);
    const chunkstore::Coverage has = is_lost ? copyset.overlay.cover(read.chunk, body.block, {})
                                             : coverage_of(store_, copyset, read.chunk, body.block);
    if (is_lost) {
      const auto at_most = copyset.overlay.cover(read.chunk, body.block, {.data = UINT16_MAX});
      block.lost = at_most.data & ~has.data & block.sectors;
    }
    block.written = has.data & block.sectors;
    if (!CURVE_MUTANT("r15_backfill_without_holes")) block.holes = has.holes & block.sectors;
  }
  reader_.begin(read, kSectorsPerBlock);
  each_run(block.written, [&](uint32_t sector, uint32_t count) {
    reader_.add(read, first + sector, count, sector);
    return true;
  });
  if (reader_.submit(read)) send_block(block);
}

// Returns the sectors that do not have their expected checksum, and puts that into the reply.
// Empty: one of the checksums has left the memory since it was read.
std::optional<uint16_t> BackfillSource::unreadable(BlockRead& block) const {
  SectorRead& read = block.read;
  uint16_t mask = 0;
  for (uint32_t i = 0; i < kSectorsPerBlock; ++i) {
    if (!(block.written >> i & 1)) continue;
    const SectorState now =
        sector_state(store_, *read.copyset, read.chunk, block.block * kSectorsPerBlock + i);
    if (!now.crc) return std::nullopt;
    if (!now.written || base::crc32c({read.slot(i), kSectorBytes}) == now.crc) continue;
    read.crcs[i] = *now.crc;
    mask |= static_cast<uint16_t>(1u << i);
  }
  return mask;
}

uint8_t BackfillSource::flags_of(const BlockRead& block) const {
  const bool packed = is_packed(store_, *block.read.copyset, block.read.chunk, block.block) &&
                      !CURVE_MUTANT("r8_backfill_does_not_pack");
  return SyncReplyBody::kPackedPayload | (packed ? SyncReplyBody::kPackedBlock : 0) |
         (block.for_lost_page ? SyncReplyBody::kForLostPage : 0) |
         (budget_.clients_are_slowed() ? SyncReplyBody::kClientsSlowed : 0);
}

void BackfillSource::send_block(BlockRead& block) {
  SectorRead& read = block.read;
  wire::Connection* connection = store_.replica.peer_connection(block.peer);
  if (connection && !store_.service.stopping()) {
    SyncReplyBody reply;
    reply.kind = static_cast<uint8_t>(SyncKind::kBlock);
    if (block.for_lost_page && !is_at_its_index(*read.copyset)) read.code = Code::kNoCopyset;
    if (!block.for_lost_page && !has_list(read.copyset->id, block.peer) &&
        !CURVE_MUTANT("r10_blocks_without_a_list")) {
      // This may not be the replica that made the list, and it may hold less (R10).
      read.code = Code::kBusy;
    } else if (read.code == Code::kBusy && !CURVE_MUTANT("liveness_bad_sector_stops_filling")) {
      const std::optional<uint16_t> bad = unreadable(block);  // no peer had them in time
      reply.term = bad.value_or(0);
      if (bad) read.code = Code::kOk;
    }
    reply.code = static_cast<uint16_t>(read.code);
    reply.copyset = read.copyset->id;
    reply.volume = read.chunk.volume;
    reply.chunk = read.chunk.chunk;
    reply.block = block.block;
    fill_as_lost(read, block.lost);
    reply.term |= block.lost;
    reply.written = block.written | block.lost;
    reply.index = read.copyset->applied;  // no sector is newer than this
    reply.flags = flags_of(block);
    reply.count = block.sectors | uint32_t{block.holes} << 16;
    const uint32_t sectors = pack(read, reply.written);
    connection->send(wire::FrameType::kSyncReply, block.tag, wire::body_bytes(reply),
                     std::as_bytes(std::span(read.crcs)), read.buffer, 0, sectors * kSectorBytes);
  }
  reads_.remove_if([&](const BlockRead& each) { return &each == &block; });
  store_.service.request_ended();
}

// The throttle holds only while a backfill makes progress, since one can wait for space for days.
bool BackfillSource::admits_write(const Copyset& copyset) {
  const uint64_t now = store_.now_ns();
  const uint64_t wait_ns = paces_[copyset].wait_ns(now);
  if (wait_ns == 0) return true;
  if (store_.service.stopping() || !copyset.raft().fills_somebody() || !goes_on(copyset.id)) {
    paces_[copyset].lift();
    return true;
  }
  if (!pace_timer_.armed() || pace_timer_.deadline_ns > now + wait_ns)
    store_.loop.arm(&pace_timer_, now + wait_ns);
  return false;
}

// A write pays for the sectors that it adds to the next pass.
void BackfillSource::proposed(const Copyset& copyset, const RangeCommand& range,
                              uint64_t payload_bytes) {
  WritePace& pace = paces_[copyset];
  if (!pace.limited()) return;
  uint32_t added = 0;
  for (uint32_t block = range.first_block(); block <= range.last_block(); ++block)
    added += added_to_next_pass(copyset, range, block);
  pace.take(added, payload_bytes);
}

void BackfillSource::flushing(Copyset& copyset, std::span<const Overlay::FrozenBlock> blocks) {
  journal_.record(copyset, blocks);
  auto at = passes_.lower_bound({copyset.id, StoreId{}});
  if (at == passes_.end() || at->first.first != copyset.id) return;
  const std::vector<raft::Progress> followers = copyset.raft().progress();
  while (at != passes_.end() && at->first.first == copyset.id) {
    const bool goes_on = std::any_of(
        followers.begin(), followers.end(),
        [&](const raft::Progress& each) { return each.store == at->first.second && each.syncing; });
    if (!goes_on) {
      at = passes_.erase(at);
      continue;
    }
    for (const Overlay::FrozenBlock& block : blocks) {
      if (CURVE_MUTANT("r10_passes_forget_changes")) break;
      Pass& pass = at->second;
      const auto since = [&](Index index) {
        return copyset.overlay.changed_since(block.chunk, block.block, index);
      };
      pass.moved.add(block.chunk, block.block, since(pass.start));
      if (!pass.listed) pass.changed.add(block.chunk, block.block, since(pass.since));
    }
    ++at;
  }
}

// The most sectors that the command adds in this block to the next pass of any target.
uint32_t BackfillSource::added_to_next_pass(const Copyset& copyset, const RangeCommand& range,
                                            uint32_t block) const {
  const ChunkKey chunk = range.chunk_key();
  uint32_t most = 0;
  for (auto at = passes_.lower_bound({copyset.id, StoreId{}});
       at != passes_.end() && at->first.first == copyset.id; ++at) {
    const Pass& pass = at->second;
    const uint32_t known =
        pass.moved.of_block(chunk, block) | copyset.overlay.changed_since(chunk, block, pass.start);
    const auto added = static_cast<uint32_t>(std::popcount(range.mask_in(block) & ~known));
    most = std::max(most, added);
  }
  return most;
}

void BackfillSource::peer_closed(const StoreId& peer) {
  std::erase_if(passes_, [&](const auto& item) { return item.first.second == peer; });
  std::erase_if(listings_, [&](const Listing& each) { return each.peer == peer; });
}

bool BackfillSource::goes_on(CopysetId copyset) const {
  const uint64_t now = store_.now_ns();
  for (auto it = passes_.lower_bound({copyset, StoreId{}});
       it != passes_.end() && it->first.first == copyset; ++it) {
    if (now < it->second.busy_ns + kGoesOnNs) return true;
  }
  return false;
}

void BackfillSource::forget_targets(CopysetId copyset) {
  std::erase_if(passes_, [&](const auto& item) { return item.first.first == copyset; });
}

void BackfillSource::forget(CopysetId copyset) {
  forget_targets(copyset);
  journal_.forget(copyset);
  std::erase_if(listings_, [&](const Listing& each) { return each.copyset == copyset; });
}

}  // namespace curve::copyset
