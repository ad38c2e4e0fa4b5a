"""Gives a metaserver a new identity, with which it can start on an empty claim.

A metaserver cannot return empty under its id (R1). The founding record therefore maps the id that
the chart gives a metaserver to that of its successor, which the Pod's start script reads. Every
step can be repeated. Blocks, and raises CurveError and the Kubernetes client's errors.
"""

from __future__ import annotations

import uuid
from collections.abc import Sequence
from dataclasses import dataclass

from lightkube.resources.core_v1 import ConfigMap

from csi_driver.operator.places import Place
from csi_driver.operator.release import Release
from curve_py.addresses import numeric_address
from curve_py.client import Cluster
from curve_py.client.members.operations import ListedMetaserver
from curve_py.errors import ConflictError, NotFoundError


@dataclass(frozen=True, slots=True)
class Successors:
    release: Release
    cluster: Cluster
    record_name: str
    metaserver_ids: Sequence[str]  # the chart's, in the order of `cluster.metaservers`

    def recorded(self) -> dict[int, str]:
        """The successors' ids, by ordinal."""
        record = self.release.find(ConfigMap, self.record_name)
        data = (record.data if record else None) or {}
        return {
            ordinal: data[id_] for ordinal, id_ in enumerate(self.metaserver_ids) if id_ in data
        }

    def joining(self) -> dict[int, str]:
        """Those that are no members yet."""
        members = {member.node_id for member in self.cluster.membership().list().members}
        return {ordinal: each for ordinal, each in self.recorded().items() if each not in members}

    def member(self, ordinal: int) -> ListedMetaserver:
        address = numeric_address(self.cluster.metaservers[ordinal])
        members = [m for m in self.cluster.membership().list().members if m.grpc_address == address]
        if not members:
            raise NotFoundError(f"No metaserver has the address {address}.", "See `curve health`.")
        return min(members, key=lambda member: member.state == "leaving")

    def check_majority_without(self, place: Place) -> None:
        old = self.member(place.ordinal)
        voters = [m for m in self.cluster.membership().list().members if m.state == "voter"]
        if 2 * sum(m.is_up and m.node_id != old.node_id for m in voters) <= len(voters):
            raise ConflictError(
                "The metaservers have no majority without the one on this node.",
                "Start those that are down, or see docs/guides/kubernetes-recovering.md.",
            )

    def appoint(self, place: Place) -> None:
        """The successor starts once the caller has discarded the place."""
        release = self.release
        patch = {"data": {self.metaserver_ids[place.ordinal]: successor_of(place)}}
        release.api.patch(ConfigMap, self.record_name, patch, namespace=release.namespace)

    def admit(self) -> None:
        """The leader refuses a successor while its predecessor still answers at their address."""
        for ordinal, node_id in self.joining().items():
            old = self.member(ordinal)
            self.cluster.membership().add(
                old.grpc_address, old.peer_address, node_id=node_id, replaces=old.node_id
            )


def successor_of(place: Place) -> str:
    """A repetition arrives at the same id."""
    return str(uuid.uuid5(uuid.UUID(place.uid), "successor"))
