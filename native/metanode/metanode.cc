// MetaNode: life cycle, proposals, what is committed on its way to Python, snapshots of its own.
// Threads: metanode.h.
#include <algorithm>
#include <cstring>
#include <filesystem>

#include "native/base/bytes.h"
#include "native/base/crc32c.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/metanode/metanode_state.h"
#include "native/raft/config.h"

namespace curve::metanode {

namespace {

constexpr uint32_t kInlineBytesMax = 8 * 1024;  // longer commands are the entry's payload
constexpr uint64_t kOutstandingMax = 4096;      // proposals not yet answered
constexpr uint64_t kAskAgainNs = 1'000'000'000;
// A larger state is rewritten less often, so that its cost for each entry stays the same.
constexpr uint64_t kStateBytesPerLogByte = 2;
constexpr int kStatusSeconds = 5;

struct Head {  // of an entry; then the command when it is not in the payload
  uint32_t command_bytes = 0;
  uint32_t flags = 0;
};

}  // namespace

Result<std::unique_ptr<MetaNode>> MetaNode::open(Options options) {
  auto state = std::make_shared<State>();
  state->options = std::move(options);
  if (auto opened = state->open(); !opened) return opened.error();
  return std::unique_ptr<MetaNode>(new MetaNode(std::move(state)));
}

Outcome MetaNode::State::open() {
  const std::string wal_path = options.directory + "/wal", new_path = wal_path + ".new";
  auto loop = io::make_loop({.polls = false});
  if (!loop) return loop.error();
  thread = std::make_unique<io::LoopThread>(std::move(*loop));
  const bool empty = !std::filesystem::exists(wal_path);
  if (empty && options.bootstrap == options.join) {  // R1
    return Error{Code::kNotFound,
                 "the metaserver's directory " + options.directory +
                     " is empty; start it with --bootstrap to form a new cluster, or with --join "
                     "and a node_id that was never used to become a member of one that is there"};
  }
  named = !empty;
  if (empty) {
    wal::FormatOptions format;
    format.store = options.id;
    format.bytes = options.wal_bytes;
    // R9: peers remember the incarnations of a log that was lost, and hear higher ones only.
    // The clock counts microseconds here, so that it rises faster than any series of restarts.
    format.generation += thread->loop().wall_ns() / 1000;
    if (auto made = wal::Wal::format(thread->loop(), new_path, format); !made) return made;
  }
  auto opened = wal::Wal::open(thread->loop(), pool, empty ? new_path : wal_path, options.id, {});
  if (!opened) return opened.error();
  wal = std::move(*opened);
  files.directory = options.directory;
  auto found = files.newest();
  if (!found) return found.error();
  newest = *found;

  identity.role = wire::PeerRole::kMetaserver;
  identity.id = options.id;
  identity.incarnation = wal->generation() + 1;  // what recover() makes durable (R9)
  identity.run = thread->loop().random_u64() | 1;
  identity.access = &access.emplace(options.secret);
  raft::HostOptions raft;
  raft.fresh = empty;
  replica = std::make_unique<replica::Replica>(thread->loop(), pool, *wal, *this, identity, raft);
  std::map<CopysetId, replica::GroupBlob> blobs;
  if (newest.index) {
    auto blob = replica::decode_group_blob(newest.blob);
    if (!blob) return blob.error();
    blobs[kGroup] = *blob;
    delivered = wanted_at = newest.index;
    doubted = blob->damaged;
    files.keep(newest.index);
    push({.type = EventType::kInstallSnapshot,
          .index = newest.index,
          .term = newest.term,
          .text = newest.path});
  }
  auto report = replica->recover(blobs, UINT64_MAX);
  if (!report) return report.error();
  group = replica->find(kGroup);
  if (named && !group && !newest.index && !report->damaged) {
    return Error{Code::kCorrupt, options.directory + "/snapshot is missing, and " + wal_path +
                                     " holds only what came after it"};
  }
  if (named && !group) {  // R3: nothing in its log can be read without that
    return Error{Code::kCorrupt,
                 wal_path +
                     " does not say any more that this metaserver is a member: both "
                     "records of that are damaged"};
  }
  set_members(options.members);
  auto listening = thread->loop().listen({options.listen}, this);
  if (!listening) return listening.error();
  bound = listening->text;
  return {};
}

MetaNode::MetaNode(std::shared_ptr<State> state) : state_(std::move(state)) {}

MetaNode::~MetaNode() { stop(); }

// stop() waits for them, but not for ever.
MetaNode::State::~State() {
  if (!thread || !thread->loop().abandoned()) return;
  for (wire::Connection* connection : connections) connection->destroy();
}

void MetaNode::start() {
  state_->thread->call([state = state_.get()] { state->start_on_loop(); });
  state_->thread->run();
}

void MetaNode::State::start_on_loop() {
  hook.owner = this;
  hook.run = [](io::TurnHook* each) { static_cast<State*>(each->owner)->turn(); };
  thread->loop().add_turn_hook(&hook);
  replica->start();
  members_timer.owner = this;
  members_timer.fire = [](io::Timer* timer) {
    static_cast<State*>(timer->owner)->look_at_members();
  };
  started_ns = thread->loop().now_ns();
  look_at_members();
}

// R1: the log gets its name once the replica in it is durable and before anything was voted or
// answered: cut off before, this metaserver was no member yet and may begin anew.
void MetaNode::State::formed() {
  const std::string path = options.directory + "/wal";
  std::error_code error;
  if (!std::filesystem::exists(path, error)) std::filesystem::rename(path + ".new", path, error);
  if (error || !sync_directory(options.directory)) {
    push({.type = EventType::kStopped,
          .text = "the log " + path + ".new cannot be given its name (" + error.message() +
                  "); check the disk and the directory's owner"});
    return;
  }
  group = replica->find(kGroup);
  named = true;
}

void MetaNode::State::stop_on_loop() {
  stopping = true;
  thread->loop().disarm(&members_timer);
  thread->loop().close_listener(this);
  const std::set<wire::Connection*> open = connections;
  for (wire::Connection* connection : open) connection->close();
  replica->stop();
}

bool MetaNode::State::idle() const {
  return replica->idle() && connections.empty() && !payload_reading;
}

void MetaNode::stop() {
  State& state = *state_;
  if (state.stopped) return;
  state.stopped = true;
  if (!state.thread->running()) return;
  state.thread->call_and_wait([&state] { state.stop_on_loop(); });
  // What is in flight is on its way to the disk; a bounded wait for it, then the loop ends and
  // takes the rest with it.
  for (int i = 0; i < 400; ++i) {
    bool idle = false;
    state.thread->call_and_wait([&] { idle = state.idle(); });
    if (idle) break;
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  state.thread->stop_and_join();
  state.thread->loop().abandon();
  state.push({.type = EventType::kStopped});
}

int MetaNode::fd() const { return state_->events.fd(); }

std::vector<Event> MetaNode::poll(size_t max) {
  State& state = *state_;
  state.polled = true;
  for (const Index index : state.being_read) state.files.release(index);
  state.being_read.clear();
  std::vector<Event> events = state.events.take(max);
  for (const Event& event : events) {
    if (event.type == EventType::kInstallSnapshot) state.being_read.push_back(event.index);
  }
  return events;
}

uint64_t MetaNode::propose(std::string command) {
  State& state = *state_;
  if (command.size() > kCommandBytesMax || state.outstanding.load() >= kOutstandingMax) return 0;
  ++state.outstanding;
  const uint64_t ticket = state.next_ticket++;
  state.thread->call([&state, ticket, command = std::move(command)]() mutable {
    state.propose(ticket, std::move(command));
  });
  return ticket;
}

void MetaNode::State::fail(uint64_t ticket, bool lost) {
  --outstanding;
  push({.type = EventType::kProposalFailed, .ticket = ticket, .flag = lost});
}

void MetaNode::State::propose(uint64_t ticket, std::string command) {
  if (!group || !group->is_leader()) return fail(ticket, false);
  replica::EntryRef entry = replica->take_entry();
  Head head;
  head.command_bytes = static_cast<uint32_t>(command.size());
  base::Writer writer(entry->head);
  writer.put(head);
  const auto bytes = std::as_bytes(std::span(command));
  if (bytes.size() <= kInlineBytesMax) {
    writer.raw(bytes);
  } else {
    const size_t sectors = (bytes.size() + kSectorBytes - 1) / kSectorBytes;
    entry->payload = pool.take(sectors * kSectorBytes);
    std::memset(entry->payload.data(), 0, entry->payload.size());
    std::memcpy(entry->payload.data(), bytes.data(), bytes.size());
    for (size_t i = 0; i < sectors; ++i) {
      entry->sector_crcs.push_back(
          base::crc32c(entry->payload.bytes().subspan(i * kSectorBytes, kSectorBytes)));
    }
  }
  if (replica->may_propose(*group, entry->payload.size(), entry->head.size()) != Code::kOk)
    return fail(ticket, false);
  entry->context = reinterpret_cast<void*>(ticket);
  replica->propose(*group, entry);
}

void MetaNode::State::apply(replica::ReplicaGroup&, std::span<const replica::EntryRef> entries) {
  for (const replica::EntryRef& entry : entries) {
    const uint64_t ticket = reinterpret_cast<uint64_t>(entry->context);
    entry->context = nullptr;
    uint32_t bytes = 0;
    if (entry->type == raft::EntryType::kData && entry->head.size() >= sizeof(Head)) {
      Head head;
      std::memcpy(&head, entry->head.data(), sizeof head);
      bytes = head.command_bytes;
    }
    undelivered.push_back({entry, ticket, bytes, entry->in_memory()});
  }
  deliver();
}

// Pushes what is loaded, in order; starts reading the payload of the first that is not (only after
// a restart).
void MetaNode::State::deliver() {
  while (!undelivered.empty() && !payload_reading && !payload_lost) {
    Undelivered& first = undelivered.front();
    replica::Entry& entry = *first.entry;
    if (!first.loaded) {
      payload_reading = true;
      payload_index = entry.index;
      payload_buffer = pool.take(entry.sector_crcs.size() * kSectorBytes);
      payload_read.owner = this;
      payload_read.position = entry.payload_position;
      payload_read.into = payload_buffer.span();
      payload_read.done = [](io::Op* op) {
        State* self = static_cast<State*>(op->owner);
        self->payload_reading = false;
        if (self->stopping) return;
        // A leader's state may have come meanwhile, with this entry in it.
        if (self->undelivered.empty() ||
            self->undelivered.front().entry->index != self->payload_index)
          return self->deliver();
        Undelivered& waiting = self->undelivered.front();
        bool good = op->result >= 0;
        for (size_t i = 0; good && i < waiting.entry->sector_crcs.size(); ++i) {
          const auto sector = self->payload_buffer.bytes().subspan(i * kSectorBytes, kSectorBytes);
          good = base::crc32c(sector) == waiting.entry->sector_crcs[i];
        }
        if (!good) return self->lost_payload(waiting.entry->index);
        waiting.entry->payload = std::move(self->payload_buffer);
        waiting.loaded = true;
        self->deliver();
      };
      return wal->read(&payload_read);
    }
    delivered = entry.index;
    // R7: what is no command counts as well: a snapshot that covers it takes its place in the log.
    std::string command;
    if (entry.type == raft::EntryType::kData) {
      const bool inlined = entry.sector_crcs.empty();
      const char* from = inlined ? reinterpret_cast<const char*>(entry.head.data()) + sizeof(Head)
                                 : reinterpret_cast<const char*>(entry.payload.data());
      const size_t room = inlined ? entry.head.size() - std::min(entry.head.size(), sizeof(Head))
                                  : entry.payload.size();
      command.assign(from, std::min<size_t>(first.bytes, room));
      if (first.ticket) --outstanding;
    }
    if (entry.type == raft::EntryType::kData ||
        !CURVE_MUTANT("liveness_states_end_with_commands")) {
      push({.type = EventType::kCommitted,
            .index = entry.index,
            .term = entry.term,
            .ticket = first.ticket,
            .text = std::move(command)});
    }
    undelivered.pop_front();
  }
  want_snapshot();
}

// R4: a committed entry that cannot be read: the leader's state has it.
void MetaNode::State::lost_payload(Index index) {
  base::log(base::LogLevel::kError, "wal_record_unreadable",
            {{"index", index}, {"remedy", std::string("the state comes from the leader")}});
  if (group->is_leader() || raft::voters_in(group->raft().config()) <= 1)
    return failed(Code::kCorrupt);
  payload_lost = true;
  group->raft().begin_sync(thread->loop().now_ns());
}

void MetaNode::State::checkpoint_wanted() {
  const uint64_t now = thread->loop().now_ns();
  if (delivered <= newest.index || now < asked_for_checkpoint_ns + kAskAgainNs) return;
  asked_for_checkpoint_ns = now;  // (Python ignores it while it writes one.)
  push({.type = EventType::kSnapshotWanted, .index = delivered});
}

void MetaNode::State::want_snapshot() {
  const bool many = delivered >= wanted_at + options.snapshot_entries &&
                    wal->head_position() >= wanted_head + newest.bytes / kStateBytesPerLogByte;
  // Not at every entry while the WAL stays full: only once a snapshot would free something.
  const bool full = wal->used_bytes() > wal->capacity_bytes() / 2 &&
                    delivered > std::max(wanted_at, newest.index) &&
                    wal->head_position() >= wanted_head + wal->capacity_bytes() / 8;
  if (!many && !full) return;
  wanted_at = delivered;
  wanted_head = wal->head_position();
  push({.type = EventType::kSnapshotWanted, .index = delivered});
}

void MetaNode::State::role_changed(replica::ReplicaGroup& changed) {
  group = &changed;
  push({.type = EventType::kLeaderChanged,
        .term = changed.raft().term(),
        .flag = changed.is_leader(),
        .leader = changed.raft().leader()});
}

uint64_t MetaNode::read_index() {
  State& state = *state_;
  if (state.outstanding.load() >= kOutstandingMax) return 0;
  const uint64_t ticket = state.next_ticket++;
  state.thread->call([&state, ticket] {
    state.reads.push_back({ticket, 0, 0, state.thread->loop().now_ns() + 1'000'000'000});
  });
  return ticket;
}

void MetaNode::transfer(const StoreId& to, bool for_long) {
  state_->thread->call([state = state_.get(), to, for_long] {
    if (!state->group) return;
    (void)state->group->raft().transfer_to(to, state->thread->loop().now_ns(), for_long);
  });
}

void MetaNode::set_access(const wire::AccessRules& rules) {
  state_->thread->call([state = state_.get(), rules] {
    state->access->set_rules(rules);
    state->replica->renew_connections();
  });
}

void MetaNode::set_members(std::vector<Member> members, Term term) {
  state_->thread->call([state = state_.get(), members = std::move(members), term]() mutable {
    state->listed_term = term;
    state->set_members(std::move(members));
  });
}

// R9: the read index is taken once a majority has confirmed a round of beats that began after the
// read. The answer follows everything committed before that index.
void MetaNode::State::turn() {
  const uint64_t now = thread->loop().now_ns();
  for (size_t i = 0; i < reads.size();) {
    Read& read = reads[i];
    const bool leads = group && group->is_leader();
    if (leads && !read.round) read.round = group->raft().ask_round();
    if (leads && !read.index && group->raft().lease_valid(now) &&
        group->raft().round_confirmed(read.round))
      read.index = group->raft().read_index();
    const bool ready = read.index && delivered >= read.index;
    if (!ready && leads && now < read.give_up_ns) {
      ++i;
      continue;
    }
    push({.type = ready ? EventType::kReadReady : EventType::kReadFailed, .ticket = read.ticket});
    reads.erase(reads.begin() + static_cast<ptrdiff_t>(i));
  }
  if (fetching && now > fetch_deadline_ns) fetching = false;  // offered again by the leader
  if (!fetching) fetched.abandon();
}

// ---- snapshots

Outcome MetaNode::snapshot_begin(Index index, Term term) {
  return state_->files.begin(index, term);
}
Outcome MetaNode::snapshot_write(std::span<const std::byte> data) {
  return state_->files.write(data);
}

Outcome MetaNode::snapshot_commit() {
  State& state = *state_;
  std::vector<std::byte> blob;
  uint64_t position = 0;
  state.thread->call_and_wait([&] {
    if (!state.group || state.group->raft().term_at(state.files.index) == 0) return;
    replica::GroupBlob own = state.replica->blob(*state.group, state.files.index);
    own.commit = std::max(own.commit, state.files.index);
    blob = replica::encode_group_blob(own);
    position = state.replica->durable_position();
  });
  if (blob.empty())
    return Error{Code::kInvalid, "the log no longer has the entry that this snapshot stands for"};
  auto saved = state.files.commit(blob);
  if (!saved) return saved.error();
  saved->log_position = position;
  state.thread->call([&state, snapshot = std::move(*saved)] { state.snapshot_saved(snapshot); });
  return {};
}

void MetaNode::State::snapshot_saved(Snapshot snapshot) {
  if (snapshot.index < newest.index) return;  // the same again: it could not be read
  newest = std::move(snapshot);
  const auto blob = replica::decode_group_blob(newest.blob);
  doubted = blob.ok() && blob->damaged;
  serving.clear();
  replica->checkpointed({{kGroup, newest.index}});
  release_log();
}

// Keeps a quarter of the WAL for members that lag; gives the rest back (R7). Less than the half at
// which a snapshot is asked for, so that one snapshot lasts for a while. Votes and the like that
// are newer than the snapshot stay. One at a time: what the next snapshot allows meanwhile follows
// behind it.
void MetaNode::State::release_log() {
  if (releasing || stopping) return;
  const uint64_t head = wal->head_position(), keep = wal->capacity_bytes() / 4;
  const uint64_t to =
      wal->segment_start(std::min(head > keep ? head - keep : 0, newest.log_position));
  if (head <= keep || to <= wal->start_position()) return;
  releasing = true;
  replica->relocate_before(to, [this](Code code, uint64_t to) {
    releasing = code == Code::kOk && !stopping && to > wal->start_position();
    if (!releasing) return;
    release_op.owner = this;
    release_op.done = [](io::Op* op) {
      auto* state = static_cast<State*>(op->owner);
      state->releasing = false;
      if (op->result >= 0) state->release_log();
    };
    wal->release_before(to, {}, &release_op);
  });
}

// ---- connections

void MetaNode::State::accepted(io::Stream* stream) {
  if (stopping) return stream->close();
  wire::Connection* connection =
      wire::Connection::accept(thread->loop(), pool, stream, identity, peer_handler());
  newcomers.add(connection);
  connections.insert(connection);
}

wire::ConnectionHandler MetaNode::State::peer_handler() {
  wire::ConnectionHandler handler;
  handler.owner = this;
  handler.opened = [](void* owner, wire::Connection* connection) {
    State* self = static_cast<State*>(owner);
    self->newcomers.remove(connection);
    if (connection->peer_role() != wire::PeerRole::kMetaserver) {
      connection->refuse(Code::kInvalid, "this port is for metaservers only");
      return false;
    }
    // A removed metaserver is not dialled, but it may call to learn that it was removed.
    if (auto old = self->unlisted.find(connection->peer_id()); old != self->unlisted.end())
      self->replica->set_peer(old->first, {old->second});
    return self->replica->peer_accepted(connection);
  };
  handler.frame = [](void* owner, wire::Connection* connection, wire::Frame& frame) {
    static_cast<State*>(owner)->replica->peer_frame(connection, frame);
  };
  handler.closed = [](void* owner, wire::Connection* connection, Code code, int error) {
    State* self = static_cast<State*>(owner);
    self->newcomers.remove(connection);
    self->connections.erase(connection);
    if (connection->was_open()) self->replica->peer_closed(connection, code, error);
  };
  return handler;
}

Status MetaNode::State::make_status() {
  Status out;
  out.wal_bytes = wal->used_bytes();
  out.listen = bound;
  if (!group) {
    out.role = options.join ? "joining" : "learner";
    return out;
  }
  raft::Group& raft = group->raft();
  constexpr const char* kRoles[] = {"follower", "candidate", "candidate", "leader"};
  out.role = kRoles[static_cast<size_t>(raft.role())];
  for (size_t i = 0; i < raft.config().count; ++i) {
    const raft::Member& member = raft.config().members[i];
    (member.role == raft::MemberRole::kVoter ? out.voters : out.learners).push_back(member.store);
  }
  if (!raft::find_member(raft.config(), options.id)) {
    out.role = "joining";
  } else if (!raft::is_voter(raft.config(), options.id)) {
    out.role = "learner";
  }
  out.contradicted = raft.contradicted() || replica->witness().is_rejected();
  out.term = raft.term();
  out.leader = raft.leader();
  out.commit = raft.commit();
  out.applied = delivered;
  out.first = raft.first_index();
  out.last = raft.last_index();
  if (group->is_leader()) {
    for (const raft::Progress& progress : raft.progress()) {
      out.members.push_back(
          {progress.store, raft.last_index() - std::min(raft.last_index(), progress.match)});
    }
  }
  return out;
}

// A hung disk can block the loop. The caller must go on to report that, so it gets the last status.
Status MetaNode::status() {
  State& state = *state_;
  if (state.stopped) return {};
  if (!state.thread->running()) return state.make_status();
  std::lock_guard lock(state.status_mutex);
  const auto arrives_within = [&](int seconds) {
    return state.next_status.wait_for(std::chrono::seconds(seconds)) == std::future_status::ready;
  };
  if (state.next_status.valid() && !arrives_within(0)) return state.last_status;
  const auto answer = std::make_shared<std::promise<Status>>();
  state.next_status = answer->get_future();
  state.thread->call([&state, answer] { answer->set_value(state.make_status()); });
  if (arrives_within(kStatusSeconds)) state.last_status = state.next_status.get();
  return state.last_status;
}

}  // namespace curve::metanode
