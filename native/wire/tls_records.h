// The record layer of TLS 1.3 after the handshake, for TLS_AES_128_GCM_SHA256 (RFC 8446 section 5).
//
// libssl copies each byte twice in each direction, which costs more than the cipher. These classes
// therefore call libcrypto's AES-GCM themselves, from the sender's buffers and into the receiver's.
// The records are the standard's, so the peer may use libssl.
// Invariants: no nonce is used twice under a key, and a byte counts as received only after its
// record's tag has been verified. No I/O. Thread: the connection's loop.
#pragma once

#include <openssl/types.h>
#include <sys/uio.h>

#include <memory>
#include <optional>
#include <vector>

#include "native/base/hmac.h"

namespace curve::wire {

// RFC 8446 section 5.5 allows 2^24.5 records under one AES-GCM key.
inline constexpr uint64_t kRecordsPerKey = 1 << 20;

// The key and the record counter of one direction. A failure of libcrypto sticks until end().
class RecordCipher {
 public:
  RecordCipher(const base::Digest& traffic_secret, bool encrypts);
  void next_key();
  uint64_t records() const { return records_; }  // under the present key

  void begin(std::span<const std::byte> header);
  void pass(std::span<const std::byte> from, std::byte* to);  // which may be the same place
  [[nodiscard]] bool end(std::byte* tag);                     // writes or verifies the tag

 private:
  void use_secret();

  std::unique_ptr<EVP_CIPHER_CTX, void (*)(EVP_CIPHER_CTX*)> context_;
  base::Digest secret_, iv_{};
  const bool encrypts_;
  uint64_t records_ = 0;
  bool ok_;
};

class RecordWriter {
 public:
  RecordWriter(const base::Digest& traffic_secret, uint64_t records_per_key)
      : cipher_(traffic_secret, true), records_per_key_(records_per_key) {}
  // Returns the records, which are valid until the next call, or nothing on failure.
  [[nodiscard]] std::optional<std::span<std::byte>> encrypt(std::span<const iovec> parts);

 private:
  void begin_record(size_t content_bytes);
  void add(std::span<const std::byte> content);
  bool end_record(std::byte type);

  RecordCipher cipher_;
  const uint64_t records_per_key_;
  std::vector<std::byte> output_;
  size_t filled_ = 0;
};

class RecordReader {
 public:
  // `first` came behind the handshake.
  RecordReader(const base::Digest& traffic_secret, std::span<const std::byte> first);
  // Where the next ciphertext belongs. Only after decrypt() has returned 0.
  std::span<std::byte> window();
  void received(size_t bytes);
  // Returns 0 if it needs more ciphertext, and nothing on failure. It may overwrite all of `into`.
  [[nodiscard]] std::optional<size_t> decrypt(std::span<std::byte> into);
  const char* problem() const { return problem_; }

 private:
  size_t next_record_bytes() const;
  size_t open(std::span<std::byte> record, std::span<std::byte> into);
  size_t fail(const char* problem);

  RecordCipher cipher_;
  std::vector<std::byte> input_;
  size_t begin_ = 0, end_ = 0;        // of the ciphertext in input_
  std::span<const std::byte> extra_;  // verified plaintext in input_ that `into` had no space for
  bool input_was_full_ = false;
  const char* problem_ = nullptr;
};

}  // namespace curve::wire
