#include "native/copyset/server/listener.h"

#include <utility>

namespace curve::copyset {

Listener::~Listener() {
  if (!store_.loop.abandoned()) return;
  for (wire::Connection* connection : connections_) connection->destroy();
}

Result<io::Address> Listener::listen(const io::Address& address) {
  auto bound = store_.loop.listen(address, this);
  listening_ = bound.ok();
  return bound;
}

void Listener::stop_listening() {
  if (std::exchange(listening_, false)) store_.loop.close_listener(this);
}

void Listener::close_connections() {
  for (wire::Connection* connection : connections_) connection->close();
}

void Listener::accepted(io::Stream* stream) {
  if (store_.service.stopping()) return stream->close();
  wire::ConnectionHandler handler;
  handler.owner = this;
  handler.opened = [](void* owner, wire::Connection* connection) {
    return static_cast<Listener*>(owner)->opened(connection);
  };
  handler.frame = [](void* owner, wire::Connection* connection, wire::Frame& frame) {
    auto* self = static_cast<Listener*>(owner);
    if (connection->peer_role() == wire::PeerRole::kStore)
      return self->store_.replica.peer_frame(connection, frame);
    self->frontend_.on_frame(connection, frame);
  };
  handler.closed = [](void* owner, wire::Connection* connection, Code code, int error) {
    static_cast<Listener*>(owner)->closed(connection, code, error);
  };
  handler.sent = [](void* owner, wire::Connection* connection) {
    if (connection->peer_role() == wire::PeerRole::kClient)
      static_cast<Listener*>(owner)->frontend_.sent(connection);
  };
  connections_.push_back(
      wire::Connection::accept(store_.loop, store_.pool, stream, identity_, handler));
  newcomers_.add(connections_.back());
}

bool Listener::opened(wire::Connection* connection) {
  newcomers_.remove(connection);
  if (!store_.service.serving()) return false;
  switch (connection->peer_role()) {
    case wire::PeerRole::kStore:
      return store_.replica.peer_accepted(connection);
    case wire::PeerRole::kClient:
      return frontend_.opened(connection);
    default:
      connection->refuse(Code::kInvalid, "a chunkserver talks to stores and volume clients only");
      return false;
  }
}

void Listener::closed(wire::Connection* connection, Code code, int error) {
  std::erase(connections_, connection);
  newcomers_.remove(connection);
  if (connection->peer_role() != wire::PeerRole::kStore)
    frontend_.closed(connection);
  else if (connection->user)
    store_.replica.peer_closed(connection, code, error);
  store_.service.request_ended();
}

}  // namespace curve::copyset
