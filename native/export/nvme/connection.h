// The TCP transport of one NVMe queue. A Connection parses protocol data units (PDUs), checks their
// digests, fetches each command's data, and sends data and completions. It does not know what a
// command means.
//
// Invariants: the owner sees a command only with all its data, and none after close(). A command
// and its buffer stay in place until the owner has given them back. Nothing is allocated per
// command once the queue has been as deep before. Thread: the loop's; nothing blocks.
#pragma once

#include <deque>
#include <string>
#include <vector>

#include "native/base/buffer.h"
#include "native/client/block_device.h"
#include "native/export/nvme/config.h"
#include "native/export/nvme/protocol.h"
#include "native/io/io.h"
#include "native/wire/transmit_queue.h"

namespace curve::exports::nvme {

class Connection;
class Namespace;

struct Command : base::ListHook {
  SubmissionEntry entry;
  base::Buffer data;  // from the host, or to be filled for it; empty if the command has none
  Connection* connection = nullptr;

  // Answers the command, with its data if it succeeded, and gives it back to the connection.
  void complete(Status status, uint64_t result = 0);
  std::span<std::byte> bytes() const { return data ? data.span() : std::span<std::byte>(); }

  // Of the connection:
  uint16_t tag = 0;
  uint32_t received_bytes = 0, counted_bytes = 0;
  bool awaits_data = false, has_wrong_digest = false;

  // Of the namespace:
  Namespace* target = nullptr;
  client::IoRequest request;
  iovec memory{};
  uint32_t next_range = 0;
  bool is_orphan = false;
};

// What all connections of a target share. One turn hook serves them, so idle ones cost nothing.
class Transport {
 public:
  Transport(io::Loop& the_loop, base::BufferPool& the_pool);
  ~Transport() { loop.remove_turn_hook(&hook_); }

  io::Loop& loop;
  base::BufferPool& pool;
  TargetStats stats;

 private:
  friend class Connection;
  io::TurnHook hook_;
  base::List<Connection> with_output_;
  uint64_t held_bytes_ = 0;
};

class Connection : public base::ListHook {
 public:
  class Owner {
   public:
    virtual void execute(Command* command) = 0;
    virtual void closed() = 0;  // the owner should give back its commands; none is answered
    virtual void ended() = 0;   // all are back; the owner destroys the connection

   protected:
    ~Owner() = default;
  };

  Connection(Transport& transport, io::Stream* stream, Owner& owner);
  ~Connection();

  void set_queue(uint16_t id, uint16_t entries);
  // Until this call, a command may transfer no more than fits into a capsule.
  void allow_large_transfers() { transfer_bytes_max_ = kTransferBytesMax; }
  void complete(Command* command, Status status, uint64_t result);
  void release(Command* command);  // without an answer
  // Calls Owner::closed() at once, and Owner::ended() from the loop. Logs the problem, if any.
  void close(const char* problem = nullptr);
  bool is_open() const { return phase_ < Phase::kTerminating; }
  const std::string& peer() const { return peer_; }
  std::string local() const { return stream_->local(); }  // while it is open

 private:
  friend class Transport;
  enum class Phase : uint8_t { kNew, kInitialized, kTerminating, kClosed };

  // The data part of the PDU that is being received.
  struct Incoming {
    Command* command = nullptr;
    std::span<std::byte> all, missing;
  };

  std::span<const std::byte> have() const { return {buffer_.data() + begin_, end_ - begin_}; }
  void begin_receive();
  void on_received();
  void parse();
  // These return false if more bytes are needed, or if the connection has been closed.
  bool take_header();
  bool take_initialize(const PduHeader& header);
  bool take_command(uint32_t data_bytes);
  bool take_data_range(uint32_t data_bytes);
  bool take_data();
  bool terminate(Fatal status, size_t field_offset, const char* problem);

  Status check_descriptor(const Command& command) const;
  void accept(Command* command);
  uint64_t held_bytes_max() const;
  void start_transfers();
  void count(int64_t bytes);

  void send(PduType type, std::span<const std::byte> fields, const base::Buffer& data = {});
  void flush();
  void on_sent();
  void leave(Phase phase, const char* problem);
  void on_timer();

  Transport& transport_;
  io::Stream* stream_;
  Owner& owner_;
  const std::string peer_;
  Phase phase_ = Phase::kNew;
  io::Op receive_op_, send_op_;
  io::Timer timer_;
  bool receiving_ = false, receiving_in_place_ = false, sending_ = false;

  uint8_t digests_ = 0;
  uint32_t host_alignment_bytes_ = 4;
  uint16_t queue_id_ = 0, queue_entries_ = kQueueEntriesMax, queue_head_ = 0;
  uint32_t transfer_bytes_max_ = kCapsuleDataBytesMax;

  base::Buffer buffer_;
  size_t begin_ = 0, end_ = 0;
  Incoming incoming_;
  wire::TransmitQueue output_;

  std::deque<Command> commands_;  // by tag
  std::vector<Command*> free_;
  base::List<Command> without_buffer_;
  uint64_t held_bytes_ = 0;  // buffers of transfers, and `output_`
};

inline void Command::complete(Status status, uint64_t result) {
  connection->complete(this, status, result);
}

}  // namespace curve::exports::nvme
