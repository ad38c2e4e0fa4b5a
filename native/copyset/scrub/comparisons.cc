#include "native/copyset/scrub/comparisons.h"

#include <algorithm>
#include <cstring>
#include <functional>

#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/sectors/lookup.h"
#include "native/wire/codec.h"

namespace curve::copyset {

namespace {

constexpr uint64_t kDigestNs = 5'000'000'000, kVerifyNs = 60'000'000'000;
constexpr uint64_t kExpireNs = 100'000'000;
constexpr uint64_t kAwayNs = 5'000'000'000;  // a peer that went lately is about to be back
constexpr uint64_t kLatelyNs = 10'000'000'000;
constexpr size_t kComparedMax = 64;
constexpr size_t kReadersMax = 64;  // what sixteen checks of volumes read at once

}  // namespace

// Reads a chunk from the device, block by block, for a digest that asks for it.
struct Comparisons::Reader {
  Comparisons* owner = nullptr;
  CopysetId copyset = 0;
  ChunkKey chunk;
  StoreId asker;
  bool asked_again = false;  // in vain, then: another one reads the chunk for the asker
  ChunkDigestBody body;
  Digests digests{};
  uint32_t block = 0;
  base::Buffer buffer;
  chunkstore::ReadOp op;
};

// The entry that makes every replica answer.
struct Comparisons::Asked : Proposal {
  Comparisons* owner = nullptr;
  uint64_t id = 0;
};

Comparisons::Comparisons(const Store& store, const Copysets& copysets, WaitQueue& queue,
                         Restorer& restorer, ScrubStatus& status, std::function<void()> on_tick)
    : store_(store),
      copysets_(copysets),
      queue_(queue),
      restorer_(restorer),
      reconciler_(store, copysets, restorer,
                  [this](Copyset& copyset, const ChunkKey& chunk) {
                    compare(copyset, chunk, Comparison::Cause::kFollowUp);
                  }),
      status_(status),
      on_tick_(std::move(on_tick)) {
  bind_timer<&Comparisons::expire>(expire_timer_, this);
}

Comparisons::~Comparisons() {
  if (expire_timer_.armed()) store_.loop.disarm(&expire_timer_);
}

// The ids must differ from those before a restart, whose entries may be replayed.
void Comparisons::start() { next_id_ = store_.loop.random_u64(); }

void Comparisons::stop() {
  stopped_ = true;
  reconciler_.stop();
  if (expire_timer_.armed()) store_.loop.disarm(&expire_timer_);
  while (!comparisons_.empty()) end(comparisons_.begin()->first, Code::kShuttingDown);
}

bool Comparisons::is_expected(const StoreId& member) const {
  if (member == store_.id || store_.replica.peer_connection(member)) return true;
  const auto closed = closed_ns_.find(member);
  return closed != closed_ns_.end() && store_.now_ns() < closed->second + kAwayNs;
}

void Comparisons::compare(Copyset& copyset, const ChunkKey& chunk, Comparison::Cause cause,
                          const std::shared_ptr<const void>& check,
                          std::function<void(Comparison&, Code)> done,
                          std::span<const StoreId> excused) {
  auto made = std::make_unique<Comparison>();
  Comparison& comparison = *made;
  const bool verify = check != nullptr;
  comparison.cause = cause;
  comparison.check = check;
  comparison.id = ++next_id_;
  comparison.copyset = copyset.id;
  comparison.chunk = chunk;
  comparison.deadline_ns = store_.now_ns() + (verify ? kVerifyNs : kDigestNs);
  comparison.done = std::move(done);
  const raft::Config& config = copyset.raft().config();
  for (uint8_t i = 0; i < config.count; ++i) {
    const StoreId& member = config.members[i].store;
    if (config.members[i].role != raft::MemberRole::kVoter) continue;
    comparison.members.push_back(member);
    if (is_expected(member) && std::ranges::find(excused, member) == excused.end())
      comparison.awaited.push_back(member);
  }
  comparisons_.emplace(comparison.id, std::move(made));
  DigestCommand command;
  command.verify = command.counts_empty = verify;
  command.chunk = chunk.chunk;
  command.volume = chunk.volume;
  command.id = comparison.id;
  command.asker = store_.id;
  auto owned = std::make_unique<Asked>();
  Asked* asked = owned.get();
  asked_.emplace(asked, std::move(owned));
  asked->owner = this;
  asked->id = comparison.id;
  asked->finished = [](Proposal* proposal, Code code) {
    auto* asked = static_cast<Asked*>(proposal);
    const auto mine = asked->owner->asked_.extract(asked);
    asked->owner->proposed(asked->id, code);
  };
  look_soon();
  queue_.propose_control(copyset, wire::body_bytes(command), asked);
}

void Comparisons::proposed(uint64_t id, Code code) {
  if (code != Code::kOk) end(id, code);
}

// Every replica, when it applies the entry: what it holds at this index, by its checksums.
void Comparisons::digest_wanted(Copyset& copyset, const DigestCommand& command, Index index) {
  if (stopped_) return;
  const bool mine = command.asker == store_.id;
  if (mine ? !comparisons_.contains(command.id) : !store_.replica.peer_connection(command.asker))
    return;  // nobody waits for it (any more): a replay, for example
  const ChunkKey chunk{command.volume, command.chunk};
  ChunkDigestBody body;
  body.copyset = copyset.id;
  body.volume = command.volume;
  body.chunk = command.chunk;
  body.id = command.id;
  body.index = index;
  // Backfilled blocks may be newer than this index (R10).
  const bool several =
      index <= copyset.backfilled_through && !CURVE_MUTANT("r10_compare_before_replayed");
  // A replica that was away applies many such entries at once. A leader that still waits asks
  // again.
  if (several || (command.verify && readers_.size() + digests_.size() >= kReadersMax)) {
    body.damaged_blocks = kNotNow;
    return send(command.asker, body, {});
  }
  auto owned = std::make_unique<ChunkDigest>(store_, copyset, chunk);
  ChunkDigest* digest = owned.get();
  // A check asks for many empty chunks while it waits for one that is read.
  if (command.verify && digest->is_empty())
    return send(command.asker, body, {},
                command.counts_empty ? empty_chunks(store_, copyset, chunk) : 0);
  digests_.emplace(digest, std::move(owned));
  digest->compute([this, digest, command, body](const std::optional<Digests>& digests) {
    const auto mine = digests_.extract(digest);
    if (!stopped_) digest_computed(command, body, digests);
  });
}

void Comparisons::digest_computed(const DigestCommand& command, ChunkDigestBody body,
                                  const std::optional<Digests>& digests) {
  if (!digests) {
    body.damaged_blocks = kNotNow;
    return send(command.asker, body, {});
  }
  remember(command.asker, body.copyset, {command.volume, command.chunk});
  command.verify ? read_chunk(command.asker, body, *digests) : send(command.asker, body, *digests);
}

// The leader may hand over to this store because of the answer; see became_leader().
void Comparisons::remember(const StoreId& asker, CopysetId copyset, const ChunkKey& chunk) {
  if (asker == store_.id) return;
  std::erase_if(compared_, [&](const Compared& each) {
    return each.copyset == copyset && each.chunk == chunk;
  });
  compared_.push_back({copyset, chunk, store_.now_ns()});
  if (compared_.size() > kComparedMax) compared_.pop_front();
}

void Comparisons::read_chunk(const StoreId& asker, const ChunkDigestBody& body,
                             const Digests& digests) {
  const ChunkKey chunk{body.volume, body.chunk};
  for (const auto& [other, _] : readers_)
    other->asked_again |=
        other->asker == asker && other->copyset == body.copyset && other->chunk == chunk;
  auto made = std::make_unique<Reader>();
  Reader* reader = made.get();
  reader->owner = this;
  reader->copyset = body.copyset;
  reader->chunk = chunk;
  reader->asker = asker;
  reader->body = body;
  reader->digests = digests;
  reader->buffer = store_.pool.take(kBlockBytes);
  reader->op.background = true;
  reader->op.owner = reader;
  reader->op.done = [](io::Op* op) {
    auto* reader = static_cast<Reader*>(op->owner);
    Comparisons& owner = *reader->owner;
    if (op->result < 0 && !owner.stopped_ &&
        owner.restorer_.repair_block(reader->copyset, reader->chunk, reader->op.block))
      ++reader->body.damaged_blocks;
    owner.reader_next(reader);
  };
  readers_.emplace(reader, std::move(made));
  reader_next(reader);
}

void Comparisons::reader_next(Reader* reader) {
  const bool mine = reader->asker == store_.id;
  const bool awaited =
      !stopped_ && !reader->asked_again && (!mine || comparisons_.contains(reader->body.id));
  for (; reader->block < kBlocksPerChunk && awaited; ++reader->block) {
    const auto block = static_cast<uint16_t>(reader->block);
    if (!store_.chunks.is_mapped(reader->copyset, reader->chunk, block)) continue;
    ++reader->block;
    reader->op.copyset = reader->copyset;
    reader->op.chunk = reader->chunk;
    reader->op.block = block;
    reader->op.first_sector = 0;
    reader->op.sectors = kSectorsPerBlock;
    reader->op.into = reader->buffer.span().first(kBlockBytes);
    return store_.chunks.read(&reader->op);
  }
  if (awaited) {
    remember(reader->asker, reader->copyset, reader->chunk);  // it took a while
    send(reader->asker, reader->body, reader->digests);
  }
  readers_.erase(reader);
}

void Comparisons::send(const StoreId& asker, const ChunkDigestBody& body, const Digests& digests,
                       uint32_t empty) {
  if (asker == store_.id) return accept(asker, body, digests, empty);
  wire::Connection* connection = store_.replica.peer_connection(asker);
  if (!connection) return;
  std::vector<std::byte> rest;
  base::Writer writer(rest);
  writer.put(digests);
  if (empty != 0) writer.put(empty);
  connection->send(wire::FrameType::kChunkDigest, 0, wire::body_bytes(body), rest);
}

void Comparisons::on_digest(wire::Connection* connection, wire::Frame& frame) {
  base::Reader reader(frame.body);
  const auto body = reader.get<ChunkDigestBody>();
  const auto bytes = reader.raw(sizeof(Digests));
  const uint32_t empty = reader.left() != 0 ? reader.get<uint32_t>() : 0;
  if (!reader.done()) return store_.replica.malformed(connection, "chunk digest");
  if (stopped_) return;
  Digests digests;
  std::memcpy(digests.data(), bytes.data(), sizeof digests);
  accept(connection->peer_id(), body, digests, empty);
}

void Comparisons::accept(const StoreId& store, const ChunkDigestBody& body, const Digests& digests,
                         uint32_t empty) {
  auto it = comparisons_.find(body.id);
  if (it == comparisons_.end()) return;
  Comparison& comparison = *it->second;
  const bool awaited = std::ranges::find(comparison.awaited, store) != comparison.awaited.end();
  if (!awaited || body.copyset != comparison.copyset || body.chunk != comparison.chunk.chunk)
    return;
  if (body.damaged_blocks == kNotNow) {
    comparison.refuser = store;
    return end(body.id, Code::kBusy);
  }
  comparison.answers[store] = {body.damaged_blocks, digests, empty};
  if (has_all(comparison)) end(body.id, Code::kOk);
}

bool Comparisons::has_all(const Comparison& comparison) {
  return std::all_of(comparison.awaited.begin(), comparison.awaited.end(),
                     [&](const StoreId& each) { return comparison.answers.contains(each); });
}

// The peer may have restarted and forgotten Copyset::backfilled_through, so its later answers must
// not be compared with the earlier ones of the others.
void Comparisons::peer_closed(const StoreId& peer) {
  closed_ns_[peer] = store_.now_ns();
  std::vector<uint64_t> lost;
  for (const auto& [id, comparison] : comparisons_) {
    const auto& awaited = comparison->awaited;
    if (std::find(awaited.begin(), awaited.end(), peer) != awaited.end() &&
        !comparison->answers.contains(peer)) {
      comparison->refuser = peer;
      lost.push_back(id);
    }
  }
  for (uint64_t id : lost) end(id, Code::kBusy);
}

void Comparisons::look_soon() {
  if (!expire_timer_.armed()) store_.loop.arm(&expire_timer_, store_.now_ns() + kExpireNs);
}

void Comparisons::expire() {
  std::vector<uint64_t> complete;
  for (const auto& [id, comparison] : comparisons_) {
    std::erase_if(comparison->awaited, [&](const StoreId& each) { return !is_expected(each); });
    if (store_.now_ns() >= comparison->deadline_ns || has_all(*comparison)) complete.push_back(id);
  }
  for (uint64_t id : complete) end(id, Code::kOk);
  on_tick_();
  for (const Compared& each : std::exchange(again_, {})) {
    if (Copyset* copyset = copysets_.find_led(each.copyset))
      compare(*copyset, each.chunk, Comparison::Cause::kNewLeader);
  }
  if (!comparisons_.empty() && !stopped_)
    store_.loop.arm(&expire_timer_, store_.now_ns() + kExpireNs);
}

Digests Comparisons::most(const Comparison& comparison, const StoreId& self) {
  Digests out{};
  const auto own = comparison.answers.find(self);
  for (uint32_t block = 0; block < kBlocksPerChunk; ++block) {
    std::map<uint32_t, uint32_t> votes;
    for (const auto& [store, answer] : comparison.answers) ++votes[answer.digests[block]];
    uint32_t best = 0;
    if (own != comparison.answers.end()) {
      out[block] = own->second.digests[block];
      best = votes[out[block]];
    }
    for (const auto& [value, count] : votes)
      if (count > best) out[block] = value, best = count;
  }
  return out;
}

void Comparisons::end(uint64_t id, Code code) {
  auto it = comparisons_.find(id);
  if (it == comparisons_.end()) return;
  std::unique_ptr<Comparison> comparison = std::move(it->second);
  comparisons_.erase(it);
  if (code == Code::kOk && !reconciler_.is_repetition(*comparison)) {
    ++status_.chunks_compared;
    const Digests wanted = most(*comparison, store_.id);
    bool differs = false;
    for (const auto& [store, answer] : comparison->answers) {
      uint64_t blocks = 0;
      for (uint32_t block = 0; block < kBlocksPerChunk; ++block)
        blocks += answer.digests[block] != wanted[block];
      if (blocks == 0) continue;
      differs = true;
      base::log(base::LogLevel::kError, "replicas_differ",
                {{"copyset", comparison->copyset},
                 {"volume", comparison->chunk.volume},
                 {"chunk", uint64_t{comparison->chunk.chunk}},
                 {"store", store.text()},
                 {"blocks", blocks}});
    }
    if (differs) ++status_.chunks_differ;
  }
  reconciler_.compared(*comparison, code);
  if (comparison->done) comparison->done(*comparison, code);
}

// The comparisons are repeated from a timer, because this call comes from inside Raft.
void Comparisons::became_leader(const Copyset& copyset) {
  reconciler_.became_leader();
  const uint64_t now = store_.now_ns();
  std::erase_if(compared_, [&](const Compared& each) {
    if (each.copyset != copyset.id) return false;
    if (now < each.at_ns + kLatelyNs) again_.push_back(each);
    return true;
  });
  if (!again_.empty() && !stopped_) store_.loop.arm(&expire_timer_, now);
}

}  // namespace curve::copyset
