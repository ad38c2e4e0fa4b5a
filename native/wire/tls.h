// TLS 1.3 for one data connection, without I/O: the owner moves the ciphertext.
//
// The ends authenticate with an external pre-shared key and an ephemeral key exchange (psk_dhe_ke,
// RFC 8446 section 2.2), so there are no certificates. The key's identity is the dialer's claims.
// libssl performs the handshake, and tls_records.h protects what follows.
// Invariants: no plaintext passes in either direction before the peer has proved that key. The
// ends leave out the encryption only if both have said, inside the handshake, that they see the
// same connection within one host. Format: docs/formats/wire.md. Thread: the connection's loop.
#pragma once

#include "native/wire/access.h"
#include "native/wire/tls_records.h"

namespace curve::wire {

// The type of a handshake record. No frame begins with this byte.
inline constexpr std::byte kTlsFirstByte{22};

// The addresses of a connection's ends, as HOST:PORT and as one end sees them.
struct Route {
  std::string dialer, acceptor;
};

class Tls {
 public:
  // The dialer's end. `key` is the secret or the ticket's key.
  Tls(const Claims& claims, std::span<const std::byte> key, const Route& route,
      uint64_t records_per_key = kRecordsPerKey);
  // The acceptor's end. `access` outlives it.
  Tls(const Access& access, const Route& route);
  ~Tls();
  Tls(const Tls&) = delete;
  Tls& operator=(const Tls&) = delete;

  bool is_established() const { return established_; }
  // It is established within one host, so the owner sends and receives without it from here on.
  // decrypt() and take_output() still return what they hold.
  bool is_bypassed() const { return established_ && !writer_; }
  const Claims& claims() const { return claims_; }  // proved once it is established
  const char* problem() const { return problem_; }  // null until it has failed, which is final

  // Where the next ciphertext belongs. Only at the start, and after decrypt() has returned 0.
  std::span<std::byte> window();
  void received(size_t bytes);
  // Also continues the handshake. Returns 0 if it needs more ciphertext, and nothing on failure.
  // It may overwrite all of `into`.
  [[nodiscard]] std::optional<size_t> decrypt(std::span<std::byte> into);

  // The handshake's messages, which must be sent first. They are valid until the next call.
  bool has_output() const { return !output_.empty(); }
  std::span<std::byte> take_output();
  // Only once it is established. Returns the ciphertext, which is valid until the next call, or
  // nothing on failure.
  [[nodiscard]] std::optional<std::span<std::byte>> encrypt(std::span<const iovec> parts);

 private:
  struct Callbacks;
  bool open();
  void continue_handshake();
  void establish();

  SSL* ssl_ = nullptr;  // until it is established
  const Access* access_ = nullptr;
  Claims claims_;
  Key key_{};
  const std::string local_protocol_;  // for ALPN; empty unless the route stays within one host
  const uint64_t records_per_key_ = kRecordsPerKey;
  size_t handshake_bytes_ = 0;
  bool established_ = false;
  const char* problem_ = nullptr;
  std::vector<std::byte> input_, output_, taken_;  // of the handshake
  std::span<const std::byte> unread_;              // of input_
  std::optional<base::Digest> dialer_secret_, acceptor_secret_;
  std::optional<RecordWriter> writer_;
  std::optional<RecordReader> reader_;
};

}  // namespace curve::wire
