// A store that returns from an old disk snapshot is consistent in itself, so it cannot notice what
// it has lost. It therefore hands out marks of its progress, and others show them to it later
// (R19). History decides whether such a mark belongs to this disk's past.
//
// A sequence number alone would not do, because a reverted store soon reaches it again. A mark
// also names the run of the process, and the history knows where each run began.
// Format: docs/formats/wal.md. Plain values, any thread.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

namespace curve::replica {

struct Mark {
  uint64_t era = 0;       // rises each time that the store distrusts all its replicas
  uint64_t run = 0;       // wire::Identity::run
  uint64_t sequence = 0;  // of a WAL append
  bool is_none() const { return run == 0; }
  bool operator==(const Mark&) const = default;
};
static_assert(sizeof(Mark) == 24);

class History {
 public:
  static constexpr size_t kRunsMax =
      64;  // the mark of an older run is judged by its sequence alone

  // `sequence` is that of the last append before the run. The queries below need a run.
  void begin_run(uint64_t run, uint64_t sequence);
  // Marks of earlier eras no longer count. The new era is later than `seen_era`, and is the wall
  // clock's time if possible, so that it is also later than eras that this disk has forgotten.
  void begin_era(uint64_t seen_era, uint64_t wall_ns);
  void note_revert(uint64_t wall_ns) { reverted_at_ns_ = wall_ns; }

  Mark mark(uint64_t sequence) const { return {era_, runs_.back().id, sequence}; }
  // `sequence` says how far the present run has come.
  bool lacks(const Mark& mark, uint64_t sequence) const;
  // Whether a whole run has written something between that run and the present one.
  bool has_run_since(uint64_t run) const;
  uint64_t reverted_at_ns() const { return reverted_at_ns_; }  // wall clock; 0: never

  std::vector<std::byte> encode() const;
  void decode(std::span<const std::byte> bytes);

 private:
  struct Run {
    uint64_t id = 0, after_sequence = 0;
  };
  uint64_t era_ = 0, reverted_at_ns_ = 0;
  std::vector<Run> runs_;  // the oldest first
};

}  // namespace curve::replica
