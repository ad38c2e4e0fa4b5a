"""The operations that list and change the metaservers, with their results."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial

from curve_py.base import clock
from curve_py.base.types import new_uuid, uuid_bytes, uuid_text
from curve_py.client.core.calls import AskEach, Blocking, Operation, Pause, Rpc
from curve_py.errors import CurveTimeoutError, InvalidError, NotFoundError
from curve_py.parsing.addresses import numeric_address, parse_address
from curve_py.proto import membership_pb2 as pb
from curve_py.proto.meta_pb2 import GetNodeStatusRequest, NodeStatus

WAIT_SECONDS = 120.0
_POLL_SECONDS = 0.2
_ID_PREFIX_MIN = 4


@dataclass(frozen=True, slots=True)
class ListedMetaserver:
    """One metaserver, as the leader sees it."""

    node_id: str
    grpc_address: str
    peer_address: str
    state: str  # joining (not started yet), learner (catching up), voter or leaving
    is_leader: bool
    is_up: bool


@dataclass(frozen=True, slots=True)
class MetaserverList:
    """The metaservers of a cluster."""

    members: tuple[ListedMetaserver, ...]
    node_id: str = ""  # of the metaserver that the call has added or removed
    ignored_edit: str = ""  # why the leader's edited `members` setting is not in effect

    def members_toml(self) -> str:
        """Returns the [[members]] tables for the settings of a new metaserver."""
        return "".join(
            f'\n[[members]]\nnode_id = "{member.node_id}"\n'
            f"grpc_address = {json.dumps(member.grpc_address, ensure_ascii=False)}\n"
            f"peer_address = {json.dumps(member.peer_address, ensure_ascii=False)}\n"
            + ("leaving = true\n" if member.state == "leaving" else "")
            for member in self.members
            if member.grpc_address
        )


def _record(answer: pb.MetaserverList, node_id: bytes = b"") -> MetaserverList:
    members = tuple(
        ListedMetaserver(
            uuid_text(m.node_id), m.grpc_address, m.peer_address, m.state, m.is_leader, m.is_up
        )
        for m in answer.members
    )
    return MetaserverList(members, uuid_text(node_id), answer.ignored_edit)


def list_metaservers() -> Operation[MetaserverList]:
    answer = yield Rpc("ListMetaservers", pb.ListMetaserversRequest())
    return _record(answer)


def _find(name: str, but: bytes = b"") -> Operation[bytes]:
    with contextlib.suppress(ValueError):
        return uuid_bytes(name)
    listed = yield from list_metaservers()
    found = [
        member.node_id
        for member in listed.members
        if len(name) >= _ID_PREFIX_MIN
        and member.node_id != uuid_text(but)
        and (
            name in (member.grpc_address, member.peer_address)
            or member.node_id.startswith(name.lower())
        )
    ]
    if not found and (host := name.removeprefix("metaserver on ")):  # as `curve status` has it
        addresses = [each.grpc_address for each in listed.members if each.grpc_address]
        nodes = yield AskEach(addresses, "GetNodeStatus", GetNodeStatusRequest)
        there = (each for each in nodes if isinstance(each, NodeStatus) and each.hostname == host)
        found = [uuid_text(each.node_id) for each in there if each.node_id != but]
    if len(found) > 1:
        raise InvalidError(f"{name!r} names several metaservers.", f"Give {' or '.join(found)}.")
    if not found:
        raise NotFoundError(f"There is no metaserver {name!r}.", "See: curve metaserver list")
    return uuid_bytes(found[0])


def add(grpc: str, peer: str, node_id: str | None, replaces: str) -> Operation[MetaserverList]:
    try:
        new_id = uuid_bytes(node_id) if node_id else new_uuid()
    except ValueError:
        raise InvalidError(f"{node_id!r} is not a UUID.", "Leave the node id out.") from None
    grpc = parse_address(grpc)
    peer = yield Blocking(partial(numeric_address, parse_address(peer)))
    if not node_id:  # a repeated call goes on with the metaserver that has not started yet
        for member in (yield from list_metaservers()).members:
            if (member.grpc_address, member.peer_address, member.state) == (grpc, peer, "joining"):
                new_id = uuid_bytes(member.node_id)
    request = pb.ChangeMetaserversRequest(add_id=new_id, grpc_address=grpc, peer_address=peer)
    if replaces:
        request.remove_id = yield from _find(replaces, but=new_id)
    return _record((yield Rpc("ChangeMetaservers", request)), new_id)


def remove(name: str) -> Operation[MetaserverList]:
    old_id = yield from _find(name)
    request = pb.ChangeMetaserversRequest(remove_id=old_id)
    return _record((yield Rpc("ChangeMetaservers", request)), old_id)


def move(hosts: Mapping[str, str]) -> Operation[MetaserverList]:
    request = pb.ChangeMetaserversRequest(moved_hosts=hosts)
    return _record((yield Rpc("ChangeMetaservers", request)))


def wait(timeout_seconds: float) -> Operation[MetaserverList]:
    deadline = clock.monotonic() + timeout_seconds
    while True:
        listed = yield from list_metaservers()
        changing = [f"{m.grpc_address} ({m.state})" for m in listed.members if m.state != "voter"]
        if not changing:
            return listed
        if not clock.monotonic() < deadline:
            raise CurveTimeoutError(
                f"The change of metaservers is not finished: {', '.join(changing)}.",
                "It goes on by itself. Check that a new metaserver runs with --join, and that the "
                "others reach its peer address. See: curve metaserver list",
            )
        yield Pause(_POLL_SECONDS)
