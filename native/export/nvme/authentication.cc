// See authentication.h.
#include "native/export/nvme/authentication.h"

#include <openssl/core_names.h>
#include <openssl/dh.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <cstdlib>
#include <utility>

#include "native/base/bytes.h"
#include "native/base/hmac.h"
#include "native/base/log.h"
#include "native/export/nvme/protocol.h"

namespace curve::exports::nvme {
namespace {

using Bytes = Authentication::Bytes;
using KeyContext = std::unique_ptr<EVP_PKEY_CTX, decltype(&EVP_PKEY_CTX_free)>;

// The first two bytes of a message.
enum MessageType : uint16_t {
  kNegotiateMessage = 0x0000,
  kChallengeMessage = 0x0101,
  kReplyMessage = 0x0201,
  kSuccess1Message = 0x0301,
  kSuccess2Message = 0x0401,
  kFailure2Message = 0xf000,
  kFailure1Message = 0xf100,
};
constexpr size_t kShortHeaderBytes = 8, kLongHeaderBytes = 16, kDescriptorBytes = 64;
constexpr size_t kOffersMax = 30;
constexpr uint8_t kDhHmacChap = 1, kNotOffered = 0xff;
constexpr const char* kGroupNames[] = {nullptr,     "ffdhe2048", "ffdhe3072",
                                       "ffdhe4096", "ffdhe6144", "ffdhe8192"};

// For calls that no input from a host can make fail.
void require(bool has_worked) {
  if (has_worked) return;
  base::log(base::LogLevel::kError, "libcrypto_failed", {{"error", uint64_t{ERR_get_error()}}});
  std::abort();
}

unsigned char* raw(Bytes& bytes) { return reinterpret_cast<unsigned char*>(bytes.data()); }
const unsigned char* raw(std::span<const std::byte> bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}
std::span<const std::byte> text_bytes(std::string_view text) {
  return std::as_bytes(std::span(text));
}

const EVP_MD* hash_function(uint8_t id) {
  return id == 1 ? EVP_sha256() : id == 2 ? EVP_sha384() : EVP_sha512();
}
size_t hash_bytes(uint8_t id) { return EVP_MD_get_size(hash_function(id)); }

Bytes hmac(uint8_t hash_id, std::span<const std::byte> key, std::span<const std::byte> message) {
  Bytes result(hash_bytes(hash_id));
  require(HMAC(hash_function(hash_id), key.data(), static_cast<int>(key.size()), raw(message),
               message.size(), raw(result), nullptr));
  return result;
}

Bytes transformed(const Key& key, const std::string& nqn) {
  const auto secret = text_bytes(key.secret);
  if (key.hash_id == 0) return {secret.begin(), secret.end()};
  return hmac(key.hash_id, secret, text_bytes(nqn + "NVMe-over-Fabrics"));
}

std::shared_ptr<EVP_PKEY> generate_key_pair(uint8_t group_id) {
  const KeyContext context(EVP_PKEY_CTX_new_from_name(nullptr, "DH", nullptr), EVP_PKEY_CTX_free);
  EVP_PKEY* pair = nullptr;
  require(context && EVP_PKEY_keygen_init(context.get()) > 0 &&
          EVP_PKEY_CTX_set_group_name(context.get(), kGroupNames[group_id]) > 0 &&
          EVP_PKEY_generate(context.get(), &pair) > 0);
  return {pair, EVP_PKEY_free};
}

Bytes public_value(EVP_PKEY* pair) {
  Bytes value(EVP_PKEY_get_size(pair));
  require(EVP_PKEY_get_octet_string_param(pair, OSSL_PKEY_PARAM_ENCODED_PUBLIC_KEY, raw(value),
                                          value.size(), nullptr) > 0);
  return value;
}

// The hash of the shared secret. Empty if OpenSSL refuses the host's public value. It checks the
// value's range, which is enough for a safe prime and a key pair that is used once (RFC 7919, 5.1).
Bytes derive_session_key(EVP_PKEY* pair, std::span<const std::byte> value, uint8_t hash_id) {
  const std::shared_ptr<EVP_PKEY> peer(EVP_PKEY_new(), EVP_PKEY_free);
  const KeyContext context(EVP_PKEY_CTX_new(pair, nullptr), EVP_PKEY_CTX_free);
  require(peer && context && EVP_PKEY_copy_parameters(peer.get(), pair) > 0 &&
          EVP_PKEY_derive_init(context.get()) > 0 && EVP_PKEY_CTX_set_dh_pad(context.get(), 1) > 0);
  Bytes secret(EVP_PKEY_get_size(pair)), key(hash_bytes(hash_id));
  size_t bytes = secret.size();
  if (value.size() != bytes ||
      EVP_PKEY_set1_encoded_public_key(peer.get(), raw(value), value.size()) <= 0 ||
      EVP_PKEY_derive_set_peer_ex(context.get(), peer.get(), 0) <= 0 ||
      EVP_PKEY_derive(context.get(), raw(secret), &bytes) <= 0) {
    ERR_clear_error();
    return {};
  }
  require(EVP_Digest(secret.data(), bytes, raw(key), nullptr, hash_function(hash_id), nullptr) > 0);
  return key;
}

uint8_t first_offered(std::initializer_list<uint8_t> wanted, std::span<const std::byte> offers) {
  for (const uint8_t id : wanted) {
    if (std::ranges::find(offers, std::byte{id}) != offers.end()) return id;
  }
  return kNotOffered;
}

}  // namespace

Authentication::Authentication(std::string host_nqn, std::string subsystem_nqn, HostAccess access)
    : host_nqn_(std::move(host_nqn)),
      subsystem_nqn_(std::move(subsystem_nqn)),
      access_(std::move(access)) {
  base::secure_random(std::as_writable_bytes(std::span(&sequence_, 1)));
}

void Authentication::take(std::span<const std::byte> message) {
  if (step_ == Step::kFailed) return;
  if (message.size() < kShortHeaderBytes)
    return fail(Reason::kWrongPayload, "a message is cut off");
  const auto type = load<uint16_t>(message, 0);
  // Only an authenticated host may start again, so that a stranger costs one key pair.
  if (type == kNegotiateMessage && (step_ == Step::kNegotiate || has_succeeded()))
    return take_negotiate(message);
  if (type == kFailure2Message)
    return fail(Reason::kWrongResponse, "the host has given up; check its controller key");
  if (load<uint16_t>(message, 4) != transaction_)
    return fail(Reason::kWrongPayload, "a message is of another transaction");
  if (type == kReplyMessage && step_ == Step::kReply) return take_reply(message);
  // Some versions of Linux also send Success2 when they have not challenged the controller.
  if (type != kSuccess2Message || (step_ != Step::kSuccess2 && !has_succeeded()))
    return fail(Reason::kWrongMessage, "a message is out of order");
  step_ = Step::kSucceeded;
}

void Authentication::take_negotiate(std::span<const std::byte> message) {
  transaction_ = load<uint16_t>(message, 4);
  if (load<uint8_t>(message, 6) != 0)
    return fail(Reason::kSecureChannelMismatch, "the host wants TLS, which is not supported");
  const size_t count = load<uint8_t>(message, 7);
  if (message.size() < kShortHeaderBytes + count * kDescriptorBytes)
    return fail(Reason::kWrongPayload, "a message is cut off");
  for (size_t index = 0; index < count; ++index) {
    const auto offer = message.subspan(kShortHeaderBytes + index * kDescriptorBytes);
    if (load<uint8_t>(offer, 0) != kDhHmacChap) continue;
    const size_t hashes = load<uint8_t>(offer, 2), groups = load<uint8_t>(offer, 3);
    if (std::max(hashes, groups) > kOffersMax)
      return fail(Reason::kWrongPayload, "a list of offers is too long");
    hash_id_ = first_offered({1, 2, 3}, offer.subspan(4, hashes));
    // The smallest group comes first, because the exchange delays the I/O of other hosts.
    group_id_ = first_offered({1, 2, 3, 4, 5, 0}, offer.subspan(4 + kOffersMax, groups));
    if (hash_id_ == kNotOffered) return fail(Reason::kHashUnusable, "no hash function is known");
    if (group_id_ == kNotOffered) return fail(Reason::kGroupUnusable, "no DH group is known");
    step_ = Step::kChallenge;
    return;
  }
  fail(Reason::kProtocolUnusable, "the host does not offer DH-HMAC-CHAP");
}

void Authentication::take_reply(std::span<const std::byte> message) {
  const size_t size = challenge_.size(), value_at = kLongHeaderBytes + 2 * size;
  if (message.size() < value_at || load<uint8_t>(message, 6) != size ||
      message.size() - value_at < load<uint16_t>(message, 10))
    return fail(Reason::kWrongPayload, "the reply has a wrong length");
  if (key_pair_) {
    const auto value = message.subspan(value_at, load<uint16_t>(message, 10));
    session_key_ = derive_session_key(key_pair_.get(), value, hash_id_);
    if (session_key_.empty()) return fail(Reason::kWrongPayload, "the host's DH value is invalid");
  }
  if (!base::constant_time_equal(message.subspan(kLongHeaderBytes, size),
                                 response(true, challenge_, sequence_)))
    return fail(Reason::kWrongResponse, "the host has a wrong key");
  own_response_.clear();
  if (load<uint8_t>(message, 8) != 0) {  // the host challenges the controller
    const auto challenge = message.subspan(kLongHeaderBytes + size, size);
    if (access_.controller_key.secret.empty())
      return fail(Reason::kWrongResponse, "the host expects a controller key, and none is set");
    if (std::ranges::equal(challenge, challenge_))
      return fail(Reason::kWrongResponse, "the host has returned the controller's challenge");
    own_response_ = response(false, challenge, load<uint32_t>(message, 12));
  }
  step_ = Step::kSuccess1;
}

Bytes Authentication::response(bool of_host, std::span<const std::byte> challenge,
                               uint32_t sequence) const {
  const std::string& prover = of_host ? host_nqn_ : subsystem_nqn_;
  Bytes message = key_pair_ ? hmac(hash_id_, session_key_, challenge)
                            : Bytes(challenge.begin(), challenge.end());
  base::Writer writer(message);
  writer.put(sequence);
  writer.put(transaction_);
  writer.put<uint8_t>(0);  // no secure channel
  writer.raw(text_bytes((of_host ? "HostHost" : "Controller") + prover));
  writer.put<uint8_t>(0);
  writer.raw(text_bytes(of_host ? subsystem_nqn_ : host_nqn_));
  return hmac(hash_id_, transformed(of_host ? access_.key : access_.controller_key, prover),
              message);
}

Bytes Authentication::answer() {
  if (step_ == Step::kChallenge) return challenge_message();
  if (step_ == Step::kSuccess1) return success_message();
  if (step_ != Step::kFailed) fail(Reason::kWrongMessage, "the host asks for a message too early");
  Bytes message = header(kFailure1Message, kShortHeaderBytes);
  store<uint8_t>(message, 6, 1);  // the only reason code
  store(message, 7, reason_);
  return message;
}

Bytes Authentication::challenge_message() {
  challenge_.resize(hash_bytes(hash_id_));
  base::secure_random(challenge_);
  if (++sequence_ == 0) sequence_ = 1;
  key_pair_ = group_id_ == 0 ? nullptr : generate_key_pair(group_id_);
  const Bytes value = key_pair_ ? public_value(key_pair_.get()) : Bytes();
  Bytes message = header(kChallengeMessage, kLongHeaderBytes + challenge_.size() + value.size());
  store<uint8_t>(message, 6, challenge_.size());
  store(message, 8, hash_id_);
  store(message, 9, group_id_);
  store<uint16_t>(message, 10, value.size());
  store(message, 12, sequence_);
  std::ranges::copy(value, std::ranges::copy(challenge_, message.begin() + kLongHeaderBytes).out);
  step_ = Step::kReply;
  return message;
}

Bytes Authentication::success_message() {
  Bytes message = header(kSuccess1Message, kLongHeaderBytes + own_response_.size());
  store<uint8_t>(message, 6, challenge_.size());
  store<uint8_t>(message, 8, !own_response_.empty());
  std::ranges::copy(own_response_, message.begin() + kLongHeaderBytes);
  step_ = own_response_.empty() ? Step::kSucceeded : Step::kSuccess2;
  return message;
}

Bytes Authentication::header(uint16_t type, size_t bytes) const {
  Bytes message(bytes);
  store(message, 0, type);
  store(message, 4, transaction_);
  return message;
}

void Authentication::fail(Reason reason, const char* problem) {
  step_ = Step::kFailed;
  reason_ = reason;
  problem_ = problem;
}

}  // namespace curve::exports::nvme
