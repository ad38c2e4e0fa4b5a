// Merges turns a write of part of a 4 KiB sector into a write of whole sectors, by reading the old
// content first. The log holds only whole sectors.
//
// Invariant: a merge locks its chunk until its write is in the log. Later writes to the chunk wait
// in order, so each merge sees the newest appended value (R14).
#pragma once

#include <deque>
#include <unordered_map>

#include "native/copyset/frontend/reads.h"

namespace curve::copyset {

class Merges {
 public:
  Merges(const Store& store, RequestRouter& router, Sessions& sessions, LoadWaits& load_waits,
         Reads& reads, SectorReader& reader, PieceRepairer& repairer)
      : store_(store),
        router_(router),
        sessions_(sessions),
        load_waits_(load_waits),
        reads_(reads),
        reader_(reader),
        repairer_(repairer) {}

  bool is_locked(const Copyset& copyset, const ChunkKey& chunk) const {
    return locks_[copyset].contains(chunk);
  }
  void wait_for_lock(Request* request) {
    locks_[*request->copyset][request->chunk()].push_back(request);
  }
  void start(Request* request);
  // Unlocks the chunk, and dispatches the writes that waited for it.
  void end(Request* request);

 private:
  bool read_appended(const Copyset& copyset, const ChunkKey& chunk, uint32_t sector,
                     std::byte* into) const;
  void merge(Request* request);

  const Store store_;
  RequestRouter& router_;
  Sessions& sessions_;
  LoadWaits& load_waits_;
  Reads& reads_;
  SectorReader& reader_;
  PieceRepairer& repairer_;
  PerCopyset<std::unordered_map<ChunkKey, std::deque<Request*>>> locks_;
};

}  // namespace curve::copyset
