// How the client follows a volume that moves to another pool (R27, docs/models/move.pml).
//
// While the map says `moving`, a refused piece is tried again until a newer map comes. If that map
// has another epoch or place, the client starts afresh with new links and copysets. Nothing that it
// knew of the old ones may stay: a probe's answer names a copyset only by its index, and a term of
// the old pool would hide the leader of the new one.
//
// R13 holds without waiting for old copies, because the fence of the earlier epoch refuses them.
#include "native/client/state.h"

namespace curve::client {

bool VolumeClientState::leads_elsewhere(const VolumeMap& next) const {
  return next.volume != map.volume || next.epoch != map.epoch || next.pool != map.pool ||
         next.placement_id != map.placement_id || next.copysets.size() != map.copysets.size();
}

// Afterwards each piece is in no list and has no copyset, until resend_all().
void VolumeClientState::leave_stores() {
  for (Piece& piece : std::span(pieces.get(), options.inflight_pieces_max)) {
    piece.unlink();
    piece.near.unlink();
    piece.link = nullptr;
    piece.copyset = nullptr;
    piece.redirects = 0;
    piece.space_limit_ns = piece.space_waited_ns = piece.lacks_since_ns = 0;
  }
  link_tests.forget_links();
  for (const auto& link : links) retire(link.get());
  for (const auto& copyset : copysets) loop.disarm(&copyset->retry);
  copysets.clear();
}

void VolumeClientState::resend_all() {
  empty_chunks.reset(copysets.size());
  for (Piece& piece : std::span(pieces.get(), options.inflight_pieces_max)) {
    if (!piece.request) continue;
    piece.copyset = copyset_of(piece.chunk);
    dispatch(&piece);
  }
}

}  // namespace curve::client
