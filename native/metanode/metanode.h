// A metaserver's replica of group 0: raft, WAL and peers on a native thread; the state machine is
// elsewhere (Python) and gets what is committed as events. Snapshots are files made by the state
// machine; `snapshot` names the newest complete one.
//
// Invariants: Committed events come in index order, each once per run, except after
// InstallSnapshot. R1: an empty directory is taken only with `bootstrap` or `join`; its log is
// `wal.new` until the replica in it is durable. Members are changed by the leader until they are
// those of its list (membership.h). R5/R7: the WAL is released only behind a durable snapshot.
// Thread: every method may be called from any one control thread at a time; none blocks but open(),
// snapshot_*() and stop().
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "native/base/status.h"
#include "native/base/types.h"
#include "native/io/io.h"
#include "native/wire/access.h"

namespace curve::metanode {

inline constexpr size_t kCommandBytesMax = 1024 * 1024;

struct Member {
  StoreId id;
  std::string address;
  bool leaving = false;  // is to be a member no more; its address is still needed until then
};
struct Options {
  std::string directory;
  StoreId id;
  std::string listen;
  std::vector<Member> members;  // that there should be, and those that leave
  std::vector<std::byte> secret;
  bool bootstrap = false;  // an empty directory: the cluster is new
  bool rescue = false;     // with bootstrap: it is not new, and somebody still has it
  bool join = false;       // an empty directory: the cluster is there, and does not know this id
  uint64_t wal_bytes = 256u << 20;
  uint64_t snapshot_entries = 20'000;  // at least, between snapshots, unless the WAL fills
};

enum class EventType : uint8_t {
  kCommitted,
  kProposalFailed,
  kLeaderChanged,
  kReadReady,
  kReadFailed,
  kInstallSnapshot,
  kSnapshotWanted,
  kStopped
};
struct Event {
  EventType type = EventType::kCommitted;
  Index index = 0;
  Term term = 0;
  uint64_t ticket = 0;
  bool flag =
      false;  // kProposalFailed: it may have happened ("lost"); kLeaderChanged: this node leads
  StoreId leader = {};  // kLeaderChanged
  // kCommitted: the command, empty where an entry has none; path (the file stays until the next
  // poll()) or error sentence
  std::string text = {};
};

struct Status {
  std::string role;  // joining, learner, follower, candidate, leader
  Term term = 0;
  StoreId leader;
  Index commit = 0, applied = 0, first = 0, last = 0;
  uint64_t wal_bytes = 0;
  bool contradicted = false;  // R19: it is silent, because the others have another history
  std::string listen;
  struct Lag {
    StoreId id;
    uint64_t entries;
  };
  std::vector<Lag> members;               // of a leader: the others
  std::vector<StoreId> voters, learners;  // as this metaserver knows
};

class MetaNode {
 public:
  static Result<std::unique_ptr<MetaNode>> open(Options options);
  ~MetaNode();
  void start();
  void stop();
  int fd() const;
  std::vector<Event> poll(size_t max);
  // Ticket, or 0: the queue is full.
  uint64_t propose(std::string command);
  uint64_t read_index();
  // The leader begins to hand over to another member; kLeaderChanged says that it has. Else
  // nothing. `for_long`: as raft::Group::transfer_to.
  void transfer(const StoreId& to, bool for_long);
  // Replaces Options::members with the list as of an applied entry of `term`. From the first call
  // on, a leader changes members only by a list of its own term: an older one may lack a change.
  void set_members(std::vector<Member> members, Term term);
  void set_access(const wire::AccessRules& rules);  // R18; they replace Options::secret
  Outcome snapshot_begin(Index index, Term term);
  Outcome snapshot_write(std::span<const std::byte> data);
  Outcome snapshot_commit();
  Status status();

  struct State;  // of the implementation (metanode_state.h)

 private:
  std::shared_ptr<State> state_;
  explicit MetaNode(std::shared_ptr<State> state);
};

}  // namespace curve::metanode
