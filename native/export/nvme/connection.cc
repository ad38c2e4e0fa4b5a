// See connection.h.
#include "native/export/nvme/connection.h"

#include <utility>

#include "native/base/crc32c.h"
#include "native/base/log.h"

namespace curve::exports::nvme {
namespace {

constexpr size_t kReceiveBufferBytes = 64 * 1024;
constexpr size_t kHeaderBytesMax = 128;
constexpr uint32_t kDigestBytes = 4;
constexpr uint64_t kTerminateNs = 1'000'000'000;  // for the host to read why, and to close

bool has_data_from_host(const SubmissionEntry& entry) {
  return (entry.opcode == kFabrics ? entry.namespace_id : entry.opcode) & 1;
}

}  // namespace

Transport::Transport(io::Loop& the_loop, base::BufferPool& the_pool)
    : loop(the_loop), pool(the_pool) {
  hook_.owner = this;
  hook_.run = [](io::TurnHook* hook) {
    auto& connections = static_cast<Transport*>(hook->owner)->with_output_;
    while (Connection* connection = connections.pop_front()) connection->flush();
  };
  loop.add_turn_hook(&hook_);
}

Connection::Connection(Transport& transport, io::Stream* stream, Owner& owner)
    : transport_(transport),
      stream_(stream),
      owner_(owner),
      peer_(stream->peer()),
      buffer_(transport.pool.take(kReceiveBufferBytes)) {
  receive_op_.owner = send_op_.owner = timer_.owner = this;
  receive_op_.done = [](io::Op* op) { static_cast<Connection*>(op->owner)->on_received(); };
  send_op_.done = [](io::Op* op) { static_cast<Connection*>(op->owner)->on_sent(); };
  timer_.fire = [](io::Timer* timer) { static_cast<Connection*>(timer->owner)->on_timer(); };
  ++transport_.stats.connections;
  begin_receive();
}

Connection::~Connection() {
  unlink();
  transport_.loop.disarm(&timer_);
  transport_.held_bytes_ -= held_bytes_;
  --transport_.stats.connections;
}

void Connection::set_queue(uint16_t id, uint16_t entries) {
  queue_id_ = id;
  queue_entries_ = entries;
  queue_head_ %= entries;
  // Linux sends a command from the thread that submits it. If that send fails with EPIPE, as it
  // does after an orderly close, the host's program gets SIGPIPE.
  if (id != 0) stream_->reset_on_close();
}

// ---- receiving ----

void Connection::begin_receive() {
  if (receiving_ || !is_open()) return;
  receiving_ = true;
  receiving_in_place_ = incoming_.missing.size() >= kCapsuleDataBytesMax;
  if (receiving_in_place_) return stream_->receive(&receive_op_, incoming_.missing, true);
  std::memmove(buffer_.data(), buffer_.data() + begin_, end_ - begin_);  // less than a header
  end_ -= std::exchange(begin_, 0);
  stream_->receive(&receive_op_, buffer_.span().subspan(end_), false);
}

void Connection::on_received() {
  receiving_ = false;
  if (!is_open() || receive_op_.result <= 0) return close();
  const auto bytes = static_cast<size_t>(receive_op_.result);
  if (receiving_in_place_) {
    incoming_.missing = incoming_.missing.subspan(bytes);
  } else {
    end_ += bytes;
  }
  parse();
}

void Connection::parse() {
  while (is_open()) {
    // The host sends commands without reading their answers. on_sent() continues.
    if (output_.bytes() > held_bytes_max() + 2 * transfer_bytes_max_) return;
    if (!(incoming_.command ? take_data() : take_header())) return begin_receive();
  }
}

bool Connection::take_header() {
  if (have().size() < sizeof(PduHeader)) return false;
  const auto header = load<PduHeader>(have(), 0);
  if (header.type == PduType::kHostTerminate) {
    close("the host has reported a fatal transport error");
    return false;
  }
  if ((phase_ == Phase::kNew) != (header.type == PduType::kInitializeRequest))
    return terminate(Fatal::kSequence, 0, "ICReq must come first, and once; TLS is not supported");
  if (phase_ == Phase::kNew) return take_initialize(header);

  const bool is_command = header.type == PduType::kCommand;
  if (!is_command && header.type != PduType::kHostData)
    return terminate(Fatal::kInvalidHeader, 0, "a PDU has a type that hosts do not send");
  if (header.header_bytes !=
      sizeof(PduHeader) + (is_command ? sizeof(SubmissionEntry) : sizeof(DataRange)))
    return terminate(Fatal::kInvalidHeader, offsetof(PduHeader, header_bytes), "a wrong HLEN");
  uint32_t header_end = header.header_bytes + (digests_ & kHeaderDigest ? kDigestBytes : 0);
  if (have().size() < header_end) return false;
  if ((digests_ & kHeaderDigest) && load<uint32_t>(have(), header.header_bytes) !=
                                        base::crc32c(have().first(header.header_bytes))) {
    ++transport_.stats.digest_errors;
    return terminate(Fatal::kWrongHeaderDigest, 0, "a header was corrupted on its way");
  }

  uint32_t data_bytes = 0;
  if (header.total_bytes != header_end) {
    if (header.data_offset < header_end)
      return terminate(Fatal::kInvalidHeader, offsetof(PduHeader, data_offset), "a wrong PDO");
    header_end = header.data_offset;
    const uint32_t other_bytes = header_end + (digests_ & kDataDigest ? kDigestBytes : 0);
    if (header.total_bytes <= other_bytes)
      return terminate(Fatal::kInvalidHeader, offsetof(PduHeader, total_bytes), "a wrong PLEN");
    data_bytes = header.total_bytes - other_bytes;
    if (have().size() < header_end) return false;
  }
  if (!(is_command ? take_command(data_bytes) : take_data_range(data_bytes))) return false;
  begin_ += header_end;
  return true;
}

bool Connection::take_initialize(const PduHeader& header) {
  constexpr size_t kBytes = sizeof(PduHeader) + sizeof(Initialize);
  if (header.header_bytes != kBytes || header.total_bytes != kBytes)
    return terminate(Fatal::kInvalidHeader, offsetof(PduHeader, header_bytes), "a wrong ICReq");
  if (have().size() < kBytes) return false;
  const auto request = load<Initialize>(have(), sizeof(PduHeader));
  if (request.version != 0 || request.alignment > 31)
    return terminate(Fatal::kUnsupported, sizeof(PduHeader), "an unknown version or alignment");
  begin_ += kBytes;
  const uint8_t digests = request.digests & (kHeaderDigest | kDataDigest);
  send(PduType::kInitializeResponse,
       bytes_of(Initialize{.digests = digests, .limit = kTransferBytesMax}));
  digests_ = digests;
  host_alignment_bytes_ = (request.alignment + 1u) * 4;
  phase_ = Phase::kInitialized;
  return true;
}

bool Connection::take_command(uint32_t data_bytes) {
  if (data_bytes > kCapsuleDataBytesMax)
    return terminate(Fatal::kLimitExceeded, 0, "a capsule has more than 16 KiB of data");
  if (free_.empty()) {
    if (commands_.size() == kQueueEntriesMax)
      return terminate(Fatal::kSequence, 0, "more commands are in flight than a queue holds");
    Command& added = commands_.emplace_back();
    added.connection = this;
    added.tag = static_cast<uint16_t>(commands_.size() - 1);
    free_.push_back(&added);
  }
  Command* command = free_.back();
  free_.pop_back();
  command->entry = load<SubmissionEntry>(have(), sizeof(PduHeader));
  if (++queue_head_ == queue_entries_) queue_head_ = 0;
  if (data_bytes == 0) {
    accept(command);
  } else {
    command->data = transport_.pool.take(data_bytes);
    incoming_ = {command, command->bytes(), command->bytes()};
  }
  return true;
}

bool Connection::take_data_range(uint32_t data_bytes) {
  const auto range = load<DataRange>(have(), sizeof(PduHeader));
  Command* command =
      range.transfer_tag < commands_.size() ? &commands_[range.transfer_tag] : nullptr;
  if (!command || !command->awaits_data || command->entry.command_id != range.command_id)
    return terminate(Fatal::kInvalidHeader, sizeof(PduHeader), "data that no R2T has asked for");
  if (data_bytes == 0 || range.bytes != data_bytes ||
      range.offset_bytes != command->received_bytes ||
      data_bytes > command->data.size() - range.offset_bytes)
    return terminate(Fatal::kOutOfRange, 0, "data is out of order, or outside its command");
  const auto part = command->bytes().subspan(range.offset_bytes, data_bytes);
  command->received_bytes += data_bytes;
  incoming_ = {command, part, part};
  return true;
}

bool Connection::take_data() {
  const size_t bytes = std::min(incoming_.missing.size(), have().size());
  std::memcpy(incoming_.missing.data(), have().data(), bytes);
  begin_ += bytes;
  incoming_.missing = incoming_.missing.subspan(bytes);
  if (!incoming_.missing.empty()) return false;
  Command* command = incoming_.command;
  if (digests_ & kDataDigest) {
    if (have().size() < kDigestBytes) return false;
    if (load<uint32_t>(have(), 0) != base::crc32c(incoming_.all)) {
      ++transport_.stats.digest_errors;
      command->has_wrong_digest = true;
    }
    begin_ += kDigestBytes;
  }
  incoming_ = {};
  if (command->awaits_data && command->received_bytes < command->data.size()) return true;
  if (command->has_wrong_digest) {
    command->complete(Status::kTransientTransportError);
  } else if (std::exchange(command->awaits_data, false)) {
    owner_.execute(command);
  } else {
    accept(command);
  }
  return true;
}

// ---- commands ----

Status Connection::check_descriptor(const Command& command) const {
  const SubmissionEntry& entry = command.entry;
  if (command.data) {
    if (entry.data_type != kDataInCapsule || !has_data_from_host(entry))
      return Status::kInvalidDataType;
    if (entry.data_offset != 0) return Status::kInvalidDataOffset;
    return entry.data_bytes == command.data.size() ? Status::kSuccess : Status::kInvalidDataLength;
  }
  if (entry.data_bytes > 0 && entry.data_type != kDataByTransport) return Status::kInvalidDataType;
  return entry.data_bytes <= transfer_bytes_max_ ? Status::kSuccess : Status::kInvalidField;
}

// The command's capsule has arrived whole.
void Connection::accept(Command* command) {
  if (const Status status = check_descriptor(*command); status != Status::kSuccess)
    return command->complete(status);
  if (command->data || command->entry.data_bytes == 0) return owner_.execute(command);
  without_buffer_.push_back(command);
  start_transfers();
}

// When the target holds too much, each connection still has one transfer at a time. So no
// connection waits for another, and every wait ends with a send of its own.
uint64_t Connection::held_bytes_max() const {
  return transport_.held_bytes_ < kTargetBytesMax ? kConnectionBytesMax : 1;
}

void Connection::start_transfers() {
  while (!without_buffer_.empty() && held_bytes_ < held_bytes_max()) {
    Command* command = without_buffer_.pop_front();
    const SubmissionEntry& entry = command->entry;
    command->data = transport_.pool.take(entry.data_bytes);
    command->counted_bytes = entry.data_bytes;
    count(entry.data_bytes);
    if (has_data_from_host(entry)) {
      command->awaits_data = true;
      send(PduType::kReadyToTransfer,
           bytes_of(DataRange{entry.command_id, command->tag, 0, entry.data_bytes}));
    } else {
      // Only a read fills its whole buffer, which may still hold the data of another volume.
      if (queue_id_ == 0 || entry.opcode != kRead) std::ranges::fill(command->bytes(), std::byte{});
      owner_.execute(command);
    }
  }
}

void Connection::count(int64_t bytes) {
  held_bytes_ += bytes;
  transport_.held_bytes_ += bytes;
}

void Connection::complete(Command* command, Status status, uint64_t result) {
  const SubmissionEntry& entry = command->entry;
  if (is_open()) {
    if (status == Status::kSuccess && command->data && !has_data_from_host(entry)) {
      send(PduType::kControllerData, bytes_of(DataRange{entry.command_id, 0, 0, entry.data_bytes}),
           command->data);
    }
    const auto field = static_cast<uint16_t>(static_cast<uint16_t>(status) << 1);
    send(PduType::kResponse,
         bytes_of(CompletionEntry{result, queue_head_, queue_id_, entry.command_id, field}));
  }
  release(command);
}

void Connection::release(Command* command) {
  count(-int64_t{command->counted_bytes});
  command->data = {};
  command->received_bytes = command->counted_bytes = 0;
  command->awaits_data = command->has_wrong_digest = false;
  free_.push_back(command);
  if (phase_ == Phase::kClosed) transport_.loop.arm(&timer_, transport_.loop.now_ns());
}

// ---- sending ----

void Connection::send(PduType type, std::span<const std::byte> fields, const base::Buffer& data) {
  const auto data_bytes = static_cast<uint32_t>(data.size());
  PduHeader header{.type = type};
  header.flags = digests_ & (data ? kHeaderDigest | kDataDigest : kHeaderDigest);
  header.header_bytes = static_cast<uint8_t>(sizeof(PduHeader) + fields.size());
  uint32_t header_end = header.header_bytes + (header.flags & kHeaderDigest ? kDigestBytes : 0);
  if (type == PduType::kControllerData) {
    header_end += host_alignment_bytes_ - 1 - (header_end - 1) % host_alignment_bytes_;
    header.data_offset = static_cast<uint8_t>(header_end);
    header.flags |= kLastPdu;
  }
  header.total_bytes = header_end + data_bytes + (header.flags & kDataDigest ? kDigestBytes : 0);

  std::array<std::byte, kHeaderBytesMax> head{};
  store(head, 0, header);
  std::ranges::copy(fields, head.begin() + sizeof(PduHeader));
  if (header.flags & kHeaderDigest)
    store(head, header.header_bytes, base::crc32c(std::span(head).first(header.header_bytes)));
  output_.append(std::span(head).first(header_end));
  output_.append(data, 0, data_bytes);
  if (header.flags & kDataDigest) output_.append(bytes_of(base::crc32c(data.bytes())));
  count(header.total_bytes);
  if (!linked()) transport_.with_output_.push_back(this);
}

void Connection::flush() {
  if (sending_ || phase_ == Phase::kClosed || output_.empty()) return;
  sending_ = true;
  stream_->send(&send_op_, output_.begin_send());
}

void Connection::on_sent() {
  sending_ = false;
  if (phase_ == Phase::kClosed || send_op_.result < 0) return close();
  const size_t bytes_before = output_.bytes();
  output_.sent();
  count(-static_cast<int64_t>(bytes_before - output_.bytes()));
  if (!linked()) transport_.with_output_.push_back(this);
  start_transfers();
  if (!receiving_) parse();
}

// ---- closing ----

bool Connection::terminate(Fatal status, size_t field_offset, const char* problem) {
  const size_t header_bytes = std::clamp<size_t>(load<PduHeader>(have(), 0).header_bytes,
                                                 sizeof(PduHeader), kHeaderBytesMax);
  const base::Buffer header = transport_.pool.take(std::min(header_bytes, have().size()));
  std::memcpy(header.data(), have().data(), header.size());
  digests_ = 0;  // this PDU never has any
  send(PduType::kControllerTerminate,
       bytes_of(Terminate{status, static_cast<uint16_t>(field_offset)}), header);
  transport_.loop.arm(&timer_, transport_.loop.now_ns() + kTerminateNs);
  leave(Phase::kTerminating, problem);
  return false;
}

void Connection::close(const char* problem) {
  transport_.loop.arm(&timer_, transport_.loop.now_ns());
  if (stream_) std::exchange(stream_, nullptr)->close();
  leave(Phase::kClosed, problem);
}

void Connection::leave(Phase phase, const char* problem) {
  const bool was_open = is_open();
  phase_ = phase;
  if (!was_open) return;
  if (problem) {
    base::log(base::LogLevel::kWarning, "nvme_connection_closed",
              {{"peer", peer_}, {"problem", std::string(problem)}});
  }
  while (Command* command = without_buffer_.pop_front()) release(command);
  owner_.closed();
}

void Connection::on_timer() {
  if (phase_ == Phase::kTerminating) return close();
  if (receiving_ || sending_) return;  // the kernel may still use a command's buffer
  if (Command* command = std::exchange(incoming_.command, nullptr)) release(command);
  for (Command& command : commands_) {
    if (command.awaits_data) release(&command);
  }
  if (free_.size() == commands_.size()) owner_.ended();
}

}  // namespace curve::exports::nvme
