// Serves one BlockDevice over vhost-user-blk at one unix socket. The front end shares its memory,
// so requests and data pass through no socket.
//
// Invariant (R13): one front end is served at a time. The owner must fence an earlier server of the
// same guest before it calls listen(), because this one repeats that server's open requests (R22).
// Thread: the loop's. Format page: docs/formats/vhost-user.md.
#pragma once

#include "native/export/vhost/session.h"

namespace curve::exports::vhost {

class Server final : io::Listener {
 public:
  // `volume` outlives the server. May block, as Loop::listen() does.
  static Result<std::unique_ptr<Server>> listen(io::Loop& loop, const std::string& path,
                                                client::BlockDevice& volume, DiskOptions options);
  // Hangs up at once. The requests in flight stay in the in-flight area for the next server.
  ~Server() override;

  void announce_size();  // tells the front end if the volume has grown
  Stats stats() const { return stats_; }

 private:
  Server(io::Loop& loop, client::BlockDevice& volume, DiskOptions options);
  void accepted(io::Stream* stream) override;

  io::Loop& loop_;
  Stats stats_;
  Disk disk_;
  io::Timer session_ended_;
  std::unique_ptr<Session> session_;
  uint64_t refusals_ = 0;
};

}  // namespace curve::exports::vhost
