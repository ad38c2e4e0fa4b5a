// The leader's side of chunk sync (sync.h): what the copyset has, and its blocks as applied now.
// One loop thread.
#include <algorithm>
#include <bit>
#include <cstring>

#include "native/base/bytes.h"
#include "native/base/crc32c.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/repair.h"
#include "native/copyset/sync.h"
#include "native/wire/codec.h"

namespace curve::copyset {

namespace {

constexpr uint32_t kPagesPerReply = 1024;
constexpr uint64_t kGoesOnNs = 10'000'000'000;

}  // namespace

SyncSource::SyncSource(StoreServer::State& server) : server_(server) {
  timer_.owner = this;
  timer_.fire = [](io::Timer* timer) { static_cast<SyncSource*>(timer->owner)->list_some(); };
}

SyncSource::~SyncSource() { server_.loop.disarm(&timer_); }

void SyncSource::refuse(wire::Connection* connection, SyncKind kind, CopysetId copyset, Code code,
                        uint64_t tag) {
  if (!connection) return;
  SyncReplyBody reply;
  reply.kind = static_cast<uint8_t>(kind);
  reply.code = static_cast<uint16_t>(code);
  reply.copyset = copyset;
  connection->send(wire::FrameType::kSyncReply, tag, wire::body_bytes(reply));
}

bool SyncSource::has_list(CopysetId copyset, const StoreId& peer) const {
  const auto filling = fillings_.find({copyset, peer});
  return filling != fillings_.end() && filling->second.listed;
}

void SyncSource::request(const StoreId& peer, wire::Connection* connection, wire::Frame& frame) {
  base::Reader reader(frame.body);
  const auto body = reader.get<SyncRequestBody>();
  const auto kind = static_cast<SyncKind>(body.kind);
  if (!reader.done() || kind < SyncKind::kBegin || kind > SyncKind::kBlock ||
      body.block >= kBlocksPerChunk)
    return server_.replica->malformed(connection, "sync request");
  auto it = server_.copysets.find(body.copyset);
  if (it == server_.copysets.end() || !it->second->group)
    return refuse(connection, kind, body.copyset, Code::kNoCopyset, frame.tag);
  const auto filling = fillings_.find({body.copyset, peer});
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
        return server_.loop.arm(&timer_, server_.loop.now_ns());
      }
      if (!listed) return refuse(connection, kind, body.copyset, Code::kBusy, frame.tag);
      return send_head(connection, body.copyset, filling->second, body.cursor, frame.tag);
    case SyncKind::kPages:
      // R10: none that is listed is none that there is, so without a list there is no answer.
      if (!listed && !CURVE_MUTANT("r10_no_list_is_empty"))
        return refuse(connection, kind, body.copyset, Code::kBusy, frame.tag);
      return pages(peer, connection, *it->second, body, frame.tag);
    case SyncKind::kBlock:
      return block(peer, *it->second, body, frame.tag);
  }
}

void SyncSource::list_some() {
  for (uint32_t left = server_.options.background_step_max; left > 0 && !listings_.empty();) {
    if (list(listings_.front(), left)) listings_.pop_front();
  }
  if (!listings_.empty()) server_.loop.arm(&timer_, server_.loop.now_ns());
}

// What the copyset has, in order, and how much of it the target will ask for. True: it has its
// answer.
bool SyncSource::list(Listing& listing, uint32_t& left) {
  const auto refused = [&](Code code) {
    refuse(server_.replica->peer_connection(listing.peer), SyncKind::kBegin, listing.copyset, code,
           listing.tag);
    return true;
  };
  const auto copyset = server_.copysets.find(listing.copyset);
  if (copyset == server_.copysets.end() || !copyset->second->group)
    return refused(Code::kNoCopyset);
  if (!listing.begun) {
    if (const Code code = begin_listing(listing, *copyset->second); code != Code::kOk)
      return refused(code);
    left -= std::min<uint32_t>(left, 1 + static_cast<uint32_t>(listing.newer.size()));
  }
  const auto filling = fillings_.find({listing.copyset, listing.peer});
  if (filling == fillings_.end()) return refused(Code::kBusy);
  for (; left > 0; --left) {
    if (!list_next(listing, *copyset->second, filling->second)) return true;
  }
  return false;
}

// All of the answer is as of S: the index that is applied now. What changes while the list is made
// is in the log behind S, and in the list or not.
Code SyncSource::begin_listing(Listing& listing, Copyset& copyset) {
  const raft::Group& raft = copyset.group->raft();
  const SyncRequestBody& asked = listing.asked;
  const bool leads = copyset.group->is_leader() && (!CURVE_MUTANT("r10_fill_needs_lease") ||
                                                    raft.lease_valid(server_.loop.now_ns()));
  // R10: a replica is never filled with less than it has applied, nor with a configuration that
  // comes after S.
  const bool older = copyset.applied < asked.commit && !CURVE_MUTANT("r10_fill_with_less");
  if (!leads) return Code::kNotLeader;
  if (older || raft.committed_config_index() > copyset.applied) return Code::kBusy;
  listing.begun = true;
  if (!goes_on(copyset.id)) copyset.pace.lift();  // it was of an earlier filling
  Filling& filling = fillings_[{copyset.id, listing.peer}];
  filling.asked(server_.loop.now_ns());  // what it waited for its turn is not how slow it is
  listing.before = std::exchange(filling, {});
  listing.before.pages = {};
  listing.follows = listing.before.start != 0 && asked.applied >= listing.before.start &&
                    !CURVE_MUTANT("r10_passes_do_not_shrink");
  listing.at = {copyset.id, {0, 0}, 255};
  SyncPage* has = nullptr;  // of the last block: mostly also of the next
  copyset.overlay.visit_blocks([&](const ChunkKey& chunk, uint32_t block) {
    if (copyset.fences.deleted(chunk.volume)) return;
    const uint8_t page = static_cast<uint8_t>(block / chunkstore::kBlocksPerPage);
    if (!has || has->volume != chunk.volume || has->chunk != chunk.chunk || has->page != page) {
      has = &listing.newer[{copyset.id, chunk, page}];
      has->volume = chunk.volume;
      has->chunk = chunk.chunk;
      has->page = page;
    }
    const uint64_t bit = uint64_t{1} << (block % chunkstore::kBlocksPerPage);
    has->blocks |= bit;
    if (asked.applied == 0 || copyset.overlay.changed_since(chunk, block, asked.applied))
      has->recent |= bit;
  });
  filling.start = copyset.applied;
  filling.term = raft.term_at(copyset.applied);
  filling.begun_ns = filling.busy_ns = server_.loop.now_ns();
  base::Writer writer(filling.head);
  writer.put(uint64_t{0});  // how much it is, see list_next()
  const auto config = raft::encode_config(raft.committed_config());
  writer.put(raft.committed_config_index());
  writer.put(static_cast<uint32_t>(config.size()));
  writer.raw(config);
  if (!CURVE_MUTANT("r12_sync_without_fences"))
    copyset.fences.encode(writer, asked.ranges != 0);
  else
    writer.put(uint32_t{0});
  return Code::kOk;
}

// False: that was the last one, and the target has its answer.
bool SyncSource::list_next(Listing& listing, Copyset& copyset, Filling& filling) {
  const auto stored = server_.store->next_page(copyset.id, listing.at);
  const auto newer = listing.newer.begin();
  if (newer != listing.newer.end() && (!stored || newer->first < *stored)) {
    listing.at = newer->first;
    add_page(listing, newer->second, filling);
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
    // A deleted volume's pages are dropped by the next background step; whoever is filled at an
    // index behind the deletion would keep them.
    if (copyset.fences.deleted(stored->chunk.volume)) return true;
    page.volume = stored->chunk.volume;
    page.chunk = stored->chunk.chunk;
    page.page = stored->page;
    // R10: an empty page says no more than none. A filling passes it by, whatever was written
    // there and discarded since.
    const uint64_t mapped = server_.store->mapped_in_page(*stored);
    if (mapped != 0 || CURVE_MUTANT("r10_empty_page_has_an_index"))
      page.index = server_.store->page_index(*stored);
    page.blocks |= mapped;
    add_page(listing, page, filling);
    return true;
  }
  filling.listed = true;
  filling.bytes = listing.blocks * kBlockBytes;
  std::memcpy(filling.head.data(), &filling.bytes, sizeof filling.bytes);
  if (listing.follows) keep_ahead(copyset, listing.before, filling.bytes);
  send_head(server_.replica->peer_connection(listing.peer), copyset.id, filling, 0, listing.tag);
  return false;
}

// R10: for whoever holds everything through the S of the list before, a page is as it was at that S
// but for the blocks that moved to the store since, which `recent` names with those of the overlay.
void SyncSource::add_page(Listing& listing, SyncPage page, Filling& filling) {
  if (listing.follows && page.index > listing.before.start) {
    page.index = listing.before.start;
    const auto moved = listing.before.moved.find(listing.at);
    if (moved != listing.before.moved.end()) page.recent |= moved->second;
  }
  filling.pages.push_back(page);
  const bool whole = page.index == 0 || page.index > listing.asked.applied;
  listing.blocks +=
      static_cast<uint64_t>(std::popcount(whole ? page.blocks | page.recent : page.recent));
}

// R10: a filling ends, whatever its copyset's clients do. During the pass `before` there changed
// about as much as was filled, so that the next one would be no shorter: from now on writes touch
// at most half of the blocks that can be filled in the same time.
void SyncSource::keep_ahead(Copyset& copyset, const Filling& before, uint64_t bytes) {
  const uint64_t now = server_.loop.now_ns();
  const uint64_t longest = server_.wal->capacity_bytes() / kLastPassShare;
  if (before.bytes <= longest) return;  // it was the last one of a filling: no measure of its pace
  if (bytes <= before.bytes / 4 * 3 || now <= before.begun_ns) return;
  if (CURVE_MUTANT("r10_writers_are_not_slowed")) return;
  const double seconds = static_cast<double>(now - before.begun_ns) / 1e9;
  const double filled = static_cast<double>(before.bytes) / kBlockBytes;
  copyset.pace.limit(static_cast<uint64_t>(filled / seconds / 2), now);
  base::log(base::LogLevel::kWarning, "writes_slowed_for_sync",
            {{"copyset", copyset.id},
             {"blocks_per_second", copyset.pace.blocks_per_second()},
             {"filled_bytes", before.bytes},
             {"changed_bytes", bytes}});
}

// Fences of very many volumes do not fit a frame's body, and may not fit a payload: the target asks
// for the rest. All of it is as of S.
void SyncSource::send_head(wire::Connection* connection, CopysetId copyset, Filling& filling,
                           uint32_t from, uint64_t tag) {
  if (!connection) return;
  if (from >= filling.head.size())
    return refuse(connection, SyncKind::kBegin, copyset, Code::kBusy, tag);
  SyncReplyBody reply;
  reply.kind = static_cast<uint8_t>(SyncKind::kBegin);
  reply.copyset = copyset;
  reply.index = filling.start;
  reply.term = filling.term;
  reply.count = static_cast<uint32_t>(filling.head.size());
  const size_t bytes = std::min<size_t>(reply.count - from, wire::kPayloadBytesMax);
  base::Buffer payload =
      server_.pool.take((bytes + kSectorBytes - 1) / kSectorBytes * kSectorBytes);
  std::memset(payload.data(), 0, payload.size());
  std::memcpy(payload.data(), filling.head.data() + from, bytes);
  if (from + bytes == reply.count) filling.head = {};
  connection->send(wire::FrameType::kSyncReply, tag, wire::body_bytes(reply), {}, payload, 0,
                   static_cast<uint32_t>(payload.size()));
}

void SyncSource::pages(const StoreId& peer, wire::Connection* connection, Copyset& copyset,
                       const SyncRequestBody& body, uint64_t tag) {
  std::vector<SyncPage>& list = fillings_[{copyset.id, peer}].pages;
  const uint32_t from = std::min<uint32_t>(body.cursor, static_cast<uint32_t>(list.size()));
  const uint32_t count =
      std::min<uint32_t>(kPagesPerReply, static_cast<uint32_t>(list.size()) - from);
  for (uint32_t i = from; i < from + count; ++i) {
    // What was in the overlay when the list was made may be in the store now; what came since is
    // behind S.
    SyncPage& page = list[i];
    const chunkstore::PageId id{
        copyset.id, {page.volume, page.chunk}, static_cast<uint8_t>(page.page)};
    page.blocks |= server_.store->mapped_in_page(id);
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

void SyncSource::block(const StoreId& peer, Copyset& copyset, const SyncRequestBody& body,
                       uint64_t tag) {
  if (const auto filling = fillings_.find({copyset.id, peer}); filling != fillings_.end())
    filling->second.asked(server_.loop.now_ns());
  Request* request = server_.take_request();
  request->type = wire::FrameType::kSyncRequest;
  request->tag = tag;
  request->copyset = &copyset;
  request->body = {};
  request->body.volume = body.volume;
  request->body.copyset = copyset.id;
  request->body.chunk = body.chunk;
  request->body.offset_bytes = body.block * kBlockBytes;
  request->body.bytes = kBlockBytes;
  request->peer = peer;
  request->buffer = server_.pool.take(kBlockBytes);
  request->crcs.resize(kSectorsPerBlock);
  request->pieces_left = 1;
  request->code = Code::kOk;
  request->written = 0;
  for (uint32_t i = 0; i < kSectorsPerBlock; ++i) {
    const uint32_t sector = body.block * kSectorsPerBlock + i;
    if (!copyset.fences.deleted(body.volume) &&
        server_.sector_written(copyset, {body.volume, body.chunk}, sector))
      request->written |= 1u << i;
  }
  server_.read_sectors(request, {body.volume, body.chunk}, body.block * kSectorsPerBlock,
                       kSectorsPerBlock, request->buffer.data());
  if (--request->pieces_left == 0) block_read(request);
}

// Sectors of a block that was read, and that are not what the map or the overlay promises.
uint16_t SyncSource::unreadable(Request& request) const {
  const ChunkKey chunk{request.body.volume, request.body.chunk};
  const auto first = static_cast<uint32_t>(request.body.offset_bytes / kSectorBytes);
  uint16_t mask = 0;
  for (uint32_t i = 0; i < kSectorsPerBlock; ++i) {
    if (!(request.written >> i & 1)) continue;
    const Repair::Expected now = server_.repair->expected(*request.copyset, chunk, first + i);
    const auto bytes = request.buffer.bytes().subspan(i * size_t{kSectorBytes}, kSectorBytes);
    if (!now.data || base::crc32c(bytes) == now.crc) continue;
    request.crcs[i] = now.crc;
    mask |= static_cast<uint16_t>(1u << i);
  }
  return mask;
}

void SyncSource::block_read(Request* request) {
  wire::Connection* connection = server_.replica->peer_connection(request->peer);
  if (connection && !server_.stopping) {
    SyncReplyBody reply;
    reply.kind = static_cast<uint8_t>(SyncKind::kBlock);
    if (!has_list(request->body.copyset, request->peer) &&
        !CURVE_MUTANT("r10_blocks_without_a_list")) {
      // R10: this may be another replica than the one that made the list, with less, or none.
      request->code = Code::kBusy;
    } else if (request->code == Code::kBusy && !CURVE_MUTANT("liveness_bad_sector_stops_filling")) {
      reply.term = unreadable(*request);  // no peer had them in time
      request->code = Code::kOk;
    }
    reply.code = static_cast<uint16_t>(request->code);
    reply.copyset = request->body.copyset;
    reply.volume = request->body.volume;
    reply.chunk = request->body.chunk;
    reply.block = static_cast<uint16_t>(request->body.offset_bytes / kBlockBytes);
    reply.written = request->written;
    reply.index = request->copyset->applied;  // nothing in it is of a later one
    reply.count = kSectorsPerBlock;
    connection->send(wire::FrameType::kSyncReply, request->tag, wire::body_bytes(reply),
                     std::as_bytes(std::span(request->crcs)), request->buffer, 0, kBlockBytes);
  }
  server_.release(request);
}

void SyncSource::moving(Copyset& copyset, std::span<const Overlay::FrozenBlock> blocks) {
  auto at = fillings_.lower_bound({copyset.id, StoreId{}});
  if (at == fillings_.end() || at->first.first != copyset.id) return;
  const std::vector<raft::Progress> followers = copyset.group->raft().progress();
  while (at != fillings_.end() && at->first.first == copyset.id) {
    const bool goes_on = std::any_of(
        followers.begin(), followers.end(),
        [&](const raft::Progress& each) { return each.store == at->first.second && each.syncing; });
    if (!goes_on) {
      at = fillings_.erase(at);
      continue;
    }
    for (const Overlay::FrozenBlock& block : blocks) {
      if (CURVE_MUTANT("r10_passes_forget_changes")) break;
      if (!copyset.overlay.changed_since(block.chunk, block.block, at->second.start)) continue;
      const auto page = static_cast<uint8_t>(block.block / chunkstore::kBlocksPerPage);
      at->second.moved[{copyset.id, block.chunk, page}] |=
          uint64_t{1} << (block.block % chunkstore::kBlocksPerPage);
    }
    ++at;
  }
}

bool SyncSource::is_filled_again(const Copyset& copyset, const ChunkKey& chunk,
                                 uint32_t block) const {
  const auto page = static_cast<uint8_t>(block / chunkstore::kBlocksPerPage);
  const uint64_t bit = uint64_t{1} << (block % chunkstore::kBlocksPerPage);
  auto at = fillings_.lower_bound({copyset.id, StoreId{}});
  bool again = false;
  for (; at != fillings_.end() && at->first.first == copyset.id; ++at) {
    const auto moved = at->second.moved.find({copyset.id, chunk, page});
    again = (moved != at->second.moved.end() && (moved->second & bit)) ||
            copyset.overlay.changed_since(chunk, block, at->second.start);
    if (!again) return false;
  }
  return again;
}

void SyncSource::peer_closed(const StoreId& peer) {
  std::erase_if(fillings_, [&](const auto& item) { return item.first.second == peer; });
  std::erase_if(listings_, [&](const Listing& each) { return each.peer == peer; });
}

bool SyncSource::goes_on(CopysetId copyset) const {
  const uint64_t now = server_.loop.now_ns();
  for (auto it = fillings_.lower_bound({copyset, StoreId{}});
       it != fillings_.end() && it->first.first == copyset; ++it) {
    if (now < it->second.busy_ns + kGoesOnNs) return true;
  }
  return false;
}

void SyncSource::forget_fillings(CopysetId copyset) {
  std::erase_if(fillings_, [&](const auto& item) { return item.first.first == copyset; });
}

void SyncSource::forget(CopysetId copyset) {
  forget_fillings(copyset);
  std::erase_if(listings_, [&](const Listing& each) { return each.copyset == copyset; });
}

}  // namespace curve::copyset
