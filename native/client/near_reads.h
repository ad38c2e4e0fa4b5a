// NearReads sends the reads of a sole writer to a follower that is nearer than the leader (R23).
//
// Invariants: a follower's data counts only if the copyset's NearTable admits it at the moment of
// its arrival. Whatever else a follower answers, or if it is late, the read goes to the leader at
// once. A follower can therefore neither fail a request nor delay a write.
// Thread: the loop's.
#pragma once

#include "native/client/link_tests.h"
#include "native/client/near_table.h"

namespace curve::client {

// The tag of a probe holds the copyset's index in its lower half. That of a request for a grant has
// both bits, and its number in between.
inline constexpr uint64_t kProbeTag = 1ULL << 63, kGrantTag = 1ULL << 62;

// Keeps near reads away from a store for a time, which doubles with each quick relapse. Every busy
// disk is late now and then, so a failure among many answers is no relapse.
struct Avoidance {
  void begin(uint64_t now_ns);
  uint64_t until_ns = 0, length_ns = 0;
  uint64_t answers = 0, failures = 0;  // since it last began
};

// A copyset gets this when it first has a follower that is nearer than its leader.
struct NearState {
  NearTable table;
  const Link* refuser = nullptr;  // its replica is not fit to serve
  Avoidance of_refuser;
};

class NearReads {
 public:
  explicit NearReads(VolumeClientState& client);
  ~NearReads();

  bool sends(Piece* read);  // false: it is for the leader
  void on_reply(Piece* read, const wire::ReplyBody& reply, wire::Frame& frame);
  void on_grant(const wire::ReplyBody& reply, const wire::Frame& frame);
  void fall_back(Piece* read);  // from its follower to the leader
  void leader_answered(const Piece& read);

  static void change_begun(const Piece& change);
  static void change_ended(const Piece& change, const wire::Frame* success);

 private:
  Link* nearest(const Copyset& copyset) const;
  void start(Copyset& copyset);
  void ask_for_grant(Copyset& copyset);
  uint64_t patience_ns() const;
  void on_timer();

  VolumeClientState& client_;
  base::List<Waiting> by_age_;
  io::Timer timer_;
  uint64_t near_ns_ = 0, leader_ns_ = 0;  // moving averages of the reads' latency
};

}  // namespace curve::client
