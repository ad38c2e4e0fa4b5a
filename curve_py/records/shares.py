"""Shares, their servers and clients, and the command that mounts a share."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from curve_py.base.command_text import command_text
from curve_py.proto import share_pb2 as pb
from curve_py.records.by_name import record_from


@dataclass(frozen=True, slots=True)
class ShareUsage:
    """The share's file system, as its server last reported it."""

    total_bytes: int
    used_bytes: int
    available_bytes: int
    total_inodes: int
    used_inodes: int
    enforces_sizes: bool  # whether the server's kernel can limit the size of a directory


@dataclass(frozen=True, slots=True)
class ShareClientInfo:
    """The permission of a Kubernetes node to mount the share or one of its directories."""

    node_id: str
    directory_id: int  # 0: the whole share
    read_only: bool
    single_node: bool
    address: str  # "": the node has not mounted it yet


@dataclass(frozen=True, slots=True)
class ShareDirectoryInfo:
    """A subdirectory that is handed out as a claim of its own."""

    directory_id: int
    name: str
    size_bytes: int
    used_bytes: int | None  # None: the server does not report it
    enforce_size: bool
    keep: bool  # its files stay when the claim is deleted
    state: str  # pending, ready, deleting
    labels: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class ShareInfo:
    volume_id: int
    name: str
    uuid: str
    pool: str
    size_bytes: int
    labels: Mapping[str, str]
    created_at_ms: int
    state: str  # unassigned, assigned, starting, serving
    problem: str  # why it is not being served; "": it is
    warning: str  # a fault that does not stop it
    settled: bool  # it is being served with its present size, networks and directories
    server: str  # node id; "": it has none
    server_address: str
    floating_address: str
    port: int
    allowed_networks: tuple[str, ...]
    takeovers: int
    usage: ShareUsage | None  # None: it is not being served
    mounted_from: tuple[str, ...]  # addresses of the machines that hold an NFS lease
    client_count: int  # publications, and other machines that have it mounted
    directory_count: int
    clients: tuple[ShareClientInfo, ...]  # a list of shares leaves these two empty
    directories: tuple[ShareDirectoryInfo, ...]
    stranded_mounts: tuple[str, ...] = ()  # machines whose mounts did not follow its move

    @property
    def address(self) -> str:
        """The IP address that a machine without an agent mounts. Empty while there is none."""
        return self.floating_address or self.server_address

    @property
    def csi_id(self) -> str:
        """The `volumeHandle` of a PersistentVolume for the whole share."""
        return f"curve-share-{self.volume_id}-{self.uuid}"

    @property
    def mount_command(self) -> str:
        """The command that mounts the share at /mnt/NAME. Empty while it has no address."""
        if not self.address:
            return ""
        host, protocol = self.address, "tcp"
        if ":" in host:
            host, protocol = f"[{host}]", "tcp6"
        options = f"vers=4.1,proto={protocol},port={self.port},hard,X-mount.mkdir"
        source = f"{host}:/{self.name}"
        return command_text("mount -t nfs -o {} {} /mnt/{}", options, source, self.name)


@dataclass(frozen=True, slots=True)
class ShareServerInfo:
    node_id: str
    address: str
    state: str  # up, leaving, down
    share_count: int
    heartbeat_age_ms: int
    version: str


@dataclass(frozen=True, slots=True)
class ShareList:
    shares: tuple[ShareInfo, ...] = ()  # in the order of their creation
    servers: tuple[ShareServerInfo, ...] = ()  # those heard in the last ten minutes

    @property
    def servers_up(self) -> tuple[ShareServerInfo, ...]:
        """The servers that can take a share."""
        return tuple(server for server in self.servers if server.state == "up")


def share_info(message: pb.Share) -> ShareInfo:
    report = message.report
    used = {usage.directory_id: usage.used_bytes for usage in report.directories}
    return record_from(
        ShareInfo,
        message,
        pool=message.pool_name,
        state=pb.ShareState.Name(message.state).removeprefix("SHARE_STATE_").lower(),
        warning=report.warning,
        settled=_is_settled(message),
        usage=record_from(ShareUsage, report) if report.total_bytes else None,
        mounted_from=tuple(report.mounted_from),
        clients=tuple(record_from(ShareClientInfo, each) for each in message.clients),
        directories=tuple(_directory_info(each, used.get(each.id)) for each in message.directories),
    )


def share_server_info(message: pb.ShareServer) -> ShareServerInfo:
    alive = "leaving" if message.leaving else "up"
    return record_from(ShareServerInfo, message, state=alive if message.up else "down")


def _is_settled(message: pb.Share) -> bool:
    report = message.report
    return (
        message.state == pb.SHARE_STATE_SERVING
        and not message.problem
        and report.applied_version >= message.version
        and report.filled_bytes >= message.size_bytes
    )


def _directory_info(message: pb.ShareDirectory, used_bytes: int | None) -> ShareDirectoryInfo:
    present = "ready" if message.ready else "pending"
    return record_from(
        ShareDirectoryInfo,
        message,
        directory_id=message.id,
        used_bytes=used_bytes,
        state="deleting" if message.deleting else present,
    )
