// See tls.h. libssl reads and writes the handshake's buffers through a BIO of our own.
#include "native/wire/tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <cassert>
#include <cstring>
#include <string_view>
#include <utility>

namespace curve::wire {
namespace {

constexpr char kCipherName[] = "TLS_AES_128_GCM_SHA256";
constexpr unsigned char kCipherId[] = {0x13, 0x01};

SSL_SESSION* session_with(SSL* ssl, const Key& key) {
  SSL_SESSION* session = SSL_SESSION_new();
  const SSL_CIPHER* cipher = SSL_CIPHER_find(ssl, kCipherId);
  const auto* bytes = reinterpret_cast<const unsigned char*>(key.data());
  if (session && cipher && SSL_SESSION_set1_master_key(session, bytes, key.size()) &&
      SSL_SESSION_set_cipher(session, cipher) &&
      SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION))
    return session;
  SSL_SESSION_free(session);
  return nullptr;
}

// The name holds both addresses and ports, so a proxy or a translation between the ends makes them
// disagree, and keeps the encryption on.
std::string local_protocol_of(const Route& route) {
  const auto host = [](std::string_view address) { return address.substr(0, address.rfind(':')); };
  if (host(route.dialer) != host(route.acceptor)) return "";
  return "curve-local " + route.dialer + " " + route.acceptor;
}

// The list of RFC 7301 section 3.1 with this one protocol.
std::vector<unsigned char> offer_of(const std::string& protocol) {
  const std::string list = static_cast<char>(protocol.size()) + protocol;
  return {list.begin(), list.end()};
}

size_t take(std::span<const std::byte>& from, std::span<std::byte> into) {
  const size_t count = std::min(from.size(), into.size());
  std::copy_n(from.begin(), count, into.begin());
  from = from.subspan(count);
  return count;
}

}  // namespace

struct Tls::Callbacks {
  static Tls& of(BIO* bio) { return *static_cast<Tls*>(BIO_get_data(bio)); }

  static int read(BIO* bio, char* into, size_t wanted, size_t* count) {
    BIO_clear_retry_flags(bio);
    *count = take(of(bio).unread_, std::as_writable_bytes(std::span(into, wanted)));
    if (*count == 0) BIO_set_retry_read(bio);
    return *count > 0;
  }

  static int write(BIO* bio, const char* from, size_t size, size_t* count) {
    const auto* bytes = reinterpret_cast<const std::byte*>(from);
    std::vector<std::byte>& output = of(bio).output_;
    output.insert(output.end(), bytes, bytes + size);
    *count = size;
    return 1;
  }

  static long control(BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH; }

  static int offer_key(SSL* ssl, const EVP_MD*, const unsigned char** identity, size_t* size,
                       SSL_SESSION** session) {
    const Tls& tls = of(SSL_get_rbio(ssl));
    *identity = reinterpret_cast<const unsigned char*>(&tls.claims_);
    *size = sizeof(Claims);
    *session = session_with(ssl, tls.key_);
    return *session != nullptr;
  }

  static int find_key(SSL* ssl, const unsigned char* identity, size_t size, SSL_SESSION** session) {
    Tls& tls = of(SSL_get_rbio(ssl));
    if (size != sizeof(Claims)) return 0;
    std::memcpy(&tls.claims_, identity, size);
    const Secret key = tls.access_->key_for(tls.claims_);
    *session = key.empty() ? nullptr : session_with(ssl, tls_key(key));
    return *session != nullptr;
  }

  static int select_protocol(SSL* ssl, const unsigned char** chosen, unsigned char* chosen_size,
                             const unsigned char* offer, unsigned offer_size, void*) {
    const std::string& protocol = of(SSL_get_rbio(ssl)).local_protocol_;
    if (protocol.empty() || !std::ranges::equal(std::span(offer, offer_size), offer_of(protocol)))
      return SSL_TLSEXT_ERR_NOACK;
    *chosen = offer + 1;
    *chosen_size = offer[0];
    return SSL_TLSEXT_ERR_OK;
  }

  // libssl gives out the traffic secrets only as lines of the key log: LABEL RANDOM SECRET.
  static void keep_secret(const SSL* ssl, const char* text) {
    const std::string_view line(text);
    const bool is_dialers = line.starts_with("CLIENT_TRAFFIC_SECRET_0 ");
    if (!is_dialers && !line.starts_with("SERVER_TRAFFIC_SECRET_0 ")) return;
    base::Digest secret;
    size_t size = 0;
    if (!OPENSSL_hexstr2buf_ex(secret.data(), secret.size(), &size, text + line.rfind(' ') + 1, 0))
      return;
    Tls& tls = of(SSL_get_rbio(ssl));
    if (size == secret.size()) (is_dialers ? tls.dialer_secret_ : tls.acceptor_secret_) = secret;
  }

  static BIO_METHOD* create_method() {
    BIO_METHOD* method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "curve");
    if (!method) return nullptr;
    BIO_meth_set_read_ex(method, read);
    BIO_meth_set_write_ex(method, write);
    BIO_meth_set_ctrl(method, control);
    return method;
  }

  static SSL_CTX* create_context() {
    SSL_CTX* context = SSL_CTX_new(TLS_method());
    if (!context || !SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) ||
        !SSL_CTX_set_ciphersuites(context, kCipherName) || !SSL_CTX_set_num_tickets(context, 0)) {
      SSL_CTX_free(context);
      return nullptr;
    }
    SSL_CTX_clear_options(context, SSL_OP_ENABLE_MIDDLEBOX_COMPAT | SSL_OP_ALLOW_NO_DHE_KEX);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_psk_use_session_callback(context, offer_key);
    SSL_CTX_set_psk_find_session_callback(context, find_key);
    SSL_CTX_set_alpn_select_cb(context, select_protocol, nullptr);
    SSL_CTX_set_keylog_callback(context, keep_secret);
    return context;
  }
};

Tls::Tls(const Claims& claims, std::span<const std::byte> key, const Route& route,
         uint64_t records_per_key)
    : claims_(claims),
      key_(tls_key(key)),
      local_protocol_(local_protocol_of(route)),
      records_per_key_(records_per_key) {
  if (!open()) return;
  if (!local_protocol_.empty()) {
    const std::vector<unsigned char> offer = offer_of(local_protocol_);
    SSL_set_alpn_protos(ssl_, offer.data(), static_cast<unsigned>(offer.size()));
  }
  SSL_set_verify(ssl_, SSL_VERIFY_PEER, nullptr);  // no authority is trusted, so no certificate is
  SSL_set_connect_state(ssl_);
  continue_handshake();
}

Tls::Tls(const Access& access, const Route& route)
    : access_(&access), local_protocol_(local_protocol_of(route)) {
  if (open()) SSL_set_accept_state(ssl_);
}

Tls::~Tls() { SSL_free(ssl_); }

bool Tls::open() {
  static SSL_CTX* const context = Callbacks::create_context();
  static BIO_METHOD* const method = Callbacks::create_method();
  input_.resize(kUnauthenticatedBytesMax);
  ssl_ = context && method ? SSL_new(context) : nullptr;
  BIO* bio = ssl_ ? BIO_new(method) : nullptr;
  if (!bio) {
    problem_ = "OpenSSL cannot set up TLS 1.3 with AES-128-GCM; check its configuration";
    return false;
  }
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_, bio, bio);
  return true;
}

// This avoids SSL_get_error(), which would blame this connection for an error that other code has
// left in the thread's queue.
void Tls::continue_handshake() {
  if (SSL_do_handshake(ssl_) == 1) return establish();
  if (!SSL_want_read(ssl_) || !unread_.empty()) {
    const char* reason = ERR_reason_error_string(ERR_peek_last_error());
    problem_ = reason ? reason : "the peer has ended TLS";
    ERR_clear_error();
  }
  if (handshake_bytes_ > kUnauthenticatedBytesMax)
    problem_ = "too many bytes before the handshake ended";
}

// libssl does not read ahead, and sends no session tickets here, so no record has used the traffic
// secrets yet.
void Tls::establish() {
  if (!SSL_session_reused(ssl_) || !dialer_secret_ || !acceptor_secret_) {
    problem_ = "the peer has not used the key";
    return;
  }
  const unsigned char* protocol = nullptr;
  unsigned size = 0;
  SSL_get0_alpn_selected(ssl_, &protocol, &size);
  if (local_protocol_.empty() ||
      local_protocol_ != std::string_view(reinterpret_cast<const char*>(protocol), size)) {
    writer_.emplace(access_ ? *acceptor_secret_ : *dialer_secret_, records_per_key_);
    reader_.emplace(access_ ? *dialer_secret_ : *acceptor_secret_, std::exchange(unread_, {}));
  }
  SSL_free(std::exchange(ssl_, nullptr));
  established_ = true;
}

std::span<std::byte> Tls::window() {
  assert(unread_.empty() && !is_bypassed());
  return reader_ ? reader_->window() : input_;
}

void Tls::received(size_t bytes) {
  if (reader_) return reader_->received(bytes);
  unread_ = std::span(input_).first(bytes);
  handshake_bytes_ += bytes;
}

std::optional<size_t> Tls::decrypt(std::span<std::byte> into) {
  if (!problem_ && !established_) continue_handshake();
  if (problem_) return std::nullopt;
  if (!reader_) return established_ ? take(unread_, into) : 0;
  const std::optional<size_t> count = reader_->decrypt(into);
  problem_ = reader_->problem();
  return count;
}

std::optional<std::span<std::byte>> Tls::encrypt(std::span<const iovec> parts) {
  const auto records = writer_->encrypt(parts);
  if (!records) problem_ = "a record cannot be encrypted";
  return records;
}

std::span<std::byte> Tls::take_output() {
  taken_ = std::exchange(output_, {});
  return taken_;
}

}  // namespace curve::wire
