// A client's request and its session, and the calls by which the classes of this folder pass a
// request on.
#pragma once

#include <vector>

#include "native/copyset/sectors/reader.h"
#include "native/copyset/space/wait_queue.h"
#include "native/wire/codec.h"
#include "native/wire/connection.h"

namespace curve::copyset {

struct Request;

// Frontend implements this.
class RequestRouter {
 public:
  // Checks leadership and fences, and starts the request. It runs again after each wait.
  virtual void dispatch(Request* request) = 0;
  // A write whose sectors are whole now goes to the log.
  virtual void propose(Request* request) = 0;
  // Replies, if the client is still connected, and ends the request.
  virtual void answer(Request* request, Code code) = 0;

 protected:
  ~RequestRouter() = default;
};

struct Session {
  wire::Connection* connection = nullptr;
  StoreId client;
  wire::Claims claims;
  uint64_t counter = 0;          // a client numbers its connections
  base::List<Request> requests;  // not yet answered
  uint64_t held_bytes = 0;       // of requests that no other limit bounds
  uint64_t counted_bytes = 0;    // its part of the sum over all sessions
  bool paused = false;
};

// When a traced write reached each stage; 0: not yet.
struct RequestTimes {
  uint64_t proposed_ns = 0, durable_ns = 0, followed_ns = 0, committed_ns = 0;
};

// Where a write is in the FairQueues.
struct WriteTurn {
  bool has_entered = false, is_waiting = false;
  uint64_t passed_ns = 0;  // 0: it occupies no window
};

struct RequestRead : SectorRead {
  explicit RequestRead(Request* of) : request(of) { of_view = true; }
  Request* const request;
};

struct Request : base::ListHook, Proposal, WaitingWrite {
  uint32_t first_sector() const { return body.offset_bytes / kSectorBytes; }
  uint32_t sector_count() const {
    return (body.offset_bytes + body.bytes + kSectorBytes - 1) / kSectorBytes - first_sector();
  }
  bool asks_for_bits() const {
    return type == wire::FrameType::kBlockStatus || type == wire::FrameType::kChanged;
  }
  bool is_of_sole_writer() const { return (body.flags & wire::kFlagSoleWriter) && body.term != 0; }
  bool is_near_read() const {
    return type == wire::FrameType::kRead && (body.flags & wire::kFlagNear);
  }
  ChunkKey chunk() const { return {body.volume, body.chunk}; }
  Code check_fence() const { return copyset->fences.check(body.volume, body.epoch); }  // R12
  // kOk if this store leads the copyset, in the term that the request names (R13).
  Code check_leader(const ServiceState& service) const {
    if (!copyset->group) return Code::kNoCopyset;
    if (!service.serving()) return Code::kShuttingDown;
    if (!copyset->is_led_here()) return Code::kNotLeader;
    if (body.term && body.term != copyset->raft().term() && !CURVE_MUTANT("r13_accept_any_term"))
      return Code::kWrongTerm;
    return Code::kOk;
  }

  RequestRouter* router = nullptr;
  Session* session = nullptr;  // null: the client is gone
  Copyset* copyset = nullptr;
  wire::FrameType type{};
  uint64_t tag = 0;
  wire::RequestBody body;
  VolumeId since = 0;          // of kChanged
  uint32_t empty_chunks = 0;   // see wire::ReplyBody
  base::Buffer payload;        // of a write, or the bitmap of a block status
  std::vector<uint32_t> crcs;  // of a write, one for each sector that it touches
  RequestRead read{this};      // of a read, or of the old content for a merge
  uint64_t held_bytes = 0;     // its part of the session's
  uint64_t received_ns = 0, proposed_ns = 0;
  Miss miss;               // its latest one
  uint64_t load_wait = 0;  // not 0: it is in LoadWaits, under this number
  raft::Round round = 0;   // that began after it arrived; 0: it has needed none
  bool parked = false;     // it waits for the lease, or for its round
  bool verified = false;   // the payload matches its checksums
  bool merging = false;    // it holds the lock of its chunk (R14)
  bool proposed = false;
  bool traced = false;
  Index index = 0;  // of a traced write's entry
  // Of a near read: first the index that it needs, then the one that was applied when it began.
  Index near_index = 0;
  RequestTimes times;
  WriteTurn turn;
};

}  // namespace curve::copyset
