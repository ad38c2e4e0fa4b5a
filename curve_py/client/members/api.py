"""The calls that list, add, remove and replace metaservers."""

from __future__ import annotations

from collections.abc import Mapping

from curve_py.client.core.calls import run
from curve_py.client.members import operations
from curve_py.client.members.histories import HistoryChoice, choose
from curve_py.client.members.operations import (
    WAIT_SECONDS,
    MetaserverList,
)
from curve_py.service.meta_client import MetaClient


class Metaservers:
    """The calls that change the metaservers. Each blocks and raises CurveError.

    A metaserver is named by its address, its node id, the first characters of that id, or while it
    runs by its host name.
    """

    def __init__(self, client: MetaClient) -> None:
        self._client = client

    def list(self) -> MetaserverList:
        """Returns the metaservers, with those that are joining or leaving."""
        return run(self._client, operations.list_metaservers())

    def add(
        self,
        grpc_address: str,
        peer_address: str,
        *,
        node_id: str | None = None,
        replaces: str = "",
    ) -> MetaserverList:
        """Admits a new metaserver. Start it afterwards with --join, and with the result's `node_id`
        and `members_toml()`. The metaserver `replaces` leaves once the new one has caught up.
        """
        return run(self._client, operations.add(grpc_address, peer_address, node_id, replaces))

    def remove(self, metaserver: str) -> MetaserverList:
        """Begins to remove a metaserver, or cancels its addition."""
        return run(self._client, operations.remove(metaserver))

    def move(self, hosts: Mapping[str, str]) -> MetaserverList:
        """Records that metaservers have moved: `hosts` has the new IP addresses by the old ones. A
        metaserver that does not answer at its new address yet keeps the old one.
        """
        return run(self._client, operations.move(hosts))

    def recover(self, *, keep: str = "", accept_loss: bool = False) -> HistoryChoice:
        """Describes the histories of metaservers that contradict each other. With `accept_loss`,
        all continue with that of the metaserver `keep`, or else of the majority.
        """
        return run(self._client, choose(self._client.metaservers, keep, accept_loss))

    def wait(self, timeout_seconds: float = WAIT_SECONDS) -> MetaserverList:
        """Returns once no metaserver is joining or leaving."""
        return run(self._client, operations.wait(timeout_seconds))
