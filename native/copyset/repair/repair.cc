#include "native/copyset/repair/repair.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "native/base/bytes.h"
#include "native/base/crc32c.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/copyset/sectors/lookup.h"
#include "native/raft/config.h"
#include "native/wire/codec.h"

namespace curve::copyset {

namespace {

constexpr uint64_t kTickNs = 20'000'000;
constexpr uint64_t kDueTickNs = 1'000'000'000;
constexpr uint64_t kAnswerNs = 300'000'000;  // then the next peer is asked
constexpr uint64_t kMergePatienceNs = 500'000'000;
constexpr uint64_t kAlonePatienceNs = UnreadableSectors::kLastingNs + 1'000'000'000;
constexpr uint32_t kBehindMax = 10;  // ticks that a peer may be behind before another is asked
constexpr uint32_t kLookRounds = 8;  // from one look at our own device to the next
constexpr uint32_t kRoundsMax = 10;  // over all peers, where nobody waits
constexpr uint32_t kWritesMax = 3;   // of one sector that stays bad

// With this deliberate bug, the content from a peer is trusted without a check.
bool trust_peer() { return CURVE_MUTANT("r11_repair_from_laggard"); }

template <class F>
void each_bit(uint16_t mask, F f) {
  for (uint32_t left = mask; left; left &= left - 1)
    f(static_cast<uint32_t>(std::countr_zero(left)));
}
uint16_t bit(uint32_t sector) { return static_cast<uint16_t>(1u << sector); }

}  // namespace

// The repair of one block. Each wanted sector is in exactly one of the masks `unknown`,
// `examining`, `bad` and `good`.
struct Repair::Job {
  uint64_t id = 0;
  CopysetId copyset = 0;
  ChunkKey chunk;
  uint16_t block = 0;
  uint16_t unknown = 0;     // to be looked at here
  uint16_t examining = 0;   // being looked at
  uint16_t bad = 0;         // cannot be read here; crc says what is expected
  uint16_t good = 0;        // content is in `content`, with this crc
  uint16_t to_write = 0;    // good, and to be written back
  uint16_t unverified = 0;  // was written back, or nobody had it, and is not yet read again
  std::array<uint32_t, kSectorsPerBlock> crc{};
  std::array<uint8_t, kSectorsPerBlock> writes{};
  chunkstore::ChecksumHold hold;  // for as long as the job lasts
  bool is_held = false;
  base::Buffer content;
  SectorRead read;  // of `examining`
  Index index = 0;  // R11: asked for; fixed while the same damage is asked for
  std::vector<StoreId> peers;
  StoreId asked;
  uint64_t asked_ns = 0, ask_after_ns = 0;
  uint32_t behind = 0, round = 0;
  std::vector<RepairWant> waiting;
  std::vector<uint64_t> deadlines;
  uint32_t writing = 0;
  chunkstore::RepairOp store_op;
  uint16_t store_mask = 0;
  struct Rewrite {
    Job* job;
    uint32_t sector;
    bool running = false;
    wal::RewriteOp op;
  };
  std::array<Rewrite, kSectorsPerBlock> rewrites;
  Repair* owner = nullptr;

  BlockPlace place() const { return {copyset, chunk, block}; }
  uint16_t known() const { return examining | bad | good; }
  // Sectors that are being written back from `content`: what is there must stay until that ends.
  uint16_t in_flight() const {
    if (CURVE_MUTANT("r11_repair_reads_into_its_write")) return 0;
    uint16_t mask = store_mask;
    for (uint32_t s = 0; s < kSectorsPerBlock; ++s)
      if (rewrites[s].running) mask |= bit(s);
    return mask;
  }
};

Repair::Repair(const Store& store, Copysets& copysets, SectorReader& reader)
    : store_(store), copysets_(copysets), reader_(reader), unreadable_(store, copysets) {
  bind_timer<&Repair::examine_due>(due_timer_, this);
  bind_timer<&Repair::tick>(timer_, this);
}

Repair::~Repair() {
  if (timer_.armed()) store_.loop.disarm(&timer_);
  if (due_timer_.armed()) store_.loop.disarm(&due_timer_);
}

void Repair::arm() {
  if (!timer_.armed() && !jobs_.empty()) store_.loop.arm(&timer_, store_.now_ns() + kTickNs);
  if (!due_timer_.armed() && !unreadable_.empty() && !stopped_)
    store_.loop.arm(&due_timer_, store_.now_ns() + kDueTickNs);
}

void Repair::examine_due() {
  for (const auto& [place, mask] : unreadable_.take_due())
    want({.copyset = place.copyset, .chunk = place.chunk, .block = place.block, .mask = mask});
  arm();
}

void Repair::want(RepairWant want) {
  if (stopped_) return want.done ? want.done(false) : void();
  if (!repairable(want.copyset, want.chunk.volume)) return want.done ? want.done(false) : void();
  Job* job = nullptr;
  for (auto& [id, each] : jobs_) {
    if (each->copyset == want.copyset && each->chunk == want.chunk && each->block == want.block)
      job = each.get();
  }
  if (!job) {
    auto made = std::make_unique<Job>();
    job = made.get();
    job->id = next_job_++;
    job->owner = this;
    job->copyset = want.copyset;
    job->chunk = want.chunk;
    job->block = want.block;
    job->content = store_.pool.take(kBlockBytes);
    jobs_.emplace(job->id, std::move(made));
    hold_checksums(*job);
  }
  job->unknown |= want.mask & ~job->known();
  if (want.done) {
    job->deadlines.push_back(store_.now_ns() + want.patience_ns);
    job->waiting.push_back(std::move(want));
  }
  after(*job);
}

void Repair::hold_checksums(Job& job) {
  job.hold.page = {job.copyset, job.chunk, page_of(job.block)};
  job.hold.owner = &job;
  job.hold.done = [](io::Op* op) {
    Job& held = *static_cast<Job*>(op->owner);
    held.is_held = true;
    held.owner->after(held);
  };
  job.is_held = store_.chunks.hold_checksums(&job.hold);
}

bool Repair::repairable(CopysetId copyset, VolumeId volume) const {
  const Copyset* found = copysets_.find_replica(copyset);
  return found != nullptr && !found->is_dropped(volume);
}

uint64_t Repair::flush_patience_ns(const Copyset& copyset) const {
  const bool alone = copyset.group && raft::voters_in(copyset.raft().config()) == 1;
  return alone ? kAlonePatienceNs : RepairWant{}.patience_ns;
}

// Runs at the end of every event. A job with nothing left to do ends first, because the callbacks
// of the wants may bring new work.
void Repair::after(Job& job) {
  if (!go_on(job)) jobs_.erase(job.id);
  tell();
}

void Repair::tell() {
  std::vector<std::pair<RepairWant, bool>> ended;
  ended.swap(ended_);
  for (auto& [want, ok] : ended) want.done(ok);
  arm();
}

void Repair::repair_piece(ReadPiece* piece) {
  SectorRead& read = *piece->read;
  piece->repairs_left = 1;
  const auto end = [this, piece](bool ok) {
    if (!ok) piece->read->code = Code::kBusy;
    if (--piece->repairs_left == 0) reader_.end_piece(piece);
  };
  // A merge holds up the writes to its chunk (R14). It gives a peer little time, and does not wait
  // at all if there is no peer. The client retries.
  const bool urgent = read.blocks_writes && !CURVE_MUTANT("liveness_merge_waits_for_repair");
  const bool waits = !urgent || (read.copyset->group && read.copyset->raft().config().count > 1);
  if (!waits) read.code = Code::kBusy;
  for (uint32_t i = 0; i < piece->sectors;) {
    const uint32_t sector = piece->sector + i, first = sector % kSectorsPerBlock;
    const uint32_t count = std::min(piece->sectors - i, kSectorsPerBlock - first);
    RepairWant wanted{
        .copyset = read.copyset->id,
        .chunk = CURVE_MUTANT("r15_repair_of_the_top_layer") ? read.chunk : piece->chunk,
        .block = static_cast<uint16_t>(sector / kSectorsPerBlock),
        .mask = static_cast<uint16_t>(((1u << count) - 1) << first)};
    if (urgent) wanted.patience_ns = kMergePatienceNs;
    const auto note_loss = [this, &read, mask = wanted.mask,
                            place = BlockPlace{wanted.copyset, wanted.chunk, wanted.block}] {
      read.lost |= (unreadable_.lost(place) & mask) != 0;
    };
    if (!waits) note_loss();
    if (waits) {
      ++piece->repairs_left;
      wanted.into = read.slot(piece->slot + i);
      wanted.crcs = &read.crcs[piece->slot + i];
      wanted.first = first;
      wanted.done = [end, note_loss](bool ok) {
        if (!ok) note_loss();
        end(ok);
      };
    }
    want(std::move(wanted));
    i += count;
  }
  end(true);
}

void Repair::stop() {
  stopped_ = true;
  if (due_timer_.armed()) store_.loop.disarm(&due_timer_);
  for (auto it = jobs_.begin(); it != jobs_.end();) {
    Job& job = *it->second;
    it = go_on(job) ? std::next(it) : jobs_.erase(it);
  }
  tell();
}

void Repair::tick() {
  for (auto it = jobs_.begin(); it != jobs_.end();) {
    Job& job = *it->second;
    expire(job);
    it = go_on(job) ? std::next(it) : jobs_.erase(it);
  }
  tell();
}

// Returns false when the job is done.
bool Repair::go_on(Job& job) {
  if (!job.is_held || take_steps(job)) return true;
  store_.chunks.release_checksums(&job.hold);
  return false;
}

// Takes every step that is possible now.
bool Repair::take_steps(Job& job) {
  if (!repairable(job.copyset, job.chunk.volume) || stopped_ || job.hold.result < 0) {
    job.unknown = job.bad = job.to_write = 0;
    for (RepairWant& want : job.waiting) ended_.emplace_back(std::move(want), false);
    job.waiting.clear();
    job.deadlines.clear();
    return job.examining != 0 || job.writing != 0;
  }
  // Nothing can be verified until the page is refilled (R25). deliver() asks again for the wants.
  if (store_.chunks.is_lost(job.hold.page)) {
    job.unknown = job.bad = job.to_write = 0;
    return job.examining || job.writing || !job.waiting.empty();
  }
  Copyset& copyset = *copysets_.find(job.copyset);
  deliver(job, copyset);
  if ((job.unknown & ~job.in_flight()) && !job.examining && examine(job, copyset))
    deliver(job, copyset);
  if (job.to_write) write_back(job, copyset);
  if (job.bad && !job.examining) ask(job, copyset);
  return job.examining || job.writing || job.unknown || job.bad || job.to_write ||
         !job.waiting.empty();
}

// Hands good sectors to the wants that wait, unless they have changed since they were read.
void Repair::deliver(Job& job, Copyset& copyset) {
  if (job.waiting.empty()) return;
  each_bit(job.good, [&](uint32_t s) {
    const SectorState now =
        sector_state(store_, copyset, job.chunk, job.block * kSectorsPerBlock + s);
    if (now.crc == job.crc[s] || trust_peer()) return;
    job.good &= ~bit(s);  // changed meanwhile
    job.to_write &= ~bit(s);
    job.unknown |= bit(s);
  });
  for (size_t i = 0; i < job.waiting.size();) {
    RepairWant& want = job.waiting[i];
    each_bit(want.mask & job.good, [&](uint32_t s) {
      if (want.into)
        std::memcpy(want.into + (s - want.first) * static_cast<size_t>(kSectorBytes),
                    job.content.data() + s * static_cast<size_t>(kSectorBytes), kSectorBytes);
      if (want.crcs) want.crcs[s - want.first] = job.crc[s];
      want.mask &= ~bit(s);
    });
    job.unknown |= want.mask & ~job.known();
    if (want.mask) {
      ++i;
      continue;
    }
    ended_.emplace_back(std::move(want), true);
    job.waiting.erase(job.waiting.begin() + static_cast<ptrdiff_t>(i));
    job.deadlines.erase(job.deadlines.begin() + static_cast<ptrdiff_t>(i));
  }
}

// Ends the wants whose time is over, and those that lack only `lost` sectors.
void Repair::expire(Job& job, uint16_t lost) {
  const uint64_t now = store_.now_ns();
  for (size_t i = 0; i < job.waiting.size();) {
    if (now < job.deadlines[i] && (job.waiting[i].mask & ~lost) != 0) {
      ++i;
      continue;
    }
    ended_.emplace_back(std::move(job.waiting[i]), false);
    job.waiting.erase(job.waiting.begin() + static_cast<ptrdiff_t>(i));
    job.deadlines.erase(job.deadlines.begin() + static_cast<ptrdiff_t>(i));
  }
}

bool Repair::read_each_sector(SectorRead& read, Copyset& copyset, const ChunkKey& chunk,
                              uint16_t block, uint16_t mask) {
  read.copyset = &copyset;
  read.chunk = chunk;
  reader_.begin(read, kSectorsPerBlock);
  std::memset(read.buffer.data(), 0, kBlockBytes);
  each_bit(mask, [&](uint32_t s) { reader_.add(read, block * kSectorsPerBlock + s, 1, s); });
  return reader_.submit(read);
}

// Reads the unknown sectors from this store. Returns true if that needed no I/O.
bool Repair::examine(Job& job, Copyset& copyset) {
  job.examining = static_cast<uint16_t>(job.unknown & ~job.in_flight());
  job.unknown &= ~job.examining;
  job.read.owner = &job;
  job.read.done = [](SectorRead* read) {
    Job& ended = *static_cast<Job*>(read->owner);
    ended.owner->examined(ended);
    ended.owner->after(ended);
  };
  ++open_reads_;
  if (!read_each_sector(job.read, copyset, job.chunk, job.block, job.examining)) return false;
  examined(job);
  return true;
}

void Repair::examined(Job& job) {
  const uint16_t mask = std::exchange(job.examining, 0);
  if (repairable(job.copyset, job.chunk.volume)) {
    each_bit(mask, [&](uint32_t s) {
      if (job.read.bad_slots >> s & 1) return found_corruption(job, *job.read.copyset, s);
      std::memcpy(job.content.data() + s * size_t{kSectorBytes}, job.read.slot(s), kSectorBytes);
      job.crc[s] = job.read.crcs[s];
      job.good |= bit(s);
      unreadable_.forget(job.place(), bit(s));
      if (job.unverified >> s & 1) ++store_.counters.repaired_sectors;
      job.unverified &= ~bit(s);
    });
  }
  job.read.buffer = {};
  --open_reads_;
  store_.service.request_ended();
}

void Repair::found_corruption(Job& job, Copyset& copyset, uint32_t s) {
  const uint32_t sector = job.block * kSectorsPerBlock + s;
  const SectorState now = sector_state(store_, copyset, job.chunk, sector);
  if (!now.written || !now.crc) {  // zeroed meanwhile, or its page is lost
    job.unknown |= bit(s);
    return;
  }
  const bool again = job.unverified >> s & 1;
  job.unverified &= ~bit(s);
  if (again && job.writes[s] >= kWritesMax) {
    unreadable_.note_untracked();
    return give_up(job, bit(s), "it cannot be read although it was written again");
  }
  job.index = copyset.applied;
  if (!job.bad && !again) {
    job.peers.clear();
    job.behind = job.round = 0;
    job.asked_ns = job.ask_after_ns = 0;
  }
  job.crc[s] = now.crc.value();
  job.bad |= bit(s);
  const bool is_news = unreadable_.failed_here(job.place(), s, !job.waiting.empty());
  if (again || !is_news) return;
  ++store_.counters.damaged_sectors;
  const OverlaySector in_log = copyset.overlay.find(job.chunk, sector);
  const bool in_wal = in_log.present && in_log.physical == 0;
  const chunkstore::Cell cell =
      in_log.present ? chunkstore::Cell{in_log.physical, s}
                     : store_.chunks.block_state(copyset.id, job.chunk, job.block).of(s);
  const uint64_t offset = in_wal
                              ? store_.wal.file_offset(wal_position(store_.wal, in_log.wal_sector))
                          : cell.block ? store_.chunks.offset_bytes(cell)
                                       : 0;
  base::log(base::LogLevel::kError, "sector_damaged",
            {{"store", store_.id.text()},
             {"copyset", copyset.id},
             {"volume", job.chunk.volume},
             {"chunk", uint64_t{job.chunk.chunk}},
             {"sector", uint64_t{sector}},
             {"file", std::string(in_wal ? "wal" : "data")},
             {"offset", offset}});
}

// Asks one peer at a time: the leader first, then the other members.
void Repair::ask(Job& job, Copyset& copyset) {
  const uint64_t now = store_.now_ns();
  if (job.asked_ns && now - job.asked_ns < kAnswerNs) return;
  if (job.asked_ns && !job.peers.empty()) job.peers.pop_back();  // it did not answer
  job.asked_ns = 0;
  if (now < job.ask_after_ns) return;
  if (job.peers.empty()) {
    // Even a lost sector is asked for once, because a disk may return it after all.
    if (job.round > 0) expire(job, unreadable_.lost(job.place()));
    const bool is_news = (job.bad & ~unreadable_.given_up(job.place())) != 0;
    if (++job.round > (is_news ? kRoundsMax : 1) && job.waiting.empty())
      return give_up(job, job.bad, "no other replica has it");
    raft::Group& raft = copyset.raft();
    for (uint8_t i = 0; i < raft.config().count; ++i) {
      const StoreId& member = raft.config().members[i].store;
      if (member != store_.id && member != raft.leader()) job.peers.push_back(member);
    }
    if (!raft.leader().is_none() && raft.leader() != store_.id) job.peers.push_back(raft.leader());
    if (job.round > 1) {
      job.ask_after_ns = now + std::min<uint64_t>(job.round, 10) * 2 * kTickNs;
      // The local device may yet return the sector (R4). It is tried only now and then, because a
      // failing device can take seconds to answer, and no peer is asked meanwhile.
      if (job.peers.empty() || job.round % kLookRounds == 2) {
        job.unverified |= job.bad;
        job.unknown |= std::exchange(job.bad, uint16_t{0});
      }
      return;
    }
  }
  while (!job.peers.empty()) {
    job.asked = job.peers.back();
    if (wire::Connection* connection = store_.replica.peer_connection(job.asked)) {
      RepairRequestBody body;
      body.copyset = job.copyset;
      body.volume = job.chunk.volume;
      body.index = job.index;
      body.chunk = job.chunk.chunk;
      body.block = job.block;
      body.mask = job.bad;
      job.asked_ns = now;
      const uint64_t tag = job.id << kSectorsPerBlock | job.bad;  // a refusal names no sectors
      return connection->send(wire::FrameType::kRepairRequest, tag, wire::body_bytes(body));
    }
    job.peers.pop_back();
  }
}

void Repair::on_reply(wire::Connection* connection, wire::Frame& frame) {
  base::Reader reader(frame.body);
  const auto body = reader.get<RepairReplyBody>();
  const auto code = static_cast<Code>(body.code);
  const bool whole = reader.left() == kSectorsPerBlock * 4 && frame.payload.size() == kBlockBytes;
  if (!reader.ok() || (code == Code::kOk && !whole))
    return store_.replica.malformed(connection, "repair reply");
  // A failing disk may take seconds, so the answer counts even if no job waits for it any more.
  if (code == Code::kOk || code == Code::kCorrupt) {
    const uint16_t read = code == Code::kOk ? body.mask : 0;
    unreadable_.peer_answered({body.copyset, {body.volume, body.chunk}, body.block},
                              connection->peer_id(), body.index,
                              static_cast<uint16_t>(frame.tag & ~read), read);
  }
  auto it = jobs_.find(frame.tag >> kSectorsPerBlock);
  if (stopped_ || it == jobs_.end()) return;
  Job& job = *it->second;
  Copyset* copyset = copysets_.find(job.copyset);
  if (job.asked != connection->peer_id() || !job.asked_ns || body.copyset != job.copyset ||
      body.volume != job.chunk.volume || body.chunk != job.chunk.chunk || body.block != job.block ||
      !copyset) {
    return;
  }
  job.asked_ns = 0;
  if (code == Code::kOk) take(job, *copyset, body, frame.payload.bytes());
  if (code == Code::kBusy && ++job.behind < kBehindMax) {
    job.ask_after_ns = store_.now_ns() + kTickNs;
  } else if (job.bad && !job.peers.empty()) {
    job.peers.pop_back();
    job.behind = 0;
  }
  after(job);
}

void Repair::take(Job& job, Copyset& copyset, const RepairReplyBody& body,
                  std::span<const std::byte> block) {
  if (body.index < job.index && !trust_peer()) return;  // R11
  each_bit(job.bad & body.mask, [&](uint32_t s) {
    const auto bytes = block.subspan(s * static_cast<size_t>(kSectorBytes), kSectorBytes);
    const uint32_t crc = base::crc32c(bytes);
    const SectorState now =
        sector_state(store_, copyset, job.chunk, job.block * kSectorsPerBlock + s);
    // R11: the sector changed meanwhile: the repair is dropped, and it is looked at again.
    if ((!now.written || now.crc != job.crc[s]) && !CURVE_MUTANT("r11_repair_over_newer_write")) {
      ++store_.counters.repairs_dropped;
      job.bad &= ~bit(s);
      job.unknown |= bit(s);
      return;
    }
    if (crc != job.crc[s]) {
      if (!trust_peer()) return;  // not what this replica should have: another peer is asked
      job.crc[s] = crc;
    }
    std::memcpy(job.content.data() + s * static_cast<size_t>(kSectorBytes), bytes.data(),
                kSectorBytes);
    job.bad &= ~bit(s);
    job.good |= bit(s);
    job.to_write |= bit(s);
    unreadable_.forget(job.place(), bit(s));
  });
}

// Writes each sector to the place from which it is read now: the WAL if the overlay has it, and its
// block otherwise.
void Repair::write_back(Job& job, Copyset& copyset) {
  uint16_t in_store = 0;
  each_bit(job.to_write, [&](uint32_t s) {
    const uint32_t sector = job.block * kSectorsPerBlock + s;
    const OverlaySector found = copyset.overlay.find(job.chunk, sector);
    if (!found.present) {
      in_store |= bit(s);
      return;
    }
    Job::Rewrite& rewrite = job.rewrites[s];
    if (rewrite.running) return;
    job.to_write &= ~bit(s);
    // Nothing may write to a block that the log holds (R4). It is repaired once the map has it.
    if (found.physical != 0) return;
    uint32_t ignored = 0;
    if (found.zero || found.crc != job.crc[s] ||
        store_.replica.pending_payload(wal_position(store_.wal, found.wal_sector), &ignored)) {
      return;  // changed meanwhile
    }
    rewrite.running = true;
    rewrite.job = &job;
    rewrite.sector = s;
    rewrite.op.owner = &rewrite;
    rewrite.op.position = wal_position(store_.wal, found.wal_sector);
    rewrite.op.from =
        job.content.bytes().subspan(s * static_cast<size_t>(kSectorBytes), kSectorBytes);
    rewrite.op.done = [](io::Op* op) {
      auto* rewrite = static_cast<Job::Rewrite*>(op->owner);
      rewrite->running = false;
      rewrite->job->owner->written(*rewrite->job, bit(rewrite->sector), op->result, "wal");
    };
    ++job.writing;
    store_.wal.rewrite(&rewrite.op);
  });
  if (!in_store || job.store_mask) return;
  job.to_write &= ~in_store;
  job.store_mask = in_store;
  chunkstore::RepairOp& op = job.store_op;
  op.owner = &job;
  op.copyset = job.copyset;
  op.chunk = job.chunk;
  op.block = job.block;
  op.mask = in_store;
  op.crc = job.crc;
  op.from = job.content.bytes();
  op.done = [](io::Op* each) {
    Job& job = *static_cast<Job*>(each->owner);
    const uint16_t asked = std::exchange(job.store_mask, 0);
    job.owner->written(job, each->result == 0 ? job.store_op.mask : asked, each->result, "data");
  };
  ++job.writing;
  store_.chunks.repair(&op);
}

void Repair::written(Job& job, uint16_t mask, int32_t result, const char* where) {
  --job.writing;
  if (result == -EAGAIN && !stopped_) {
    job.to_write |= mask & job.good;
    return arm();  // the next tick tries again
  }
  if (result < 0 && result != -ENODATA && result != -EAGAIN) {
    store_.service.fail(Code::kIo);
  } else if (result == 0 && mask) {
    base::log(base::LogLevel::kWarning, "sector_repaired",
              {{"store", store_.id.text()},
               {"copyset", job.copyset},
               {"volume", job.chunk.volume},
               {"chunk", uint64_t{job.chunk.chunk}},
               {"sector", uint64_t{job.block} * kSectorsPerBlock + std::countr_zero(mask)},
               {"sectors", uint64_t(std::popcount(mask))},
               {"file", std::string(where)},
               {"from", job.asked.text()}});
    each_bit(mask, [&](uint32_t s) { ++job.writes[s]; });
    job.unverified |= mask;
    job.good &= ~mask;
    job.unknown |= mask;
  }
  after(job);
}

void Repair::give_up(Job& job, uint16_t mask, const char* why) {
  job.bad &= ~mask;
  mask = unreadable_.give_up(job.place(), mask);
  if (mask == 0) return;
  store_.counters.repairs_failed += static_cast<uint64_t>(std::popcount(mask));
  base::log(base::LogLevel::kError, "sector_not_repaired",
            {{"store", store_.id.text()},
             {"copyset", job.copyset},
             {"volume", job.chunk.volume},
             {"chunk", uint64_t{job.chunk.chunk}},
             {"sector", uint64_t{job.block} * kSectorsPerBlock + std::countr_zero(mask)},
             {"sectors", uint64_t(std::popcount(mask))},
             {"why", std::string(why)}});
}

}  // namespace curve::copyset
