// libFuzzer target: what another store, which holds the secret, may send to a chunkserver: entries,
// votes, beats, chunk sync, repair, digests. Malformed frames end in a closed connection. A replica
// may fall silent, but the store goes on (docs/rules.md, "What others may do to a process"). A
// copyset that is none of the peer's keeps what it holds in any case.
#include <algorithm>
#include <cstdlib>

#include "input.h"
#include "quiet_log.h"
#include "small_cluster.h"
#include "store_peer.h"

namespace {

using namespace curve;

constexpr uint8_t kContent = 55;

void damage_led_block(sim::Node& node) {
  sim::VirtualFile* data = node.disk->find("/store/data");
  const std::vector<std::byte> sector(kSectorBytes, std::byte{fuzz::StorePeer::kLedContent});
  for (uint64_t page = 0; page < data->page_count(); ++page) {
    std::byte* content = data->page(page);
    if (content && std::memcmp(content, sector.data(), kSectorBytes) == 0)
      content[9] ^= std::byte{1};
  }
}

void still_holds_all(fuzz::SmallCluster& cluster) {
  if (!cluster.running()) std::abort();
  cluster.connect();
  if (!cluster.run([&] { return cluster.leads(); })) std::abort();
  Code code = Code::kBusy;
  for (int i = 0; i < 50 && code != Code::kOk; ++i) {
    code = cluster.read(0, 0, 2 * kSectorBytes);
    cluster.world().run_for(20 * sim::kMillisecond);
  }
  const std::vector<std::byte>& data = cluster.client().data;
  const bool same = std::all_of(data.begin(), data.end(),
                                [](std::byte each) { return each == std::byte{kContent}; });
  if (code != Code::kOk || data.size() != 2 * kSectorBytes || !same) std::abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  fuzz::quieten_log();
  fuzz::Input in(data, std::min<size_t>(size, 1500));
  fuzz::SmallCluster cluster;
  cluster.create();
  cluster.form(fuzz::kLed, {{fuzz::SmallCluster::id(1), raft::MemberRole::kVoter},
                            {fuzz::SmallCluster::id(5), raft::MemberRole::kLearner}});
  cluster.form(fuzz::kShared, {{fuzz::SmallCluster::id(1), raft::MemberRole::kVoter},
                               {fuzz::SmallCluster::id(5), raft::MemberRole::kVoter}});
  cluster.connect();
  cluster.write(0, 0, 2 * kSectorBytes, kContent);
  cluster.write(0, 0, kBlockBytes, fuzz::StorePeer::kLedContent, fuzz::kLed);
  cluster.world().run_for(300 * sim::kMillisecond);  // a checkpoint
  damage_led_block(cluster.store_node());
  fuzz::StorePeer peer(cluster, in);
  peer.connect();
  while (in.more() && cluster.running()) peer.act();
  if (cluster.running()) cluster.world().run_for(300 * sim::kMillisecond);
  still_holds_all(cluster);
  return 0;
}
