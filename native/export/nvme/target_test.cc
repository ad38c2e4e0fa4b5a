// The order of writes across lost connections and changes of path (R12, R13), and the limits. These
// need a device that holds its requests, and virtual time. tests/basic/test_nvme.py has the rest.
#include "native/export/nvme/target.h"

#include "native/export/nvme/pages.h"
#include "native/export/nvme/testing/host_pdus.h"
#include "native/export/testing/nbd_test_client.h"

namespace curve::exports::nvme {
namespace {

constexpr uint64_t kSettleNs = 100'000'000;
constexpr uint8_t kOptimized = 1, kInaccessible = 3;

class TestQueue : public Client {
 public:
  TestQueue(wire::TestLoop& loop, const io::Address& address) : Client(loop, address) {
    pdus.initialize(0);
    push();
    receive_exactly(sizeof(PduHeader) + sizeof(Initialize));
  }
  void push() { send(std::exchange(unsent_, {})); }
  void write(uint16_t command_id = 0) {
    pdus.command({.opcode = kWrite, .command_id = command_id, .namespace_id = kNamespaceId},
                 Bytes(kSectorBytes));
    push();
  }
  // Sends what `pdus` has built, and waits for one completion.
  Status finish() {
    push();
    for (;;) {
      const auto header = load<PduHeader>(receive_exactly(sizeof(PduHeader)), 0);
      const Bytes rest = receive_exactly(header.total_bytes - sizeof(PduHeader));
      if (header.type != PduType::kResponse) {
        data.assign(rest.begin() + sizeof(DataRange), rest.end());
        continue;
      }
      result = load<CompletionEntry>(rest, 0).result;
      return static_cast<Status>(load<CompletionEntry>(rest, 0).status >> 1);
    }
  }

 private:
  Bytes unsent_;

 public:
  HostPdus pdus{unsent_};
  uint64_t result = 0;
  Bytes data;
};

struct TestHost {
  TestHost(wire::TestLoop& loop, const io::Address& address, const char* nqn = kTestHostNqn)
      : admin(loop, address), io(loop, address) {
    admin.pdus.connect(0, kAnyController, kTestNqn, nqn);
    EXPECT_EQ(admin.finish(), Status::kSuccess);
    controller_id = admin.result;
    admin.pdus.enable();
    EXPECT_EQ(admin.finish(), Status::kSuccess);
    io.pdus.connect(1, controller_id, kTestNqn, nqn);
    EXPECT_EQ(io.finish(), Status::kSuccess);
  }
  uint64_t call(const SubmissionEntry& entry) {
    admin.pdus.command(entry);
    EXPECT_EQ(admin.finish(), Status::kSuccess);
    return admin.result;
  }
  uint8_t ana_state() {
    call({.opcode = kGetLogPage, .data_bytes = 52, .dword10 = kAnaLog | 12 << 16});
    return load<uint8_t>(admin.data, 32);
  }

  TestQueue admin, io;
  uint16_t controller_id = 0;
};

class Nvme : public testing::Test {
 protected:
  Nvme() {
    config.nqn = kTestNqn;
    config.any_host = true;
    config.size_bytes = kTransferBytesMax;
    config.slot = 2;
    config.paths = {{address.text, 2}};
    EXPECT_TRUE(target.put(config));
    EXPECT_TRUE(target.activate(kTestNqn, device));
  }
  ~Nvme() override {
    bool is_closed = false;
    device.let_go();
    target.close([&] { is_closed = true; });
    EXPECT_TRUE(loop.run_until([&] { return is_closed; }));
    EXPECT_EQ(pool.used_bytes(), 0u);
  }

  wire::TestLoop loop;
  base::BufferPool pool;
  RamDevice device{*loop, kTransferBytesMax};
  Target target{*loop, pool};
  io::Address address = *target.listen({"127.0.0.1:0"}, true);
  SubsystemConfig config;
};

TEST_F(Nvme, ARetriedWriteWaitsForItsFirstCopy) {
  device.hold = true;
  TestHost first(loop, address);
  first.io.write();
  loop.run_for(kSettleNs);
  TestHost second(loop, address);
  second.io.write(1);
  second.io.write(2);
  loop.run_for(kSettleNs);
  ASSERT_EQ(device.submitted, 1u);

  EXPECT_EQ(second.call({.opcode = kAbort, .dword10 = 2 << 16 | 1}), 0u);
  EXPECT_EQ(second.io.finish(), Status::kAborted);
  device.let_go();
  EXPECT_EQ(second.io.finish(), Status::kSuccess);
  EXPECT_EQ(device.submitted, 2u);
}

TEST_F(Nvme, ALateWriteOfAReplacedControllerIsDropped) {
  TestHost first(loop, address), neighbour(loop, address, "nqn.2026-01.org.example:other");
  TestHost second(loop, address);
  first.io.write();
  loop.run_for(kSettleNs);
  EXPECT_EQ(device.submitted, 0u);
  neighbour.io.write();
  EXPECT_EQ(neighbour.io.finish(), Status::kSuccess);
}

TEST_F(Nvme, ALateWriteOfAReplacedQueueIsDropped) {
  TestHost host(loop, address);
  TestQueue again(loop, address);
  again.pdus.connect(1, host.controller_id);
  EXPECT_EQ(again.finish(), Status::kSuccess);
  host.io.write();
  loop.run_for(kSettleNs);
  EXPECT_EQ(device.submitted, 0u);
}

TEST_F(Nvme, ALateWriteDoesNotReachTheNextAttachment) {
  TestHost host(loop, address);
  EXPECT_EQ(host.ana_state(), kOptimized);
  target.deactivate(device);
  ASSERT_TRUE(target.activate(kTestNqn, device));
  host.io.write();
  loop.run_for(kSettleNs);
  EXPECT_EQ(device.submitted, 0u);
}

TEST_F(Nvme, ASuspensionKeepsOnlyHostsThatFollowAna) {
  TestHost host(loop, address), unaware(loop, address, "nqn.2026-01.org.example:other");
  EXPECT_EQ(host.ana_state(), kOptimized);
  device.hold = true;
  device.fail = Code::kIo;  // as when its client is closed
  host.io.write();
  loop.run_for(kSettleNs);
  target.suspend(device);
  device.let_go();
  EXPECT_EQ(host.io.finish(), Status::kAnaInaccessible);
  EXPECT_EQ(host.ana_state(), kInaccessible);
  EXPECT_TRUE(unaware.io.shut_out());

  device.fail = Code::kOk;
  ASSERT_TRUE(target.activate(kTestNqn, device));
  EXPECT_EQ(host.ana_state(), kOptimized);
  host.io.write();
  EXPECT_EQ(host.io.finish(), Status::kSuccess);
}

TEST_F(Nvme, AWriteBehindAnOrphanIsSentBackByASuspension) {
  device.hold = true;
  TestHost first(loop, address);
  first.io.write();
  loop.run_for(kSettleNs);
  TestHost second(loop, address);
  EXPECT_EQ(second.ana_state(), kOptimized);
  second.io.write();
  loop.run_for(kSettleNs);
  target.suspend(device);
  device.let_go();
  EXPECT_EQ(second.io.finish(), Status::kAnaInaccessible);
  EXPECT_EQ(device.submitted, 1u);
}

TEST_F(Nvme, ASuspensionThatIsNotResumedDisconnectsTheHosts) {
  TestHost host(loop, address);
  EXPECT_EQ(host.ana_state(), kOptimized);
  target.suspend(device);
  target.deactivate(kTestNqn);
  EXPECT_TRUE(host.io.shut_out());
}

TEST_F(Nvme, AHostGetsEightIoQueues) {
  TestHost host(loop, address);
  EXPECT_EQ(host.call({.opcode = kSetFeatures, .dword10 = 0x07, .dword11 = 63 << 16 | 63}),
            7u << 16 | 7);
  TestQueue ninth(loop, address);
  ninth.pdus.connect(9, host.controller_id);
  EXPECT_EQ(ninth.finish(), Status::kInvalidParameters);
}

TEST_F(Nvme, AStandbyPathBecomesOptimizedOnlyForHostsThatFollowAna) {
  target.deactivate(device);
  TestHost host(loop, address), unaware(loop, address, "nqn.2026-01.org.example:other");
  EXPECT_EQ(host.controller_id / kControllersPerSlot, config.slot);
  EXPECT_EQ(host.ana_state(), kInaccessible);
  unaware.io.write();
  EXPECT_EQ(unaware.io.finish(), Status::kAnaInaccessible);

  ASSERT_TRUE(target.activate(kTestNqn, device));  // before the host has enabled the event
  EXPECT_TRUE(unaware.io.shut_out());
  host.call({.opcode = kSetFeatures, .dword10 = 0x0b, .dword11 = kAnaChanged});
  EXPECT_EQ(host.call({.opcode = kEventRequest}) >> 16, kAnaLog);
  EXPECT_EQ(host.ana_state(), kOptimized);
  host.io.write();
  EXPECT_EQ(host.io.finish(), Status::kSuccess);
}

TEST_F(Nvme, AFencedPathIsInaccessible) {
  TestHost host(loop, address);
  device.fail = Code::kFenced;
  host.io.write();
  EXPECT_EQ(host.io.finish(), Status::kAnaInaccessible);
  EXPECT_EQ(host.ana_state(), kInaccessible);
}

TEST_F(Nvme, ALostSectorIsAMediaErrorOnAPathThatStaysUsable) {
  TestHost host(loop, address);
  device.fail = Code::kCorrupt;
  host.io.write();
  EXPECT_EQ(static_cast<uint16_t>(host.io.finish()), 0x4281);
  EXPECT_EQ(host.ana_state(), kOptimized);
}

TEST_F(Nvme, AHostThatLosesItsAccessIsDisconnected) {
  TestHost host(loop, address);
  config.any_host = false;
  ASSERT_TRUE(target.put(config));
  EXPECT_TRUE(host.io.shut_out());
  EXPECT_TRUE(target.status()[0].hosts.empty());
}

TEST_F(Nvme, ASubsystemCanBeRemovedWhileItsDeviceHasRequests) {
  device.hold = true;
  TestHost host(loop, address);
  host.io.write();
  loop.run_for(kSettleNs);
  target.remove(kTestNqn);
  loop.run_for(kSettleNs);
  EXPECT_EQ(target.stats().connections, 1u);
}

TEST_F(Nvme, AConnectionHasLimitedMemoryAndCommands) {
  device.hold = true;
  TestHost host(loop, address);
  for (int count = 0; count < kQueueEntriesMax; ++count) {
    host.io.pdus.command({.opcode = kRead,
                          .namespace_id = kNamespaceId,
                          .data_bytes = kTransferBytesMax,
                          .dword12 = 255});
  }
  host.io.push();
  loop.run_for(kSettleNs);
  EXPECT_EQ(device.inflight, kConnectionBytesMax / kTransferBytesMax);
  host.io.write();
  EXPECT_TRUE(host.io.shut_out());
  EXPECT_EQ(load<PduHeader>(host.io.receive_exactly(8), 0).type, PduType::kControllerTerminate);
}

TEST_F(Nvme, AConnectionThatNeverConnectsIsClosed) {
  TestQueue idle(loop, address);
  TestHost host(loop, address);
  loop.run_for(kAdmissionNs + kSettleNs);
  EXPECT_TRUE(idle.ended);
  EXPECT_FALSE(host.io.ended);
}

}  // namespace
}  // namespace curve::exports::nvme
