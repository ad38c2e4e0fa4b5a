// LoadWaits keeps the reads and sector merges that need data which a loading base does not have yet
// (R17). It reports what they miss, and dispatches them again when an applied entry may have
// changed that.
//
// Invariants: a waiting request holds no chunk lock, no read buffer and no share of its session, so
// it delays no other request. It dies with its session (R13). The requests of one base take at most
// a quarter of the store's limits, so a stalled load leaves room for others.
#pragma once

#include <functional>
#include <map>
#include <tuple>
#include <vector>

#include "native/copyset/frontend/sessions.h"

namespace curve::copyset {

class LoadWaits {
 public:
  LoadWaits(const Store& store, RequestRouter& router, Sessions& sessions);
  ~LoadWaits();
  void on_misses(std::function<void(std::vector<Miss>)> report) { report_ = std::move(report); }

  // Returns true if some of these sectors are not loaded. The request then waits, or has been told
  // to try again. Precondition: the leader has its lease.
  [[nodiscard]] bool takes(Request* request, uint32_t first_sector, uint32_t sectors) {
    return request->copyset->layers.is_loading() && take_if_missing(request, first_sector, sectors);
  }
  bool would_wait(const Request& read) const;
  void remove(Request* request);
  // Answers the requests that wait for this base now. Later requests wait again.
  void fail(VolumeId base);
  size_t size() const { return waiting_.size(); }

  void applied(const Copyset& copyset, const replica::Entry& entry) {
    if (!waiting_.empty()) wake_for(copyset, entry);
  }
  void wake_all(const Copyset& copyset);
  // Called each turn: dispatches the woken requests, and reports the turn's misses.
  void poll();

 private:
  using Key = std::tuple<CopysetId, uint32_t, uint32_t, uint64_t>;  // chunk, offset, arrival
  struct Use {
    uint64_t requests = 0, bytes = 0;
  };
  static Key key_of(const Request& request);
  bool take_if_missing(Request* request, uint32_t first_sector, uint32_t sectors);
  bool has_room(const Request& request) const;
  void wake_for(const Copyset& copyset, const replica::Entry& entry);
  void wake(Request* request);
  void dispatch_woken();
  void repeat_misses();
  void poll_soon();

  const Store store_;
  RequestRouter& router_;
  Sessions& sessions_;
  std::function<void(std::vector<Miss>)> report_;
  std::map<Key, Request*> waiting_;
  std::map<uint64_t, Request*> woken_;  // a part of `waiting_`, by arrival
  std::map<VolumeId, Use> by_base_;
  uint64_t bytes_ = 0, arrivals_ = 0;
  std::vector<Miss> unreported_;
  io::Timer poll_timer_, repeat_timer_;
};

}  // namespace curve::copyset
