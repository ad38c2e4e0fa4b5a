// Private state of MetaNode, shared by its source files: metanode.cc (life cycle, proposals,
// delivery, snapshots of its own), membership.cc and state_transfer.cc. See metanode.h for the
// rules. The loop's thread, but for what is atomic or a queue.
#pragma once

#include <atomic>
#include <deque>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "native/io/loop_thread.h"
#include "native/metanode/metanode.h"
#include "native/metanode/snapshot_files.h"
#include "native/replica/replica.h"
#include "native/wire/newcomers.h"

namespace curve::metanode {

inline constexpr CopysetId kGroup = 0;

// kSnapshotChunk (request) and kSnapshotChunkReply, docs/formats/wire.md "Metaserver state
// transfer".
struct ChunkRequest {
  Index index = 0;      // 0: of your newest
  uint64_t offset = 0;  // with index 0: what the asker has applied; it needs a newer one
};
struct ChunkReply {
  Index index = 0;
  Term term = 0;
  uint64_t offset = 0, total = 0;
  uint32_t bytes = 0, blob_bytes = 0;  // payload: `bytes` of state; the body ends with the blob
  uint32_t crc = 0;                    // CRC32C of the whole state
  uint32_t reserved = 0;
};
static_assert(sizeof(ChunkReply) == 48);

// kMembers, docs/formats/wire.md "Metaservers' members"; then `listed` and `members` store ids.
struct MembersBody {
  Index config_index = 0;  // of the configuration that `members` is; it is committed
  Index commit = 0;        // 0: nothing was ever committed here
  uint8_t asks = 0;        // for the same of the other side
  uint8_t leads = 0;       // surely, in this moment
  uint8_t joining = 0;     // the sender has no replica yet
  uint8_t listed = 0;      // who should be members, as the sender was told, in order
  uint8_t members = 0;     // who is; 0: it does not say
  uint8_t reserved[3] = {};
};
static_assert(sizeof(MembersBody) == 24);

struct MetaNode::State final : replica::StateMachine, io::Listener {
  Options options;
  std::unique_ptr<io::LoopThread> thread;
  base::BufferPool pool;
  std::unique_ptr<wal::Wal> wal;
  std::optional<wire::Access> access;
  wire::Identity identity;
  std::unique_ptr<replica::Replica> replica;
  replica::ReplicaGroup* group = nullptr;
  io::EventQueue<Event> events;
  std::atomic<uint64_t> next_ticket{1}, outstanding{0};
  std::atomic<bool> polled{false};  // since look_at_control()
  uint64_t polled_ns = 0;           // when that was seen last, or this member did not lead
  std::string bound;
  std::set<wire::Connection*> connections;  // all that Replica did not make
  wire::Newcomers newcomers{256};           // of them
  io::TurnHook hook;
  SnapshotFiles files;
  std::vector<Index> being_read;  // of control: state files in the events that it took last
  Snapshot newest;                // durable
  io::Op release_op;              // of the log, behind it
  bool releasing = false;
  Index delivered = 0;       // events pushed through here
  Index wanted_at = 0;       // a snapshot was asked for at this index
  uint64_t wanted_head = 0;  // and at this head of the WAL
  uint64_t asked_for_checkpoint_ns = 0;
  bool stopping = false, stopped = false;

  std::mutex status_mutex;          // of control: status() and the next two
  std::future<Status> next_status;  // valid while the loop owes an answer
  Status last_status;

  struct Undelivered {
    replica::EntryRef entry;
    uint64_t ticket;
    uint32_t bytes;
    bool loaded;
  };
  std::deque<Undelivered> undelivered;  // committed, in order; the first may wait for its payload
  wal::ReadOp payload_read;
  base::Buffer payload_buffer;
  Index payload_index = 0;
  bool payload_reading = false;
  bool doubted = false;       // `newest` says that this replica is damaged
  bool payload_lost = false;  // R4: of the first one: a leader's state is awaited

  struct Read {
    uint64_t ticket;
    Index index;  // 0: the leadership is not confirmed yet
    raft::Round round;
    uint64_t give_up_ns;
  };
  std::vector<Read> reads;

  // Members (membership.cc).
  struct Heard {  // of another metaserver
    std::vector<StoreId> listed;
    bool joining = false;
    uint64_t at_ns = 0;
    bool owes_answer = false;
    uint64_t quiet_until_ns = 0;
    bool answered = false;  // since the start
    uint64_t met_ns = 0;    // there was a connection then, or an attempt of knock()
  };
  std::vector<StoreId> listed;              // who should be members, in order
  std::optional<Term> listed_term;          // of set_members()
  std::map<StoreId, std::string> unlisted;  // the addresses that set_members() has dropped
  std::map<StoreId, Heard> heard;
  io::Timer members_timer;
  std::string waits_for;   // the last reason that was logged, of a change of members that waits
  bool named = false;      // the log has its name: there is a replica here
  bool beginning = false;  // to form the cluster, or to join it
  bool exists = false;     // the cluster, though this metaserver was to form it
  uint64_t started_ns = 0;
  bool given_up = false;

  // Follower side of a state transfer.
  StoreId fetching_from;
  StateWriter fetched{".fetched.new"};
  bool fetching = false;
  uint64_t fetch_deadline_ns = 0, fetch_after_ns = 0, doubt_until_ns = 0;
  // Leader side.
  std::map<StoreId, StateReader> serving;  // by follower

  ~State();
  Outcome open();
  void start_on_loop();
  void stop_on_loop();
  bool idle() const;  // after that
  void formed();
  wire::ConnectionHandler peer_handler();
  void look_at_members();
  void set_members(std::vector<Member> members);
  void knock();
  void change_members();
  bool list_agrees(const StoreId& store);
  void tell_members(const StoreId& peer, bool asks);
  bool follow_leader(bool member, bool wanted);
  bool was_removed(Index config_index) const;
  void take_members(wire::Connection* connection, wire::Frame& frame);
  void join_cluster();
  void form_cluster();
  void say_waits(const std::string& reason);
  void give_up(std::string sentence);
  void turn();
  void push(Event event) { events.push(std::move(event)); }
  void deliver();
  void propose(uint64_t ticket, std::string command);
  void fail(uint64_t ticket, bool lost);
  void snapshot_saved(Snapshot snapshot);
  void release_log();
  void lost_payload(Index index);
  void want_snapshot();
  void checkpoint_wanted() override;
  void ask_chunk(Index index, uint64_t offset);
  void serve_chunk(const StoreId& peer, wire::Connection* connection, wire::Frame& frame);
  void take_chunk(wire::Connection* connection, wire::Frame& frame);
  void fetch_later(const Error& error);
  void install(const ChunkReply& reply, const replica::GroupBlob& theirs);
  void doubt_no_more();
  void look_at_device();
  void look_at_control();
  Status make_status();

  // io::Listener
  void accepted(io::Stream* stream) override;
  // replica::StateMachine
  void apply(replica::ReplicaGroup& applied, std::span<const replica::EntryRef> entries) override;
  bool admit(replica::ReplicaGroup&, Index, std::span<const std::byte>) override { return true; }
  void dropped(replica::ReplicaGroup&, replica::Entry& entry) override {
    fail(reinterpret_cast<uint64_t>(entry.context), true);
  }
  void role_changed(replica::ReplicaGroup& changed) override;
  void sync_offered(replica::ReplicaGroup&, const StoreId& leader, Index) override;
  void peer_frame(const StoreId& peer, wire::Connection* connection, wire::Frame& frame) override;
  void peer_closed(const StoreId& peer) override;
  void moved(replica::ReplicaGroup&, replica::Entry&, uint64_t) override {}
  void recovered_local(CopysetId, const wal::RecoveredRecord&) override {}
  void failed(Code code) override {
    push({.type = EventType::kStopped,
          .text = "a durable write to the log failed (" + std::string(code_name(code)) +
                  "); check the device, then " + kReplaceMetaserver});
  }
};

}  // namespace curve::metanode
