// Access decides which peers a server admits, and records the refusals (R18).
//
// Its rules come from the keyring and change while the server runs. Each connection is told of a
// change at once, even if it is idle, and closes if the rules no longer admit it.
// Thread: the loop's. Nothing blocks.
#pragma once

#include <string>
#include <vector>

#include "native/base/list.h"
#include "native/wire/frame.h"
#include "native/wire/ticket.h"

namespace curve::wire {

using Secret = std::vector<std::byte>;

// As in curve_py/access/keyring.py. Servers with neighbouring values work together.
enum class Adoption : uint8_t { kOff, kAccepted, kUsed, kRequired };

struct AccessRules {
  std::vector<Secret> secrets;  // at least one; all are accepted, and the first one dials
  Adoption tickets = Adoption::kOff;
  Adoption tls = Adoption::kOff;
};

struct Refusals {
  uint64_t count = 0;
  std::string peer, reason;  // of the latest one
  uint64_t volume = 0;       // of its ticket, if the peer has proved one
  uint64_t epoch = 0;
};

struct RulesWatcher : base::ListHook {
  void (*changed)(RulesWatcher* watcher) = nullptr;  // must not add or unlink a watcher
  void* owner = nullptr;
};

class Access {
 public:
  explicit Access(std::span<const std::byte> secret);
  ~Access();
  void set_rules(AccessRules rules);
  void watch(RulesWatcher* watcher) { watchers_.push_back(watcher); }  // until it is unlinked

  uint32_t dialing_secret_id() const { return ids_.front(); }
  bool dials_with_tls() const { return rules_.tls >= Adoption::kUsed; }
  bool accepts_tls() const { return rules_.tls >= Adoption::kAccepted; }
  // The key that a peer with these claims must prove. Empty if their secret is not accepted.
  Secret key_for(const Claims& claims) const;
  // The reason why a dialer that has proved its claims is not admitted, or null.
  const char* objection(PeerRole role, const Claims& claims, bool encrypted) const;

  // Counts the refusal. At most one in a second is logged.
  void note_refusal(const std::string& peer, const char* reason, const Claims& proved,
                    uint64_t now_ns);
  const Refusals& refusals() const { return refusals_; }

 private:
  AccessRules rules_;
  std::vector<uint32_t> ids_;  // of rules_.secrets
  base::List<RulesWatcher> watchers_;
  Refusals refusals_;
  uint64_t quiet_until_ns_ = 0;
};

}  // namespace curve::wire
