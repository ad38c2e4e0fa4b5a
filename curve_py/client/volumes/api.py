"""The calls that create, manage and open volumes."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from curve_py.base.types import CHUNK_BYTES
from curve_py.client.core.calls import run
from curve_py.client.core.connection import VolumeOpener
from curve_py.client.core.requests import get_volume
from curve_py.client.volumes import operations
from curve_py.client.volumes.conditions import VolumeCondition, get_conditions
from curve_py.records.volumes import AttachMode, VolumeInfo, VolumeUsage

if TYPE_CHECKING:
    from curve_py.client.volumes.checks import CopysetCheck
    from curve_py.client.volumes.headroom import VolumeHeadroom
    from curve_py.client.volumes.tracing import VolumeTrace
    from curve_py.records.transfers import OnProgress


class Volumes(VolumeOpener):
    """The volumes of a cluster. Every method blocks and raises CurveError."""

    def create(
        self,
        name: str,
        size: int | str,
        *,
        stripe_unit_bytes: int = CHUNK_BYTES,
        stripe_count: int = 1,
        pool: str = "",
        labels: Mapping[str, str] | None = None,
        sector_size: int | str | None = None,
        encrypted: bool = False,
    ) -> VolumeInfo:
        """Creates a thin volume. `size` is a number of bytes or a text such as "10GiB". An empty
        `pool` means the pool `default`. `sector_size` is 512, or by default 4096. `encrypted` is
        the option `--encrypted`.
        """
        operation = operations.create_volume(
            name, size, stripe_unit_bytes, stripe_count, pool, labels, sector_size, encrypted
        )
        return run(self._client, operation)

    def clone(
        self,
        source: str,
        name: str,
        *,
        size: int | str | None = None,
        pool: str = "",
        labels: Mapping[str, str] | None = None,
    ) -> VolumeInfo:
        """Creates a volume with the content of `source`: a snapshot "VOLUME@NAME", or a volume as
        it is now. Nothing is copied, and the clone is writable at once. `size` may make it larger.
        In another `pool` than the source's, the clone is a copy that loads in the background.
        """
        from curve_py.client.clones import operations as clone_operations

        return run(self._client, clone_operations.clone(source, name, size, pool, labels))

    def import_image(
        self,
        name: str,
        source: Path | str,
        *,
        image_format: str = "",
        sha256: str = "",
        size: int | str | None = None,
        pool: str = "",
        rate: int | str = 0,
        progress: OnProgress | None = None,
        sector_size: int | str | None = None,
        explain: Callable[[str], None] | None = None,
    ) -> VolumeInfo:
        """Creates a volume from a disk image: a path, or an HTTP or S3 URL. The volume can be used
        at once, while the task `load_id` loads it. A local file, a compressed image and one that
        must have the digest `sha256` are loaded before the call returns; `progress` follows that.
        Without `sector_size`, the image decides it, and `explain` receives a sentence on how.
        """
        from curve_py.client.clones import images
        from curve_py.client.transfers import operations as transfer_operations

        options = transfer_operations.load_options(name, size, pool, rate, sector_size)
        cluster = self._connection.metaservers, self._connection.credential
        operation = images.import_image(
            str(source), image_format, sha256, options, cluster, progress, explain
        )
        return run(self._client, operation)

    def flatten(
        self,
        name: str,
        *,
        wait: bool = True,
        seconds: float | None = None,
        explain: Callable[[str], None] | None = None,
    ) -> VolumeInfo:
        """Copies into a clone, even in use, what it shares with its source. `wait` awaits that and
        the task `load_id`, for at most `seconds` (CurveTimeoutError), and tells `explain` of
        delays. That task's error, a lack of space, a lost sector or the cancellation of the task
        `flatten_id` raises.
        """
        from curve_py.client.clones import operations as clone_operations

        return run(self._client, clone_operations.flatten(name, wait, seconds, explain))

    def move(
        self,
        name: str,
        pool: str,
        *,
        wait: bool = True,
        progress: OnProgress | None = None,
        accept_risk: bool = False,
    ) -> VolumeInfo:
        """Moves a volume with its snapshots to another pool, even in use. It does nothing if the
        volume is there. `wait` awaits the task `move_id`, as `Transfers.wait` does. A pool that
        protects the volume less needs `accept_risk`.
        """
        from curve_py.client.pool_moves import operations as move_operations

        moving = move_operations.move(name, pool, wait, progress, accept_risk=accept_risk)
        return run(self._client, moving)

    def get(self, name: str) -> VolumeInfo:
        """Returns the volume's size, layout and attachments."""
        return run(self._client, get_volume(name))

    def list(self, node_id: str = "") -> Iterator[VolumeInfo]:
        """Yields the volumes in the order of their creation. With `node_id`, it yields only the
        volumes that this node has attached.
        """
        pages = operations.VolumePages(node_id)
        while pages.has_more:
            yield from run(self._client, pages.next_page())

    def conditions(self, volume_ids: Sequence[int]) -> Sequence[VolumeCondition]:
        """Returns the health and the used space of those of these volumes that exist."""
        return run(self._client, get_conditions(volume_ids))

    def usage(self, name: str) -> VolumeUsage:
        """Asks the chunkservers how much space the volume takes."""
        return run(self._client, operations.get_usage(name))

    def check(
        self, name: str, progress: Callable[[int, int], None] = lambda done, total: None
    ) -> tuple[CopysetCheck, ...]:
        """Reads and compares all replicas of the volume, which may be in use meanwhile. The call
        has no time limit. It calls `progress` with the number of finished copysets and their total.
        """
        from curve_py.client.volumes import checks

        return run(self._client, checks.check(name, progress))

    def check_attachable(self, name: str) -> None:
        """Raises UnavailableError at once if too many chunkservers are down for `open`."""
        from curve_py.client.volumes import checks

        run(self._client, checks.check_attachable(name))

    def trace(self, name: str, seconds: float) -> VolumeTrace:
        """Measures for `seconds` where the writes of all clients spend their time."""
        from curve_py.client.volumes import tracing

        return run(self._client, tracing.trace(name, seconds))

    def open_headroom(self, name: str, seconds: int = 3600) -> VolumeHeadroom:
        """Lets the volume write into the headroom of its full pool. 0 seconds close it."""
        from curve_py.client.volumes import headroom

        return run(self._client, headroom.open_headroom(name, seconds))

    def resize(self, name: str, size: int | str) -> VolumeInfo:
        """Grows the volume to `size`, or by a size such as "+2GiB". It cannot shrink. Open volumes
        follow the new size by themselves.
        """
        return run(self._client, operations.resize_volume(name, size))

    def set_qos(
        self,
        name: str,
        *,
        iops: int | None = None,
        read_iops: int | None = None,
        write_iops: int | None = None,
        bandwidth: int | str | None = None,
        read_bandwidth: int | str | None = None,
        write_bandwidth: int | str | None = None,
        burst_seconds: int | None = None,
    ) -> VolumeInfo:
        """Changes the volume's I/O limits, also while it is in use. None keeps a limit, and 0
        removes it. A bandwidth is bytes per second, or a size like "100MiB". The volume's
        attachments each get an equal part.
        """
        operation = operations.set_volume_qos(
            name,
            iops=iops,
            read_iops=read_iops,
            write_iops=write_iops,
            bandwidth=bandwidth,
            read_bandwidth=read_bandwidth,
            write_bandwidth=write_bandwidth,
            burst_seconds=burst_seconds,
        )
        return run(self._client, operation)

    def set_sector_size(self, name: str, sector_size: int | str) -> VolumeInfo:
        """Gives the volume's devices sectors of 512 or 4096 bytes. It must not be in use."""
        return run(self._client, operations.set_sector_size(name, sector_size))

    def label(
        self, name: str, labels: Mapping[str, str], *, remove: Sequence[str] = ()
    ) -> VolumeInfo:
        """Sets these labels, and removes those with the keys in `remove`. The others stay."""
        return run(self._client, operations.label_volume(name, labels, remove))

    def publish(
        self,
        name: str,
        node_id: str,
        mode: AttachMode | str = AttachMode.EXCLUSIVE,
        *,
        migrate: bool = False,
        steal: bool = False,
    ) -> VolumeInfo:
        """Permits a node to attach the volume with its own key. `migrate` admits it beside the
        present node until either detaches. `steal` unpublishes and fences the present node.
        """
        from curve_py.client.volumes import publishing

        return run(self._client, publishing.publish(name, node_id, mode, migrate, steal))

    def unpublish(self, name: str, node_id: str = "", *, force: bool = False) -> Sequence[str]:
        """Takes the volume from one node or all, and returns them. One in use needs `force`."""
        from curve_py.client.volumes import publishing

        return run(self._client, publishing.unpublish(name, node_id, force))

    def rename(self, name: str, new_name: str) -> VolumeInfo:
        """Renames the volume and its snapshots. Its id, UUID and data stay."""
        return run(self._client, operations.rename_volume(name, new_name))

    def acknowledge_loss(self, name: str, lost_at_ms: int) -> VolumeInfo:
        """Ends the report that a volume or a snapshot has lost data. Give the `lost_at_ms` that you
        have seen; the call raises ConflictError if another loss has followed.
        """
        return run(self._client, operations.acknowledge_loss(name, lost_at_ms))

    def delete(self, name: str, *, force: bool = False, skip_trash: bool = False) -> int | None:
        """Deletes the volume. An attached volume is deleted only with `force`, which fences its
        attachments. Its snapshots and clones stay. If it goes to its pool's trash, the call returns
        the time at which it expires there, in milliseconds since 1970.
        """
        return run(self._client, operations.delete_volume(name, force, skip_trash))
