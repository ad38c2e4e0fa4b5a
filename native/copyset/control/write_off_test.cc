// Copysets whose majority is gone for good (StoreServer::write_off). On simulated machines.
#include <optional>

#include "native/copyset/testing/simulated_spine.h"

namespace curve::copyset {
namespace {

struct WriteOff : SimulatedSpine {
  void SetUp() override {
    SimulatedSpine::SetUp();
    form();
    fence(5, 1);
    open_client(5, 1);
    ASSERT_EQ(io(client::IoType::kWrite, 0, before), Code::kOk);
    for (int i = 1; i < 3; ++i) {
      lost.push_back(servers[i]->store_id());
      stop_server(i);
    }
  }
  std::vector<WriteOffOutcome> order(WriteOffStep step, int server = 0) {
    std::vector<WriteOffOutcome> outcomes;
    run_until(
        [&] {
          for (uint32_t c = 0; c < kCopysets; ++c)
            outcomes.push_back(
                servers[server]->write_off({base::copyset_id(kPool, c), step, lost}));
        },
        [] { return true; });
    return outcomes;
  }
  bool leads() {
    const auto outcomes = order(WriteOffStep::kHold);
    return std::all_of(outcomes.begin(), outcomes.end(), [](const auto& o) { return o.leads; });
  }

  std::vector<std::byte> before = pattern(4096, 1), late = pattern(4096, 2);
  std::vector<StoreId> lost;
};

TEST_F(WriteOff, WhoIsLeftGoesOnAloneAndAdmitsNobodyBeforeAllFencesAreTold) {
  Io write;
  submit(write, client::IoType::kWrite, 0, late);
  wait(kSecond);
  ASSERT_FALSE(leads());
  for (int tries = 0; !leads() && tries < 600; ++tries) {  // as the metaserver does
    order(WriteOffStep::kLead);
    wait(100 * kMillisecond);
  }
  ASSERT_TRUE(leads());
  wait(kSecond);
  EXPECT_FALSE(write.ended);  // R12: the others may have known that it was put out
  fence(5, 2);
  order(WriteOffStep::kAdmit);
  run_until([] {}, [&] { return write.ended; });
  EXPECT_EQ(write.code, Code::kFenced);
  close_client();
  count = replicas = 1;
  open_client(5, 2);
  std::vector<std::byte> got(before.size());
  ASSERT_EQ(io(client::IoType::kRead, 0, got), Code::kOk);
  EXPECT_TRUE(got == before);
  EXPECT_EQ(io(client::IoType::kWrite, 0, late), Code::kOk);
}

// The lost ones led in terms of which the one that is left never heard. The client did (R13).
TEST_F(WriteOff, WhoKnowsLaterLeadersIsServed) {
  stop_server(0);
  for (int i : {1, 2}) open_server(i);
  for (int i : {1, 2}) introduce(i);
  for (int i : {1, 2, 1, 2}) {
    ASSERT_EQ(io(client::IoType::kWrite, 0, late), Code::kOk);
    stop_server(i);
    open_server(i);
    introduce(i);
  }
  ASSERT_EQ(io(client::IoType::kWrite, 0, late), Code::kOk);
  for (int i : {1, 2}) stop_server(i);
  open_server(0);
  introduce(0);
  for (int tries = 0; !leads() && tries < 600; ++tries) {
    order(WriteOffStep::kLead);
    wait(100 * kMillisecond);
  }
  ASSERT_TRUE(leads());
  fence(5, 1);
  order(WriteOffStep::kAdmit);
  std::vector<std::byte> got(before.size());
  ASSERT_EQ(io(client::IoType::kRead, 0, got), Code::kOk);
  EXPECT_TRUE(got == before);
}

TEST_F(WriteOff, AMajorityThatMayComeBackIsNotWrittenOff) {
  lost.pop_back();
  wait(2 * kSecond);
  for (const WriteOffOutcome& outcome : order(WriteOffStep::kLead)) EXPECT_NE(outcome.why, "");
  open_server(2);
  introduce(2);
  EXPECT_EQ(io(client::IoType::kWrite, 0, late), Code::kOk);
}

// Clients are held off by then, and come back as after any other write-off.
TEST_F(WriteOff, AMajorityThatWasThereAfterAllIsKnownToLead) {
  lost.pop_back();
  order(WriteOffStep::kHold);
  open_server(2);
  introduce(2);
  const auto all_are_led = [&] {
    const auto one = order(WriteOffStep::kHold), other = order(WriteOffStep::kHold, 2);
    for (size_t c = 0; c < one.size(); ++c)
      if (!one[c].leads && !other[c].leads) return false;
    return true;
  };
  for (int tries = 0; !all_are_led() && tries < 100; ++tries) wait(100 * kMillisecond);
  EXPECT_TRUE(all_are_led());
}

using LostHistory = SimulatedSpine;

// Only the lost ones knew of it. Its configuration is committed, and further on in its log than the
// one without it is in the new leader's.
TEST_F(LostHistory, ALearnerOfItIsRemoved) {
  const CopysetId id = base::copyset_id(kPool, 1);
  form();
  run_until([] {}, [&] { return leader_of(id) == 1; });
  stop_server(0);
  for (Epoch epoch = 1; epoch < 5; ++epoch) fence(5, epoch);
  open_server(3);
  introduce(3);
  run_until(
      [&] {
        servers[3]->join({id}, [](auto) {});
        servers[1]->change_members({id, MemberChange::kAddLearner, servers[3]->store_id(), 3},
                                   [](auto) {});
      },
      [] { return true; });
  wait(2 * kSecond);
  ASSERT_EQ(servers[3]->replica().find(id)->raft().committed_config().count, 4);
  const std::vector<StoreId> lost = {servers[1]->store_id(), servers[2]->store_id()};
  for (int i : {1, 2}) stop_server(i);
  open_server(0);
  introduce(0);
  for (int tries = 0; tries < 20; ++tries) {  // as the metaserver does
    (void)servers[0]->write_off({id, WriteOffStep::kLead, lost});
    wait(200 * kMillisecond);
  }
  ASSERT_EQ(leader_of(id), 0);
  const raft::Group& raft = servers[0]->replica().find(id)->raft();
  std::optional<bool> removed;
  run_until(
      [&] {
        servers[3]->remove_replica(id, {raft.config_index(), raft.term()},
                                   [&](bool ok) { removed = ok; });
      },
      [&] { return removed.has_value(); });
  EXPECT_EQ(removed, true);
}

}  // namespace
}  // namespace curve::copyset
