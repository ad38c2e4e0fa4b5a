"""This driver's controllers in the node's kernel: reads them, and carries out changes of paths.

Controllers that another program has connected are neither shown nor touched. Invariant: the paths
of one volume are changed by one task at a time. That lock is separate from in_flight.py, because a
call whose mkfs or unmount waits for a path must not keep the path from being connected. Thread: the
asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from dataclasses import dataclass
from weakref import WeakValueDictionary

from csi_driver.mounter.client import Mounter, MountError
from csi_driver.mounter.nvme_table import Controller, Disk, Subsystem
from csi_driver.node.nvme.paths import Gateway, Route, plan_paths
from csi_driver.nvme_host import is_of_node, uuid_in
from curve_py.records.nvme import subsystem_nqn

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Connection:
    """The paths and the device of one volume."""

    uuid: str
    controllers: tuple[Controller, ...] = ()
    disk: Disk | None = None  # appears when a path first carries I/O

    @property
    def carries_io(self) -> bool:
        return any(each.carries_io for each in self.controllers)

    def describe_paths(self) -> str:
        states = (
            f"{each.ip} port {each.port} is {(each.is_live and each.ana_state) or each.state}"
            for each in self.controllers
        )
        return ", ".join(states) or "no path is connected"


class Initiator:
    """Every method raises MountError."""

    def __init__(self, node_id: str, mounter: Mounter) -> None:
        self._node_id = node_id
        self._mounter = mounter
        self._locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    async def connections(self) -> list[Connection]:
        found = map(self._own_part, await self._mounter.nvme_subsystems())
        return [each for each in found if each.controllers]

    async def connection(self, uuid: str) -> Connection:
        """It has no controllers if the volume is not connected."""
        found = await self._mounter.nvme_subsystems(subsystem_nqn(uuid))
        return self._own_part(found[0]) if found else Connection(uuid)

    def _own_part(self, subsystem: Subsystem) -> Connection:
        uuid = uuid_in(subsystem.nqn)
        own = tuple(c for c in subsystem.controllers if is_of_node(c.host_nqn, self._node_id))
        return Connection(uuid, own, next((d for d in subsystem.disks if d.uuid == uuid), None))

    def lock(self, uuid: str) -> asyncio.Lock:
        """To be held from reading a connection until `follow` has returned."""
        return self._locks.setdefault(uuid, asyncio.Lock())

    async def follow(self, connection: Connection, route: Route | None) -> list[str]:
        """Changes the paths as paths.py decides. Returns a sentence for each failed connect."""
        changes = plan_paths(connection.controllers, route)
        await self._disconnect(connection.uuid, changes.disconnect)
        for controller in changes.rescan:
            await self._mounter.nvme_rescan(controller)
        if route is None:
            return []
        outcomes = [await self._connect(connection.uuid, route, each) for each in changes.connect]
        return [failure for failure in outcomes if failure]

    async def disconnect(self, uuid: str) -> None:
        """Removes all paths, so that I/O which still waits fails."""
        async with self.lock(uuid):
            await self._disconnect(uuid, (await self.connection(uuid)).controllers)

    async def _connect(self, uuid: str, route: Route, gateway: Gateway) -> str:
        fields = {"uuid": uuid, "ip": gateway.ip, "port": gateway.port}
        nqn, host_id = subsystem_nqn(uuid), uuid_in(route.host_nqn)
        try:
            await self._mounter.nvme_connect(nqn, gateway.ip, gateway.port, route.host_nqn, host_id)
        except MountError as error:
            if error.kind == "ended":
                raise
            _log.warning("a path was not connected", extra={**fields, "error": error.message})
            return f"At {gateway.ip} port {gateway.port}, {error.message.rstrip('.')}."
        _log.info("a path was connected", extra=fields)
        return ""

    async def _disconnect(self, uuid: str, controllers: Sequence[Controller]) -> None:
        # All at once: one removal can wait for I/O, which waits as long as another path exists.
        await asyncio.gather(*map(self._mounter.nvme_disconnect, controllers))
        for each in controllers:
            _log.info("a path was removed", extra={"uuid": uuid, "ip": each.ip, "port": each.port})
