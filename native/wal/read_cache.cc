#include "native/wal/read_cache.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "native/wal/state.h"

namespace curve::wal {

ReadCache::ReadCache(Wal::State& log) : log_(log) {
  idle_timer_.owner = this;
  idle_timer_.fire = [](io::Timer* timer) {
    static_cast<ReadCache*>(timer->owner)->on_idle_timer();
  };
}

ReadCache::~ReadCache() { log_.loop.disarm(&idle_timer_); }

uint64_t ReadCache::start_of(uint64_t position) const {
  return position - position % log_.segment_bytes() % kPieceBytes;
}

uint64_t ReadCache::bytes_from(uint64_t position) const {
  if (log_.failed) return 0;
  const Append* oldest = log_.inflight.front();
  const uint64_t done = oldest ? oldest->position : log_.head;
  const uint64_t end =
      std::min({start_of(position) + kPieceBytes, log_.anchor.segment_end(position), done});
  return end > position ? end - position : 0;
}

bool ReadCache::read(uint64_t position, io::FileOp* op) {
  used_ns_ = log_.loop.now_ns();
  if (!idle_timer_.armed()) log_.loop.arm(&idle_timer_, used_ns_ + kIdleNs);
  Piece* piece = find_or_add(position, op->iov[0].iov_len);
  earn(piece ? kHitCreditBytes : kMissCreditBytes);
  if (!piece) return false;
  piece->last_use = ++uses_;
  if (piece->is_read) {
    answer(*piece, {position, op});
  } else {
    piece->waiting.push_back({position, op});
    read_pieces();
  }
  return true;
}

void ReadCache::distrust(uint64_t position) {
  const auto found = pieces_.find(start_of(position));
  if (found != pieces_.end()) found->second.distrusted = true;
}

ReadCache::Piece* ReadCache::find_or_add(uint64_t position, uint64_t bytes) {
  if (bytes > bytes_from(position)) return nullptr;
  const uint64_t start = start_of(position);
  if (const auto found = pieces_.find(start); found != pieces_.end()) {
    Piece& piece = found->second;
    if (piece.distrusted) return nullptr;
    if (position + bytes <= start + piece.bytes.size()) return &piece;
    if (!piece.is_read) return nullptr;
    pieces_.erase(found);  // the log has grown since
  }
  if (credit_bytes_ < kPieceBytes || !make_room()) return nullptr;
  credit_bytes_ -= kPieceBytes;
  Piece& piece = pieces_[start];
  piece.cache = this;
  piece.start = start;
  piece.bytes = log_.pool.take(bytes_from(start));
  unread_.push_back(&piece);
  return &piece;
}

// Drops the piece that was used least recently. False: requests wait for all of them.
bool ReadCache::make_room() {
  if (pieces_.size() < kPiecesMax) return true;
  const Piece* oldest = nullptr;
  for (const auto& [start, piece] : pieces_) {
    if (piece.is_read && (!oldest || piece.last_use < oldest->last_use)) oldest = &piece;
  }
  if (!oldest) return false;
  pieces_.erase(pieces_.find(oldest->start));
  return true;
}

void ReadCache::read_pieces() {
  while (reading_ < kReadingMax && !unread_.empty()) {
    Piece& piece = *unread_.front();
    unread_.pop_front();
    piece.iov = {piece.bytes.data(), piece.bytes.size()};
    piece.op.owner = &piece;
    piece.op.iov = {&piece.iov, 1};
    piece.op.offset_bytes = log_.anchor.file_offset(piece.start);
    piece.op.done = [](io::Op* op) {
      auto* ended = static_cast<Piece*>(op->owner);
      ended->cache->piece_read(*ended);
    };
    ++reading_;
    log_.file.read(&piece.op);
  }
}

void ReadCache::piece_read(Piece& piece) {
  --reading_;
  piece.is_read = true;
  for (const Request& request : std::exchange(piece.waiting, {})) answer(piece, request);
  read_pieces();
}

void ReadCache::answer(const Piece& piece, const Request& request) {
  if (piece.op.result < 0) return log_.defer(request.op, piece.op.result);
  const iovec& into = request.op->iov[0];
  std::memcpy(into.iov_base, piece.bytes.data() + (request.position - piece.start), into.iov_len);
  log_.defer(request.op, static_cast<int32_t>(into.iov_len));
}

void ReadCache::earn(uint64_t bytes) {
  credit_bytes_ = std::min(credit_bytes_ + bytes, kCreditBytesMax);
}

void ReadCache::on_idle_timer() {
  const uint64_t now = log_.loop.now_ns();
  if (reading_ > 0) return log_.loop.arm(&idle_timer_, now + kIdleNs);
  if (now < used_ns_ + kIdleNs) return log_.loop.arm(&idle_timer_, used_ns_ + kIdleNs);
  pieces_.clear();
  credit_bytes_ = kCreditBytesMax;
}

}  // namespace curve::wal
