// All groups of one store, and what they share: time, beats, leases, grants (R9). Sans-IO; the
// owner passes in the time (CLOCK_BOOTTIME, nanoseconds) with every input and calls tick() at
// next_deadline(). An idle group costs nothing: heartbeats travel per pair of stores, and election
// timers run only in groups whose leader's store has gone quiet (or disagrees).
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "native/raft/group.h"
#include "native/raft/types.h"

namespace curve::raft {

struct HostOptions {
  // While nobody uses the groups twice as much, but three beats are in a lease.
  uint64_t beat_interval_ns = 50'000'000;
  uint64_t lease_ns = 300'000'000;
  uint64_t election_min_ns = 20'000'000;  // after the lease ran out: random in [min, max]
  uint64_t election_max_ns = 170'000'000;
  uint32_t drift_ppm = 10'000;           // bound on the difference of clock rates: 1 %
  uint32_t append_bytes_max = 1u << 20;  // of one message
  // Per follower and group. One stream of large writes goes to one group, and only what is in
  // flight together can share a flush of the follower's device.
  uint64_t inflight_bytes_max = 16u << 20;
  uint32_t inflight_messages_max = 256;
  // a leader that is not preferred hands over when the preferred one is caught up so long; 0: never
  uint64_t prefer_after_ns = 3'000'000'000;
  // the store was never started before: no earlier promise to wait for
  bool fresh = false;
  // R19: after a start, the owner holds each replica back until the other voters have said how far
  // they have seen this store come, but no longer than this. Peers dial at least twice a second.
  uint64_t witness_wait_ns = 1'500'000'000;
  // R21: the metaservers decide for this store whether it may go on after a possible loss. This
  // holds for chunkservers. The metaservers' own group has no such authority above it.
  bool supervised = false;
  // R28: until set_tie_pools() is called, every pool may be one whose ties are broken.
  bool awaits_tie_pools = false;
};

// One beat to send. Valid until the next call into the host.
struct OutgoingBeat {
  StoreId to;
  const Beat* beat;
};

class Host {
 public:
  Host(const StoreId& self, Incarnation incarnation, const HostOptions& options, uint64_t now_ns,
       uint64_t seed);
  ~Host();

  // The group must not exist yet. Its peers are taken from the configuration.
  Group* create(GroupInit init, uint64_t now_ns);
  void remove(CopysetId id);
  Group* find(CopysetId id);
  std::span<Group* const> groups() const;  // sorted by id

  // Everything due by time: elections, check-quorum, beats, transfers, pipelining timeouts.
  void tick(uint64_t now_ns);
  uint64_t next_deadline_ns() const;

  // Somebody uses the groups: so do those who read (entries count by themselves). Beats go more
  // often then for a while, since a late one would be felt. Cheap: once per I/O.
  void note_work(uint64_t now_ns);

  // Beats that are due (filled by tick or by a changed set of leads).
  bool take_beat(OutgoingBeat* out, uint64_t now_ns);
  // A beat arrived: what to answer. `from` was authenticated by the connection.
  BeatReply on_beat(const StoreId& from, const Beat& beat, uint64_t now_ns);
  void on_beat_reply(const StoreId& from, const BeatReply& reply, uint64_t now_ns);

  // The connection to a peer came up / went down. `refused`: the peer's kernel said that nobody
  // listens or reset it: may hasten an election, never shortens a promise (R9).
  void on_peer_up(const StoreId& peer, uint64_t now_ns);
  void on_peer_down(const StoreId& peer, bool refused, uint64_t now_ns);
  // Before on_peer_up(): a peer that was reverted (R19) counts its incarnations and beats from an
  // earlier point. No frame of an older connection arrives any more, so those counts may fall.
  void on_new_connection(const StoreId& peer, Incarnation incarnation);

  // The store, which may be this one, should not lead for so long. Leadership does not return to it
  // as the preferred member, and it stands for election after the others. No promise depends on it.
  void avoid(const StoreId& store, uint64_t for_ns, uint64_t now_ns);
  bool is_avoided(const StoreId& store) const;
  // Leadership does not return to a full store as the preferred member (R8).
  void set_full(const StoreId& store, bool full);
  // R28: the pools in which the metaservers let one of two voters go on alone.
  void set_tie_pools(std::span<const uint32_t> pools);
  bool breaks_ties(CopysetId id) const;
  // When the store last sent a beat or a vote, or answered one. 0: never.
  uint64_t heard_at_ns(const StoreId& store) const;
  // How often another store has taken over from this one, as the preferred leader, unasked.
  uint64_t depositions() const;

  // Groups that have output, in a stable order; nullptr when none. The owner calls take_ready() on
  // each.
  Group* next_ready();
  // Stores that any group's configuration names, but self.
  std::vector<StoreId> peers() const;
  uint64_t elections_started() const;

 private:
  std::unique_ptr<HostCore> core_;
};

}  // namespace curve::raft
