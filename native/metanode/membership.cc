// Who the metaservers are (R1). Each was given a list of who should be. The leader compares its own
// with the configuration that is committed and changes one thing at a time (membership.h), as long
// as everybody who is listed and answers was given the same list: two lists never take turns.
// Whoever joins has no replica before a leader that does not know it as a member has asked for it.
// docs/formats/wire.md "Metaservers' members", docs/decisions/0017. The loop's thread.
#include "native/metanode/membership.h"

#include <algorithm>

#include "native/base/bytes.h"
#include "native/base/log.h"
#include "native/base/mutant.h"
#include "native/metanode/metanode_state.h"
#include "native/raft/config.h"

namespace curve::metanode {

namespace {

constexpr uint64_t kLookNs = 200'000'000;
constexpr uint64_t kSilentNs = 400'000'000;  // of the log's device
constexpr uint64_t kControlAskNs = 1'000'000'000, kControlSilentNs = 5'000'000'000;
constexpr uint64_t kHeardNs = 5 * kLookNs;       // an answer counts for so long
constexpr uint64_t kAskNs = 3'000'000'000;       // so long a new cluster waits for all its members
constexpr uint64_t kPromisesNs = 1'000'000'000;  // R9: longer than a lease
constexpr uint64_t kKnockNs = 2'000'000'000;
// Software that does not know the question closes the connection, which raft needs.
constexpr uint64_t kQuietNs = 10'000'000'000;

bool sorted_contains(const std::vector<StoreId>& stores, const StoreId& store) {
  return std::binary_search(stores.begin(), stores.end(), store);
}

}  // namespace

void MetaNode::State::set_members(std::vector<Member> members) {
  for (const Member& member : options.members) unlisted[member.id] = member.address;
  options.members = std::move(members);
  listed.clear();
  for (const Member& member : options.members) {
    unlisted.erase(member.id);
    replica->set_peer(member.id, {member.address});
    if (!member.leaving) listed.push_back(member.id);
  }
  std::sort(listed.begin(), listed.end());
}

// Of two metaservers the one with the lower id dials. Where its list does not have the other one
// (any more) that one would never hear of anybody, and should.
void MetaNode::State::knock() {
  const uint64_t now = thread->loop().now_ns();
  for (const Member& member : options.members) {
    if (!(member.id < options.id)) continue;
    Heard& known = heard[member.id];
    if (known.met_ns != 0 && now < known.met_ns + kKnockNs && !replica->peer_connection(member.id))
      continue;
    const bool first = known.met_ns == 0;
    known.met_ns = now;
    if (first || replica->peer_connection(member.id)) continue;
    connections.insert(wire::Connection::dial(thread->loop(), pool, {member.address}, identity,
                                              member.id, 0, peer_handler()));
  }
}

void MetaNode::State::look_at_members() {
  if (stopping || given_up) return;
  const uint64_t now = thread->loop().now_ns();
  thread->loop().arm(&members_timer, now + kLookNs);
  for (const auto& [store, address] : unlisted) {
    if (!replica->peer_connection(store)) replica->set_peer(store, {});
  }
  knock();
  doubt_no_more();
  look_at_device();
  look_at_control();
  form_cluster();
  const raft::Group* raft = group ? &group->raft() : nullptr;
  const bool begins = !named;  // and would like to know what there is
  const bool leads = raft && raft->config_settled() && raft->lease_valid(now);
  const bool settled = raft && as_listed(raft->config(), listed);
  for (const replica::PeerStatus& peer : replica->peers()) {
    if (!peer.connected) continue;
    const bool member = raft && raft::find_member(raft->config(), peer.store);
    const bool lost = heard[peer.store].joining;  // a member, and begins anew?
    const bool stranger = !member && !sorted_contains(listed, peer.store);
    if (begins || (leads && (!settled || !member || lost)) || (!leads && settled && stranger))
      tell_members(peer.store, begins || leads);
  }
  if (settled) {
    waits_for.clear();
  } else if (leads) {
    change_members();
  }
}

// A lease needs no disk (R9): with one that does not answer this member would lead on, and apply
// nothing that the others have committed: they have, so their disks are faster.
void MetaNode::State::look_at_device() {
  if (!group || !group->is_leader() || !replica->append_is_late()) return;
  if (group->raft().commit() <= group->raft().durable_index()) return;
  if (replica->append_age_ns() < kSilentNs) return;
  if (!group->raft().transfer_away(thread->loop().now_ns())) return;
  base::log(base::LogLevel::kWarning, "device_silent",
            {{"silent_ms", replica->append_age_ns() / 1'000'000}});
}

// Nor does a lease need the state machine: if its thread hangs, this member would lead on and serve
// nobody. Where nothing is committed it is woken to show that it lives.
void MetaNode::State::look_at_control() {
  const uint64_t now = thread->loop().now_ns();
  if (polled.exchange(false) || !group || !group->is_leader()) polled_ns = now;
  const uint64_t silent_ns = now - polled_ns;
  if (silent_ns >= kControlAskNs) events.wake();
  if (silent_ns < kControlSilentNs || CURVE_MUTANT("liveness_hung_control_leads_on")) return;
  if (!group->raft().transfer_away(now)) return;
  polled_ns = now;
  base::log(base::LogLevel::kWarning, "control_silent", {{"silent_ms", silent_ns / 1'000'000}});
}

// The leader goes by its list only with all that answer.
bool MetaNode::State::list_agrees(const StoreId& store) {
  const Heard& known = heard[store];
  if (known.at_ns + kHeardNs < thread->loop().now_ns()) {
    if (known.quiet_until_ns != 0)
      say_waits(store.text() + " runs software that does not know of changes of members");
    return false;
  }
  if (known.listed == listed) return true;
  say_waits(store.text() + " was given another list of members than this leader");
  return false;
}

void MetaNode::State::change_members() {
  raft::Group& raft = group->raft();
  if (listed_term && *listed_term < raft.term()) return;
  const std::vector<raft::Progress> others = raft.progress();
  MembershipView view{options.id, raft.config(), raft.config_index(), raft.commit(), others, listed,
                      {}};
  for (const raft::Progress& other : others) {
    if (other.active && sorted_contains(listed, other.store) && !list_agrees(other.store)) return;
  }
  for (const StoreId& store : listed) {
    if (raft::find_member(raft.config(), store) || !replica->peer_connection(store)) continue;
    if (list_agrees(store) && !heard[store].joining) view.ready.push_back(store);
  }
  const auto step = next_membership_step(view);
  if (!step) return;
  const Code code = step->hands_over
                        ? raft.transfer_to(step->store, thread->loop().now_ns())
                        : replica->propose_config(*group, step->config, replica->take_entry());
  if (code != Code::kOk) return;  // tried again
  base::log(base::LogLevel::kInfo, "metaserver_membership",
            {{"metaserver", step->store.text()}, {"change", std::string(step->change)}});
}

void MetaNode::State::tell_members(const StoreId& peer, bool asks) {
  wire::Connection* connection = replica->peer_connection(peer);
  Heard& known = heard[peer];
  const uint64_t now = thread->loop().now_ns();
  if (!connection || (asks && known.quiet_until_ns > now)) return;
  MembersBody body;
  body.asks = asks;
  known.owes_answer |= asks;
  std::vector<StoreId> members;
  if (group && group->raft().config_index() <= group->raft().commit()) {
    const raft::Config& config = group->raft().config();
    for (size_t i = 0; i < config.count; ++i) members.push_back(config.members[i].store);
    std::sort(members.begin(), members.end());
    body.config_index = group->raft().config_index();
    body.leads = group->raft().config_settled() && group->raft().lease_valid(now);
  }
  if (group) body.commit = group->raft().commit();
  body.joining = !named;
  body.listed = static_cast<uint8_t>(listed.size());
  body.members = static_cast<uint8_t>(members.size());
  std::vector<std::byte> out;
  base::Writer writer(out);
  writer.put(body);
  writer.raw(std::as_bytes(std::span(listed)));
  writer.raw(std::as_bytes(std::span(members)));
  connection->send(wire::FrameType::kMembers, 0, out);
}

void MetaNode::State::take_members(wire::Connection* connection, wire::Frame& frame) {
  const StoreId peer = connection->peer_id();
  base::Reader reader(frame.body);
  const auto body = reader.get<MembersBody>();
  std::vector<StoreId> theirs(body.listed), members(body.members);
  for (StoreId& store : theirs) store = reader.store_id();
  for (StoreId& store : members) store = reader.store_id();
  if (!reader.done()) return replica->malformed(connection, "members");
  Heard& known = heard[peer];
  known.listed = theirs;
  known.joining = body.joining != 0;
  known.at_ns = thread->loop().now_ns();
  known.owes_answer = false;
  known.quiet_until_ns = 0;
  if (!std::exchange(known.answered, true)) exists |= body.commit != 0;
  if (given_up) return;
  const bool member = sorted_contains(members, options.id),
             wanted = sorted_contains(theirs, options.id);
  if (!members.empty() && !member && !wanted && was_removed(body.config_index)) {
    return give_up(options.id.text() +
                   " was removed: it is no member of the cluster any more and in nobody's list; "
                   "nothing needs this store, and the process can stay away");
  }
  if (!named && options.bootstrap && body.commit && !members.empty() && !member) {
    return give_up("there is a cluster already, without " + options.id.text() +
                   ": start with --join instead of --bootstrap");
  }
  // R1: the list becomes its first configuration, and a stale one could be a majority of its own.
  if (!named && !beginning && options.bootstrap && body.commit && theirs != listed) {
    return give_up(
        "the cluster has other members than this metaserver's settings: copy them from " +
        peer.text() + ", which has them in members.json of its data_dir, or else in its settings");
  }
  if (body.leads && !follow_leader(member, wanted)) return;
  if (body.asks) tell_members(peer, false);
  form_cluster();
}

// A leader says what there is. False: this metaserver cannot go on.
bool MetaNode::State::follow_leader(bool member, bool wanted) {
  if (options.join && !named) {
    if (member && !CURVE_MUTANT("r1_known_id_joins")) {
      give_up("the cluster knows " + options.id.text() +
              " as a member with another store, which may have promised something; an emptied disk "
              "is a new store: " +
              kReplaceMetaserver);
      return false;
    }
    if (wanted) join_cluster();
  }
  if (!member && !wanted) say_waits("the list of the leader does not have this metaserver");
  return true;
}

// It was a member by its own configuration, is led by nobody, and there is a later one.
bool MetaNode::State::was_removed(Index config_index) const {
  if (!group) return false;
  const raft::Group& raft = group->raft();
  return raft.config().count != 0 && raft.leader().is_none() && config_index > raft.config_index();
}

// R1: every member forms the group from the same configured list. Before that each asks the others
// whether there is a cluster: then this one comes late, or has lost its disk and may have promised
// what it does not know, and gets its vote once a leader elected without it has filled it (R3).
void MetaNode::State::form_cluster() {
  if (!options.bootstrap || named || beginning) return;
  const uint64_t age_ns = thread->loop().now_ns() - started_ns;
  // Those that have lost it would form an empty one.
  if (options.rescue && !exists && !CURVE_MUTANT("r1_rescue_forms")) {
    if (age_ns > kAskNs) say_waits("no metaserver that answers has the cluster");
    return;
  }
  const bool all_answered = std::all_of(listed.begin(), listed.end(), [&](const StoreId& store) {
    return store == options.id || heard[store].answered;
  });
  if (age_ns < (exists ? kPromisesNs : all_answered ? 0 : kAskNs)) return;
  beginning = true;
  replica::Genesis genesis;
  genesis.group = kGroup;
  genesis.damaged = exists && !CURVE_MUTANT("r1_bootstrap_knows_all");
  genesis.config.count = static_cast<uint8_t>(std::min(listed.size(), kReplicasMax));
  for (size_t i = 0; i < genesis.config.count; ++i) genesis.config.members[i].store = listed[i];
  genesis.config.preferred = listed.front();
  if (exists) base::log(base::LogLevel::kInfo, "metaserver_found_cluster", {});
  replica->form_group(genesis, [this](Code code) {
    if (code == Code::kOk) formed();
  });
}

// R1: without configuration and without a vote. Its leader hears of it once that is durable.
void MetaNode::State::join_cluster() {
  if (std::exchange(beginning, true)) return;
  replica->join_group(kGroup, false, [this](Code code) {
    if (code == Code::kOk) formed();
  });
}

void MetaNode::State::say_waits(const std::string& reason) {
  if (waits_for == reason) return;
  waits_for = reason;
  base::log(base::LogLevel::kWarning, "metaserver_membership_waits", {{"reason", reason}});
}

void MetaNode::State::give_up(std::string sentence) {
  given_up = true;
  push({.type = EventType::kStopped, .text = std::move(sentence)});
}

void MetaNode::State::peer_closed(const StoreId& peer) {
  if (peer == fetching_from) fetching = false;
  Heard& known = heard[peer];
  if (std::exchange(known.owes_answer, false))
    known.quiet_until_ns = thread->loop().now_ns() + kQuietNs;
  known.at_ns = 0;
}

}  // namespace curve::metanode
