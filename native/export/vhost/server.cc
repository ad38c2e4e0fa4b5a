#include "native/export/vhost/server.h"

#include "native/base/log.h"
#include "native/base/mutant.h"

namespace curve::exports::vhost {

Result<std::unique_ptr<Server>> Server::listen(io::Loop& loop, const std::string& path,
                                               client::BlockDevice& volume, DiskOptions options) {
  if (options.sector_bytes != 512 && options.sector_bytes != kSectorBytes)
    return Error{Code::kInvalid, "the sector size must be 512 or 4096 bytes"};
  std::unique_ptr<Server> server(new Server(loop, volume, std::move(options)));
  if (auto bound = loop.listen({"unix:" + path}, server.get()); !bound) return bound.error();
  return server;
}

Server::Server(io::Loop& loop, client::BlockDevice& volume, DiskOptions options)
    : loop_(loop), disk_(volume, std::move(options), stats_) {
  session_ended_.owner = this;
  session_ended_.fire = [](io::Timer* timer) {
    static_cast<Server*>(timer->owner)->session_.reset();
  };
}

Server::~Server() { loop_.close_listener(this); }

void Server::announce_size() {
  if (session_) session_->announce_size();
}

void Server::accepted(io::Stream* stream) {
  if (session_ && !session_->hung_up() && !CURVE_MUTANT("r13_vhost_admits_a_second_front_end")) {
    if (is_worth_logging(++refusals_)) {
      base::log(base::LogLevel::kWarning, "vhost_connection_refused",
                {{"cause", "another front end is connected"},
                 {"remedy", "stop that one, or export the volume at a second socket"}});
    }
    return stream->close();
  }
  session_.reset();  // the old session must let go of the disk first
  session_ = std::make_unique<Session>(loop_, stream, disk_, stats_, session_ended_);
}

}  // namespace curve::exports::vhost
