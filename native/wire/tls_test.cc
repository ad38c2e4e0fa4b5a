// Two ends of TLS without a network, and one end against libssl's own record layer.
#include "native/wire/tls.h"

#include <gtest/gtest.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <cstring>
#include <random>

namespace curve::wire {
namespace {

using Bytes = std::vector<std::byte>;

const Bytes kSecret(32, std::byte{7});
const Claims kClaims{.secret_id = secret_id(kSecret)};
const Route kBetweenHosts{"10.0.0.1:40000", "10.0.0.2:7000"};
const Route kWithinHost{"10.0.0.1:40000", "10.0.0.1:7000"};

// Half of the bytes are zeros, which must not be taken for padding.
Bytes message_of(size_t size) {
  std::mt19937 random(static_cast<unsigned>(size));
  Bytes bytes(size);
  for (std::byte& byte : bytes) byte = static_cast<std::byte>(random() % 2 * random());
  return bytes;
}

// Returns the plaintext, or nothing if `to` has failed.
std::optional<Bytes> deliver(std::span<const std::byte> ciphertext, Tls& to,
                             size_t receive_bytes = 1, size_t piece_bytes = 7) {
  Bytes plaintext, piece(piece_bytes);
  while (!ciphertext.empty()) {
    const std::span<std::byte> window = to.window();
    const size_t size = std::min({ciphertext.size(), window.size(), receive_bytes});
    std::copy_n(ciphertext.begin(), size, window.begin());
    ciphertext = ciphertext.subspan(size);
    to.received(size);
    for (std::optional<size_t> count; (count = to.decrypt(piece)) != 0u;) {
      if (!count) return std::nullopt;
      plaintext.insert(plaintext.end(), piece.begin(), piece.begin() + *count);
    }
  }
  return plaintext;
}

// The message is given in three parts, of which one is empty.
Bytes encrypt(Tls& tls, Bytes message) {
  const size_t cut = message.size() / 3;
  const iovec parts[] = {{message.data(), cut}, {}, {message.data() + cut, message.size() - cut}};
  const std::span<std::byte> records = tls.encrypt(parts).value();
  return {records.begin(), records.end()};
}

struct Pair {
  Access access{kSecret};
  Tls dialer, acceptor;

  explicit Pair(const Route& dialers = kBetweenHosts, const Route& acceptors = kBetweenHosts)
      : dialer(kClaims, kSecret, dialers, 2), acceptor(access, acceptors) {
    EXPECT_TRUE(deliver(dialer.take_output(), acceptor));
    EXPECT_TRUE(deliver(acceptor.take_output(), dialer));
  }
  void finish() { EXPECT_TRUE(deliver(dialer.take_output(), acceptor)); }
};

TEST(TlsTest, CarriesMessagesOfAllSizesThroughBuffersOfAllSizes) {
  Pair ends;
  ends.finish();
  for (size_t size : {1, 16, 16'383, 16'384, 16'385, 300'000}) {
    const Bytes message = message_of(size);
    for (size_t receive_bytes : {3, 16'406, 1 << 20}) {
      for (size_t piece_bytes : {1, 4096, 16'384, 16'385, 1 << 20}) {
        const Bytes records = encrypt(ends.dialer, message);
        ASSERT_EQ(deliver(records, ends.acceptor, receive_bytes, piece_bytes), message);
      }
    }
    EXPECT_EQ(deliver(encrypt(ends.acceptor, message), ends.dialer), message);
  }
}

TEST(TlsTest, ReplacesSpentKeys) {
  Pair ends;
  const size_t first_bytes = encrypt(ends.dialer, message_of(9)).size();
  EXPECT_EQ(encrypt(ends.dialer, message_of(9)).size(), first_bytes);
  EXPECT_GT(encrypt(ends.dialer, message_of(9)).size(), first_bytes);  // by the KeyUpdate message
}

TEST(TlsTest, NoByteOfARecordCanBeAltered) {
  for (size_t at = 0; at < 9 + 22; ++at) {
    Pair ends;
    ends.finish();
    Bytes records = encrypt(ends.dialer, message_of(9));
    records.at(at) ^= std::byte{0x80};
    records.resize(1024);  // a longer record would still be incomplete
    EXPECT_FALSE(deliver(records, ends.acceptor)) << at;
  }
}

TEST(TlsTest, ARecordCannotBeRepeatedSkippedOrReflected) {
  for (int attack = 0; attack < 3; ++attack) {
    Pair ends;
    ends.finish();
    const Bytes first = encrypt(ends.dialer, message_of(9));
    if (attack == 0) {
      ASSERT_TRUE(deliver(first, ends.acceptor));
    }
    const Bytes records = attack == 1 ? encrypt(ends.dialer, message_of(9)) : first;
    EXPECT_FALSE(deliver(records, attack == 2 ? ends.dialer : ends.acceptor)) << attack;
  }
}

TEST(TlsTest, DataMayComeWithTheEndOfTheHandshake) {
  for (const Route& route : {kBetweenHosts, kWithinHost}) {
    Pair ends(route, route);
    const Bytes message = message_of(200);
    const std::span<std::byte> finished = ends.dialer.take_output();
    Bytes sent = ends.dialer.is_bypassed() ? message : encrypt(ends.dialer, message);
    sent.insert(sent.begin(), finished.begin(), finished.end());
    EXPECT_EQ(deliver(sent, ends.acceptor, sent.size()), message);
  }
}

TEST(TlsTest, IsBypassedOnlyIfBothEndsSeeTheSameRouteWithinAHost) {
  const Route proxied{"10.0.0.1:40001", "10.0.0.1:7000"}, ipv6{"[fd00::1]:1", "[fd00::2]:1"};
  const Route* const routes[] = {&kWithinHost, &proxied, &kBetweenHosts, &ipv6};
  for (const Route* dialers : routes) {
    for (const Route* acceptors : routes) {
      Pair ends(*dialers, *acceptors);
      ends.finish();
      const bool is_local =
          dialers == acceptors && (dialers == &kWithinHost || dialers == &proxied);
      ASSERT_TRUE(ends.dialer.is_established() && ends.acceptor.is_established());
      EXPECT_EQ(ends.dialer.is_bypassed(), is_local);
      EXPECT_EQ(ends.acceptor.is_bypassed(), is_local);
    }
  }
}

// An acceptor that is all libssl, and knows nothing of routes.
class LibsslEnd {
 public:
  LibsslEnd() {
    SSL_set_ciphersuites(ssl, "TLS_AES_128_GCM_SHA256");
    SSL_set_num_tickets(ssl, 0);
    SSL_set_block_padding(ssl, 256);
    SSL_set_psk_server_callback(ssl, [](SSL*, const char*, unsigned char* into, unsigned) {
      const Key key = tls_key(kSecret);
      std::memcpy(into, key.data(), key.size());
      return static_cast<unsigned>(key.size());
    });
    SSL_set_bio(ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_set_accept_state(ssl);
  }
  ~LibsslEnd() {
    SSL_free(ssl);
    SSL_CTX_free(context);
  }

  Bytes receive(std::span<const std::byte> ciphertext) {
    BIO_write(SSL_get_rbio(ssl), ciphertext.data(), static_cast<int>(ciphertext.size()));
    Bytes plaintext, piece(4096);
    for (size_t count = 0; SSL_read_ex(ssl, piece.data(), piece.size(), &count);)
      plaintext.insert(plaintext.end(), piece.begin(), piece.begin() + count);
    return plaintext;
  }
  Bytes take_output() {
    Bytes output(BIO_ctrl_pending(SSL_get_wbio(ssl)));
    BIO_read(SSL_get_wbio(ssl), output.data(), static_cast<int>(output.size()));
    return output;
  }

  SSL_CTX* const context = SSL_CTX_new(TLS_method());
  SSL* const ssl = SSL_new(context);
};

TEST(TlsTest, ItsRecordsAreThoseOfLibssl) {
  Tls dialer(kClaims, kSecret, kWithinHost, 2);
  LibsslEnd peer;
  peer.receive(dialer.take_output());
  ASSERT_TRUE(deliver(peer.take_output(), dialer));
  peer.receive(dialer.take_output());
  ASSERT_TRUE(dialer.is_established() && !dialer.is_bypassed());
  for (size_t size : {1, 5000, 16'384, 100'000}) {
    const Bytes message = message_of(size);
    EXPECT_EQ(peer.receive(encrypt(dialer, message)), message);
    for (size_t piece_bytes : {2, 5001, 1 << 20}) {
      ASSERT_TRUE(SSL_key_update(peer.ssl, SSL_KEY_UPDATE_NOT_REQUESTED));
      ASSERT_GT(SSL_write(peer.ssl, message.data(), static_cast<int>(size)), 0);
      EXPECT_EQ(deliver(peer.take_output(), dialer, 999, piece_bytes), message);
    }
  }
  SSL_shutdown(peer.ssl);
  EXPECT_FALSE(deliver(peer.take_output(), dialer));
}

}  // namespace
}  // namespace curve::wire
