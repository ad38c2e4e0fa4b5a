// Frontend serves the clients of a store. It admits their connections, checks each request, routes
// it to Reads or Writes, and sends the reply.
//
// Invariants: a client has at most one session, and a write that is not yet in the log dies with
// its session (R13). Leadership, term and epoch are checked again after every wait (R12, R13).
// A request that its ticket does not permit reaches no copyset (R18).
#pragma once

#include <functional>
#include <memory>

#include "native/copyset/backfill/budget.h"
#include "native/copyset/fitness/fitness.h"
#include "native/copyset/frontend/io_meter.h"
#include "native/copyset/frontend/writes.h"
#include "native/copyset/state/grants.h"

namespace curve::copyset {

class Frontend final : private RequestRouter {
 public:
  Frontend(const Store& store, const Copysets& copysets, SectorReader& reader, Repair& repair,
           WaitQueue& queue, const Shortage& shortage, Admission& admission,
           const WriteHolds& holds, LayerJobs& jobs, BackgroundBudget& budget, Fitness& fitness);

  // The events of a client's connection.
  bool opened(wire::Connection* connection);
  void on_frame(wire::Connection* connection, wire::Frame& frame);
  void sent(wire::Connection* connection);
  void closed(wire::Connection* connection);

  void unpark() {
    reads_.unpark();
    load_waits_.poll();
  }
  void role_changed(Copyset& copyset) {
    grants_.role_changed(copyset);
    reads_.role_changed(copyset);
    load_waits_.wake_all(copyset);
  }
  void replica_removed(Copyset& copyset) {
    reads_.replica_removed(copyset);
    load_waits_.wake_all(copyset);
  }

  void start_trace(const TraceRequest& request, std::function<void(TraceReport)> done);
  Trace* trace() { return trace_.get(); }  // null while none runs

  const Sessions& sessions() const { return sessions_; }
  LoadWaits& load_waits() { return load_waits_; }
  Grants& grants() { return grants_; }
  FairQueues& fair_queues() { return fair_queues_; }
  const Merges& merges() const { return merges_; }
  const ServerLatency& latency() const { return latency_; }
  IoCounters take_io_counters(ByCopyset by) { return meter_.take(store_.now_ns(), by); }

 private:
  void dispatch(Request* request) override;
  void propose(Request* request) override;
  void answer(Request* request, Code code) override;
  void shut(const Session& session);
  void on_request(Session& session, wire::Frame& frame);
  void take_complaint(const Session& session, const Request& probe,
                      std::span<const std::byte> rest);
  bool gives_grant(const Request& request);
  void resume(Request* request);
  void send_reply(Request& request, Code code);

  const Store store_;
  const Copysets& copysets_;
  WaitQueue& queue_;
  const Shortage& shortage_;
  BackgroundBudget& budget_;
  Fitness& fitness_;
  Sessions sessions_;
  Grants grants_;
  std::unique_ptr<Trace> trace_;
  LoadWaits load_waits_;
  Reads reads_;
  Merges merges_;
  FairQueues fair_queues_;
  Writes writes_;
  ServerLatency latency_;
  IoMeter meter_;
};

}  // namespace curve::copyset
