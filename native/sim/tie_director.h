// The part of the adversarial metaserver that breaks the ties of a pool with two replicas (R28). It
// keeps the table and the moves by the rules of metaserver/domain/ties.py, and learns of a step's
// end only from the stores' answers. Requests, orders and answers are lost, late and repeated.
//
// It checks that every whole replica in the table has every acknowledged entry, unless a third one
// may vote. Thread: the world's.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "native/sim/random.h"
#include "native/sim/store_node.h"

namespace curve::sim {

class TieDirector {
 public:
  TieDirector(World& world, Verdict& verdict, const Plan& plan, StoreNodes& stores, Random random);
  void start();
  void heal() { healing_ = true; }  // no more disorder, and no needless move
  bool healed(std::string* why);
  // Stores that a client should try, as a volume map would say.
  const std::vector<size_t>& route(size_t index) const { return rows_[index].route; }
  bool has_last_copy(size_t store) const;
  bool must_go_on(size_t index);  // with the stores that run now
  // Some copyset has long been without a leader, because its last copy is damaged (R21).
  bool awaits_consent();
  std::function<void()> on_change;  // a route has changed
  std::function<void(size_t store)> on_alone;

 private:
  enum class Step : uint8_t { kDemote, kJoin, kFill, kRemove, kCancel };
  struct Move {
    uint64_t id = 0;
    std::optional<size_t> source = {};
    size_t target = 0;
    Step step = Step::kJoin;
    Term term = 0;  // of kDemote
    bool returns = false, may_vote = false, cancelled = false;

    bool may_change_voters() const { return source && (may_vote || step == Step::kRemove); }
  };
  struct Row {
    std::vector<size_t> replicas, route;
    std::optional<Move> move = {};
    uint64_t led_at_ns = 0;
  };
  using Answer = std::function<void(const copyset::MemberOutcome&)>;

  void beat(size_t store);
  void watch();
  void check_table(size_t index);
  bool fills_without_a_page(size_t index);
  bool may_go_on(const Row& row, size_t asker, size_t other) const;
  void ask(size_t asker, const copyset::Tie& tie);

  void act();
  void begin_move(size_t index, std::optional<size_t> source);
  void cancel(size_t index);
  void carry(size_t index);
  void demote(size_t index, const Move& move);
  void join(size_t index, const Move& move);
  void fill(size_t index, const Move& move);
  void release(size_t index, const Move& move);
  void end_move(size_t index);
  void clean_up(size_t index);

  bool is_current(size_t index, const Move& move) const;
  bool keeps_up(size_t index, size_t store);
  std::optional<size_t> leader_of(size_t index);
  void read_voters(size_t index, const Move& move, Answer then);
  void change(
      size_t index, copyset::MemberChange kind, size_t store, Index config_index,
      Answer then = [](const auto&) {});
  void send(size_t store, std::function<void(copyset::StoreServer&)> order);
  void deliver(std::function<void()> message);
  void update_route(size_t index);
  void tell(size_t index, const std::string& what);

  World& world_;
  Verdict& verdict_;
  const MemberPlan& plan_;
  StoreNodes& stores_;
  Random random_;
  std::vector<Row> rows_;
  uint64_t next_move_ = 1;
  bool healing_ = false;
};

}  // namespace curve::sim
