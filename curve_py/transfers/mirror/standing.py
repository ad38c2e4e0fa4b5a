"""What one side of a mirror concludes from the sites' documents. Pure, any thread.

Invariants: a side neither sends, applies nor deletes while anything is in doubt. A standby applies
only a round that descends from its own newest one. A primary keeps the newest round that both sides
have, and the one that the standby reads.
"""

from __future__ import annotations

from collections.abc import Mapping, Set
from typing import NamedTuple

from curve_py.base.command_text import command_text
from curve_py.base.types import MIRROR_ROUNDS_MAX
from curve_py.proto.mirror_pb2 import MirrorWork
from curve_py.transfers.mirror.documents import SENDING_ROLES, RoundEntry, Site

ROUNDS_AHEAD_MAX = 4  # of the standby; each costs the primary a snapshot
_ROUNDS_WITHOUT_STANDBY = 2


class Standing(NamedTuple):
    peer: Site | None = None
    state: str = ""  # "split" or "stopped": it must do nothing
    problem: str = ""
    remedy: str = ""
    may_publish: bool = True


def own_site(work: MirrorWork, recipient: str, damaged: str) -> Site:
    is_standby = work.role == "standby"
    return Site(
        mirror_id=work.mirror_id,
        cluster=work.cluster[:128],
        role=work.role,
        serial=work.version,
        since_ms=work.since_ms,
        every_seconds=work.every_seconds,
        recipient=recipient,
        rounds=[RoundEntry.of(each) for each in work.rounds],
        reading=work.current.id if is_standby else "",
        damaged=damaged if is_standby else "",
        follows=work.follows,
        gaps=list(work.gaps),
    )


def says_the_same(published: Site | None, wanted: Site) -> bool:
    return (
        published is not None and published.model_copy(update={"serial": wanted.serial}) == wanted
    )


def judge(work: MirrorWork, sites: Mapping[str, Site | None]) -> Standing:
    """`work` is at least as new as the documents."""
    name, own = work.name, sites.get(work.site)
    others = [each for site_id, each in sites.items() if site_id != work.site]
    leave = command_text(
        "Run `curve mirror disable {} --force` in the cluster that does not belong to it.", name
    )
    if any(each is None or each.mirror_id != work.mirror_id for each in others) or others[1:]:
        problem = "The repository has a third cluster, or a corrupt document, under this name."
        return Standing(None, "stopped", problem, leave, may_publish=work.site in sites)
    peer = others[0] if others else None
    if work.halted:
        return Standing(peer, "stopped", may_publish=False)
    if own and own.serial > work.version:
        problem = "A copy of this cluster runs the same side of the mirror."
        return Standing(peer, "stopped", problem, leave, may_publish=False)
    if work.role in SENDING_ROLES:
        return _of_primary(name, peer)
    if peer is None:
        remedy = command_text(
            "Run `curve mirror promote {} --force` or `curve mirror disable {}`.", name, name
        )
        return Standing(None, "stopped", "The other cluster has left the mirror.", remedy)
    if peer.role in SENDING_ROLES and work.role == "standby" and not _descends(work, peer):
        return Standing(
            peer,
            "split",
            "This cluster has a round that the primary lacks.",
            command_text(
                "`curve mirror resync {}` keeps that round in snapshots, and follows the primary.",
                name,
            ),
        )
    return Standing(peer)


def _of_primary(name: str, peer: Site | None) -> Standing:
    if peer is None:
        remedy = command_text("Run `curve mirror follow {} --from URL` in the other cluster.", name)
        return Standing(None, "", "No cluster follows it.", remedy)
    if peer.role in SENDING_ROLES:
        return Standing(
            peer,
            "split",
            "Both clusters are primaries, so both may have been written.",
            command_text(
                "Run `curve mirror resync {}` in the cluster whose writes are to give way; it "
                "keeps them in snapshots. If it is lost, let a new cluster follow with --replace.",
                name,
            ),
        )
    return Standing(peer)


def _descends(work: MirrorWork, peer: Site) -> bool:
    if not work.rounds:
        return True
    head = work.rounds[-1].id
    return {head, work.current.id or head} <= set(peer.round_ids)


def rounds_to_apply(work: MirrorWork, peer: Site, damaged: Set[str]) -> list[RoundEntry]:
    """The primary's rounds, up to the one that is next; none if the standby is up to date.

    An interrupted round is finished first, so that a slow link makes progress. If the newest
    round is damaged, an earlier one is better than none.
    """
    ids, current = peer.round_ids, work.current.id
    if not ids or not _descends(work, peer) or (work.rounds and work.rounds[-1].id == ids[-1]):
        return []
    if current in ids and current not in damaged:
        return peer.rounds[: ids.index(current) + 1]
    newer = ids[ids.index(work.rounds[-1].id) + 1 :] if work.rounds else ids
    untried = [each for each in newer if each not in damaged] if work.follows else []
    return peer.rounds[: ids.index((untried or ids)[-1]) + 1]


class Outlook(NamedTuple):
    """Of a primary."""

    oldest: int  # the position of the first round that stays
    applied: str  # the standby's newest round, if it is one of these
    needs_full: bool
    may_cut: bool


def outlook(work: MirrorWork, peer: Site | None) -> Outlook:
    ids, known = [each.id for each in work.rounds], peer.round_ids if peer else []
    shared = [at for at, each in enumerate(ids) if each in known]
    pins = shared[-1:] + [at for at, each in enumerate(ids) if peer and each == peer.reading]
    oldest = min(pins, default=max(0, len(ids) - _ROUNDS_WITHOUT_STANDBY))
    damaged = peer.damaged if peer else ""
    needs_full = damaged in ids and not any(r.full for r in work.rounds[ids.index(damaged) + 1 :])
    is_urgent = needs_full or work.role == "demoting"
    may_cut = len(ids) - oldest <= (MIRROR_ROUNDS_MAX - 1 if is_urgent else ROUNDS_AHEAD_MAX)
    return Outlook(oldest, known[-1] if known and known[-1] in ids else "", needs_full, may_cut)
