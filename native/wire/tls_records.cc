// See tls_records.h.
#include "native/wire/tls_records.h"

#include <openssl/err.h>
#include <openssl/evp.h>

#include <algorithm>
#include <cassert>
#include <cstring>
#include <string_view>
#include <utility>

namespace curve::wire {
namespace {

constexpr size_t kHeaderBytes = 5, kTagBytes = 16, kKeyBytes = 16, kNonceBytes = 12;
constexpr size_t kContentBytesMax = 1 << 14;
constexpr size_t kOverheadBytes = kHeaderBytes + 1 + kTagBytes;  // 1: the content's type
constexpr size_t kInputBytesMin = 4 << 10, kInputBytesMax = 256 << 10;
constexpr size_t kOutputKeptBytesMax = 4 << 20;
constexpr std::byte kHandshake{22}, kApplicationData{23};
// Section 4.6.3, with update_not_requested. Each end replaces its own key, so none asks the other.
constexpr std::byte kKeyUpdate[] = {std::byte{24}, {}, {}, std::byte{1}, {}};

// HKDF-Expand-Label of section 7.1, without a context. The first `size` bytes are the result.
base::Digest expand(const base::Digest& secret, std::string_view label, uint8_t size) {
  const uint8_t before[] = {0, size, static_cast<uint8_t>(label.size())}, after[] = {0, 1};
  return base::hmac_sha256(std::as_bytes(std::span(secret)),
                           {std::as_bytes(std::span(before)), std::as_bytes(std::span(label)),
                            std::as_bytes(std::span(after))});
}

}  // namespace

// ---- RecordCipher ----

RecordCipher::RecordCipher(const base::Digest& traffic_secret, bool encrypts)
    : context_(EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free),
      secret_(traffic_secret),
      encrypts_(encrypts),
      ok_(context_ != nullptr) {
  use_secret();
}

void RecordCipher::use_secret() {
  const base::Digest key = expand(secret_, "tls13 key", kKeyBytes);
  iv_ = expand(secret_, "tls13 iv", kNonceBytes);
  records_ = 0;
  ok_ = ok_ && EVP_CipherInit_ex(context_.get(), EVP_aes_128_gcm(), nullptr, key.data(), nullptr,
                                 encrypts_);
}

void RecordCipher::next_key() {
  secret_ = expand(secret_, "tls13 traffic upd", sizeof(secret_));
  use_secret();
}

void RecordCipher::begin(std::span<const std::byte> header) {
  base::Digest nonce = iv_;
  for (size_t i = 0; i < sizeof(records_); ++i)
    nonce[kNonceBytes - 1 - i] ^= static_cast<uint8_t>(records_ >> (8 * i));
  ++records_;
  ok_ = ok_ && EVP_CipherInit_ex(context_.get(), nullptr, nullptr, nullptr, nonce.data(), -1);
  pass(header, nullptr);  // which only authenticates it
}

void RecordCipher::pass(std::span<const std::byte> from, std::byte* to) {
  if (from.empty()) return;
  int count = 0;
  ok_ = ok_ && EVP_CipherUpdate(context_.get(), reinterpret_cast<unsigned char*>(to), &count,
                                reinterpret_cast<const unsigned char*>(from.data()),
                                static_cast<int>(from.size()));
}

bool RecordCipher::end(std::byte* tag) {
  EVP_CIPHER_CTX* const context = context_.get();
  unsigned char none;
  int count = 0;
  ok_ = ok_ && (encrypts_ || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, kTagBytes, tag)) &&
        EVP_CipherFinal_ex(context, &none, &count) &&
        (!encrypts_ || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, kTagBytes, tag));
  if (!ok_) ERR_clear_error();
  return ok_;
}

// ---- RecordWriter ----

void RecordWriter::begin_record(size_t content_bytes) {
  const size_t end = filled_ + content_bytes + kOverheadBytes, size = end - filled_ - kHeaderBytes;
  if (output_.size() < end) output_.resize(end);
  const std::byte header[] = {kApplicationData, std::byte{3}, std::byte{3},
                              static_cast<std::byte>(size >> 8), static_cast<std::byte>(size)};
  std::memcpy(output_.data() + filled_, header, kHeaderBytes);
  filled_ += kHeaderBytes;
  cipher_.begin(header);
}

void RecordWriter::add(std::span<const std::byte> content) {
  cipher_.pass(content, output_.data() + filled_);
  filled_ += content.size();
}

bool RecordWriter::end_record(std::byte type) {
  add({&type, 1});
  filled_ += kTagBytes;
  return cipher_.end(output_.data() + filled_ - kTagBytes);
}

// Small parts share a record, because each record has a fixed cost.
std::optional<std::span<std::byte>> RecordWriter::encrypt(std::span<const iovec> parts) {
  if (output_.capacity() > kOutputKeptBytesMax) output_ = std::vector<std::byte>();
  filled_ = 0;
  size_t left = 0;
  for (const iovec& part : parts) left += part.iov_len;
  std::span<const std::byte> rest;
  for (auto next = parts.begin(); left > 0;) {
    if (cipher_.records() >= records_per_key_) {
      begin_record(sizeof(kKeyUpdate));
      add(kKeyUpdate);
      if (!end_record(kHandshake)) return std::nullopt;
      cipher_.next_key();
    }
    size_t wanted = std::min(left, kContentBytesMax);
    left -= wanted;
    begin_record(wanted);
    while (wanted > 0) {
      if (rest.empty()) {
        rest = {static_cast<const std::byte*>(next->iov_base), next->iov_len};
        ++next;
      }
      const size_t count = std::min(wanted, rest.size());
      add(rest.first(count));
      rest = rest.subspan(count);
      wanted -= count;
    }
    if (!end_record(kApplicationData)) return std::nullopt;
  }
  return std::span(output_).first(filled_);
}

// ---- RecordReader ----

RecordReader::RecordReader(const base::Digest& traffic_secret, std::span<const std::byte> first)
    : cipher_(traffic_secret, false), input_(first.begin(), first.end()), end_(first.size()) {}

// The buffer grows with the load, so that idle connections stay small.
std::span<std::byte> RecordReader::window() {
  assert(extra_.empty() && end_ - begin_ < next_record_bytes());
  if (begin_ > 0) std::memmove(input_.data(), input_.data() + begin_, end_ - begin_);
  end_ -= std::exchange(begin_, 0);
  const size_t grown = std::min(input_.size() * (input_was_full_ ? 4 : 1), kInputBytesMax);
  input_.resize(std::max({grown, next_record_bytes(), kInputBytesMin}));
  return std::span(input_).subspan(end_);
}

void RecordReader::received(size_t bytes) {
  end_ += bytes;
  input_was_full_ = end_ == input_.size();
}

size_t RecordReader::next_record_bytes() const {
  if (end_ - begin_ < kHeaderBytes) return kHeaderBytes;
  return kHeaderBytes + (std::to_integer<size_t>(input_[begin_ + 3]) << 8) +
         std::to_integer<size_t>(input_[begin_ + 4]);
}

std::optional<size_t> RecordReader::decrypt(std::span<std::byte> into) {
  size_t count = std::min(extra_.size(), into.size());
  std::copy_n(extra_.begin(), count, into.begin());
  extra_ = extra_.subspan(count);
  while (count == 0 && !problem_ && end_ - begin_ >= kHeaderBytes) {
    const size_t size = next_record_bytes();
    if (size < kOverheadBytes || size > kContentBytesMax + kOverheadBytes) {
      fail("a TLS record of an impossible size");
    } else if (end_ - begin_ < size) {
      break;
    } else {
      count = open(std::span(input_).subspan(begin_, size), into);
      begin_ += size;
    }
  }
  return problem_ ? std::nullopt : std::optional(count);
}

// Decrypts as much as fits into `into`, and the remainder in its place.
size_t RecordReader::open(std::span<std::byte> record, std::span<std::byte> into) {
  const auto inner = record.subspan(kHeaderBytes, record.size() - kHeaderBytes - kTagBytes);
  const size_t head = std::min(inner.size(), into.size());
  cipher_.begin(record.first(kHeaderBytes));
  cipher_.pass(inner.first(head), into.data());
  cipher_.pass(inner.subspan(head), inner.data() + head);
  if (!cipher_.end(record.last(kTagBytes).data())) return fail("a TLS record was altered");

  const auto at = [&](size_t index) { return index < head ? into[index] : inner[index]; };
  size_t size = inner.size() - 1;  // of the content, which its type and any zeros follow
  while (size > 0 && at(size) == std::byte{0}) --size;
  if (at(size) == kApplicationData) {
    if (size > head) extra_ = inner.subspan(head, size - head);
    return std::min(size, head);
  }
  bool is_update = at(size) == kHandshake && size == sizeof(kKeyUpdate);
  for (size_t i = 0; is_update && i < size; ++i) is_update = at(i) == kKeyUpdate[i];
  if (!is_update) return fail("the peer has ended TLS");
  cipher_.next_key();
  return 0;
}

size_t RecordReader::fail(const char* problem) {
  problem_ = problem;
  return 0;
}

}  // namespace curve::wire
