"""Decides which snapshots a mirror gives up, so that they do not fill their pool.

The snapshots of a sent round only save work: the newest ones make the next round incremental, and
older ones do that for a resync. The users' writes matter more. A standby's newest round is never
given up. Pure, any thread.
"""

from __future__ import annotations

from typing import NamedTuple

from metaserver.features.mirrors.records import Mirror, MirrorRole

# How full the fullest store is, from 0 to 1.
FILL_THIN, FILL_TIGHT, FILL_CRITICAL = 0.5, 0.75, 0.9


class Relief(NamedTuple):
    released: tuple[str, ...] = ()  # rounds
    cuts_early: bool = False


def relief(mirror: Mirror, fill: float, fill_at_cut: float, *, is_stalled: bool) -> Relief:
    """`fill_at_cut` is the lowest since the newest snapshots. These hold at most the growth since
    then, so they stay in a pool that is merely full.
    """
    spare = mirror.rounds[int(fill < FILL_TIGHT) : -1] if fill >= FILL_THIN else ()
    if released := tuple(each.round_id for each in spare if each.has_snapshots):
        return Relief(released)
    has_halved = 1 - fill <= (1 - fill_at_cut) / 2 and fill > fill_at_cut
    if mirror.role is not MirrorRole.PRIMARY or fill < FILL_TIGHT or not has_halved:
        return Relief()
    if not (is_stalled or mirror.current):
        return Relief(cuts_early=True)
    newest = (mirror.head, mirror.current) if fill >= FILL_CRITICAL else ()
    return Relief(tuple(each.round_id for each in newest if each and each.has_snapshots))
