// Loader plays the worker of a load (R17). It writes the source into the base through the hidden
// volume, with the production VolumeClient: first the ranges that requests miss, and the rest
// slowly in the background. Runs as a process on a client node, and may be killed at any time.
// Thread: the world's.
#pragma once

#include <deque>
#include <list>
#include <set>

#include "native/sim/workload.h"

namespace curve::sim {

// What all the loaders of one load share. Sectors are numbered through the whole volume.
struct Load {
  VolumeId base = 0, placement_id = 0;
  uint64_t size_bytes = 0;
  uint64_t stamp = 0;
  std::set<uint64_t> data;      // the sectors that have this stamp; the others are zeros
  std::set<uint64_t> unloaded;  // of `data`
  std::deque<Window> wanted;    // in sectors
  uint64_t background_from_ns = 0;
  bool lacked_space = false;
};

class Loader final : public Process {
 public:
  Loader(Verdict& verdict, io::Loop& loop, Load& load, client::VolumeMap map,
         std::span<const std::byte> secret);
  ~Loader() override;

 private:
  struct Request : client::IoRequest {
    std::vector<std::byte> content;
    iovec part{};
  };
  void tick();
  uint64_t write_run(Window sectors);
  void finished(Request& request);

  Verdict& verdict_;
  io::Loop& loop_;
  Load& load_;
  uint64_t next_sector_ = 0;  // of the background
  std::list<Request> requests_;
  base::BufferPool pool_{64u << 20, base::BufferPool::Resident::kOnUse};
  std::unique_ptr<client::VolumeClient> client_;
  io::Timer timer_;
  bool ending_ = false;
};

}  // namespace curve::sim
