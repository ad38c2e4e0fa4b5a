// Metaserver nodes that come and go, for tests: each with its address, directory and threads.
#pragma once

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "native/io/testing/test_loop.h"
#include "native/metanode/testing/test_member.h"
#include "native/wal/format.h"
#include "native/wal/wal.h"

namespace curve::metanode {

inline StoreId store_of(size_t number) {
  StoreId id;
  id.bytes.fill(static_cast<uint8_t>(number + 1));
  return id;
}

class Metaservers : public testing::Test {
 protected:
  void SetUp() override {
    for (size_t i = 0; i < kReplicasMax; ++i) addresses_.push_back(free_address());
  }
  // `leaving` are in the list, too.
  std::vector<metanode::Member> list(const std::vector<size_t>& numbers,
                                     const std::vector<size_t>& leaving = {}) {
    std::vector<metanode::Member> out;
    for (const size_t i : numbers) out.push_back({store_of(i), addresses_[i]});
    for (const size_t i : leaving) out.push_back({store_of(i), addresses_[i], true});
    return out;
  }
  std::string directory_of(size_t number) const {
    return directory_.path + "/" + std::to_string(number);
  }
  Options options_of(size_t number, std::vector<metanode::Member> members) {
    Options options;
    options.secret.assign(32, std::byte{7});
    options.wal_bytes = 64u << 20;
    options.directory = directory_of(number);
    std::filesystem::create_directory(options.directory);
    options.id = store_of(number);
    options.listen = addresses_[number];
    options.members = std::move(members);
    return options;
  }
  TestMember& start(size_t number, std::vector<metanode::Member> members, bool bootstrap = false,
                    bool join = false) {
    Options options = options_of(number, std::move(members));
    options.bootstrap = bootstrap;
    options.join = join;
    return start(number, std::move(options));
  }
  TestMember& start(size_t number, Options options) {
    running_.erase(number);  // its port is free only then
    running_[number] = std::make_unique<TestMember>(std::move(options), load_);
    running_[number]->start();
    return *running_[number];
  }
  void lose(size_t number) {
    running_.erase(number);
    std::filesystem::remove_all(directory_of(number));
  }
  // And nobody's log reaches back to the beginning: it needs a state.
  void lose_for_long(size_t number) {
    lose(number);
    load_.bytes = 1'000'000;
    ASSERT_TRUE(eventually([&] {
      load_.end = load_.next + 8;
      return std::all_of(running_.begin(), running_.end(),
                         [](auto& each) { return each.second->status().first > 1; });
    }));
    load_.end = load_.bytes = 0;
  }
  // All that run agree that these vote, and nobody else is a member.
  bool voters_are(const std::vector<size_t>& numbers) {
    std::vector<StoreId> wanted;
    for (const size_t i : numbers) wanted.push_back(store_of(i));
    return eventually([&] {
      return std::all_of(running_.begin(), running_.end(), [&](auto& each) {
        Status status = each.second->status();
        std::sort(status.voters.begin(), status.voters.end());
        return status.voters == wanted && status.learners.empty();
      });
    });
  }
  // More is committed, and all that run have the same. (Some proposals may fail.)
  bool goes_on() {
    TestMember& first = *running_.begin()->second;
    // By number, not by count: one that has just started commits its old commands once more.
    const auto is_new = [from = load_.next.load()](const std::string& command) {
      return std::stoul(command) >= from;
    };
    const bool more = eventually([&] {
      load_.end = load_.next + 8;
      return std::ranges::count_if(first.committed(), is_new) >= 10;
    });
    load_.end = 0;
    return more && eventually([&] {
             const auto all = first.committed();
             return std::all_of(running_.begin(), running_.end(),
                                [&](auto& each) { return each.second->committed() == all; });
           });
  }

  // Where in the log of one the appends are that have such records.
  std::vector<uint64_t> appends_with(
      size_t number, const std::function<bool(const wal::RecoveredRecord&)>& is_one) {
    const std::string copy = directory_.path + "/log";  // it may be running
    std::filesystem::copy_file(directory_of(number) + "/wal", copy,
                               std::filesystem::copy_options::overwrite_existing);
    std::vector<uint64_t> positions;
    auto loop = io::make_loop();
    EXPECT_TRUE(loop);
    base::BufferPool pool(16u << 20, base::BufferPool::Resident::kOnUse);
    const auto log =
        wal::Wal::inspect(**loop, pool, copy, store_of(number), [&](const auto& record) {
          if (is_one(record)) positions.push_back(wal::Wal::place_position(record.place));
        });
    EXPECT_TRUE(log) << log.error().message;
    return positions;
  }
  void damage(size_t number, uint64_t position) {
    std::fstream file(directory_of(number) + "/wal",
                      std::ios::binary | std::ios::in | std::ios::out);
    file.seekp(static_cast<std::streamoff>(wal::kDataOffset + position + 100)).put('x').flush();
  }

  io::TemporaryDirectory directory_;
  Load load_;
  std::vector<std::string> addresses_;
  std::map<size_t, std::unique_ptr<TestMember>> running_;
};

}  // namespace curve::metanode
