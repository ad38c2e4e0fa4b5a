// A volume that writes one sector at a time, beside one that has many large writes on their way.
#include <deque>
#include <memory>
#include <utility>

#include "native/copyset/testing/simulated_spine.h"

namespace curve::copyset {
namespace {

constexpr VolumeId kNoisy = 5;
constexpr uint64_t kFactor = 8;  // between the simulated latencies of the two volumes

// The parameter says whether the same store leads both volumes.
struct Neighbours : SimulatedSpine, testing::WithParamInterface<bool> {
  // Keeps a number of writes on their way.
  struct Load {
    struct Write : Io {
      Load* load = nullptr;
      uint64_t begun_ns = 0;
    };

    void start(size_t depth, size_t bytes) {
      for (size_t i = 0; i < depth; ++i) {
        Write& write = writes.emplace_back();
        prepare(write, client::IoType::kWrite, i * bytes, filler(bytes));
        write.load = this;
        write.done = [](client::IoRequest* request) {
          auto* ended = static_cast<Write*>(request);
          ended->load->written(*ended);
        };
        submit(write);
      }
    }
    void submit(Write& write) {
      ++running;
      write.begun_ns = world->now_ns();
      client->submit(&write);
    }
    void written(Write& write) {
      --running;
      if (stops) return;
      EXPECT_EQ(write.code, Code::kOk);
      ++ended;
      sum_ns += world->now_ns() - write.begun_ns;
      submit(write);
    }
    uint64_t mean_ns() const { return sum_ns / std::max<uint64_t>(ended, 1); }

    sim::World* world = nullptr;
    std::unique_ptr<client::VolumeClient> client;
    std::deque<Write> writes;
    uint64_t running = 0, ended = 0, sum_ns = 0;
    bool stops = false;
  };

  int leader_for(VolumeId volume) {
    return leader_of(base::copyset_id(kPool, base::copyset_index(volume, 0, kCopysets)));
  }
  void open(Load& load, VolumeId volume) {
    fence(volume, 1);
    open_client(volume, 1);
    load.client = std::move(client);
    load.world = world.get();
  }
  void start() {
    form();
    wait(3 * kSecond);  // until the preferred stores lead
    VolumeId other = kNoisy + 1;
    while ((leader_for(other) == leader_for(kNoisy)) != GetParam()) ++other;
    open(noisy, kNoisy);
    open(quiet, other);
    for (int i = 0; i < count; ++i) slow_disk(i, 3600 * kSecond, 2);
    run_until([&] { noisy.start(256, kBlockBytes); }, [&] { return noisy.ended > 512; });
  }
  void start_quiet() {
    run_until([&] { quiet.start(1, kSectorBytes); }, [&] { return quiet.ended > 40; });
  }
  void measure() {
    for (Load* load : {&noisy, &quiet}) load->ended = load->sum_ns = 0;
    wait(100 * kMillisecond);
  }
  void close(Load& load) {
    if (!load.client) return;
    load.stops = true;
    client = std::move(load.client);
    close_client();
  }
  void TearDown() override {
    close(noisy);
    close(quiet);
    SimulatedSpine::TearDown();
  }

  Load noisy, quiet;
};

TEST_P(Neighbours, TheNoisyVolumeWaitsAndTheQuietOneDoesNot) {
  start();
  measure();
  const uint64_t writes_alone = noisy.ended;
  EXPECT_EQ(sum(&ServerCounters::waited_for_turn), 0u);

  start_quiet();
  measure();
  EXPECT_GT(counters(leader_for(kNoisy)).waited_for_turn, noisy.ended);
  EXPECT_LT(kFactor * quiet.mean_ns(), noisy.mean_ns());
  EXPECT_GT(2 * noisy.ended, writes_alone);

  close(quiet);
  wait(250 * kMillisecond);
  const uint64_t waited = sum(&ServerCounters::waited_for_turn);
  measure();
  EXPECT_EQ(sum(&ServerCounters::waited_for_turn), waited);
}

struct UnfairNeighbours : Neighbours {
  UnfairNeighbours() { options.fair_queues = false; }
};

TEST_P(UnfairNeighbours, BothWait) {
  start();
  start_quiet();
  measure();
  EXPECT_GT(kFactor * quiet.mean_ns(), noisy.mean_ns());
}

TEST_P(Neighbours, WaitingWritesOutlastTheirLeader) {
  start();
  start_quiet();
  const int leader = leader_for(kNoisy);
  EXPECT_GT(counters(leader).waited_for_turn, 0u);
  stop_server(leader);
  noisy.ended = 0;
  run_until([] {}, [&] { return noisy.ended > 1024; });
}

TEST_P(Neighbours, WaitingWritesMeetAFence) {
  start();
  start_quiet();
  noisy.stops = true;
  fence(kNoisy, 2);
  run_until([] {}, [&] { return noisy.running == 0; });
  EXPECT_TRUE(std::ranges::any_of(noisy.writes,
                                  [](const Io& write) { return write.code == Code::kFenced; }));
}

INSTANTIATE_TEST_SUITE_P(Leaders, Neighbours, testing::Bool());
INSTANTIATE_TEST_SUITE_P(OneLeader, UnfairNeighbours, testing::Values(true));

}  // namespace
}  // namespace curve::copyset
