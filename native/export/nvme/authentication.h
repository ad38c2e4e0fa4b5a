// The controller's side of DH-HMAC-CHAP, NVMe's in-band authentication. The host proves that it has
// its key, and may ask the controller to prove that it has the controller key. OpenSSL does all the
// cryptography. This class only takes and produces messages:
//
//   host: Negotiate, controller: Challenge, host: Reply, controller: Success1, host: Success2
//
// The last is sent only if the host has challenged the controller. A host may start again after a
// success, but a failure is final. Allocates; a Diffie-Hellman exchange computes for milliseconds.
#pragma once

#include <openssl/types.h>

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "native/export/nvme/config.h"

namespace curve::exports::nvme {

class Authentication {
 public:
  using Bytes = std::vector<std::byte>;

  Authentication(std::string host_nqn, std::string subsystem_nqn, HostAccess access);

  void take(std::span<const std::byte> message);  // of an Authentication Send command
  Bytes answer();                                 // for an Authentication Receive command
  bool has_succeeded() const { return step_ == Step::kSucceeded; }
  const char* problem() const { return problem_; }  // null unless it has failed

 private:
  // Each of the first five names the message that comes next.
  enum class Step { kNegotiate, kChallenge, kReply, kSuccess1, kSuccess2, kSucceeded, kFailed };
  enum class Reason : uint8_t {
    kWrongResponse = 1,
    kProtocolUnusable = 2,
    kSecureChannelMismatch = 3,
    kHashUnusable = 4,
    kGroupUnusable = 5,
    kWrongPayload = 6,
    kWrongMessage = 7,
  };

  void take_negotiate(std::span<const std::byte> message);
  void take_reply(std::span<const std::byte> message);
  Bytes challenge_message();
  Bytes success_message();
  Bytes header(uint16_t type, size_t bytes) const;
  Bytes response(bool of_host, std::span<const std::byte> challenge, uint32_t sequence) const;
  void fail(Reason reason, const char* problem);

  const std::string host_nqn_, subsystem_nqn_;
  const HostAccess access_;
  Step step_ = Step::kNegotiate;
  Reason reason_{};
  const char* problem_ = nullptr;

  uint16_t transaction_ = 0;
  uint8_t hash_id_ = 0, group_id_ = 0;
  uint32_t sequence_ = 0;
  std::shared_ptr<EVP_PKEY> key_pair_;  // null without a Diffie-Hellman group
  Bytes challenge_, session_key_, own_response_;
};

}  // namespace curve::exports::nvme
