// Private parts of Replica shared by its source files.
#pragma once

#include <array>
#include <deque>
#include <functional>

#include "native/replica/codec.h"
#include "native/replica/replica.h"

namespace curve::replica {

inline constexpr uint64_t kDialRetryMinNs = 20'000'000;
inline constexpr uint64_t kDialRetryMaxNs = 500'000'000;
// After an outage a new connection is there at once, an old one only with its next retransmission,
// for which it waits about as long as the outage was. Whether the other store is alive says nothing
// here: its host acknowledges, and a store that has nothing to say owes nothing.
inline constexpr uint64_t kUnacknowledgedMaxNs = 1'000'000'000;
// Only one of two stores dials. The other one may have given the connection up during an outage,
// unheard, and may be the only one that has something to say.
inline constexpr uint64_t kPeerKeepAliveNs = 1'000'000'000;
inline constexpr uint64_t kCachedBytesMax =
    64u << 20;  // contents of applied entries kept for followers that keep up
inline constexpr uint64_t kWarmBytesMax = 2u << 20;         // of those, on a follower
inline constexpr uint64_t kSecondAppendBytes = 128u << 10;  // see submit_batches
inline constexpr size_t kCatchUpReadsMax = 64;  // under way, of all followers that are behind
// Bounds on the applied entries that a leader keeps for a follower that answers, but is late.
// Reading entries back from the WAL is slower than busy clients write, so a follower that falls out
// of this cache usually ends in a backfill. The cache therefore covers small writes for half the
// WAL, as far as kCachedBytesMax allows.
inline constexpr size_t kRecentEntriesMin = 256, kRecentEntriesMax = kCachedBytesMax / kSectorBytes;
inline constexpr uint64_t kLogBytesPerRecentEntry = 2 * uint64_t{kSectorBytes};
// For hard state, commits and copies: never used by proposals. Replica::reserve_bytes() has more
// where much is to be copied.
inline constexpr uint64_t kWalReserveBytes = 8u << 20;

// Of the log's room at the cut of a pass, for what is proposed here.
inline constexpr uint64_t kKeptShare = 8;

// R7: what is not applied cannot leave the WAL, and a follower must be able to take what every
// leader has in flight, so that each store proposes only while its own share is small.
inline constexpr uint64_t kUnappliedShare = 8;

// What was read back from the WAL; the payload leaves `read`.
inline void fill_entry(Entry& entry, wal::RecordReadOp& read) {
  entry.group = read.group;
  entry.index = read.index;
  entry.term = read.term;
  entry.type = static_cast<raft::EntryType>(read.entry_type);
  entry.head = read.head;
  entry.sector_crcs = read.sector_crcs;
  entry.payload = std::move(read.payload);
  entry.annotation = read.annotation;
}

// What an entry takes in the WAL, whether its payload is in memory or not.
inline uint64_t logged_bytes(const Entry& entry) {
  return entry.head.size() + entry.sector_crcs.size() * uint64_t{kSectorBytes} + 64;
}

// One WAL append being filled or in flight. Invariant: records[i] belongs to owners[i].
struct Replica::Batch {
  Replica* replica = nullptr;
  wal::Append append;
  struct Owner {
    ReplicaGroup* group = nullptr;
    EntryRef entry;                // kEntry
    LocalRecord* local = nullptr;  // kLocal
    Index copy_of = 0;             // kEntryCopy: index in the group
    Term copy_term = 0;
    EntryRef moved;  // kEntryCopy: its place changes when the copy is placed
    uint64_t old_position = 0;
  };
  std::vector<Owner> owners;
  std::vector<std::pair<ReplicaGroup*, uint64_t>> persists;  // raft's persist ids, in order
  std::vector<std::pair<ReplicaGroup*, Index>> commits;
  std::vector<std::function<void(Code)>> callbacks;
  std::deque<std::vector<std::byte>> heads;  // of records without an entry
  std::deque<std::vector<uint32_t>> crcs;
  uint64_t payload_bytes = 0, head_bytes = 0;
  uint64_t submitted_ns = 0;
  bool copies = false;  // may use the reserve

  void clear();
  wal::Record& add(ReplicaGroup* group, CopysetId id, wal::RecordType type);
  wal::Record& add(ReplicaGroup* group, CopysetId id, wal::RecordType type,
                   std::vector<std::byte> head);
};

// What this store has to do with one peer.
struct Replica::Link {
  Replica* replica = nullptr;
  StoreId store;
  io::Address address;
  wire::Connection* connection = nullptr;  // open and authenticated
  bool dialled = false;                    // `connection` was made here
  bool up = false;                         // Raft may use `connection` (R19)
  wire::Connection* dialing = nullptr;
  bool barred = false;  // R1: taken out of the cluster
  io::Timer retry;
  uint64_t backoff_ns = kDialRetryMinNs;
  Room room = kRoomUnheard;               // R8: as it said last; kept while it is away
  std::vector<PeerMessageBody> messages;  // leave in one frame at the end of the turn
};

// Entries that a slow follower needs and that are no longer in memory are read back from the WAL.
struct Replica::CatchUp {
  Replica* replica = nullptr;
  ReplicaGroup* group = nullptr;
  StoreId to;
  // Invariant: of one term, each begins where the one before ends (empty ones at the end of those
  // before them).
  std::deque<raft::Message> messages;
  Index next = 0;  // entry to send: of messages.front(), or behind it when that is through
  // Reads ahead, so that a follower does not wait for the disk once for each entry: index i is
  // read by reads[i % kReads]. The job lives until none is under way.
  static constexpr size_t kReads = 8;
  struct Read : wal::RecordReadOp {
    Index wanted = 0;
    bool busy = false;
    PayloadRead external;  // behind the record, where its payload is not in the WAL
  };
  std::array<Read, kReads> reads;
  uint32_t reading = 0;
  bool waiting = false;  // for its turn to read: in Replica::catch_ups_waiting_
};

}  // namespace curve::replica
