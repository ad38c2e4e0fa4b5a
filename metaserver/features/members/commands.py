"""Which changes of the roster are allowed (docs/decisions/0017).

Invariants (R1), checked by test_roster.py:
1. Rosters form one sequence: each replaces exactly the version that it was planned from.
2. The id of a former metaserver never returns, because its votes may be forgotten.
3. A change begins only if a majority of the metaservers that remain is up.
4. A file that holds an earlier list, or an address that a metaserver has left, changes nothing.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, replace

from curve_py.base.types import uuid_text
from curve_py.parsing.addresses import parse_address, split_address
from metaserver.domain import fates
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import Text, joined
from metaserver.domain.log_version import LOG_0_2, since
from metaserver.domain.results import Done, Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING
from metaserver.features.members.records import Member, Roster, staying_ids

METASERVERS_MAX = 5
HISTORY_MAX = 1024  # former ids, and earlier lists


@dataclass(frozen=True, slots=True)
class Group:
    """The metaservers as their leader sees them."""

    members: Sequence[Member]
    voters: Set[bytes]
    up: Set[bytes]
    former_ids: Sequence[bytes] = ()


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class SetRoster(Command[Done]):
    """Changes nothing unless the present roster has `known_version` (0: there is none)."""

    roster: Roster
    known_version: int
    request_id: bytes = b""


def _listed(_: MetaState, command: SetRoster) -> Text:
    members = (
        f"{each.grpc_address} (leaving)" if each.leaving else each.grpc_address
        for each in command.roster.members
    )
    return Text("metaserver.members", "", joined(*members))


@handles(SetRoster, NOTHING, fates.SERVERS, _listed, asked=True)
def set_roster(state: MetaState, command: SetRoster) -> Done:
    if command.known_version != (state.roster.version if state.roster else 0):
        return Done(changed=False)
    state.roster = command.roster
    state.changes.topology = True
    return Done(changed=True)


def next_roster(
    known: Roster | None,
    before: Sequence[Member],
    after: Sequence[Member],
    now_ms: int,
    left: Sequence[Member] = (),
) -> Roster:
    """`left` has the places that metaservers have moved away from."""
    known = known or Roster(0, ())
    added_at = {member.node_id: member.added_at_ms for member in before}
    dropped = sorted(added_at.keys() - {member.node_id for member in after})
    digests = dict.fromkeys((*known.list_digests, _digest(before), _digest(after)))
    digests |= dict.fromkeys(map(_place, left))
    for member in after:
        digests.pop(_place(member), None)
    return Roster(
        max(known.version + 1, now_ms),
        tuple(replace(m, added_at_ms=added_at.get(m.node_id, now_ms)) for m in after),
        (*known.former_ids, *dropped)[-HISTORY_MAX:],
        tuple(digests)[-HISTORY_MAX:],
    )


def plan_change(group: Group, new: Member | None, old_id: bytes) -> list[Member]:
    """Returns the list with `new` and without `old_id`; either may be absent. A request that was
    carried out before returns the same list. Raises RefusedError.
    """
    staying = staying_ids(group.members)
    if old_id and old_id not in (*group.former_ids, *(m.node_id for m in group.members)):
        raise RefusedError(
            Reason.NOT_FOUND,
            f"There is no metaserver {uuid_text(old_id)}.",
            "See: curve metaserver list",
        )
    is_added = new is None or any(replace(m, added_at_ms=0) == new for m in group.members)
    if is_added and old_id not in staying:
        return list(group.members)
    members = [replace(m, leaving=True) if m.node_id == old_id else m for m in group.members]
    if old_id not in staying - group.voters:
        _check_settled(group)
    elif new is None:  # an addition is cancelled, so a voter that it was to replace stays
        return [replace(m, leaving=False) if m.node_id in group.voters else m for m in members]
    if new is not None:
        _check_new(group, members, new)
        members.append(new)
    _check_majority(group, members)
    return members


def moved(member: Member, hosts: Mapping[str, str]) -> Member:
    def address(given: str) -> str:
        host, port = split_address(given)
        return parse_address(f"{hosts[host]}:{port}") if host in hosts else given

    return replace(
        member, peer_address=address(member.peer_address), grpc_address=address(member.grpc_address)
    )


def has_left_place(roster: Roster, configured: Member) -> bool:
    """Whether a file names the addresses that this metaserver has moved away from."""
    return _place(configured) in roster.list_digests


def is_edited(roster: Roster, configured: Sequence[Member]) -> bool:
    """Whether the `members` of a file ask for something that no roster has had."""
    staying = staying_ids(roster.members)
    dismisses = any(member.leaving and member.node_id in staying for member in configured)
    return dismisses or _digest(configured) not in roster.list_digests


def plan_edit(group: Group, configured: Sequence[Member], agreeing: Set[bytes]) -> list[Member]:
    """Returns the list that edited files ask for. `agreeing` are the metaservers that run with
    this list in their file. Raises RefusedError.
    """
    wanted = staying_ids(configured)
    if returning := wanted.intersection(group.former_ids):
        raise _used_id(min(returning))
    if (wanted & group.up) - agreeing or 2 * len(agreeing & group.voters) <= len(group.voters):
        raise RefusedError(
            Reason.CONFLICT,
            "The metaservers' files have different lists of members.",
            "Put the same list into all files, and restart each metaserver.",
        )
    members = [member for member in configured if not member.leaving]
    members += [replace(m, leaving=True) for m in group.members if m.node_id not in wanted]
    _check_majority(group, members)
    return members


def _digest(members: Sequence[Member]) -> bytes:
    return hashlib.sha256(b"".join(sorted(staying_ids(members)))).digest()[:8]


def _place(member: Member) -> bytes:
    addresses = f" {member.peer_address} {member.grpc_address}".encode()
    return hashlib.sha256(member.node_id + addresses).digest()[:8]


def _used_id(node_id: bytes) -> RefusedError:
    return RefusedError(
        Reason.CONFLICT,
        f"The node id {uuid_text(node_id)} has been used in this cluster.",
        "Give the new metaserver a new id and an empty data_dir.",
    )


def _check_settled(group: Group) -> None:
    for member in group.members:
        if not member.leaving and member.node_id not in group.voters:
            raise RefusedError(
                Reason.CONFLICT,
                f"The metaserver {member.grpc_address} has not finished joining.",
                "Start it with --join, or cancel with: curve metaserver remove "
                + uuid_text(member.node_id),
            )
    if group.voters - staying_ids(group.members):
        raise RefusedError(
            Reason.CONFLICT,
            "Another metaserver has not finished leaving.",
            "Start the metaservers that are down, and try again. See: curve metaserver list",
        )


def _check_new(group: Group, members: Sequence[Member], new: Member) -> None:
    if new.node_id in (*group.former_ids, *(member.node_id for member in members)):
        raise _used_id(new.node_id)
    for member in members:
        shared = {member.grpc_address, member.peer_address} & {new.grpc_address, new.peer_address}
        if shared and (not member.leaving or member.node_id in group.up):
            raise RefusedError(
                Reason.EXISTS,
                f"The metaserver {uuid_text(member.node_id)} has the address {min(shared)}.",
                "Give another address. `curve metaserver replace` can reuse the address of a "
                "metaserver that is down.",
            )
    if len(staying_ids(members)) >= METASERVERS_MAX:
        raise RefusedError(
            Reason.CONFLICT,
            f"A cluster has at most {METASERVERS_MAX} metaservers.",
            "Use `curve metaserver replace`, or remove one first.",
        )


def _check_majority(group: Group, members: Sequence[Member]) -> None:
    """A new metaserver counts as up, because it gets its vote only after it has caught up."""
    staying = [member for member in members if not member.leaving]
    if not staying:
        raise RefusedError(
            Reason.CONFLICT,
            "The last metaserver cannot be removed.",
            "Use `curve metaserver replace`, or add another one first.",
        )
    down = [m.grpc_address for m in staying if m.node_id in group.voters - group.up]
    if 2 * len(down) >= len(staying):
        raise RefusedError(
            Reason.CONFLICT,
            f"Only {len(staying) - len(down)} of the remaining {len(staying)} metaservers would "
            "be up, which is no majority.",
            f"First start, replace or remove {' and '.join(down)}.",
        )
