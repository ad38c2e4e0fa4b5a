// Parts constructs the parts of a store, starts and stops them, and passes each event of the Raft
// groups to the parts that it concerns. It makes no decisions of its own, and only server/ may
// include it. The members are in dependency order: a part uses only those above it.
#pragma once

#include "native/copyset/backfill/page_refills.h"
#include "native/copyset/control/fencing.h"
#include "native/copyset/control/layer_orders.h"
#include "native/copyset/control/membership.h"
#include "native/copyset/control/ties.h"
#include "native/copyset/repair/responder.h"
#include "native/copyset/scrub/scrubber.h"
#include "native/copyset/server/device_watchdog.h"
#include "native/copyset/server/listener.h"
#include "native/copyset/server/turn_meter.h"
#include "native/copyset/store_server.h"

namespace curve::copyset {

struct StoreServer::Parts final : replica::StateMachine {
  Parts(io::Loop& loop, base::BufferPool& pool, const ServerOptions& server_options,
        std::span<const std::byte> cluster_secret,
        std::unique_ptr<chunkstore::ChunkStore> opened_chunks,
        std::unique_ptr<wal::Wal> opened_wal);
  ~Parts() override;

  Outcome recover();  // may block
  void start();
  void stop(std::function<void()> done);
  // The part of the WAL that is lost may have held a replica that nothing here knows of (R3).
  bool has_lost_log() const { return recovery.damaged || replica.witness().found_revert(); }

  ServerOptions options;
  wire::Access access;
  const std::unique_ptr<chunkstore::ChunkStore> chunks;
  const std::unique_ptr<wal::Wal> wal;
  const wire::Identity identity;
  ServerCounters counters;
  ServiceState service;
  Copysets copysets;
  replica::Replica replica;
  const Store store;

  DirectWrites direct_writes;
  SectorReader reader;
  Repair repair;
  RepairResponder repair_responder;
  Space space;
  Flusher flusher;
  BackgroundBudget budget;
  BackfillSource backfill_source;
  BackfillTargets backfill_targets;
  PageRefills page_refills;
  Admission admission;
  WriteHolds holds;
  LayerJobs layer_jobs;
  Fitness fitness;
  Frontend frontend;
  Scrubber scrubber;
  Fencing fencing;
  LayerOrders layer_orders;
  Membership membership;
  Ties ties;
  DeviceWatchdog watchdog;
  Listener listener;
  TurnMeter turn_meter;

  wal::RecoveryReport recovery;
  std::string failure;  // why the store is out of service
  std::function<void(Code, std::string)> on_failure;

 private:
  void turn();
  void out_of_service(Code code, const char* why);
  bool may_acknowledge(const Copyset& copyset, std::span<const std::byte> head);
  void leave_service();
  void stop_parts();
  void on_stop_timer();
  void check_stopped();
  void replica_removed(Copyset& copyset);

  // replica::StateMachine
  void apply(replica::ReplicaGroup& group, std::span<const replica::EntryRef> entries) override;
  bool admit(replica::ReplicaGroup& group, Index index, std::span<const std::byte> head) override;
  void dropped(replica::ReplicaGroup& group, replica::Entry& entry) override;
  void role_changed(replica::ReplicaGroup& group) override;
  void moved(replica::ReplicaGroup& group, replica::Entry& entry, uint64_t) override;
  void peer_frame(const StoreId& peer, wire::Connection* connection, wire::Frame& frame) override;
  void peer_closed(const StoreId& peer) override;
  void sync_offered(replica::ReplicaGroup& group, const StoreId& leader, Index) override {
    backfill_targets.offered(copysets.of(group), leader);
  }
  void place_payload(replica::ReplicaGroup& group, replica::Entry& entry) override {
    direct_writes.place(group.id(), entry);
  }
  void write_payload(const replica::EntryRef& entry, wal::Append& append) override {
    direct_writes.write(entry, append);
  }
  void read_payload(replica::PayloadRead* op) override { direct_writes.read(op); }
  replica::FoundPayload recover_payload(CopysetId group, const wal::LoggedEntry& entry) override {
    return direct_writes.recover(group, entry);
  }
  void recovered_local(CopysetId, const wal::RecoveredRecord&) override {}
  replica::Room room() const override { return space.local.grant(); }
  void checkpoint_wanted() override { flusher.hurry(); }
  void contradicted(replica::ReplicaGroup&) override {
    flusher.flush_now([](Code) {});
  }
  void failed(Code code) override { service.fail(code); }

  bool met_unknown_entry_ = false;  // nothing is applied behind it
  uint64_t unknown_logged_ns_ = 0;
  std::function<void()> stopped_;
  io::TurnHook hook_;
  io::Timer stop_timer_, failure_timer_;
};

}  // namespace curve::copyset
