#include "native/sim/content_checker.h"

#include <algorithm>

#include "native/base/crc32c.h"
#include "native/sim/disk.h"

namespace curve::sim {

namespace {
constexpr uint64_t kWatchNs = 10 * kMillisecond;
}  // namespace

void ContentChecker::check() {
  for (size_t index = 0; index < stores_.copysets().size() && !verdict_.failed(); ++index)
    compare_copyset(index);
  if (const std::string bad = damage(); !bad.empty()) verdict_.fail("checksum truth", bad);
  check_space();
}

std::string ContentChecker::damage() {
  std::string found;
  for (size_t index = 0; index < stores_.copysets().size() && found.empty(); ++index)
    found = damage_of(index);
  return found;
}

std::string ContentChecker::damage_of(size_t index) {
  std::string found;
  for (size_t number : stores_.copysets()[index]) {
    StoreNode* store = stores_.running(number);
    const VirtualFile* data = stores_.node(number).disk->find("/store/data");
    if (!store || !data) continue;
    std::array<std::byte, kSectorBytes> bytes;
    store->server().visit_sectors(
        stores_.copyset_id(index),
        [&](const ChunkKey& chunk, uint32_t sector, copyset::StoreServer::SectorView view) {
          if (view.data_offset_bytes == 0 || !found.empty()) return;
          data->read(view.data_offset_bytes, bytes);
          if (base::crc32c(bytes) == view.crc) return;
          found = "store " + std::to_string(number) +
                  " has other bytes than its map says at volume " + std::to_string(chunk.volume) +
                  " chunk " + std::to_string(chunk.chunk) + " sector " + std::to_string(sector);
        });
  }
  return found;
}

ContentChecker::Sectors ContentChecker::sectors_of(size_t number, size_t index) {
  Sectors sectors;
  stores_.running(number)->server().visit_sectors(
      stores_.copyset_id(index),
      [&](const ChunkKey& chunk, uint32_t sector, copyset::StoreServer::SectorView view) {
        if (!view.dropped) sectors.push_back({chunk, sector, view.crc});
      });
  return sectors;
}

// What each replica holds of one sector, for messages.
std::string ContentChecker::sector_everywhere(size_t index, const Sector& sector) {
  std::string out;
  for (size_t number = 0; number < stores_.count(); ++number) {
    replica::ReplicaGroup* group = stores_.replica(number, index);
    if (!group) continue;
    std::string value = "unwritten";
    for (const Sector& each : sectors_of(number, index)) {
      if (each.chunk == sector.chunk && each.number == sector.number)
        value = "CRC " + std::to_string(each.crc);
    }
    out += "\n  store " + std::to_string(number) + ": " + value + "; " + describe(group->raft());
  }
  return out;
}

void ContentChecker::compare(size_t index, size_t one, size_t other) {
  const auto tables_of = [&](size_t number) {
    const copyset::StoreServer& server = stores_.running(number)->server();
    const CopysetId id = stores_.copyset_id(index);
    return std::pair(server.encode_fences(id), server.encode_layers(id));
  };
  if (tables_of(one) != tables_of(other)) {
    return verdict_.fail("replica equality", "copyset " + std::to_string(index) + " on stores " +
                                                 std::to_string(one) + " and " +
                                                 std::to_string(other) +
                                                 " differs in its fences, layers or holes");
  }
  const Sectors first = sectors_of(one, index), second = sectors_of(other, index);
  verdict_.counts["sectors_compared"] += first.size();
  const auto [a, b] = std::ranges::mismatch(first, second);
  if (a == first.end() && b == second.end()) return;
  const Sector& at = b == second.end() || (a != first.end() && *a < *b) ? *a : *b;
  verdict_.fail("replica equality", "copyset " + std::to_string(index) + " on stores " +
                                        std::to_string(one) + " and " + std::to_string(other) +
                                        " differs at volume " + std::to_string(at.chunk.volume) +
                                        " chunk " + std::to_string(at.chunk.chunk) + " sector " +
                                        std::to_string(at.number) + sector_everywhere(index, at));
}

void ContentChecker::compare_copyset(size_t index) {
  const std::vector<size_t>& members = stores_.copysets()[index];
  for (size_t number : members) {
    if (!stores_.running(number)) {
      return verdict_.fail("replica equality", "store " + std::to_string(number) + " of copyset " +
                                                   std::to_string(index) + " is not running");
    }
    if (number != members.front()) compare(index, members.front(), number);
  }
}

// A filling may be over between two looks.
void ContentChecker::find_doubts() {
  for (size_t number = 0; number < stores_.count(); ++number) {
    StoreNode* store = stores_.running(number);
    if (!store) continue;
    const Life now{stores_.node(number).boots, store->server().syncs_started()};
    const bool same = std::exchange(lives_[number], now) == now;
    for (size_t index = 0; index < stores_.copysets().size(); ++index) {
      replica::ReplicaGroup* group = stores_.replica(number, index);
      if (group && (!same || group->raft().syncing() || group->raft().damaged() ||
                    stores_.lacks_pages(number, index)))
        in_doubt_.insert({index, number});
    }
  }
}

bool ContentChecker::in_doubt(size_t index, size_t number) {
  find_doubts();
  return in_doubt_.contains({index, number});
}

void ContentChecker::watch() {
  find_doubts();
  std::erase_if(in_doubt_,
                [this](auto each) { return compare_with_peer(each.first, each.second); });
  verdict_.world().after(kWatchNs, [this] { watch(); });
}

// All that is committed anywhere: a leader with a lease knows how much that is.
bool ContentChecker::has_applied_all(const raft::Group& group, size_t number) {
  return group.lease_valid(stores_.node(number).lease_time(verdict_.world().now_ns())) &&
         group.applied() == group.commit();
}

// A store may be ahead of what it says it has applied (R5, R10), but not of what is committed.
// False: this is no moment for it.
bool ContentChecker::compare_with_peer(size_t index, size_t number) {
  replica::ReplicaGroup* group = stores_.replica(number, index);
  if (!group) return false;
  const raft::Group& mine = group->raft();
  if (mine.syncing() || mine.damaged() || stores_.lacks_pages(number, index)) return false;
  for (size_t other = 0; other < stores_.count(); ++other) {
    replica::ReplicaGroup* peer = stores_.replica(other, index);
    if (!peer || other == number) continue;
    const raft::Group& its = peer->raft();
    if (its.syncing() || its.damaged() || stores_.lacks_pages(other, index) ||
        its.applied() != mine.applied() ||
        its.term_at(its.applied()) != mine.term_at(mine.applied()) ||
        !(has_applied_all(mine, number) || has_applied_all(its, other)))
      continue;
    ++verdict_.counts["comparisons"];
    compare(index, other, number);
    return true;
  }
  return false;
}

void ContentChecker::check_empty() {
  check_space();
  for (size_t number = 0; number < stores_.count(); ++number) {
    StoreNode* store = stores_.running(number);
    if (!store) continue;
    const copyset::ServerStatus status = store->server().status(false);
    const uint64_t blocks = status.blocks_total - status.blocks_free - status.blocks_pending_free -
                            status.blocks_of_map;
    const uint64_t pages = status.pages_total - status.pages_free - status.pages_pending_free;
    if (blocks == 0 && pages == 0 && status.layers == 0) continue;
    verdict_.fail("space", "after everything was deleted, store " + std::to_string(number) +
                               " has " + std::to_string(blocks) + " blocks, " +
                               std::to_string(pages) + " pages and " +
                               std::to_string(status.layers) + " layers");
  }
}

void ContentChecker::check_space() {
  for (size_t number = 0; number < stores_.count() && !verdict_.failed(); ++number) {
    StoreNode* store = stores_.running(number);
    if (!store) continue;  // lost for good
    if (const Outcome counted = store->server().check(); !counted)
      return verdict_.fail("space",
                           "store " + std::to_string(number) + ": " + counted.error().message);
    const copyset::ServerStatus status = store->server().status(false);
    uint64_t blocks = 0;
    std::set<uint64_t> with_cells;
    for (size_t index = 0; index < stores_.copysets().size(); ++index) {
      const auto& members = stores_.copysets()[index];
      if (std::find(members.begin(), members.end(), number) == members.end()) continue;
      std::set<std::pair<ChunkKey, uint32_t>> whole;
      store->server().visit_sectors(
          stores_.copyset_id(index),
          [&](const ChunkKey& chunk, uint32_t sector, copyset::StoreServer::SectorView view) {
            if (view.dropped)
              verdict_.fail("space", "store " + std::to_string(number) + " keeps a dropped layer");
            verdict_.counts["packed_sectors"] += view.packed;
            if (view.packed) with_cells.insert(view.data_offset_bytes / kBlockBytes);
            if (!view.packed) whole.emplace(chunk, sector / kSectorsPerBlock);
          });
      blocks += whole.size();
    }
    blocks += with_cells.size();
    const uint64_t used = status.blocks_total - status.blocks_free - status.blocks_pending_free -
                          status.blocks_of_map;
    if (used != blocks || status.blocks_reserved != 0) {
      verdict_.fail("space", "store " + std::to_string(number) + " has " + std::to_string(used) +
                                 " blocks in use and " + std::to_string(status.blocks_reserved) +
                                 " reserved, but " + std::to_string(blocks) +
                                 " hold written sectors");
    }
    stores_.store_checker().look(stores_.node(number), store->server(), status);
    stores_.count(number, status.counters);
  }
}

}  // namespace curve::sim
