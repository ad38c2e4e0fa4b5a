// Shortens the pause of a takeover. The share server preloads this folder's library into Ganesha.
//
// Ganesha ends a grace period only when its reaper thread runs, which is every half lease. All
// clients may have reclaimed long before, and they double their own wait with each refusal. This
// file wakes the reaper ten times a second while a grace period can last. The reaper still
// decides whether grace may end, so correctness does not depend on this file. It does nothing in
// a program without Ganesha's `reaper_wake`.

#include <dlfcn.h>
#include <pthread.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>

namespace {

constexpr long kWakesPerSecond = 10;

void (*reaper_wake)() = nullptr;  // does nothing until the reaper has started
long wake_count = 0;

void* keep_waking(void* /*unused*/) {
  pthread_setname_np(pthread_self(), "grace_waker");
  for (long wake = 0; wake < wake_count; ++wake) {
    usleep(1'000'000 / kWakesPerSecond);
    reaper_wake();
  }
  return nullptr;
}

[[gnu::constructor]] void start() {
  reaper_wake = reinterpret_cast<void (*)()>(dlsym(RTLD_DEFAULT, "reaper_wake"));
  const char* seconds = std::getenv("GRACE_WAKER_SECONDS");
  if (reaper_wake == nullptr || seconds == nullptr) return;
  wake_count = std::strtol(seconds, nullptr, 10) * kWakesPerSecond;

  // Ganesha waits for signals in a thread of its own. Here, a SIGHUP would end the process.
  sigset_t all;
  sigset_t before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  pthread_t thread{};
  if (pthread_create(&thread, nullptr, keep_waking, nullptr) == 0) pthread_detach(thread);
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

}  // namespace
