// See access.h.
#include "native/wire/access.h"

#include <algorithm>
#include <cassert>

#include "native/base/log.h"

namespace curve::wire {
namespace {

constexpr uint64_t kLogIntervalNs = 1'000'000'000;

}  // namespace

Access::Access(std::span<const std::byte> secret) {
  set_rules({.secrets = {Secret(secret.begin(), secret.end())}});
}

Access::~Access() {
  while (watchers_.pop_front()) {
  }
}

void Access::set_rules(AccessRules rules) {
  assert(!rules.secrets.empty());
  rules_ = std::move(rules);
  ids_.clear();
  for (const Secret& secret : rules_.secrets) ids_.push_back(secret_id(secret));
  for (RulesWatcher* each = watchers_.front(); each; each = watchers_.next(each))
    each->changed(each);
}

Secret Access::key_for(const Claims& claims) const {
  const auto found = std::ranges::find(ids_, claims.secret_id);
  if (found == ids_.end()) return {};
  const Secret& secret = rules_.secrets[found - ids_.begin()];
  if (!claims.is_ticket()) return secret;
  const Key key = ticket_key(secret, claims);
  return {key.begin(), key.end()};
}

const char* Access::objection(PeerRole role, const Claims& claims, bool encrypted) const {
  if (std::ranges::count(ids_, claims.secret_id) == 0) return "The secret has been replaced.";
  if (claims.is_ticket()) {
    if (role != PeerRole::kClient) return "A ticket does not admit a server.";
    if (rules_.tickets == Adoption::kOff) return "This server accepts no tickets.";
    if (claims.flags & ~kClaimReadOnly) return "The ticket has a restriction of a later version.";
  } else if (role == PeerRole::kClient && rules_.tickets == Adoption::kRequired) {
    return "The cluster is strict, so a client needs a ticket. Upgrade it and give it a key.";
  }
  if (!encrypted && rules_.tls == Adoption::kRequired) return "The cluster requires TLS.";
  return nullptr;
}

void Access::note_refusal(const std::string& peer, const char* reason, const Claims& proved,
                          uint64_t now_ns) {
  refusals_ = {refusals_.count + 1, peer, reason, proved.volume, proved.epoch};
  if (now_ns < quiet_until_ns_) return;
  quiet_until_ns_ = now_ns + kLogIntervalNs;
  base::log(base::LogLevel::kWarning, "access_refused",
            {{"peer", peer},
             {"reason", refusals_.reason},
             {"volume", proved.volume},
             {"epoch", proved.epoch},
             {"total", refusals_.count}});
}

}  // namespace curve::wire
