// See queue.h.
#include "native/export/nvme/queue.h"

#include "native/base/log.h"

namespace curve::exports::nvme {
namespace {

// Byte offsets in Connect's data, and in its command. A refusal names the parameter by them.
constexpr uint32_t kControllerIdAt = 16, kSubsystemNqnAt = 256, kHostNqnAt = 512;
constexpr uint32_t kQueueIdAt = 42, kQueueSizeAt = 44;
constexpr uint32_t kInData = 1 << 16;
constexpr uint32_t kConnectDataBytes = 1024;
constexpr uint32_t kMustAuthenticate = 1 << 17;       // in Connect's result
constexpr uint32_t kDhHmacChapProtocol = 0xe9'01'01;  // the upper bytes of dword 10
constexpr uint8_t kFusedFlags = 0x03;
constexpr uint64_t kRefusalNs = 5'000'000'000;  // for the host to fetch the reason

// Empty if it is too long. Its form is not checked, because SPDK 20.07 omits the prefix "nqn.".
std::string nqn_at(std::span<const std::byte> data, size_t offset) {
  const auto* text = reinterpret_cast<const char*>(data.data() + offset);
  const std::string_view nqn(text, strnlen(text, kNqnBytesMax + 1));
  return nqn.size() <= kNqnBytesMax ? std::string(nqn) : "";
}

// A host may send any bytes, and the log is UTF-8.
std::string printable(std::string text) {
  std::ranges::replace_if(
      text, [](unsigned char each) { return each < ' ' || each > '~'; }, '?');
  return text;
}

}  // namespace

Queue::Queue(Transport& transport, io::Stream* stream, Port& port)
    : transport_(transport), port_(port), connection_(transport, stream, *this) {
  deadline_.owner = this;
  deadline_.fire = [](io::Timer* timer) {
    auto* queue = static_cast<Queue*>(timer->owner);
    if (queue->phase_ != Phase::kRefused) queue->refuse("it was not admitted within 30 s");
    queue->close();
  };
  transport_.loop.arm(&deadline_, transport_.loop.now_ns() + kAdmissionNs);
}

Queue::~Queue() {
  unlink();
  transport_.loop.disarm(&deadline_);
}

void Queue::execute(Command* command) {
  const SubmissionEntry& entry = command->entry;
  if (entry.flags & kFusedFlags) return command->complete(Status::kInvalidField);
  if (entry.is_fabrics(kConnect)) return connect(command);
  if (entry.is_fabrics(kAuthenticationSend) || entry.is_fabrics(kAuthenticationReceive))
    return authenticate(command);
  if (phase_ != Phase::kAdmitted)
    return command->complete(authentication_ ? Status::kAuthenticationRequired
                                             : Status::kSequenceError);
  id_ == 0 ? controller_->execute_admin(command) : controller_->execute_io(command);
}

void Queue::connect(Command* command) {
  if (phase_ != Phase::kNew) return command->complete(Status::kSequenceError);
  const auto reject = [&](Status status, uint32_t parameter, const char* problem) {
    refuse(problem);
    command->complete(status, parameter);
  };
  const SubmissionEntry& entry = command->entry;
  const auto data = command->bytes();
  if (data.size() != kConnectDataBytes || (entry.dword10 & 0xffff) != 0)
    return reject(Status::kIncompatibleFormat, 0, "Connect has an unknown format");
  id_ = entry.dword10 >> 16;
  keep_alive_ms_ = entry.dword12;
  host_nqn_ = nqn_at(data, kHostNqnAt);
  subsystem_nqn_ = nqn_at(data, kSubsystemNqnAt);
  const uint32_t entries = (entry.dword11 & 0xffff) + 1;
  if (entries < 2 || entries > kQueueEntriesMax)
    return reject(Status::kInvalidParameters, kQueueSizeAt, "a queue has 2 to 128 entries");
  if (id_ > kIoQueuesMax)
    return reject(Status::kInvalidParameters, kQueueIdAt, "a controller has at most 8 I/O queues");
  if (host_nqn_.empty())
    return reject(Status::kInvalidParameters, kInData | kHostNqnAt, "the host's NQN is malformed");
  subsystem_ = port_.find(subsystem_nqn_);
  if (!subsystem_) {
    const bool is_final = port_.knows_all_subsystems();
    return reject(is_final ? Status::kInvalidParameters : Status::kInvalidParametersNow,
                  kInData | kSubsystemNqnAt, "no such volume is exported here");
  }
  const auto access = subsystem_->access_of(host_nqn_);
  if (!access) return reject(Status::kInvalidHost, 0, "the export does not allow this host");

  const auto controller_id = load<uint16_t>(data, kControllerIdAt);
  if (id_ == 0) {
    if (controller_id != kAnyController)
      return reject(Status::kInvalidParameters, kInData | kControllerIdAt, "a static controller");
    const auto host_id = load<decltype(Host::id)>(data, 0);
    const std::string ip = connection_.peer().substr(0, connection_.peer().rfind(':'));
    controller_ = subsystem_->add_controller({host_nqn_, host_id, *access, ip}, connection_);
  } else {
    controller_ = subsystem_->find_controller(controller_id);
    // The target may just have closed that controller, so the host should try again.
    if (!controller_ || controller_->host().nqn != host_nqn_ || !controller_->takes_queues())
      return reject(Status::kInvalidParametersNow, kInData | kControllerIdAt,
                    "the host has no such controller, or has not enabled it");
  }
  connection_.set_queue(id_, static_cast<uint16_t>(entries));
  const bool has_key = !access->key.secret.empty();
  command->complete(Status::kSuccess, controller_->id() | (has_key ? kMustAuthenticate : 0));
  if (!has_key) return admit();
  authentication_.emplace(host_nqn_, subsystem_nqn_, *access);
  phase_ = Phase::kAuthenticating;
}

void Queue::authenticate(Command* command) {
  if (!authentication_) return command->complete(Status::kSequenceError);
  const SubmissionEntry& entry = command->entry;
  if (entry.dword10 >> 8 != kDhHmacChapProtocol || entry.dword11 != entry.data_bytes)
    return command->complete(Status::kInvalidField);
  Status status = Status::kSuccess;
  if (entry.is_fabrics(kAuthenticationSend)) {
    authentication_->take(command->bytes());
  } else if (const auto answer = authentication_->answer(); answer.size() <= entry.data_bytes) {
    std::ranges::copy(answer, command->data.data());
  } else {
    status = Status::kInvalidDataLength;
  }
  command->complete(status);
  if (phase_ != Phase::kRefused && authentication_->problem()) refuse(authentication_->problem());
  if (phase_ == Phase::kAuthenticating && authentication_->has_succeeded()) admit();
}

void Queue::admit() {
  if (id_ == 0) {
    subsystem_->admit(*controller_, keep_alive_ms_);
  } else if (controller_->takes_queues()) {
    controller_->add_queue(id_, connection_);
  } else {
    return close();  // the controller was closed or reset during the authentication
  }
  phase_ = Phase::kAdmitted;
  transport_.loop.disarm(&deadline_);
  connection_.allow_large_transfers();
}

void Queue::refuse(const char* problem) {
  phase_ = Phase::kRefused;
  ++transport_.stats.refusals;
  transport_.loop.arm(&deadline_, transport_.loop.now_ns() + kRefusalNs);
  base::log(base::LogLevel::kWarning, "nvme_host_refused",
            {{"peer", connection_.peer()},
             {"host", printable(host_nqn_)},
             {"subsystem", printable(subsystem_nqn_)},
             {"problem", std::string(problem)}});
}

void Queue::closed() {
  transport_.loop.disarm(&deadline_);
  if (controller_) controller_->queue_closed(connection_);
}

}  // namespace curve::exports::nvme
