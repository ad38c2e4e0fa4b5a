// Three metaserver nodes on real sockets and files, each with the threads that it has in
// production. Under the thread sanitizer (tools/test --only tsan) the test is about what crosses
// them.
#include <filesystem>

#include "native/io/testing/test_loop.h"
#include "native/metanode/testing/test_member.h"

namespace curve::metanode {
namespace {

constexpr size_t kMembers = 3, kCommands = 400;

TEST(MetaNode, ThreeMembersWithTheirThreads) {
  io::TemporaryDirectory directory;
  Options options;
  options.secret.assign(32, std::byte{7});
  options.wal_bytes = 64u << 20;
  options.bootstrap = true;
  for (uint8_t i = 0; i < kMembers; ++i) {
    StoreId id;
    id.bytes.fill(static_cast<uint8_t>(i + 1));
    options.members.push_back({id, free_address()});
  }
  Load load;
  load.end = kCommands;
  std::vector<std::unique_ptr<TestMember>> members;
  for (size_t i = 0; i < kMembers; ++i) {
    Options own = options;
    own.directory = directory.path + "/" + std::to_string(i);
    std::filesystem::create_directory(own.directory);
    own.id = options.members[i].id;
    own.listen = options.members[i].address;
    members.push_back(std::make_unique<TestMember>(std::move(own), load));
    members.back()->start();
  }
  const auto all_have = [&](size_t least) {
    return eventually([&] {
      std::vector<std::vector<std::string>> seen;
      for (const auto& member : members) seen.push_back(member->committed());
      return seen[0].size() >= least && seen[0] == seen[1] && seen[1] == seen[2];
    });
  };
  ASSERT_TRUE(all_have(kCommands / 2));  // fewer than proposed where the leader changed
  const auto before = members[1]->committed();
  members[1]->stop();
  members[1]->options().bootstrap = false;
  members[1]->start();
  load.next = kCommands / 2;  // some more of them
  ASSERT_TRUE(all_have(before.size() + 10));
  const auto after = members[1]->committed();
  EXPECT_TRUE(std::equal(before.begin(), before.end(), after.begin()));
  size_t snapshots = 0, reads = 0;
  for (const auto& member : members) {
    snapshots += member->snapshots_made();
    reads += member->reads_answered();
  }
  EXPECT_GT(snapshots, 0u);
  EXPECT_GT(reads, 0u);
  for (const auto& member : members) member->stop();
}

TEST(MetaNode, ALargerStateIsRewrittenLessOften) {
  const auto rewrites = [](size_t state_bytes) {
    io::TemporaryDirectory directory;
    Options options;
    options.directory = directory.path;
    options.secret.assign(32, std::byte{7});
    options.wal_bytes = 64u << 20;
    options.bootstrap = true;
    options.snapshot_entries = 5;
    options.id.bytes.fill(1);
    options.listen = free_address();
    options.members.push_back({options.id, options.listen});
    const auto node = std::move(*MetaNode::open(options));
    node->start();
    size_t count = 0;
    Event last;
    EXPECT_TRUE(eventually([&] {
      for (const Event& event : node->poll(100)) {
        if (event.type == EventType::kCommitted) last = event;
        if (event.type != EventType::kSnapshotWanted) continue;
        ++count;
        EXPECT_TRUE(node->snapshot_begin(last.index, last.term));
        EXPECT_TRUE(node->snapshot_write(std::vector<std::byte>(state_bytes)));
        EXPECT_TRUE(node->snapshot_commit());
      }
      if (node->status().last == last.index) node->propose(std::string(64 << 10, 'x'));
      return last.index >= 34;
    }));
    return count;
  };
  EXPECT_EQ(rewrites(100), 6u);
  EXPECT_EQ(rewrites(3u << 20), 2u);
}

}  // namespace
}  // namespace curve::metanode
