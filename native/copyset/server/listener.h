// Listener owns the accepted connections of a store. Once a connection is authenticated, its events
// go to the Raft groups if the peer is a store, and to the frontend if it is a client.
#pragma once

#include <vector>

#include "native/copyset/frontend/frontend.h"
#include "native/wire/newcomers.h"

namespace curve::copyset {

class Listener final : private io::Listener {
 public:
  Listener(const Store& store, const wire::Identity& identity, Frontend& frontend)
      : store_(store),
        identity_(identity),
        frontend_(frontend),
        newcomers_(store.options.unauthenticated_max) {}
  ~Listener() override;

  Result<io::Address> listen(const io::Address& address);
  void stop_listening();
  void close_connections();
  bool idle() const { return connections_.empty(); }

 private:
  void accepted(io::Stream* stream) override;
  bool opened(wire::Connection* connection);
  void closed(wire::Connection* connection, Code code, int error);

  const Store store_;
  const wire::Identity& identity_;
  Frontend& frontend_;
  // In order of arrival, because a simulation run must not depend on addresses.
  std::vector<wire::Connection*> connections_;
  wire::Newcomers newcomers_;
  bool listening_ = false;
};

}  // namespace curve::copyset
