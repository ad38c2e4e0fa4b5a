"""NVMe/TCP gateways and their exports. No record holds a key."""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.proto import gateway_pb2 as pb
from curve_py.records.by_name import record_from
from curve_py.records.nvme import connect_command

_PATH_STATES = {
    pb.PATH_STATE_DOWN: "down",
    pb.PATH_STATE_STARTING: "starting",
    pb.PATH_STATE_STANDBY: "standby",
    pb.PATH_STATE_ACTIVE: "active",
    pb.PATH_STATE_FAILED: "failed",
}


@dataclass(frozen=True, slots=True)
class ExportHostInfo:
    """An NVMe host that may connect."""

    nqn: str
    has_key: bool
    has_controller_key: bool
    read_only: bool
    node_id: str  # of its Kubernetes node; "": it was admitted by hand
    private: bool = False  # it has a subsystem of its own
    uuid: str = ""  # of the namespace that it sees
    subsystem_nqn: str = ""  # to which it connects


@dataclass(frozen=True, slots=True)
class ExportPathInfo:
    """One gateway of an export."""

    gateway: str
    address: str
    state: str  # active, standby, starting, failed, down, unknown
    connected_hosts: tuple[str, ...]
    failure: str
    misdirected_hosts: tuple[str, ...] = ()  # NQNs that send I/O to this standby


@dataclass(frozen=True, slots=True)
class RivalHostsInfo:
    """Machines that keep disconnecting each other, because they have one NQN."""

    nqn: str
    addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ExportInfo:
    volume_id: int
    name: str  # of the volume
    uuid: str
    nqn: str
    size_bytes: int
    read_only: bool
    any_host: bool
    hosts: tuple[ExportHostInfo, ...]
    paths: tuple[ExportPathInfo, ...]
    active: str  # a gateway's name, or ""
    failovers: int
    published: bool  # Kubernetes manages it
    pinned: bool  # its gateways were named
    ready: bool  # it is served, and all its running gateways have applied the last change
    problem: str  # why it is not served, or ""
    lost_hosts: tuple[str, ...] = ()  # NQNs without a path since a gateway went down
    rival_hosts: tuple[RivalHostsInfo, ...] = ()

    def connect_commands(self, host: str = "") -> list[str]:
        """The commands with which a Linux host connects, one for each path. Those of a private
        host need its NQN.
        """
        private = [each for each in self.hosts if each.private and each.nqn == host]
        hosts = private or [each for each in self.hosts if not each.private]
        nqn = private[0].subsystem_nqn if private else self.nqn
        key = any(each.has_key for each in hosts)
        own = any(each.has_controller_key for each in hosts)
        return [
            connect_command(path.address, nqn, key=key, controller_key=own) for path in self.paths
        ]


@dataclass(frozen=True, slots=True)
class GatewayInfo:
    name: str
    address: str
    state: str  # starting, up, stopping, down, unknown
    export_count: int
    active_count: int
    version: str


@dataclass(frozen=True, slots=True)
class GatewayList:
    gateways: tuple[GatewayInfo, ...] = ()
    exports: tuple[ExportInfo, ...] = ()


def export_info(message: pb.Export) -> ExportInfo:
    return record_from(
        ExportInfo,
        message,
        hosts=tuple(
            record_from(
                ExportHostInfo,
                host,
                uuid=host.uuid or message.uuid,  # a leader of 0.6.0 sends neither
                subsystem_nqn=host.subsystem_nqn or message.nqn,
            )
            for host in message.hosts
        ),
        paths=tuple(map(_path_info, message.paths)),
        rival_hosts=tuple(RivalHostsInfo(h.nqn, tuple(h.addresses)) for h in message.rival_hosts),
    )


def _path_info(path: pb.ExportPath) -> ExportPathInfo:
    state, hosts = _PATH_STATES.get(path.state, "unknown"), tuple(path.connected_hosts)
    misdirected = tuple(path.misdirected_hosts)
    return ExportPathInfo(path.gateway, path.address, state, hosts, path.failure, misdirected)


def gateway_info(message: pb.Gateway) -> GatewayInfo:
    return record_from(GatewayInfo, message)
