#include "native/copyset/frontend/frontend.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "native/base/bytes.h"
#include "native/copyset/frontend/empty_chunks.h"
#include "native/copyset/sectors/view.h"

namespace curve::copyset {

namespace {

bool is_well_formed(const Request& request, size_t crc_bytes, size_t payload_bytes) {
  const wire::RequestBody& body = request.body;
  if (crc_bytes % 4 != 0) return false;
  if (request.type == wire::FrameType::kProbe) return true;
  if (body.bytes == 0 || body.offset_bytes > kChunkBytes ||
      body.bytes > kChunkBytes - body.offset_bytes)
    return false;
  if (request.type == wire::FrameType::kWrite) {
    return body.offset_bytes % 512 == 0 && body.bytes % 512 == 0 &&
           request.sector_count() <= kIoBytesMax / kSectorBytes && payload_bytes == body.bytes &&
           crc_bytes / 4 == request.sector_count();
  }
  return body.offset_bytes % kSectorBytes == 0 && body.bytes % kSectorBytes == 0 &&
         crc_bytes == 0 && (request.type != wire::FrameType::kRead || body.bytes <= kIoBytesMax);
}

// R18. A probe names no volume, and learns only which store leads.
Code check_ticket(const Session& session, const Request& request) {
  const wire::Claims& claims = session.claims;
  if (!claims.is_ticket() || request.type == wire::FrameType::kProbe) return Code::kOk;
  const auto refuse = [&](Code code, const char* reason) {
    session.connection->note_refusal(reason);
    return code;
  };
  if (request.body.volume != claims.volume)
    return refuse(Code::kUnauthenticated, "The ticket is for another volume.");
  if (request.body.epoch != claims.epoch)
    return refuse(Code::kUnauthenticated, "The ticket is for another epoch.");
  if (request.body.chunk >= claims.chunk_count)
    return refuse(Code::kInvalid, "The request is beyond the end of the ticket's volume.");
  const bool reads = request.type == wire::FrameType::kRead || request.asks_for_bits();
  if (!reads && (claims.flags & wire::kClaimReadOnly))
    return refuse(Code::kReadOnly, "The ticket is read-only.");
  return Code::kOk;
}

bool names_own_attachment(const Session& session, const Request& probe) {
  const wire::Claims& claims = session.claims;
  return !claims.is_ticket() ||
         (claims.volume == probe.body.volume && claims.epoch == probe.body.epoch);
}

}  // namespace

Frontend::Frontend(const Store& store, const Copysets& copysets, SectorReader& reader,
                   Repair& repair, WaitQueue& queue, const Shortage& shortage, Admission& admission,
                   const WriteHolds& holds, LayerJobs& jobs, BackgroundBudget& budget,
                   Fitness& fitness)
    : store_(store),
      copysets_(copysets),
      queue_(queue),
      shortage_(shortage),
      budget_(budget),
      fitness_(fitness),
      sessions_(store),
      grants_(store),
      load_waits_(store, *this, sessions_),
      reads_(store, *this, sessions_, load_waits_, reader, repair),
      merges_(store, *this, sessions_, load_waits_, reads_, reader, repair),
      fair_queues_(store, *this),
      writes_(store, {*this, sessions_, reads_, merges_, trace_, fair_queues_, queue, admission,
                      holds, jobs}) {}

// The client's old session is closed before the new one is admitted (R13).
bool Frontend::opened(wire::Connection* connection) {
  const wire::Claims& claims = connection->claims();
  const Session* old = sessions_.find(claims, connection->peer_id());
  // A client may get its first ticket while it runs.
  if (!old) old = sessions_.find({}, connection->peer_id());
  if (old) {
    if (old->counter >= connection->peer_counter()) {
      connection->refuse(Code::kWrongTerm, "a newer connection of this client is open");
      return false;
    }
    if (!CURVE_MUTANT("r13_admit_before_shutting_old")) shut(*old);
  }
  if (const Session* displaced = claims.is_ticket() ? sessions_.displaced_by(claims) : nullptr) {
    connection->note_refusal("The ticket or its volume has too many connections.");
    shut(*displaced);
  }
  sessions_.open(connection);
  return true;
}

void Frontend::shut(const Session& session) {
  wire::Connection* connection = session.connection;
  closed(connection);
  connection->user = nullptr;
  connection->close();
}

// All requests lose their session before the first is released, because ending a merge lets other
// writes go on. Writes in the log take their course. Reads and merges end when they next wake up.
void Frontend::closed(wire::Connection* connection) {
  if (!connection->user) return;
  for (Request* request : sessions_.close(static_cast<Session*>(connection->user))) {
    if (request->session) continue;  // released meanwhile, and in use again
    const bool awaits_turn = request->turn.is_waiting;
    if (!request->proposed) fair_queues_.leave(request);
    if (awaits_turn) {
      sessions_.release(request);
    } else if (request->parked) {
      reads_.remove_parked(request);
      sessions_.release(request);
    } else if (request->load_wait != 0) {
      load_waits_.remove(request);
      sessions_.release(request);
    } else if (request->waiting) {
      queue_.remove(*request->copyset, *request);
      if (request->merging) merges_.end(request);
      sessions_.release(request);
    }
  }
}

void Frontend::sent(wire::Connection* connection) {
  if (connection->user) sessions_.apply_backpressure(*static_cast<Session*>(connection->user));
}

void Frontend::on_frame(wire::Connection* connection, wire::Frame& frame) {
  auto* session = static_cast<Session*>(connection->user);
  if (!session) return;
  switch (frame.type) {
    case wire::FrameType::kRead:
    case wire::FrameType::kWrite:
    case wire::FrameType::kZero:
    case wire::FrameType::kBlockStatus:
    case wire::FrameType::kChanged:
    case wire::FrameType::kProbe:
      return on_request(*session, frame);
    case wire::FrameType::kTrace: {
      wire::TraceBody body;
      if (!wire::load_body(frame.body, body))
        return connection->refuse(Code::kInvalid, "a TRACE frame is too short");
      if (trace_ && (!session->claims.is_ticket() || session->claims.volume == trace_->volume()))
        trace_->client_part(session->client, frame.tag, body);
      return;
    }
    default:
      connection->refuse(Code::kInvalid, "unknown request type");
  }
}

void Frontend::on_request(Session& session, wire::Frame& frame) {
  Request* request = sessions_.take_request(session);
  request->router = this;
  request->finished = [](Proposal* proposal, Code code) {
    auto* ended = static_cast<Request*>(proposal);
    ended->router->answer(ended, code);
  };
  request->resume = [](WaitingWrite* write) {
    auto* woken = static_cast<Request*>(write);
    static_cast<Frontend*>(woken->router)->resume(woken);
  };
  base::Reader reader(frame.body);
  request->type = frame.type;
  request->tag = frame.tag;
  request->body = reader.get<wire::RequestBody>();
  request->since = frame.type == wire::FrameType::kChanged ? reader.get<VolumeId>() : 0;
  if (request->is_near_read()) request->near_index = reader.get<Index>();
  request->received_ns = store_.now_ns();
  const auto crcs = reader.raw(reader.left());
  const bool good = reader.ok() && is_well_formed(*request, crcs.size(), frame.payload.size());
  if (good && frame.type == wire::FrameType::kWrite) {
    request->crcs.resize(crcs.size() / 4);
    std::memcpy(request->crcs.data(), crcs.data(), crcs.size());
    request->payload = frame.payload.keep();
  }
  const uint32_t probe_flags = frame.type == wire::FrameType::kProbe ? request->body.flags : 0;
  if ((probe_flags & wire::kFlagEcho) && frame.payload.size() != 0 &&
      frame.payload.size() <= wire::kEchoBytesMax)
    request->payload = frame.payload.keep();
  // A write of 512 bytes occupies a buffer of a whole sector.
  sessions_.hold(request,
                 std::max<uint64_t>(request->body.bytes, request->payload ? kSectorBytes : 0));
  if (!good) return answer(request, Code::kInvalid);
  if (const Code code = check_ticket(session, *request); code != Code::kOk)
    return answer(request, code);
  request->copyset = copysets_.find_replica(request->body.copyset);
  if (!request->copyset) return answer(request, Code::kNoCopyset);
  if (probe_flags & wire::kFlagComplaint) take_complaint(session, *request, crcs);
  dispatch(request);
}

// Only a client that may use this copyset is heard (R12, R18).
void Frontend::take_complaint(const Session& session, const Request& probe,
                              std::span<const std::byte> rest) {
  if (!names_own_attachment(session, probe)) return;
  StoreId accused;
  if (probe.copyset->group && probe.check_fence() == Code::kOk && wire::load_body(rest, accused))
    fitness_.on_complaint(*probe.copyset, accused, probe.body.volume);
}

bool Frontend::gives_grant(const Request& request) {
  return request.type == wire::FrameType::kProbe && request.body.flags == wire::kFlagNear &&
         names_own_attachment(*request.session, request) &&
         grants_.give(*request.copyset, request.body.volume, request.body.epoch);
}

void Frontend::dispatch(Request* request) {
  const uint64_t now = store_.now_ns();
  budget_.note_foreground(now);
  // The client retries until the page is refilled. A write would not outlast the next flush (R25).
  const bool waits_for_page = reaches_lost_page(store_, *request->copyset, request->chunk(),
                                                request->first_sector(), request->sector_count());
  if (request->is_near_read())
    return waits_for_page ? answer(request, Code::kBusy) : reads_.start_near(request);
  const Code leader = request->check_leader(store_.service);
  if (leader != Code::kOk || request->type == wire::FrameType::kProbe)
    return answer(request, leader);
  if (request->copyset->clients_held_until_ns > now &&
      !CURVE_MUTANT("r12_admit_before_fences_are_told"))
    return answer(request, Code::kBusy);
  if (const Code fenced = request->check_fence(); fenced != Code::kOk) {
    // A new leader may have the client's attachment among the entries that it has not applied yet.
    // A deposed leader may never have heard of it.
    const bool is_current =
        Reads::is_confirmed(*request) || CURVE_MUTANT("r9_deposed_leader_fences");
    return is_current && request->copyset->raft().lease_valid(now) ? answer(request, fenced)
                                                                   : reads_.park(request);
  }
  if (waits_for_page) return answer(request, Code::kBusy);
  if (request->type == wire::FrameType::kRead || request->asks_for_bits())
    return reads_.start(request);
  // A write or a discard must name the term that it is meant for (R13).
  request->body.term ? writes_.start(request) : answer(request, Code::kWrongTerm);
}

void Frontend::propose(Request* request) { writes_.propose(request); }

// A merged write has kept the lock of its chunk while it waited, so its content is current (R14).
void Frontend::resume(Request* request) {
  if (!request->merging) return dispatch(request);
  Code code = request->check_leader(store_.service);
  if (code == Code::kOk) code = request->check_fence();
  code == Code::kOk ? writes_.propose(request) : answer(request, code);
}

void Frontend::answer(Request* request, Code code) {
  if (request->merging) merges_.end(request);
  fair_queues_.leave(request);
  const uint64_t now = store_.now_ns();
  if (code == Code::kOk && request->proposed) {
    latency_.write.record_ns(now - request->received_ns);
    latency_.replicate.record_ns(now - request->proposed_ns);
    const uint64_t bytes = request->type == wire::FrameType::kWrite ? request->body.bytes : 0;
    meter_.count(request->body, false, bytes, request->received_ns, now);
  } else if (code == Code::kOk && request->type == wire::FrameType::kRead) {
    latency_.read.record_ns(now - request->received_ns);
    meter_.count(request->body, true, request->body.bytes, request->received_ns, now);
  }
  if (request->session) send_reply(*request, code);
  sessions_.stop_holding(request);
  if (request->traced) trace_->forget(request);
  sessions_.release(request);
}

void Frontend::send_reply(Request& request, Code code) {
  wire::ReplyBody reply;
  reply.code = static_cast<uint16_t>(code);
  if (request.copyset && request.copyset->group) {
    reply.term = request.copyset->raft().term();
    reply.leader = request.copyset->raft().leader();
  }
  if (request.traced && code == Code::kOk) {
    trace_->answered(request, request.session->client);
    reply.flags |= wire::kReplyTraced;
  }
  if (code == Code::kOk && request.asks_for_bits()) reply.empty_chunks = request.empty_chunks;
  if (code == Code::kOk && request.type == wire::FrameType::kZero)
    reply.empty_chunks = chunks_empty_after(store_, request);
  if (code != Code::kOk) ++store_.counters.refused;
  if (request.lacks_space && (code == Code::kBusy || code == Code::kDropped)) {
    const bool passes = shortage_.of(*request.copyset) == Shortage::Kind::kPassing;
    reply.flags |= passes ? wire::kReplyAwaitsSpace : wire::kReplyLacksSpace;
  }
  wire::Connection& connection = *request.session->connection;
  const auto body = wire::body_bytes(reply);
  if (code == Code::kOk && (wire::is_change(request.type) || gives_grant(request))) {
    connection.send(wire::FrameType::kReply, request.tag, body,
                    wire::body_bytes(request.copyset->applied));
  } else if (code == Code::kOk && request.type == wire::FrameType::kRead) {
    if (request.is_near_read()) {
      const auto words = std::bit_cast<std::array<uint32_t, 2>>(request.near_index);
      request.read.crcs.insert(request.read.crcs.end(), words.begin(), words.end());
    }
    connection.send(wire::FrameType::kReply, request.tag, body,
                    std::as_bytes(std::span(request.read.crcs)), request.read.buffer, 0,
                    request.body.bytes);
  } else if (code == Code::kOk && request.asks_for_bits()) {
    connection.send(wire::FrameType::kReply, request.tag, body, request.payload.bytes());
  } else if (request.type == wire::FrameType::kProbe && request.payload) {
    connection.send(wire::FrameType::kReply, request.tag, body, {}, request.payload, 0,
                    static_cast<uint32_t>(request.payload.size()));
  } else {
    connection.send(wire::FrameType::kReply, request.tag, body);
  }
}

void Frontend::start_trace(const TraceRequest& request, std::function<void(TraceReport)> done) {
  if (!store_.service.serving() || trace_) {
    TraceReport refused;
    refused.volume = request.volume;
    refused.code = store_.service.serving() ? Code::kBusy : Code::kShuttingDown;
    return done(std::move(refused));
  }
  trace_ = std::make_unique<Trace>(store_.loop, store_.id, request,
                                   [this, done = std::move(done)](TraceReport report) {
                                     trace_.reset();
                                     done(std::move(report));
                                   });
}

}  // namespace curve::copyset
