#include "native/sim/lost_sectors.h"

#include <algorithm>

#include "native/copyset/repair/unreadable.h"
#include "native/raft/config.h"
#include "native/sim/disk.h"

namespace curve::sim {

namespace {

constexpr uint64_t kLastingNs = copyset::UnreadableSectors::kLastingNs;
constexpr uint64_t kLossAnswerNs = 2 * kLastingNs;
constexpr uint64_t kLossLookNs = 100 * kMillisecond;

// A client with one request of one sector at a time.
class SectorClient final : public Process {
 public:
  SectorClient(io::Loop& loop, client::VolumeMap map, std::span<const std::byte> secret)
      : loop_(loop), client_(client::VolumeClient::open(loop, pool_, std::move(map), secret, {})) {
    request_.owner = mail_.owner = this;
    mail_.run = [](io::Mail* mail) {
      SectorClient& self = *static_cast<Start*>(mail)->owner;
      self.client_->submit(&self.request_);
    };
    request_.done = [](client::IoRequest* done) {
      static_cast<SectorClient*>(done->owner)->code = done->code;
    };
  }
  void take_map(client::VolumeMap map) { client_->update_map(std::move(map)); }
  void begin(client::IoType type, uint32_t sector, std::byte fill) {
    code.reset();
    content.fill(fill);
    request_.type = type;
    request_.offset_bytes = sector * uint64_t{kSectorBytes};
    request_.bytes = kSectorBytes;
    request_.iov = {&memory_, 1};
    loop_.post(&mail_);
  }

  std::optional<Code> code;
  std::array<std::byte, kSectorBytes> content{};

 private:
  struct Start : io::Mail {
    SectorClient* owner = nullptr;
  } mail_;
  io::Loop& loop_;
  base::BufferPool pool_{64u << 20, base::BufferPool::Resident::kOnUse};
  iovec memory_{content.data(), kSectorBytes};
  client::IoRequest request_;
  std::unique_ptr<client::VolumeClient> client_;
};

struct LossTrial {
  World& world;
  Verdict& verdict;
  StoreNodes& stores;
  Random random;
  VolumeId volume = 0;
  size_t index = 0;  // of the copyset of the volume's first block
  SectorClient* client = nullptr;
  std::function<client::VolumeMap()> map = {};

  static std::byte fill_of(uint32_t sector) { return static_cast<std::byte>(sector + 1); }
  const std::vector<size_t>& members() const { return stores.copysets()[index]; }

  bool answered(Code wanted, const std::string& what) {
    world.run_until([&] { return client->code || verdict.failed(); }, kLossAnswerNs);
    if (verdict.failed()) return false;
    if (!client->code) {
      verdict.fail("liveness", what + " has no answer");
    } else if (*client->code != wanted) {
      verdict.fail("R11 lost sector", what + " ends with " + std::string(code_name(*client->code)));
    }
    return !verdict.failed();
  }
  bool write(uint32_t sector) {
    client->begin(client::IoType::kWrite, sector, fill_of(sector));
    return answered(Code::kOk, "a write of a whole sector");
  }
  void begin_read(uint32_t sector) { client->begin(client::IoType::kRead, sector, std::byte{0}); }
  bool supplied(uint32_t sector, const std::string& what) {
    if (answered(Code::kOk, what) &&
        std::ranges::count(client->content, fill_of(sector)) != kSectorBytes)
      verdict.fail("R11 lost sector", what + " returns other content");
    return !verdict.failed();
  }

  // In the store's data file; 0: it is not there yet.
  uint64_t offset_of(size_t number, uint32_t sector) {
    uint64_t offset = 0;
    stores.running(number)->server().visit_sectors(
        stores.copyset_id(index), [&](const ChunkKey& chunk, uint32_t each, auto view) {
          if (chunk.volume == volume && each == sector) offset = view.data_offset_bytes;
        });
    return offset;
  }
  // False: a flipped bit might not stay, because some disk has not settled.
  bool corrupt(uint32_t sector, std::optional<size_t> spared) {
    return std::ranges::all_of(members(), [&](size_t number) {
      const uint64_t offset = offset_of(number, sector);
      return offset != 0 && (number == spared || stores.node(number).disk->flip_bit(
                                                     "/store/data", offset, offset + kSectorBytes));
    });
  }

  bool was_removed(size_t keeper) {
    return std::ranges::any_of(members(), [&](size_t number) {
      replica::ReplicaGroup* group = stores.replica(number, index);
      if (!group) return false;
      const raft::Member* member =
          raft::find_member(group->raft().config(), StoreNodes::store_id(keeper));
      // A demoted replica stays a member, and its copy counts (R28).
      const bool may_be_demoted =
          stores.running(number)->server().replica().host().breaks_ties(group->id());
      return !member || (member->role != raft::MemberRole::kVoter && !may_be_demoted);
    });
  }

  bool prepare() {
    if (!write(0) || !write(1) || !write(2)) return false;
    world.run_for(kSecond);
    for (const size_t number : members())
      stores.running(number)->call([](auto& server) { server.checkpoint_now([](Code) {}); });
    world.run_for(kSecond);
    return !verdict.failed();
  }

  bool waits_for_last_copy() {
    const size_t keeper = members()[random.below(members().size())];
    Node& node = stores.node(keeper);
    if (!corrupt(0, keeper)) return false;
    const uint64_t offset = offset_of(keeper, 0), kind = random.below(3);
    const uint64_t for_ns =
        kind == 0 ? random.below(kLastingNs) : kLastingNs + random.between(5, 10) * kSecond;
    if (kind == 0)
      node.disk->refuse_until(world.now_ns() + for_ns, "/store/data", offset,
                              offset + kSectorBytes);
    if (kind == 1) world.pause(node);
    if (kind == 2) world.crash(node, CrashKind::kKill);
    begin_read(0);
    // Runs that change members replace a store that is away, and its copy then no longer counts.
    for (uint64_t waited_ns = 0; waited_ns < for_ns && !client->code; waited_ns += kLossLookNs)
      world.run_for(std::min(kLossLookNs, for_ns - waited_ns));
    if (was_removed(keeper)) return false;
    if (kind == 1) world.resume(node);
    if (kind == 2) {
      world.restart(node);
      client->take_map(map());  // the store may listen elsewhere now
    }
    ++verdict.counts["last_copies_awaited"];
    return supplied(0, "the read of a sector that one replica has");
  }

  void fails_without_a_copy() {
    world.run_for(kSecond);
    if (verdict.failed() || !corrupt(1, std::nullopt)) return;
    ++verdict.counts["sectors_lost"];
    begin_read(1);
    if (!answered(Code::kCorrupt, "the read of a sector that no replica has")) return;
    begin_read(2);
    if (!supplied(2, "the read beside a lost sector") || !write(1)) return;
    begin_read(1);
    supplied(1, "the read of a lost sector that was overwritten");
  }
};

}  // namespace

void check_lost_sectors(World& world, Verdict& verdict, const ClusterShape& shape,
                        StoreNodes& stores, Director& director, Random random) {
  world.tell("run", "loses sectors");
  LossTrial trial{world, verdict, stores, random, director.new_id()};
  const auto copysets = static_cast<uint32_t>(shape.copysets.size());
  trial.index = base::copyset_index(trial.volume, 0, copysets);
  trial.map = [&] { return director.map_of(trial.volume, trial.volume, shape.volume_bytes, 1); };
  director.begin_job({.volume = trial.volume, .floor = 1, .ceiling = 1, .done = [] {}});
  world.run_until([&] { return director.idle() || verdict.failed(); }, kLossAnswerNs);
  world.start(world.add_node("last_client"), [&](io::Loop& loop) {
    auto made = std::make_unique<SectorClient>(loop, trial.map(), shape.secret);
    trial.client = made.get();
    return made;
  });
  if (trial.prepare() && trial.waits_for_last_copy()) trial.fails_without_a_copy();
}

}  // namespace curve::sim
