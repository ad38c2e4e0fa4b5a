"""What `curve init --restore` and `curve join` must know after all metaservers were lost.

Invariant: a metaserver for a restore is set up only while no metaserver answers at any address that
this host knows, and while this host has no log, because that is newer than any copy. Changes
nothing. Blocks.
"""

from __future__ import annotations

import uuid
from collections.abc import Sequence
from pathlib import Path

from curve_py.access.credential import Credential
from curve_py.client.core import calls
from curve_py.client.discovery.host_layout import METASERVER_PORTS, Layout
from curve_py.errors import ConflictError, InvalidError
from curve_py.host.disks import find_stores, resolved
from curve_py.host.network import listen_addresses
from curve_py.host.record import MetaserverRecord
from curve_py.parsing.addresses import split_address
from curve_py.proto.meta_pb2 import GetNodeStatusRequest, NodeStatus
from curve_py.service.joining import JoinToken
from curve_py.service.meta_client import MetaClient
from curve_py.service.restore_mark import RESTORE_MARK

NEXT_STEP = "When all chunkservers run, restore with: curve metadata restore"


def answering(addresses: Sequence[str], credential: Credential) -> list[NodeStatus]:
    def ask() -> calls.Operation[list[NodeStatus]]:
        answers = yield calls.AskEach(addresses, "GetNodeStatus", GetNodeStatusRequest)
        return [each for each in answers if isinstance(each, NodeStatus)]

    with MetaClient(addresses, credential) as client:
        return calls.run(client, ask())


def issuers_of(token: JoinToken | None) -> list[str]:
    """The gRPC addresses of the token's metaservers, which may be new to this host."""
    hosts = (split_address(each)[0] for each in (token.http_addresses if token else ()))
    return [listen_addresses(each, METASERVER_PORTS)["grpc_listen"] for each in hosts]


def plan_first_metaserver(
    layout: Layout, own: MetaserverRecord | None, nodes: Sequence[NodeStatus]
) -> MetaserverRecord:
    """That of an interrupted or repeated command, or a new one. Raises CurveError."""
    directory = layout.metaserver_dir
    is_waiting = (directory / RESTORE_MARK).exists()
    is_repeated = own is not None and own.restores and (is_waiting or not own.initialized)
    for node in nodes:
        if own and is_repeated and node.node_id == uuid.UUID(own.node_id).bytes:
            continue
        if node.awaits_restore:
            raise ConflictError(
                f"The metaserver {node.grpc_address} waits for the restore already.",
                "To add one on this host, run: curve join --metaserver",
            )
        raise ConflictError(
            f"The metaserver {node.grpc_address} runs, and its log is newer than any copy.",
            "See docs/guides/recovery.md, When most metaservers are lost. If its log is unusable, "
            "stop it and move its directory aside.",
        )
    if own and is_repeated:
        return own
    if (directory / "wal").exists():
        raise ConflictError(
            f"{directory} still has a log, which is newer than any copy.",
            "Start that metaserver. If the log is unusable, move the directory aside.",
        )
    return MetaserverRecord(node_id=str(uuid.uuid4()), founds_cluster=True, restores=True)


def cluster_of(disks: Sequence[Path]) -> str:
    """The id of the cluster whose stores are on these disks. Raises CurveError, OSError."""
    found = {each.cluster_id for disk in disks for each in find_stores(resolved(disk)) if each}
    if len(found) != 1:
        raise InvalidError(
            "This host has no settings, and its disks hold "
            + ("stores of several clusters." if found else "no store."),
            "Name the disks with the stores of the lost cluster after --disk.",
        )
    return found.pop()
