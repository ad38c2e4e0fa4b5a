// Receives and sends vhost-user messages, with the descriptors that travel beside them. It does not
// know what a message means. Nothing here blocks.
#pragma once

#include <array>
#include <span>
#include <vector>

#include "native/export/descriptor.h"
#include "native/export/vhost/protocol.h"

namespace curve::exports::vhost {

class Message {
 public:
  enum class State : uint8_t { kPartial, kComplete, kHungUp, kMalformed, kFilesLost };

  // Reads what the socket has of this message, and nothing of the next.
  State receive(int socket);

  const Header& header() const { return header_; }
  std::span<const std::byte> payload() const { return {payload_.data(), header_.payload_bytes}; }
  Descriptor take_file();  // the next one; invalid if none is left

 private:
  std::span<std::byte> missing();

  Header header_;
  std::array<std::byte, kPayloadBytesMax> payload_{};
  size_t received_bytes_ = 0;
  std::vector<Descriptor> files_;
  size_t files_taken_ = 0;
};

// False if the peer has gone, or has left so many messages unread that the socket is full.
bool send_message(int socket, MessageType type, uint32_t flags, std::span<const std::byte> payload,
                  int file = -1);

template <class T>
std::span<const std::byte> bytes_of(const T& value) {
  return std::as_bytes(std::span(&value, 1));
}

}  // namespace curve::exports::vhost
