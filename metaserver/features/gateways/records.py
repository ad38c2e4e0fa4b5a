"""The records of gateways and their exports."""

from __future__ import annotations

from dataclasses import dataclass, field

from metaserver.domain.log_version import LOG_0_7, since


@dataclass(frozen=True, slots=True)
class Gateway:
    """A service that exports volumes over NVMe/TCP."""

    name: str
    address: str  # IP:PORT, as hosts reach it
    instance_id: bytes  # of the process that has the name


@since(LOG_0_7, "private", "admission")
@dataclass(frozen=True, slots=True)
class ExportHost:
    """The permission of an NVMe host to connect to an export."""

    nqn: str
    key: str = field(default="", repr=False)
    controller_key: str = field(default="", repr=False)
    read_only: bool = False
    node_id: str = ""  # of the publication that admits it
    private: bool = False  # it has a subsystem of its own
    admission: int = 0  # of a private host: the export's version that admitted it


@dataclass(frozen=True, slots=True)
class ExportPath:
    gateway: str
    slot: int  # selects the gateway's range of controller ids


@since(LOG_0_7, "renews")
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
    renews: int = 0  # the previous generation, while its connections may be kept; otherwise 0

    @property
    def gateways(self) -> list[str]:
        return [path.gateway for path in self.paths]
