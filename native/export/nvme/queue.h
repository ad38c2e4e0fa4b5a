// A queue decides whether a connection may use a subsystem. It answers Connect and the
// authentication commands, and passes all others on to its controller.
//
// Invariant: a connection affects no controller but its own new one until it is admitted. If its
// host has a key, each queue authenticates itself, because a controller's id is easy to guess.
// Thread: the loop's; nothing blocks.
#pragma once

#include <memory>
#include <optional>

#include "native/export/nvme/authentication.h"
#include "native/export/nvme/subsystem.h"

namespace curve::exports::nvme {

class Queue final : public base::ListHook, private Connection::Owner {
 public:
  class Port {
   public:
    virtual std::shared_ptr<Subsystem> find(const std::string& nqn) = 0;  // null if there is none
    virtual bool knows_all_subsystems() const = 0;
    virtual void ended(Queue* queue) = 0;  // destroys it

   protected:
    ~Port() = default;
  };

  Queue(Transport& transport, io::Stream* stream, Port& port);
  ~Queue();
  void close() { connection_.close(); }

 private:
  enum class Phase : uint8_t { kNew, kAuthenticating, kAdmitted, kRefused };

  void execute(Command* command) override;
  void closed() override;
  void ended() override { port_.ended(this); }

  void connect(Command* command);
  void authenticate(Command* command);
  void admit();
  void refuse(const char* problem);

  Transport& transport_;
  Port& port_;
  Phase phase_ = Phase::kNew;
  uint16_t id_ = 0;
  uint32_t keep_alive_ms_ = 0;
  std::string host_nqn_, subsystem_nqn_;
  io::Timer deadline_;  // closes a queue that is not admitted
  // These two stay until the device has given back the connection's last command.
  std::shared_ptr<Subsystem> subsystem_;
  std::shared_ptr<Controller> controller_;
  std::optional<Authentication> authentication_;
  Connection connection_;
};

}  // namespace curve::exports::nvme
