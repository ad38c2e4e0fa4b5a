// LayerJobs gives the space of deleted snapshots back, and flattens clones, on the leader.
//
// A layer without a name and with one child is merged with that child. The job empties the one of
// the two that has fewer blocks into the other, and then joins them in the table. A flatten job
// fills a clone's lowest layer with what it inherits, and then detaches it. A job works in passes,
// and ends with a pass that finds nothing to move. The BackgroundBudget sets the pace.
//
// The base of a finished load first forgets its holes, and then always takes in its child. That
// frees the map pages of the loader's zeros and of the discards during the load.
//
// Invariants (R15):
//  - A copyset has one job at a time, within one term. A new leader begins afresh, and may choose
//    the other direction, because every single move leaves all views as they are.
//  - A pass begins only when all earlier entries are applied.
#pragma once

#include <deque>
#include <list>
#include <map>

#include "native/copyset/backfill/job_pace.h"
#include "native/copyset/layers/chunk_cursor.h"
#include "native/copyset/layers/mover.h"
#include "native/copyset/layers/write_holds.h"

namespace curve::copyset {

class LayerJobs {
 public:
  LayerJobs(const Store& store, SectorReader& reader, PieceRepairer& repairer, WaitQueue& queue,
            Admission& admission, WriteHolds& holds, BackgroundBudget& budget);
  ~LayerJobs();
  void stop();

  // Returns true if the volume inherits nothing. Otherwise the leader works on that for a while,
  // or for `duration_ns` if that is not 0. A later call replaces that time, also by a shorter one.
  [[nodiscard]] bool flatten(Copyset& copyset, VolumeId volume, uint64_t duration_ns);
  // Whether clients should write to the head's parent, so that the head gets no new sectors.
  bool empties(const Copyset& copyset, const Layer& head) const;

  void client_appended(const Copyset& copyset, const RangeCommand& range);
  void applied(Copyset& copyset);       // some entries
  void role_changed(Copyset& copyset);  // also when the replica was removed

 private:
  struct Pass {
    Index after = 0;               // it begins when this is applied
    std::vector<LayerId> sources;  // whose chunks are still to be visited
    std::optional<ChunkCursor> cursor;
    uint32_t chunk = 0, block = kBlocksPerChunk;
    bool begun = false, visited = false;
    bool found = false;     // something to move, or a client has given the child something new
    bool appended = false;  // something of that
  };
  struct Job {
    Copyset* copyset = nullptr;
    LayerTask task;
    VolumeId flattened = 0;
    Pass pass;
    uint32_t moves = 0;           // that read, or wait for the log
    std::deque<Index> unapplied;  // the last entry of each move that has ended
    bool has_moved = false, finishing = false, ended = false;
  };
  struct State {
    Job* job = nullptr;
    std::map<VolumeId, uint64_t> flatten_until_ns;
    // A job that makes no progress gives way to the next one in turn.
    LayerId last_merged = 0;
    VolumeId last_flattened = 0;
    bool merges_first = false, queued = false;
    uint64_t rests_until_ns = 0;
  };

  void table_changed(Copyset& copyset);
  void run();
  void run_at(uint64_t deadline_ns);
  void start_jobs();
  bool choose_flatten(Copyset& copyset, Job& job);
  bool choose_merge(Copyset& copyset, Job& job);
  bool is_wanted(const Job& job) const;
  void advance(Job& job);
  bool next_block(Job& job);
  void end_pass(Job& job);
  void finish(Job& job);
  void end(Job& job);
  void move_ended(Copyset& copyset, BlockMover::Outcome outcome);

  const Store store_;
  WriteHolds& holds_;
  BackgroundBudget& budget_;
  JobPace pace_;
  BlockMover mover_;
  PerCopyset<State> states_;
  std::list<Job> jobs_;
  std::deque<Copyset*> queued_;  // they may have work, and no job
  bool stopped_ = false;
  io::Timer timer_;
};

}  // namespace curve::copyset
