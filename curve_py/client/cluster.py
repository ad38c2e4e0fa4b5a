"""A cluster, and its volumes, for programs that block.

Owns: the connection to the metaservers and the native node with the open volumes (one thread,
started with the first). Any thread.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Self

from curve_py.client import inspections, tracing
from curve_py.client.attachment import (
    MapWatcher,
    attach,
    attach_request,
    detach,
)
from curve_py.client.directory import ClusterDirectory
from curve_py.client.inspections import CopysetCheck, ScrubReport
from curve_py.client.native import VolumeNode, start_node
from curve_py.client.origin import check_not_displaced
from curve_py.client.records import (
    AttachMode,
    ChunkserverInfo,
    ClusterStatus,
    CopysetInfo,
    LostMajority,
    PoolInfo,
    TaskList,
    VolumeInfo,
    VolumeUsage,
    attach_mode,
    chunkserver_info,
    cluster_status,
    copyset_info,
    lost_majority,
    pool_info,
    store_id_bytes,
    task_list,
    volume_info,
    volume_usage,
)
from curve_py.client.tracing import VolumeTrace
from curve_py.client.volume import Volume
from curve_py.errors import InvalidError
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import MetaClient, check_not_forked
from curve_py.service.secret import load_secret
from curve_py.sizes import parse_size
from curve_py.types import CHUNK_BYTES
from curve_py.volume_map import split_address


def resolve(
    dir: Path | str | None,  # noqa: A002
    metaservers: Sequence[str] | None,
    secret: bytes | Path | str | None,
) -> tuple[list[str], bytes]:
    """Addresses and secret of a cluster. Raises CurveError."""
    if metaservers is not None:
        if secret is None:
            raise InvalidError(
                "The secret is needed together with the metaservers.",
                "Pass the bytes or the path of the secret file.",
            )
        key = secret if isinstance(secret, bytes) else load_secret(Path(secret))
        if isinstance(metaservers, str):
            metaservers = metaservers.replace(" ", "").split(",")
        for address in metaservers:
            split_address(address)
        return list(metaservers), key
    directory = ClusterDirectory(dir)
    check_not_displaced(directory)
    addresses = [metaserver.grpc_address for metaserver in directory.load().metaservers]
    if secret is None:
        return addresses, load_secret(directory.secret_file)
    return addresses, secret if isinstance(secret, bytes) else load_secret(Path(secret))


class Cluster:
    """Made by `connect`; a context manager. Closing it closes its open volumes."""

    def __init__(self, metaservers: Sequence[str], secret: bytes) -> None:
        self.metaservers = tuple(metaservers)
        self._secret = secret
        self._client = MetaClient(metaservers, secret)
        self._node: VolumeNode | None = None
        self._open: list[Volume] = []
        self._lock = threading.RLock()  # a signal handler may close it
        self._pid = os.getpid()

    @classmethod
    def connect(
        cls,
        dir: Path | str | None = None,  # noqa: A002
        *,
        metaservers: Sequence[str] | None = None,
        secret: bytes | Path | str | None = None,
    ) -> Cluster:
        """The cluster of a directory that `curve up` made (the default one if none is given), or
        the one with these metaservers (HOST:PORT, also one text with commas between) and this
        secret (32 bytes, or its file).

        Does not talk to anybody yet. Raises CurveError.
        """
        return cls(*resolve(dir, metaservers, secret))

    def volumes(self) -> Volumes:
        return Volumes(self)

    def status(self) -> ClusterStatus:
        """Blocks. Raises CurveError."""
        return cluster_status(self._client.call("GetClusterStatus", pb.GetClusterStatusRequest()))

    def pools(self) -> list[PoolInfo]:
        """Blocks. Raises CurveError."""
        answer = self._client.call("ListPools", pb.ListPoolsRequest())
        return [pool_info(message) for message in answer.pools]

    def create_pool(
        self,
        name: str = "default",
        *,
        replica_count: int = 3,
        copyset_count: int = 64,
        failure_domain: str = "",
    ) -> PoolInfo:
        """On the chunkservers that are up. `failure_domain`, which no two replicas of a copyset
        share: zone, server, chunkserver; "" is the widest that is possible. Blocks. Raises
        CurveError.
        """
        _check_given(
            {
                "The number of replicas": replica_count,
                "The number of copysets": copyset_count,
            }
        )
        request = pb.CreatePoolRequest(
            name=name,
            copyset_count=copyset_count,
            replica_count=replica_count,
            failure_domain=failure_domain,
        )
        return pool_info(self._client.call("CreatePool", request))

    def chunkservers(self) -> list[ChunkserverInfo]:
        answer = self._client.call("ListChunkservers", pb.ListChunkserversRequest())
        return [chunkserver_info(message) for message in answer.chunkservers]

    def drain_chunkserver(self, store_id: str) -> ChunkserverInfo:
        """Begins to empty it; `tasks` says how far that is. Blocks. Raises CurveError."""
        request = pb.DrainChunkserverRequest(store_id=store_id_bytes(store_id))
        return chunkserver_info(self._client.call("DrainChunkserver", request))

    def undrain_chunkserver(self, store_id: str) -> ChunkserverInfo:
        """Takes it back into service. Blocks. Raises CurveError."""
        request = pb.DrainChunkserverRequest(store_id=store_id_bytes(store_id), undrain=True)
        return chunkserver_info(self._client.call("DrainChunkserver", request))

    def remove_chunkserver(self, store_id: str, *, lost: bool = False) -> ChunkserverInfo:
        """Takes an empty one out of the cluster for good, or one whose data is `lost`. Blocks.
        Raises CurveError.
        """
        request = pb.RemoveChunkserverRequest(store_id=store_id_bytes(store_id), lost=lost)
        return chunkserver_info(self._client.call("RemoveChunkserver", request))

    def tasks(self) -> TaskList:
        """Replicas on their way, and what the scheduler decided. Blocks. Raises CurveError."""
        return task_list(self._client.call("ListTasks", pb.ListTasksRequest()))

    def scrub(
        self,
        store_ids: Sequence[str] = (),
        *,
        start: bool = False,
        bytes_per_second: int = 0,
    ) -> ScrubReport:
        """How scrub goes on these stores, or on all; with `start` a pass begins there, at that rate
        (0: as before). Blocks. Raises CurveError.
        """
        return inspections.scrub(self._client, store_ids, start, bytes_per_second)

    def copysets(self, copyset_id: int = 0) -> list[CopysetInfo]:
        """All copysets, or one. Blocks. Raises CurveError."""
        request = pb.ListCopysetsRequest(copyset_id=copyset_id)
        answer = self._client.call("ListCopysets", request)
        return [copyset_info(message) for message in answer.copysets]

    def recover_copysets(
        self, copyset_ids: Sequence[int] = (), *, accept_loss: bool = False
    ) -> list[LostMajority]:
        """Those, of these or of all, whose majority is gone for good, and that nobody leads yet.
        With `accept_loss` they begin to go on with what is left. Blocks. Raises CurveError.
        """
        request = pb.RecoverCopysetsRequest(copyset_ids=copyset_ids, accept_loss=accept_loss)
        answer = self._client.call("RecoverCopysets", request)
        return [lost_majority(message) for message in answer.copysets]

    @property
    def client(self) -> MetaClient:
        """Calls of curve.v1.MetaService, for what has no method here."""
        return self._client

    @property
    def secret(self) -> bytes:
        return self._secret

    def node(self) -> VolumeNode:
        """The native node, started when first asked for."""
        check_not_forked(self._pid)
        with self._lock:
            if self._node is None:
                self._node = start_node(self._secret)
            return self._node

    def remember(self, volume: Volume) -> None:
        """`close` closes it too."""
        with self._lock:
            self._open = [v for v in self._open if not v.closed] + [volume]

    def close(self) -> None:
        """Closes the volumes that are open. Idempotent; after an interruption, another call ends
        it.
        """
        if self._pid != os.getpid():
            return  # it is the parent's
        with self._lock:
            volumes = self._open
        for volume in volumes:
            volume.close()
        with self._lock:
            node, self._node = self._node, None
        if node is not None:
            node.close()
        self._client.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()


def _check_given(numbers: Mapping[str, int]) -> None:
    """Raises InvalidError for what is not above 0: on the wire 0 means that nothing was said."""
    for what, number in numbers.items():
        if number < 1:
            raise InvalidError(f"{what} is 1 or more, not {number}.")


def create_request(
    name: str, size: int | str, stripe_unit_bytes: int, stripe_count: int, pool: str
) -> pb.CreateVolumeRequest:
    """Raises InvalidError."""
    _check_given({"The stripe count": stripe_count, "The stripe unit": stripe_unit_bytes})
    return pb.CreateVolumeRequest(
        name=name,
        pool_name=pool,
        size_bytes=parse_size(size),
        stripe_unit_bytes=stripe_unit_bytes,
        stripe_count=stripe_count,
    )


class Volumes:
    """The volumes of a cluster. Every method blocks and raises CurveError."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._client = cluster.client

    def create(
        self,
        name: str,
        size: int | str,
        *,
        stripe_unit_bytes: int = CHUNK_BYTES,
        stripe_count: int = 1,
        pool: str = "",
    ) -> VolumeInfo:
        """A thin volume; `size` in bytes, or like "10GiB"; `pool` by default `default`."""
        request = create_request(name, size, stripe_unit_bytes, stripe_count, pool)
        return volume_info(self._client.call("CreateVolume", request))

    def get(self, name: str) -> VolumeInfo:
        return volume_info(self._client.call("GetVolume", pb.GetVolumeRequest(name=name)))

    def list(self) -> Iterator[VolumeInfo]:
        """In order of creation."""
        after = 0
        while True:
            page = self._client.call("ListVolumes", pb.ListVolumesRequest(after_volume_id=after))
            yield from (volume_info(message) for message in page.volumes)
            after = page.next_after_volume_id
            if not after:
                return

    def usage(self, name: str) -> VolumeUsage:
        """Space that it takes; asks its chunkservers."""
        return volume_usage(
            self._client.call("GetVolumeUsage", pb.GetVolumeUsageRequest(name=name))
        )

    def check(
        self, name: str, progress: Callable[[int, int], None] = lambda done, total: None
    ) -> tuple[CopysetCheck, ...]:
        """Reads every replica of every chunk and compares them, also while the volume is in use.
        Blocks for as long as that takes; `progress` hears how many copysets are done, of how many.
        """
        return tuple(inspections.check(self._client, name, progress))

    def check_attachable(self, name: str) -> None:
        """Raises UnavailableError, at once, where `open` would wait in vain: too many chunkservers
        are down.
        """
        inspections.check_attachable(self._client, name)

    def trace(self, name: str, seconds: float) -> VolumeTrace:
        """Where the writes of the next `seconds` spend their time, whoever writes them."""
        return tracing.trace(self._client, name, seconds)

    def resize(self, name: str, size: int | str) -> VolumeInfo:
        """Larger only; open volumes see it at once."""
        request = pb.ResizeVolumeRequest(name=name, size_bytes=parse_size(size))
        return volume_info(self._client.call("ResizeVolume", request))

    def delete(self, name: str, *, force: bool = False) -> None:
        """With `force` also while it is attached: the attachments are fenced for ever."""
        self._client.call("DeleteVolume", pb.DeleteVolumeRequest(name=name, force=force))

    def open(
        self,
        name: str,
        mode: AttachMode = AttachMode.EXCLUSIVE,
        *,
        refuse_when_attached: bool = False,
        holder: str | None = None,
    ) -> Volume:
        """Attaches the volume (R12).

        Attachments that do not go together with this one are fenced, or, with
        `refuse_when_attached`, are the reason for a ConflictError.
        """
        cluster, client = self._cluster, self._client
        mode = attach_mode(mode)
        node = cluster.node()  # nobody is fenced for a volume that cannot be used here
        request = attach_request(name, mode, holder, refuse_when_attached)
        attachment = attach(client, request)
        opened: list[Volume] = []

        def resize(size_bytes: int) -> None:
            request = pb.ResizeVolumeRequest(volume_id=attachment.volume_id, size_bytes=size_bytes)
            client.call("ResizeVolume", request)
            message = client.call(
                "GetVolumeMap",
                pb.GetVolumeMapRequest(
                    volume_id=attachment.volume_id,
                    attachment_id=attachment.attachment_id,
                    epoch=attachment.epoch,
                ),
            )
            opened[0].take_map(message.encoded)

        try:
            volume = Volume(
                node,
                name,
                mode,
                attachment,
                lambda on_map, on_lost: MapWatcher(
                    cluster.metaservers, cluster.secret, attachment, on_map, on_lost
                ),
                lambda: detach(client, attachment),
                resize,
            )
        except BaseException:
            detach(client, attachment)
            raise
        opened.append(volume)
        cluster.remember(volume)
        return volume
