// The seam to the world: time, randomness, timers, files and byte streams of one event-loop thread.
// Everything above is written against this header; curve_io_uring (real) and curve_io_sim
// (native/sim) implement it, chosen at link time.
//
// Turn: (1) reap all completions, then run their `done`; (2) mail posted by other threads; (3)
// timers that are due; (4) turn hooks in order of registration; (5) submit everything and wait.
// `done` is never called from inside the call that started an operation. Nothing here blocks except
// what is named *_sync and run().
//
// Operations are caller-owned structs that must stay in place until `done` ran. After
// Loop::abandon() (simulated crash, or tear-down after stop) no callback ever runs and every call
// is a no-op, so owners may be destroyed in any order, but before the Loop.
//
// Thread: the loop's own, except post() and stop(). The loop's thread is the one that calls run()
// first, and it stays that; until then the creating thread may do everything (what it starts is
// submitted by run()). When the loop's thread ends, the loop is abandoned.
#pragma once

#include <sys/uio.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "native/base/list.h"
#include "native/base/status.h"

namespace curve::io {

class Loop;
struct LoopBackend;    // of the implementation
struct StreamBackend;  // of the implementation
class Passthrough;     // of the implementation

struct Op : base::ListHook {
  void (*done)(Op* op) = nullptr;  // runs on the loop thread
  void* owner = nullptr;           // for the owner's use
  int32_t result = 0;              // >= 0: bytes (or 0), < 0: -errno
  uint64_t backend[6] = {};        // of the implementation
};

struct FileOp : Op {
  uint64_t offset_bytes = 0;
  // At most 1024 entries and 2 GiB; 4 KiB-aligned addresses and lengths when the file is `direct`.
  std::span<const iovec> iov;
  bool durable = false;  // writes: on stable storage when done (RWF_DSYNC)
};

struct Range {
  uint64_t offset_bytes = 0, bytes = 0;
};

struct FileOptions {
  bool create = false;
  bool read_only = false;
  bool direct =
      true;  // O_DIRECT; falls back with File::direct() == false where the file system refuses it
  // Advisory lock: exclusive, shared when `read_only`. kLocked when another process, or another
  // File of this one, holds it for longer than a second.
  bool lock = true;
};

// How long reads, and writes, have been on their way without one of them ending. 0: none are.
struct Silence {
  uint64_t reads_ns = 0, writes_ns = 0;
};

// What a File has done since it was opened. An operation counts one unit, and one more for each
// 256 KiB. Time counts once however many reads are in flight, so a queue does not add to it.
struct Work {
  uint64_t reading_ns = 0, read_units = 0, written_units = 0;
};

// How the reads and writes of a File reach the disk.
enum class IoPath : uint8_t { kFile, kBlock, kNvmePassthrough };

// An open file or block device. Movable handle; closes when destroyed (operations must have ended).
// The generic device of an NVMe namespace (/dev/ngXnY) stands for the namespace's block device: the
// contents and the lock are the same. See LoopOptions::nvme_passthrough.
class File {
 public:
  File() = default;
  File(File&& other) noexcept;
  File& operator=(File&& other) noexcept;
  ~File();
  // May block. Errors name the path and the remedy.
  static Result<File> open(Loop& loop, const std::string& path, const FileOptions& options);
  explicit operator bool() const { return loop_ != nullptr; }
  uint64_t size_bytes() const;
  bool direct() const;
  IoPath io_path() const;
  Silence silence() const;  // of read() and write()
  Work work() const;        // likewise

  // Never block. A short transfer is -EIO. Completion order is any.
  void read(FileOp* op);
  void write(FileOp* op);
  void sync(FileOp* op);  // fdatasync
  // Discards a range of a device, or punches a hole in a file. Its contents are undefined
  // afterwards. -EOPNOTSUPP: the device or file system cannot give space back.
  void discard(FileOp* op, uint64_t offset_bytes, uint64_t bytes);

  // May block: start-up and recovery only. 0 or -errno; a short transfer is -EIO. Buffers aligned
  // as above.
  int read_sync(uint64_t offset_bytes, std::span<std::byte> into);
  int write_sync(uint64_t offset_bytes, std::span<const std::byte> from);
  int sync_sync();
  // Makes the file `bytes` long with every byte written as zero (so that later writes change no
  // file-system metadata).
  int allocate_zeroed_sync(uint64_t bytes);
  // Reserves the space (fallocate); contents zero but not necessarily written. If either of the two
  // fails, the file has its earlier length, so that it does not keep its file system full.
  int allocate_sync(uint64_t bytes);
  // The parts of a range that are allocated but were never written, in order. There are none on a
  // device, or where the file system does not tell.
  std::vector<Range> unwritten_sync(uint64_t offset_bytes, uint64_t bytes);

 private:
  Loop* loop_ = nullptr;
  int64_t handle_ = -1;
  Passthrough* passthrough_ = nullptr;  // owned
  friend class Loop;
};

struct Timer : base::ListHook {
  void (*fire)(Timer* timer) = nullptr;
  void* owner = nullptr;
  uint64_t deadline_ns = 0;
  uint32_t heap_at = UINT32_MAX;  // of the implementation; UINT32_MAX: not armed
  bool armed() const { return heap_at != UINT32_MAX; }
};

// Runs in every turn while it is added, before submission. A hook that another hook adds runs in
// the same turn. A loop may have thousands of connections or devices, so each of them adds its hook
// only while it has work.
struct TurnHook : base::ListHook {
  void (*run)(TurnHook* hook) = nullptr;
  void* owner = nullptr;
};

// A task from another thread; caller-owned until run.
struct Mail {
  void (*run)(Mail* mail) = nullptr;
  void* owner = nullptr;
  Mail* next = nullptr;
};

// "127.0.0.1:7000", "[::1]:7000", "unix:/path". Port 0: the system chooses.
struct Address {
  std::string text;
  bool operator==(const Address&) const = default;
};

// Of a stream that was not told otherwise: see Stream::keep_alive.
inline constexpr uint64_t kKeepAliveNs = 30'000'000'000;

// A connected TCP or unix stream. At most one receive and one send in flight. TCP_NODELAY is set.
class Stream {
 public:
  // `op->result`: bytes received, 0 at end of stream, -errno. With `all`, done only when `into` is
  // full (or end/error; at the end of the stream the result is what came before it).
  void receive(Op* op, std::span<std::byte> into, bool all);
  // Sends everything (retries short sends) or fails. `iov` (at most 1024) stays valid until done;
  // entries may be changed by the implementation while sending.
  void send(Op* op, std::span<iovec> iov);
  // Ends the stream: operations whose done has not run complete with -ECANCELED; the object dies
  // when the last one has (or now, if none). The caller must not use the stream again. Never calls
  // back.
  void close();
  // From now on what was sent and is not acknowledged by the other host for so long ends the
  // stream: operations fail with -ETIMEDOUT. (Its kernel does that, also for a process that is
  // stopped, as long as that one's receive buffer has room.) Otherwise a stream outlives a minute
  // of lost packets, and retransmits less and less often. Unix sockets: no effect.
  void limit_unacknowledged(uint64_t ns);
  // From now on, when nothing has come for so long (whole seconds, at least one) and nothing is on
  // its way, the kernel asks the other host whether it still has the stream (TCP's keep-alive, RFC
  // 9293 3.8.4). If not, operations fail with -ECONNRESET; a question without answer is
  // unacknowledged like anything else. Neither process is woken up for it. Unix sockets: no effect.
  void keep_alive(uint64_t ns);
  // From now on, close() and the death of this process reset the connection (RST without FIN), and
  // drop what has not been sent. The peer's next send fails with ECONNRESET, not with EPIPE.
  void reset_on_close();
  // Peer address for logs.
  std::string peer() const;
  // The address of this end, in the form of an Address.
  std::string local() const;
  StreamBackend* backend = nullptr;
};

// Accepts until closed. `accepted` owns the stream it is given.
class Listener {
 public:
  virtual void accepted(Stream* stream) = 0;  // virtual: once per connection, not per I/O
  virtual ~Listener() = default;
};

struct ConnectOp : Op {
  Stream* stream = nullptr;  // set when result == 0
};

class Loop {
 public:
  explicit Loop(LoopBackend* backend) : backend_(backend) {}
  ~Loop();
  Loop(const Loop&) = delete;
  Loop& operator=(const Loop&) = delete;

  uint64_t now_ns() const;          // CLOCK_BOOTTIME at the start of this turn
  uint64_t precise_now_ns() const;  // now; for measurements
  uint64_t thread_time_ns() const;  // its thread's processor time for work; 0 in the simulation
  uint64_t polled_ns() const;       // the rest of that thread's processor time
  uint64_t wall_ns() const;         // CLOCK_REALTIME, may jump: for logs and scrub's calendar
  uint64_t hooks_run() const;       // since the loop was created
  uint64_t random_u64();            // seeded from the system, or from the simulation's seed

  // Moves it if it is armed. What is armed in a turn fires in the next one, if it is due already.
  void arm(Timer* timer, uint64_t deadline_ns);
  void disarm(Timer* timer);
  void add_turn_hook(TurnHook* hook);
  void remove_turn_hook(TurnHook* hook);

  // Memory from which files are often written and into which they are read: the system looks for
  // its pages once, not with each operation. Once, before the first run(). It outlives the loop,
  // and its pages are never given back. Where the system does not let so much be locked, nothing
  // changes.
  void pin(std::vector<std::span<std::byte>> memory);

  void connect(ConnectOp* op, const Address& address);
  void cancel_connect(ConnectOp* op);  // done follows with -ECANCELED (or with a stream: close it)
  // May block, also for a second when the address is in use: by a process that was killed, perhaps.
  // The bound address (with the real port) comes back.
  Result<Address> listen(const Address& address, Listener* listener);
  void close_listener(Listener* listener);

  // Any thread. Wakes the loop.
  void post(Mail* mail);
  // Any thread. run() returns at the end of the current turn.
  void stop();
  // Runs turns until stop(). Blocks. May be called again, on the same thread; a stop() that came
  // before makes it run exactly one turn without waiting.
  void run();
  // One turn, for a thread that drives its loop itself instead of by run(): runs the hooks,
  // submits, waits at most `wait_ns` for something to do (0: not at all), runs what came. False
  // after abandon().
  bool turn(uint64_t wait_ns);
  // See the head of this file. Waits until the kernel has ended what was in flight.
  void abandon();
  bool abandoned() const;

  LoopBackend* backend() const { return backend_; }

 private:
  LoopBackend* backend_;
};

// The real implementation's factory (curve_io_uring). May block. Errors say what is missing
// (kernel, limits, seccomp).
struct LoopOptions {
  uint32_t entries = 4096;
  // Files that are opened as /dev/ngXnY read, write and sync by NVMe commands, or log why they use
  // the block device instead. Such commands need ring entries of twice the size.
  bool nvme_passthrough = false;
  bool polls = true;  // before it sleeps, while that pays (poll_policy.h)
};
Result<std::unique_ptr<Loop>> make_loop(const LoopOptions& options = {});

}  // namespace curve::io
