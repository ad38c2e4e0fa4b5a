// A client of one volume: reads, writes, discards and write-zeroes on a small hot part of it,
// several at a time, through the production VolumeClient; every answer goes to the volume's
// RegisterChecker, and past the FencingChecker of its attachment. Runs as a process on a client
// node. Thread: the world's.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "native/base/buffer.h"
#include "native/client/volume_client.h"
#include "native/sim/fencing_checker.h"
#include "native/sim/register_checker.h"
#include "native/sim/verdict.h"
#include "native/sim/world.h"

namespace curve::sim {

struct Window {  // a hot range, in units of 512 bytes
  uint64_t first = 0, count = 0;
};

// What all attachments of one volume share. A rollback begins a new history.
struct VolumeHistory {
  VolumeId volume = 0;
  RegisterChecker checker;
  std::vector<Window> windows;
  bool has_snapshot = false;  // or has had one
  std::map<Epoch, std::vector<uint64_t>>
      orphans;  // writes of dead clients that were never answered
};

struct WorkloadOptions {
  uint32_t depth = 4;
  uint64_t think_ns_max = 10 * kMillisecond;
  uint32_t halves_percent =
      0;                // R14: so many percent are 512-byte writes on odd or even parts only
  uint32_t parity = 0;  // which parts those are
  uint32_t large_percent = 10;                     // so many percent are of up to a megabyte
  double blocks_chance = 0.1, short_chance = 0.6;  // of the others: LoadPlan
  uint32_t zeroes_percent = 12;                    // discards and write-zeroes
  uint64_t stay_ns = 0;                            // LoadPlan
  bool scatters = false;                           // LoadPlan
  // Judges each ENOSPC, by the client's name and the time at which the write began.
  std::function<void(const std::string&, uint64_t)> on_no_space;
  // After its fence, a leader whose clock had stopped may show it what the volume held before (R9).
  bool late_reads = false;
  bool loads = false;  // they may fail
  client::ClientOptions client;
};

class Workload final : public Process {
 public:
  Workload(World& world, Verdict& verdict, io::Loop& loop, VolumeHistory& history,
           client::VolumeMap map, std::span<const std::byte> secret, const WorkloadOptions& options,
           std::string name);
  ~Workload() override;

  // The director has begun to fence this attachment: failures are expected from now on.
  void expect_fence() { fencing_.expect_fence(); }
  // The fence is applied everywhere at `now`: R12 from here on.
  void fenced(uint64_t now_ns) { fencing_.fenced(now_ns); }
  void stop_issuing() { issuing_ = false; }
  // Reads every touched unit once, and calls back; no other request may be in flight.
  void read_everything(std::function<void()> done);
  // From outside: the new map comes in as its process would get it.
  void take_map(client::VolumeMap map);
  size_t inflight() const { return inflight_; }
  const std::string& name() const { return name_; }
  VolumeId volume() const { return history_.volume; }
  // Describes the request that has waited longest, among those that wait for no load. Empty: none.
  std::string oldest(uint64_t begun_before_ns, bool with_reads) const;
  std::string oldest() const;  // among all

 private:
  struct Request;
  static std::string describe(const Request* request);
  void tick();
  void arm_tick();
  void issue();
  void prepare(Request& request);
  void prepare_scattered(Request& request);
  void submit(Request& request);
  void finished(Request& request);
  void tell(const Request& request);
  void finished_write(Request& request);
  void finished_read(Request& request);
  Random stay() const;
  Window pick_window();
  Window pick_range(uint64_t alignment_units);
  void next_sweep();
  Request* free_request();

  World& world_;
  Verdict& verdict_;
  io::Loop& loop_;
  VolumeHistory& history_;
  WorkloadOptions options_;
  std::string name_;
  Epoch epoch_;
  FencingChecker fencing_;
  Random random_;
  base::BufferPool pool_{64u << 20, base::BufferPool::Resident::kOnUse};
  std::vector<std::unique_ptr<Request>> requests_;
  std::unique_ptr<client::VolumeClient> client_;
  io::Timer timer_;
  size_t inflight_ = 0;
  uint64_t near_reads_ = 0;  // that the verdict has counted
  bool waiting_ = false;     // the next tick comes when a request has ended
  bool issuing_ = true;
  struct MapMail : io::Mail {
    Workload* owner = nullptr;
    bool posted = false;
    client::VolumeMap map;
  } map_mail_;
  std::vector<Window> sweep_;
  std::function<void()> swept_;
};

}  // namespace curve::sim
