#include "native/export/vhost/message.h"

#include <sys/socket.h>

#include <cerrno>
#include <cstring>

namespace curve::exports::vhost {
namespace {

void collect_files(msghdr& packet, std::vector<Descriptor>& files) {
  for (cmsghdr* part = CMSG_FIRSTHDR(&packet); part; part = CMSG_NXTHDR(&packet, part)) {
    if (part->cmsg_level != SOL_SOCKET || part->cmsg_type != SCM_RIGHTS) continue;
    for (size_t at = 0; CMSG_LEN(at) < part->cmsg_len; at += sizeof(int)) {
      int fd = -1;
      std::memcpy(&fd, CMSG_DATA(part) + at, sizeof fd);
      files.emplace_back(fd);
    }
  }
}

}  // namespace

std::span<std::byte> Message::missing() {
  if (received_bytes_ < sizeof header_)
    return std::as_writable_bytes(std::span(&header_, 1)).subspan(received_bytes_);
  return std::span(payload_).first(header_.payload_bytes).subspan(received_bytes_ - sizeof header_);
}

Message::State Message::receive(int socket) {
  for (auto rest = missing(); !rest.empty(); rest = missing()) {
    alignas(cmsghdr) std::array<std::byte, CMSG_SPACE(kFilesMax * sizeof(int))> control{};
    iovec into{rest.data(), rest.size()};
    msghdr packet{};
    packet.msg_iov = &into;
    packet.msg_iovlen = 1;
    packet.msg_control = control.data();
    packet.msg_controllen = control.size();
    const ssize_t bytes = recvmsg(socket, &packet, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
    if (bytes < 0 && (errno == EAGAIN || errno == EINTR)) return State::kPartial;
    if (bytes <= 0) return State::kHungUp;
    received_bytes_ += bytes;
    collect_files(packet, files_);
    if (packet.msg_flags & MSG_CTRUNC) return State::kFilesLost;
    if ((header_.flags & kVersionMask) != kVersion || header_.payload_bytes > payload_.size() ||
        files_.size() > kFilesMax) {
      return State::kMalformed;
    }
  }
  return State::kComplete;
}

Descriptor Message::take_file() {
  return files_taken_ < files_.size() ? std::move(files_[files_taken_++]) : Descriptor{};
}

bool send_message(int socket, MessageType type, uint32_t flags, std::span<const std::byte> payload,
                  int file) {
  Header header{type, kVersion | flags, static_cast<uint32_t>(payload.size())};
  std::array parts{iovec{&header, sizeof header},
                   iovec{const_cast<std::byte*>(payload.data()), payload.size()}};
  alignas(cmsghdr) std::array<std::byte, CMSG_SPACE(sizeof file)> control{};
  msghdr packet{};
  packet.msg_iov = parts.data();
  packet.msg_iovlen = parts.size();
  if (file >= 0) {
    packet.msg_control = control.data();
    packet.msg_controllen = control.size();
    cmsghdr* rights = CMSG_FIRSTHDR(&packet);
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    rights->cmsg_len = CMSG_LEN(sizeof file);
    std::memcpy(CMSG_DATA(rights), &file, sizeof file);
  }
  return sendmsg(socket, &packet, MSG_DONTWAIT | MSG_NOSIGNAL) ==
         static_cast<ssize_t>(sizeof header + payload.size());
}

}  // namespace curve::exports::vhost
