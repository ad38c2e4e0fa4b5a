"""`curve-operator restore-metadata`: starts new metaservers, and restores the metadata into them.

The founding record gives each metaserver a new id (R1), and lists those ids under `restoring`. The
Pods' start script passes --restore to a listed metaserver whose claim is new. Invariants: no
claim is discarded while a metaserver with a log answers or may be about to, and every step can be
repeated. Blocks, and raises CurveError and the Kubernetes client's errors.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.errors import ConflictError, CurveError, CurveTimeoutError
from curve_py.proto import restore_pb2 as pb
from curve_py.proto.meta_pb2 import GetNodeStatusRequest, NodeStatus
from curve_py.service.meta_client import MetaClient
from kube_operator.founding import RESTORING, Record, is_formed
from kube_operator.node_life import Life, life_of
from kube_operator.places import Place, places_of
from kube_operator.servers.executor import discard

START_SECONDS = 600.0
_LOOK_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class Restore:
    client: MetaClient
    addresses: Sequence[str]
    record: Record
    note: Callable[[str], None]

    def run(self, request: pb.RestoreMetadataRequest, accept_loss: bool) -> pb.RestoreReport:
        record = self.record.read()
        if not (record and is_formed(record)):
            raise ConflictError(
                "This installation has formed no cluster.",
                "To restore into it, install it with metaserver.restore=true, and repeat the "
                "command.",
            )
        places, nodes = self._places(), self._nodes()
        listed = (record.data or {}).get(RESTORING, "").split()
        is_begun = bool(listed) and any(p.is_new or p.successor_id in listed for p in places)
        if not is_begun and (live := [node for node in nodes if not node.awaits_restore]):
            raise ConflictError(
                f"The metaserver {live[0].grpc_address} runs, and its log is newer than any copy.",
                "See docs/guides/kubernetes-recovering.md, When most metaservers are lost.",
            )
        if not (is_begun or nodes):
            if not accept_loss:
                self._check_are_lost(places)
            new = {self.record.metaserver_ids[each.ordinal]: each.successor_id for each in places}
            if len(new) < len(self.record.metaserver_ids):
                raise ConflictError("Not every metaserver has a claim.", "Repeat the command.")
            listed = list(new.values())
            self.record.patch({"data": {**new, RESTORING: "\n".join(listed)}})
        for place in (each for each in places if each.successor_id in listed):
            self.note(f"{place.name} starts with an empty claim.")
            discard(self.record.release, place)
        self._await_leader()
        report: pb.RestoreReport = self.client.call("RestoreMetadata", request)
        if len(self._nodes()) == len(self.addresses):  # else one has yet to start
            self.record.patch({"data": {RESTORING: None}})
        return report

    def _places(self) -> list[Place]:
        places = places_of(self.record.release.server_claims(), self.record.release.pods())
        return [each for each in places if each.is_metaserver and not each.heir_of]

    def _nodes(self) -> list[NodeStatus]:
        nodes = []
        for address in self.addresses:
            with contextlib.suppress(CurveError):
                nodes.append(self.client.ask(address, "GetNodeStatus", GetNodeStatusRequest()))
        return nodes

    def _check_are_lost(self, places: Sequence[Place]) -> None:
        """A metaserver that is only down must keep its claim."""
        nodes = self.record.release.nodes()
        for place in places:
            is_gone = place.node not in nodes
            is_up = life_of(place.node, nodes, None, time.time()) is Life.SERVING
            if not (place.is_new or is_gone or (is_up and place.has_found_no_data)):
                raise ConflictError(
                    f"{place.name} does not answer, but its claim may still have its log.",
                    "If it has just started, repeat the command in a minute. To delete the claims "
                    "of all metaservers anyway, give --accept-loss.",
                )

    def _await_leader(self) -> None:
        self.note("Waiting for the new metaservers.")
        if not clock.poll(
            lambda: any(n.leader_node_id for n in self._nodes()), START_SECONDS, _LOOK_SECONDS
        ):
            raise CurveTimeoutError(
                f"The new metaservers have no leader after {START_SECONDS:g} s.",
                command_text(
                    "See `kubectl -n {} describe pod -l app.kubernetes.io/component=metaserver`, "
                    "and repeat the command.",
                    self.record.release.namespace,
                ),
            )
