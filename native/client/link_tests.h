// LinkTests finds out why requests are slow, and complains about a leader whose link is at fault.
//
// When a piece has waited for ClientOptions::slow_ns, the client runs a trial. It dials the leader
// and some followers anew, and has each send a large frame back. New connections do not wait behind
// the client's own queue, and no disk is involved, so a busy leader passes. A leader that fails
// three of six trials which the followers pass is accused: the client tells the followers, which
// pass that on (copyset/fitness/fitness.h). The client repeats the trial and the complaint until
// the link is well again.
//
// A follower that fails as well points to the client's own link. The client then accuses nobody for
// a while. The connections have an identity of their own, so they supersede no other (R13).
// Thread: the loop's.
#pragma once

#include <array>

#include "native/client/volume_client.h"
#include "native/wire/connection.h"

namespace curve::client {

struct Copyset;
struct Link;
struct Piece;
struct VolumeClientState;

struct Waiting : base::ListHook {
  Piece* piece = nullptr;
  uint64_t since_ns = 0;
};

// What the trials have shown about one link.
struct LinkRecord {
  uint32_t failures = 0;       // a bit for each recent trial, the newest lowest
  Copyset* accused = nullptr;  // not null: the client complains, to the members of this copyset
  Stall::Suspect suspect = Stall::Suspect::kStore;  // by the last trial
  uint64_t tested_ns = 0, pause_ns = 0;
  uint64_t doubt_until_ns = 0, doubt_ns = 0;
};

class LinkTests {
 public:
  explicit LinkTests(VolumeClientState& client);
  ~LinkTests();

  void watch(Waiting& piece);  // until it is unlinked
  Stall stall();
  void stop();
  void forget_links();  // ends the trial, and all that refers to the present copysets
  bool idle() const;    // it has no connection

 private:
  struct Test {
    LinkTests* owner = nullptr;
    Link* link = nullptr;
    wire::Connection* connection = nullptr;
    uint64_t passed_ns = 0;
  };
  void on_timer();
  void begin_due_trial();
  bool is_due(const Link& link) const;
  void begin_trial(Copyset& copyset, Link& suspect);
  void dial(Test& test, Link& link);
  void on_pass(Test& test);
  uint64_t deadline_ns() const;
  void end_trial();
  void judge(LinkRecord& record, bool passed, bool followers_passed);
  void arm();
  std::span<Test> followers() { return std::span(tests_).first(test_count_).subspan(1); }

  VolumeClientState& client_;
  base::List<Waiting> by_age_;
  io::Timer timer_;
  wire::Identity identity_;
  uint64_t dials_ = 0, next_trial_ns_ = 0;
  bool accuses_ = false;  // some link, perhaps
  bool stopped_ = false;

  Copyset* copyset_ = nullptr;  // of the trial that runs
  std::array<Test, 4> tests_;   // the suspect first
  size_t test_count_ = 0;
  uint64_t began_ns_ = 0, answered_bytes_ = 0;
};

}  // namespace curve::client
