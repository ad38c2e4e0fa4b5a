// What a guest's driver sees: requests, notifications, and the consequences of a bad ring.
#include "native/export/vhost/testing/fixture.h"

namespace curve::exports::vhost {

TEST_F(Vhost, CountsSectorsOf512BytesAndAnnouncesNoWriteCache) {
  options.sector_bytes = 4096;
  start();
  EXPECT_EQ(uint64_t{front->config().capacity}, kVolumeBytes / 512);
  EXPECT_EQ(uint32_t{front->config().blk_size}, 4096u);
  EXPECT_EQ(uint32_t{front->config().opt_io_size}, 16u);
  EXPECT_FALSE(features & (bit(VIRTIO_BLK_F_FLUSH) | bit(VIRTIO_BLK_F_CONFIG_WCE)));
  const std::string data(4096, 'a');
  EXPECT_EQ(run(write(8, data)), kOk);
  EXPECT_EQ(stored(8, 4096), data);
  const Parts back = read(8, 4096);
  EXPECT_EQ(run(back), kOk);
  EXPECT_EQ(memory.text(back[1]), data);
  EXPECT_EQ(driver.answer(0).written_bytes, 1u);
  EXPECT_EQ(driver.answer(1).written_bytes, 4097u);
  EXPECT_EQ(run(driver.request(VIRTIO_BLK_T_FLUSH, 0, {})), kOk);
}

TEST_F(Vhost, ARequestMayBeDividedAnywhereAndSpanRegions) {
  start();
  const std::string data = sector_of('a') + sector_of('b');
  const std::string sent = text_of(virtio_blk_outhdr{VIRTIO_BLK_T_OUT, 0, 3}) + data;
  const Parts tail{memory.buffer(sent.substr(5, 100)), memory.buffer(""),
                   memory.buffer(sent.substr(105)), memory.space(1)};
  run({memory.buffer(sent.substr(0, 5)), driver.indirect(tail)});
  EXPECT_EQ(status(tail), kOk);
  memory.next = kRegionBytes - 700;
  const RingDescriptor data_and_status = memory.space(1025);
  run({read(3)[0], data_and_status});
  EXPECT_EQ(memory.text(data_and_status), data + '\0');
}

TEST_F(Vhost, DiscardsAndZeroes) {
  start();
  run(write(0, std::string(3 * 4096, 'a')));
  EXPECT_EQ(run(clear(VIRTIO_BLK_T_DISCARD, {0, 8, 0})), kOk);
  EXPECT_EQ(run(clear(VIRTIO_BLK_T_WRITE_ZEROES, {8, 8, 1})), kOk);
  EXPECT_EQ(run(clear(VIRTIO_BLK_T_WRITE_ZEROES, {16, 16, 0})), kOk);
  EXPECT_EQ(stored(0, 4 * 4096), std::string(4 * 4096, '\0'));
  for (int i = 0; i < 4; ++i) EXPECT_EQ(volume.ram.written(i), i == 2) << i;
}

TEST_F(Vhost, TellsTheFirstTwentyBytesOfItsSerial) {
  options.serial = "0123456789abcdefghijklm";
  start();
  const Parts asked = driver.request(VIRTIO_BLK_T_GET_ID, 0, {memory.space(22)});
  EXPECT_EQ(run(asked), kOk);
  EXPECT_EQ(memory.text(asked[1]), "0123456789abcdefghij??");
}

TEST_F(Vhost, ABadRequestFailsAlone) {
  start();
  EXPECT_EQ(run(read(kVolumeBytes / 512)), kFailed);
  EXPECT_EQ(run(write(bit(55), sector_of('a'))), kFailed);  // its offset in bytes wraps to 0
  EXPECT_EQ(run(clear(VIRTIO_BLK_T_DISCARD, {bit(55), 8, 0})), kFailed);
  EXPECT_EQ(run(read(0, 100)), kFailed);
  EXPECT_EQ(run(driver.request(VIRTIO_BLK_T_OUT, 0, {memory.space(512)})), kFailed);
  EXPECT_EQ(run(clear(VIRTIO_BLK_T_DISCARD, {0, 8, 1})), VIRTIO_BLK_S_UNSUPP);
  EXPECT_EQ(run(driver.request(99, 0, {})), VIRTIO_BLK_S_UNSUPP);
  EXPECT_EQ(run(read(0)), kOk);
  volume.ram.fail = Code::kFenced;
  EXPECT_EQ(run(read(0)), kFailed);
  EXPECT_EQ(server->stats().errors, 8u);
}

TEST_F(Vhost, AReadOnlyDiskRefusesChanges) {
  options.read_only = true;
  start();
  EXPECT_TRUE(features & bit(VIRTIO_BLK_F_RO));
  EXPECT_EQ(run(write(0, sector_of('a'))), kFailed);
  for (uint32_t type : {VIRTIO_BLK_T_DISCARD, VIRTIO_BLK_T_WRITE_ZEROES})
    EXPECT_EQ(run(clear(type, {0, 8, 0})), kFailed);
  EXPECT_EQ(run(read(0)), kOk);
}

TEST_F(Vhost, InterruptsOnlyAtTheEventIndexAlsoWhereItWraps) {
  driver.available_index() = driver.used_index() = 65533;
  start();
  take_count(driver.call);
  driver.used_event() = 65535;
  for (uint64_t expected : {0, 0, 1, 0}) {
    EXPECT_EQ(run(read(0)), kOk);
    EXPECT_EQ(take_count(driver.call), expected);
  }
}

TEST_F(Vhost, WithoutEventIndexesAFlagSuppressesInterrupts) {
  declined |= kFeatureEventIndex;
  driver.has_event_index = false;
  start();
  take_count(driver.call);
  for (uint16_t suppressed : {0, 1, 0}) {
    driver.available_flags() = suppressed;
    driver.post(read(0));
    EXPECT_EQ(run(read(1)), kOk);
    EXPECT_EQ(take_count(driver.call), 1u - suppressed);
  }
}

TEST_F(Vhost, RequestsBeyondTheLimitWaitInTheirRings) {
  layout.ring_size = 8192;
  Driver large(memory, 1, 8192);
  start();
  front->start(large);
  volume.holds = true;
  const RingDescriptor request = driver.indirect(read(0));
  for (int i = 0; i < 5000; ++i) large.post({request});
  loop.run_turns(5000 / kBatchReads);
  const Parts other = hold(read(0));
  EXPECT_EQ(volume.held.size(), Disk::kInflightMax);
  release();
  loop.run_turns(5000 / kBatchReads);
  EXPECT_EQ(large.used_index(), 5000);
  EXPECT_EQ(status(other), kOk);
}

TEST_F(Vhost, DescriptorsThatChangeInFlightHaveNoEffect) {
  start();
  const Parts request = hold(write(1, sector_of('a')));
  for (uint16_t i = 0; i < 3; ++i) driver.descriptor(i) = {UINT64_MAX, UINT32_MAX};
  memory.at<virtio_blk_outhdr>(request[0].address).sector = 2;
  release();
  EXPECT_EQ(status(request), kOk);
  EXPECT_EQ(stored(1), sector_of('a'));
}

TEST_F(Vhost, ABadRingStopsOnlyItsQueueUntilAReset) {
  constexpr uint16_t kLinked = RingDescriptor::kWritable | RingDescriptor::kNext;
  const auto indirect_of = [&](Driver& d, uint32_t bytes) {
    d.descriptor(0) = d.indirect(read(0));
    d.descriptor(0).bytes = bytes;
  };
  const std::vector<std::function<void(Driver&)>> damages{
      [&](Driver& d) { d.descriptor(1).next = 64; },
      [&](Driver& d) {
        d.descriptor(2) = {0, 0, kLinked, 2};
      },
      [&](Driver& d) { d.descriptor(1).address = 2 * kRegionBytes - 511; },
      [&](Driver& d) { d.descriptor(1).address = UINT64_MAX; },
      [&](Driver& d) { d.descriptor(1).bytes = UINT32_MAX; },
      [&](Driver& d) { d.descriptor(2).flags = 0; },
      [&](Driver& d) { d.descriptor(0).bytes = 15; },
      [&](Driver& d) { d.descriptor(0).flags = 0; },
      [&](Driver& d) { d.descriptor(0) = d.indirect({d.indirect(read(0))}); },
      [&](Driver& d) {
        d.descriptor(0) = {bit(40), 48, RingDescriptor::kIndirect};
      },
      [&](Driver& d) { indirect_of(d, 32); },
      [&](Driver& d) { indirect_of(d, 49); },
      [&](Driver& d) { d.available_index() = 65; },
      [&](Driver& d) { ++d.available; },
      [&](Driver& d) { d.table = 2 * kRegionBytes - 16; },
  };
  start();
  for (size_t i = 0; i < damages.size(); ++i) {
    SCOPED_TRACE(i);
    Driver bad(memory, 1), reset(memory, 1);
    bad.post(read(0));
    damages[i](bad);
    front->start(bad);
    EXPECT_EQ(run(read(0)), kOk);
    EXPECT_EQ(take_count(bad.error), 1u);
    EXPECT_EQ(front->stop(bad), 0u);
    reset.post(read(0));
    front->start(reset);
    EXPECT_EQ(front->stop(reset), 1u);
  }
  EXPECT_EQ(server->stats().faults, damages.size());
}

TEST_F(Vhost, ARingMustHaveAUsableSize) {
  start();
  for (uint32_t size : {0, 48, 2048, 65536}) {  // the in-flight area is for 1024
    Driver bad(memory, 1, size);
    front->start(bad);
    EXPECT_EQ(take_count(bad.error), 1u) << size;
    front->stop(bad);
  }
}

TEST_F(Vhost, ARequestThatIsOfferedTwiceRunsOnce) {
  start();
  hold(read(0));
  driver.offer(0);
  settle();
  release();
  EXPECT_EQ(driver.used_index(), 1);
  EXPECT_EQ(take_count(driver.error), 1u);
}

}  // namespace curve::exports::vhost
