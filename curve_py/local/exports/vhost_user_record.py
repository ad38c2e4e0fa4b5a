"""The durable record of a vhost-user export, from which each of its processes starts.

Such an export outlives its processes, and so does its attachment. Each process replaces that
attachment, and could die before it has written the new id down. The record therefore names the
attachment by its holder, which is unique and stays the same. May block.
"""

from __future__ import annotations

import contextlib
import json
import secrets
import shlex
import socket
from dataclasses import asdict, dataclass, fields
from pathlib import Path

from curve_py.base.command_text import command_text
from curve_py.base.files import write_durably
from curve_py.base.types import VHOST_USER_EXPORT_HOLDER
from curve_py.client import Cluster
from curve_py.client.discovery.client_settings import read_client_settings
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import ConfigError, FencedError, NotFoundError
from curve_py.local.exports.exports import VHOST_USER_PREFIX, Export, Exports
from curve_py.parsing.user_files import read_json
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import DEFAULT_TIMEOUT_SECONDS, MetaClient


@dataclass(frozen=True, slots=True)
class VhostUserRecord:
    volume: str
    socket: str  # an absolute path
    mode: str
    owner: str = ""  # of the socket, as USER[:GROUP]
    metrics: str = ""
    volume_id: int = 0
    holder: str = ""
    secret_file: str = ""
    has_own_key: bool = False  # in a directory of `curve up`, whose secret applies otherwise

    @property
    def address(self) -> str:
        return VHOST_USER_PREFIX + self.socket

    @property
    def options(self) -> str:
        return shlex.join([f"--socket-owner={self.owner}"] if self.owner else [])

    @property
    def unexport_command(self) -> str:
        return command_text("curve volume unexport {} --address {}", self.volume, self.socket)

    def as_stopped(self) -> Export:
        return Export(self.volume, self.address, 0, self.mode, "", options=self.options)

    def connect(self, directory: ClusterDirectory) -> Cluster:
        """The metaservers may have been replaced since the export was created. A host of the same
        cluster knows the present ones.
        """
        description, secret = directory.load(), Path(self.secret_file)
        if not description.elsewhere:
            own = secret if self.has_own_key else directory.secret_file
            return Cluster.connect(directory.path, secret=own)
        addresses = [each.grpc_address for each in description.metaservers]
        with contextlib.suppress(ConfigError):
            host = read_client_settings(Layout())
            if host and (host.secret_file == secret or set(host.metaservers) & set(addresses)):
                addresses = host.metaservers
        return Cluster.connect(metaservers=addresses, secret=secret)

    def find_attachment(
        self, client: MetaClient, seconds: float = DEFAULT_TIMEOUT_SECONDS
    ) -> tuple[pb.Volume, pb.Attachment] | None:
        """None if it has ended. Raises CurveError if the metaservers cannot tell."""
        request = pb.GetVolumeRequest(volume_id=self.volume_id)
        try:
            volume: pb.Volume = client.call("GetVolume", request, seconds)
        except NotFoundError:
            return None
        return next(((volume, a) for a in volume.attachments if a.holder == self.holder), None)

    def loss(self) -> FencedError:
        return FencedError(
            f"The export at {self.socket} has lost volume '{self.volume}', which may have changed "
            "since.",
            f"Stop its guest, and run `{self.unexport_command}`. You can then export it again.",
        )

    def save(self, file: Path) -> None:
        write_durably(file, json.dumps(asdict(self)) + "\n")

    @classmethod
    def load(cls, file: Path) -> VhostUserRecord:
        """Raises ConfigError, OSError."""
        try:
            stored = {"has_own_key": False} | read_json(file)
            return cls(**{each.name: stored[each.name] for each in fields(cls)})
        except (ValueError, KeyError, TypeError) as error:
            raise ConfigError(
                f"{file} is damaged: {error!r}.",
                "Delete it, and export its volume again with --steal.",
            ) from None


def record_file(directory: ClusterDirectory, address: str) -> Path:
    exports = Exports(directory)
    return exports.vhost_user_file(exports.name_of(address))


def directory_of(file: Path) -> ClusterDirectory:
    """The inverse of `record_file`."""
    return ClusterDirectory(file.parents[2])


def new_holder(path: str) -> str:
    return f"{VHOST_USER_EXPORT_HOLDER} {secrets.token_hex(6)} {socket.gethostname()}:{path}"[:128]
