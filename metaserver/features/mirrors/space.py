"""Decides which snapshots a mirror gives up, so that they do not fill their pool.

The snapshots of a sent round only save work: the newest ones make the next round incremental, and
older ones do that for a resync. The users' writes matter more. A standby's newest round is never
given up. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from metaserver.features.mirrors.records import Mirror, MirrorRole

# How full the fullest store is, from 0 to 1.
FILL_THIN, FILL_TIGHT, FILL_CRITICAL = 0.5, 0.75, 0.9


class Relief(NamedTuple):
    released: tuple[str, ...] = ()  # rounds
    cuts_early: bool = False


def _newest_rounds(mirror: Mirror) -> tuple[str, ...]:
    """The last round that was sent and the one under way, as far as they have snapshots."""
    newest = mirror.head, mirror.current
    return tuple(each.round_id for each in newest if each and each.has_snapshots)


def next_suspects(
    mirror: Mirror, known: tuple[str, ...] | None, fill: float, *, is_full: bool
) -> tuple[str, ...] | None:
    """The rounds that were there when a store became full, or None while the stores have room.

    The end of a round makes a full store accept writes for a moment. That must not make the round
    a suspect, or the mirror would start one round after another.
    """
    if known is None:
        return _newest_rounds(mirror) if is_full else None
    return known if is_full or fill >= FILL_CRITICAL else None


def relief(
    mirror: Mirror,
    fill: float,
    fill_at_cut: float,
    *,
    is_stalled: bool,
    suspects: Collection[str] = (),
) -> Relief:
    """`fill_at_cut` is the lowest since the newest snapshots. These hold at most the growth since
    then, so they stay in a pool that is merely full.

    The leader may have missed that growth, because it was fast or came under another leader.
    While a store is full, the `suspects` therefore give way without that evidence.
    """
    spare = mirror.rounds[int(fill < FILL_TIGHT) : -1] if fill >= FILL_THIN else ()
    if released := tuple(each.round_id for each in spare if each.has_snapshots):
        return Relief(released)
    newest = _newest_rounds(mirror)
    has_halved = fill >= FILL_TIGHT and fill > fill_at_cut and 1 - fill <= (1 - fill_at_cut) / 2
    is_suspect = any(each in suspects for each in newest)
    if mirror.role is not MirrorRole.PRIMARY or not (has_halved or is_suspect):
        return Relief()
    if not (is_stalled or mirror.current):
        return Relief(cuts_early=True)
    gives_way = (has_halved and fill >= FILL_CRITICAL) or (is_suspect and is_stalled)
    return Relief(newest if gives_way else ())
