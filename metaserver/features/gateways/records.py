"""The records of gateways and their exports."""

from __future__ import annotations

from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class Gateway:
    """A service that exports volumes over NVMe/TCP."""

    name: str
    address: str  # IP:PORT, as hosts reach it
    instance_id: bytes  # of the process that has the name


@dataclass(frozen=True, slots=True)
class ExportHost:
    """The permission of an NVMe host to connect to an export."""

    nqn: str
    key: str = field(default="", repr=False)
    controller_key: str = field(default="", repr=False)
    read_only: bool = False
    node_id: str = ""  # of the publication that admits it


@dataclass(frozen=True, slots=True)
class ExportPath:
    gateway: str
    slot: int  # selects the gateway's range of controller ids


@dataclass(frozen=True, slots=True)
class Export:
    """A volume that gateways serve over NVMe/TCP (domain/export_fencing.py has its invariant)."""

    volume_id: int
    hosts: tuple[ExportHost, ...] = ()  # by NQN
    any_host: bool = False
    read_only: bool = False
    published: bool = False  # its hosts are those of the volume's publications
    paths: tuple[ExportPath, ...] = ()  # by gateway
    pinned: bool = False  # its gateways were named, so none is added
    next_slot: int = 0
    active: str = ""  # the gateway that may attach the volume
    # These two are versions of the whole state, so that a later export never reuses them.
    generation: int = 0
    version: int = 0  # rises with every change that its gateways must apply
    failovers: int = 0

    @property
    def gateways(self) -> list[str]:
        return [path.gateway for path in self.paths]
