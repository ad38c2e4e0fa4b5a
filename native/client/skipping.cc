// How discards, zeroings and block status skip empty chunks (see empty_chunks.h). Such a request
// has few pieces in flight at first, because their answers may rule out all the others. Its window
// grows while the answers rule out little.
#include <algorithm>

#include "native/client/state.h"
#include "native/client/status_bits.h"

namespace curve::client {
namespace {

// The pieces that follow one into an empty stretch are wasted. The window shrinks when a stretch
// is this many times as long as the window, and else grows fourfold in each round trip.
constexpr uint64_t kStretchPerWindow = 16;
constexpr uint32_t kWindowGrowth = 3;

void note_bits(IoRequest* request, bool any_set, bool any_clear) {
  request->has_set_bits |= any_set;
  request->has_clear_bits |= any_clear;
}

}  // namespace

void VolumeClientState::begin_skipping(IoRequest* request) {
  const bool skips = is_status(request->type) || request->type == IoType::kDiscard ||
                     (request->type == IoType::kWriteZeroes && !request->no_unmap);
  if (!skips) return;
  request->serial = empty_chunks.begin_request();
  request->pieces_max = map.layout.stripe_count;
  request->has_set_bits = request->has_clear_bits = false;
}

// A stripe is one chunk of each column. Returns how many stripes from this one on are known to be
// empty. The count ends with the region, because other copysets have the next one.
uint64_t VolumeClientState::empty_stripes(const IoRequest& request, uint32_t stripe) const {
  const uint32_t columns = map.layout.stripe_count, region = map.layout.region_chunks;
  uint64_t stripes =
      CURVE_MUTANT("r9_empty_chunks_of_another_copyset") ? UINT32_MAX : region - stripe % region;
  for (uint32_t column = 0; column < columns && stripes != 0; ++column) {
    const uint32_t chunk = stripe * columns + column;
    const uint64_t count = empty_chunks.count_from(request.serial, copyset_of(chunk)->index, chunk);
    stripes = std::min(stripes, (count + columns - 1) / columns);
  }
  return stripes;
}

// The request has just been split up to the end of a piece in `chunk`, which began at `request_at`.
// If that chunk is empty, this also takes the empty stripes behind it, and returns true.
bool VolumeClientState::skip_if_empty(IoRequest* request, uint32_t chunk, uint64_t request_at) {
  if (empty_chunks.count_from(request->serial, copyset_of(chunk)->index, chunk) == 0) return false;
  if (const uint32_t columns = map.layout.stripe_count; chunk % columns == 0) {
    const uint32_t stripe = chunk / columns;
    const uint64_t end =
        std::min((stripe + empty_stripes(*request, stripe)) * columns * kChunkBytes,
                 request->offset_bytes + request->bytes);
    if (end > request->offset_bytes + request->split_bytes)
      request->split_bytes = end - request->offset_bytes;
  }
  if (request->type == IoType::kBlockStatus && request->status_bits) {
    clear_bits(request->status_bits, request_at / kSectorBytes,
               (request->split_bytes - request_at) / kSectorBytes);
    note_bits(request, false, true);
  }
  return true;
}

void VolumeClientState::note_empty_chunks(const Piece& piece, uint32_t count) {
  IoRequest* request = piece.request;
  empty_chunks.note(request->serial, piece.copyset->index, piece.chunk, count);
  const uint32_t window = request->pieces_max;
  request->pieces_max = count > kStretchPerWindow * window
                            ? std::max(window / 2, map.layout.stripe_count)
                            : std::min(window + kWindowGrowth, options.inflight_pieces_max);
}

void VolumeClientState::complete_block_status(Piece* piece, const wire::Frame& frame) {
  IoRequest* request = piece->request;
  const auto* bits = reinterpret_cast<const uint8_t*>(frame.body.data() + sizeof(wire::ReplyBody));
  const uint32_t sectors = piece->bytes / kSectorBytes;
  if (request->status_bits && request->type == IoType::kBlockStatus) {
    copy_bits(request->status_bits, piece->request_at / kSectorBytes, bits, sectors);
  } else if (request->status_bits && end_of_run(bits, 0, sectors, false) != sectors) {
    set_bit(request->status_bits, piece->request_at / kChunkBytes, true);
  }
  if (request->first_run_only) {
    note_bits(request, end_of_run(bits, 0, sectors, false) != sectors,
              end_of_run(bits, 0, sectors, true) != sectors);
    if (request->has_set_bits && request->has_clear_bits) stop_splitting(request);
  }
  finish_piece(piece, Code::kOk);
}

}  // namespace curve::client
