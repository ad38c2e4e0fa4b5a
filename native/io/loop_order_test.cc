// What a turn runs, and when what is armed in it: the same in the real and in the simulated loop,
// whose tests both have this file.
#include <gtest/gtest.h>

#include <array>

#include "native/io/testing/test_loop.h"

namespace curve::io {
namespace {

TEST(LoopOrder, WhatIsArmedInATurnFiresInTheNextOne) {
  TestLoop loop;
  std::vector<std::string> order;
  struct Step : Timer, Mail, TurnHook {
    Loop* loop;
    std::vector<std::string>* order;
  } step;
  step.loop = &*loop;
  step.order = &order;
  step.Timer::fire = [](Timer* timer) { static_cast<Step*>(timer)->order->push_back("timer"); };
  step.Mail::run = [](Mail* mail) {
    auto* self = static_cast<Step*>(mail);
    self->order->push_back("mail");
    self->loop->arm(self, self->loop->now_ns());
  };
  step.TurnHook::run = [](TurnHook* hook) {
    auto* self = static_cast<Step*>(hook);
    if (!self->order->empty() && self->order->back() == "mail") self->order->push_back("hook");
  };
  loop->add_turn_hook(&step);
  loop->post(&step);
  loop.run_until([&] { return order.size() == 3; });
  EXPECT_EQ(order, (std::vector<std::string>{"mail", "hook", "timer"}));
  loop->remove_turn_hook(&step);
}

TEST(LoopOrder, AHookThatTheLastHookAddsRunsInTheSameTurn) {
  TestLoop loop;
  struct Link : TurnHook {
    Loop* loop = nullptr;
    Link* following = nullptr;
    uint64_t position = 0;  // among all hooks that the loop has run
  };
  std::array<Link, 3> chain;
  for (Link& link : chain) {
    link.loop = &*loop;
    if (&link != &chain.back()) link.following = &link + 1;
    link.run = [](TurnHook* hook) {
      auto* self = static_cast<Link*>(hook);
      self->position = self->loop->hooks_run();
      self->loop->remove_turn_hook(self);
      if (self->following) self->loop->add_turn_hook(self->following);
    };
  }
  loop->add_turn_hook(&chain.front());
  Timer wake;
  wake.fire = [](Timer*) {};
  loop->arm(&wake, loop->now_ns());
  loop.run_until([] { return true; });
  loop->disarm(&wake);
  EXPECT_NE(chain[0].position, 0u);
  EXPECT_EQ(chain[1].position, chain[0].position + 1);
  EXPECT_EQ(chain[2].position, chain[0].position + 2);
  for (Link& link : chain) loop->remove_turn_hook(&link);
}

}  // namespace
}  // namespace curve::io
