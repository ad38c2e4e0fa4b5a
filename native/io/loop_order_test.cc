// What a turn runs, and when what is armed in it: the same in the real and in the simulated loop,
// whose tests both have this file.
#include <gtest/gtest.h>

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

}  // namespace
}  // namespace curve::io
