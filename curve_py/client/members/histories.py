"""The operation that chooses between two histories of the metadata (R21)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from curve_py.base.types import uuid_text
from curve_py.client.core.calls import AskEach, Operation
from curve_py.errors import ConflictError, CurveError, NotFoundError
from curve_py.proto import membership_pb2 as pb

_ID_PREFIX_MIN = 4


@dataclass(frozen=True, slots=True)
class HistoryChoice:
    """The metaservers of each history, and the objects that only the discarded history knows."""

    kept: tuple[str, ...]  # addresses
    discarded: tuple[str, ...] = ()  # empty: there is only one history
    volumes: tuple[str, ...] = ()  # among its newest 5,000 volumes and snapshots
    snapshots: tuple[str, ...] = ()


def choose(addresses: Sequence[str], keep: str, accept_loss: bool) -> Operation[HistoryChoice]:
    histories, silent = yield from _ask(addresses)
    stopped = [address for address, each in histories.items() if each.contradicted]
    others = [address for address in histories if address not in stopped]
    keeps_stopped = _find(histories, keep) in stopped if keep else len(stopped) > len(others)
    if not stopped:
        return HistoryChoice(tuple(others))
    kept, discarded = (stopped, others) if keeps_stopped else (others, stopped)
    # The side that stays must be a majority, or else be elected by all metaservers.
    if not discarded or (silent and (keeps_stopped or len(kept) <= len(discarded) + len(silent))):
        raise ConflictError(
            f"The choice needs the other metaservers: {', '.join(silent) or 'all have stopped'}.",
            "Start or restart them, and try again.",
        )
    names = _only_in([histories[each] for each in discarded], histories[kept[0]])
    if accept_loss:
        yield from _order(discarded, histories[kept[0]].node_id)
        for address in kept:
            yield from _order([address], histories[address].node_id)
    snapshots = tuple(name for name in names if "@" in name)
    volumes = tuple(name for name in names if "@" not in name)
    return HistoryChoice(tuple(kept), tuple(discarded), volumes, snapshots)


def _ask(addresses: Sequence[str]) -> Operation[tuple[dict[str, pb.History], list[str]]]:
    views = yield AskEach(addresses, "GetMemberView", pb.GetMemberViewRequest)
    answered = [each for each in views if not isinstance(each, CurveError)]
    if not answered:
        raise views[0]
    members = list(max(answered, key=lambda each: each.roster_version).grpc_addresses)
    answers = yield AskEach(members, "GetHistory", pb.GetHistoryRequest)
    found = {a: h for a, h in zip(members, answers, strict=True) if not isinstance(h, CurveError)}
    if not found:
        raise answers[0]
    return found, [each for each in members if each not in found]


def _find(histories: Mapping[str, pb.History], name: str) -> str:
    found = [
        address
        for address, each in histories.items()
        if name == address
        or (len(name) >= _ID_PREFIX_MIN and uuid_text(each.node_id).startswith(name.lower()))
    ]
    if len(found) != 1:
        raise NotFoundError(
            f"{name!r} does not name one running metaserver.",
            f"Give one of: {', '.join(histories)}.",
        )
    return found[0]


def _only_in(discarded: Sequence[pb.History], kept: pb.History) -> list[str]:
    """Both histories may have given out the same id, but not at the same time."""
    known = {(each.id, each.created_at_ms) for each in kept.objects}
    return sorted(
        {
            each.name
            for history in discarded
            for each in history.objects
            if each.created_at_ms >= kept.complete_since_ms
            and (each.id, each.created_at_ms) not in known
        }
    )


def _order(addresses: Sequence[str], keep_id: bytes) -> Operation[None]:
    request = partial(pb.ChooseHistoryRequest, keep_id=keep_id, accept_loss=True)
    for answer in (yield AskEach(addresses, "ChooseHistory", request)):
        if isinstance(answer, CurveError):
            raise answer
