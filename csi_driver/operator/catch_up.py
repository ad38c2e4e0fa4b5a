"""Finds the servers in the Pods, and waits for their replicas. Blocks, and raises CurveError."""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from curve_py.access.credential import Credential
from curve_py.client.chunkservers.stops import request_stop
from curve_py.client.core.calls import run
from curve_py.client.status.health import ask_nodes
from curve_py.errors import ConflictError, CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.stopping import Server
from curve_py.service.meta_client import MetaClient

ROLLOUT, DRAIN = "the operator's rollout", "the drain of a node"  # holders of the turn
_CALL_SECONDS = 5.0


@dataclass(slots=True)
class View:
    """Which server runs in which Pod. A server reports its Pod's name as its host name."""

    leading_metaserver: str = ""
    pods: dict[Server, str] = field(default_factory=dict)
    up: set[str] = field(default_factory=set)  # the Pods of the chunkservers that are up
    answering: set[Server] = field(default_factory=set)

    def servers_in(self, pods: Iterable[str]) -> set[Server]:
        names = set(pods)
        return {server for server, pod in self.pods.items() if pod in names}


def look(client: MetaClient) -> View:
    status = client.call("GetClusterStatus", pb.GetClusterStatusRequest(), _CALL_SECONDS)
    view = View(status.leader.hostname)
    for store in (s for s in status.chunkservers if s.life != pb.CHUNKSERVER_LIFE_REMOVED):
        if store.state == pb.CHUNKSERVER_STATE_UNSPECIFIED:
            raise ConflictError("The metaservers' new leader has not heard all chunkservers yet.")
        view.pods[store.store_id] = store.hostname
        if store.state == pb.CHUNKSERVER_STATE_UP:
            view.up.add(store.hostname)
            view.answering.add(store.store_id)
    addresses = [member.grpc_address for member in status.leader.members if member.grpc_address]
    for address, node in run(client, ask_nodes(addresses)).items():
        if isinstance(node, pb.NodeStatus):
            view.pods[address] = node.hostname
            view.answering.add(address)
    return view


def wait_until_caught_up(metaservers: Sequence[str], credential: Credential) -> None:
    """Returns when all replicas have caught up. Prints what it waits for."""
    said = ""
    with MetaClient(metaservers, credential) as client:
        while True:
            try:
                return run(client, request_stop(pb.STOP_NEED_NONE))
            except CurveError as waiting:
                if waiting.message != said:
                    said = waiting.message
                    print(said, flush=True)
            time.sleep(1)
