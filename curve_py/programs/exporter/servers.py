"""The native servers that an exporter can run, behind one interface.

NBD and NVMe/TCP listen from their construction, which raises CurveError. Their `remove` and `close`
may block until the requests in flight have ended.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Protocol

from prometheus_client.core import Metric

from curve_py.base.types import EXPORT_HOLDER, NVME_EXPORT_HOLDER, VHOST_USER_EXPORT_HOLDER
from curve_py.client import AttachMode, Volume
from curve_py.client.core.native import VolumeNode
from curve_py.local.exports.export_socket import binding
from curve_py.local.exports.exports import VHOST_USER_PREFIX
from curve_py.programs.exporter.metrics import nbd_metrics, nvme_metrics, vhost_user_metrics
from curve_py.records.nvme import NvmeAccess, NvmeSubsystem, subsystem_nqn

VolumeStats = Mapping[str, Mapping[str, int]]  # by name


class Server(Protocol):
    protocol: str
    holder: str  # how the holder of its attachments begins
    address: str  # with the real port

    def add(self, volume: Volume, uuid: str, access: NvmeAccess) -> None: ...
    def remove(self, name: str) -> None: ...
    def nqn(self, name: str) -> str: ...
    def connected(self, names: list[str]) -> list[str]: ...  # those that a client may be using
    def errors(self) -> int: ...
    def metrics(self, volumes: VolumeStats) -> Iterator[Metric]: ...
    def close(self) -> None: ...


class NbdServer:
    protocol = "nbd"
    holder = EXPORT_HOLDER

    def __init__(self, node: VolumeNode, address: str) -> None:
        self._node = node
        self._handle, self.address = node.nbd_listen(address)

    def add(self, volume: Volume, uuid: str, access: NvmeAccess) -> None:
        name, read_only = volume.name, volume.mode is AttachMode.READ_ONLY
        self._node.nbd_add(self._handle, name, f"Curve volume {name}", volume.handle, read_only)

    def remove(self, name: str) -> None:
        self._node.nbd_remove(self._handle, name)

    def nqn(self, name: str) -> str:
        return ""

    def connected(self, names: list[str]) -> list[str]:
        """The server counts the connections of all its volumes together."""
        return names if self._node.nbd_stats(self._handle)["connections"] else []

    def errors(self) -> int:
        return self._node.nbd_stats(self._handle)["errors"]

    def metrics(self, volumes: VolumeStats) -> Iterator[Metric]:
        return nbd_metrics(self._node.nbd_stats(self._handle), volumes)

    def close(self) -> None:
        self._node.nbd_close(self._handle)


class NvmeServer:
    protocol = "nvme"
    holder = NVME_EXPORT_HOLDER

    def __init__(self, node: VolumeNode, address: str) -> None:
        self._node = node
        self._uuids: dict[str, str] = {}  # by name
        # After a restart the volumes are exported one by one, and their hosts must keep trying.
        self.address = node.nvme_listen(address, knows_all=False)

    def add(self, volume: Volume, uuid: str, access: NvmeAccess) -> None:
        read_only = volume.mode is AttachMode.READ_ONLY
        self._node.nvme_put(
            NvmeSubsystem(uuid, volume.size, access, read_only, sector_bytes=volume.sector_bytes)
        )
        self._node.nvme_activate(uuid, volume.handle)
        self._uuids[volume.name] = uuid

    def remove(self, name: str) -> None:
        self._node.nvme_remove(self._uuids.pop(name))

    def nqn(self, name: str) -> str:
        return subsystem_nqn(self._uuids[name])

    def connected(self, names: list[str]) -> list[str]:
        status = self._node.nvme_status()
        return [name for name in names if status[self._uuids[name]]["hosts"]]

    def errors(self) -> int:
        return self._node.nvme_stats()["errors"]

    def metrics(self, volumes: VolumeStats) -> Iterator[Metric]:
        return nvme_metrics(self._node.nvme_stats(), volumes)

    def close(self) -> None:
        for uuid in list(self._uuids.values()):
            self._node.nvme_remove(uuid)


class VhostUserServer:
    """It listens while it has its one volume. `close` leaves open requests to a successor."""

    protocol = "vhost_user"
    holder = VHOST_USER_EXPORT_HOLDER

    def __init__(self, node: VolumeNode, path: str, owner: str) -> None:
        self._node, self._path, self._owner = node, path, owner
        self.address = VHOST_USER_PREFIX + path

    def add(self, volume: Volume, uuid: str, access: NvmeAccess) -> None:
        read_only, serial = volume.mode is AttachMode.READ_ONLY, uuid.replace("-", "")
        with binding(self._path, self._owner):
            self._handle = self._node.vhost_listen(
                self._path, volume.handle, read_only, serial, volume.sector_bytes
            )

    def remove(self, name: str) -> None:
        self.close()

    def nqn(self, name: str) -> str:
        return ""

    def connected(self, names: list[str]) -> list[str]:
        return names if self.has_guest() else []

    def errors(self) -> int:
        return self._node.vhost_stats(self._handle)["errors"]

    def has_guest(self) -> bool:
        return self._node.vhost_stats(self._handle)["connections"] > 0

    def metrics(self, volumes: VolumeStats) -> Iterator[Metric]:
        return vhost_user_metrics(self._node.vhost_stats(self._handle), volumes)

    def close(self) -> None:
        self._node.vhost_close(self._handle)
