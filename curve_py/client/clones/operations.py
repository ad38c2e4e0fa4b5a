"""The operations that clone a snapshot or a volume, and flatten a clone."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.client.core.calls import Operation, Pause, Rpc
from curve_py.client.transfers import operations as transfer_operations
from curve_py.errors import CorruptError, CurveTimeoutError, ErrorKind, InvalidError, NoSpaceError
from curve_py.parsing.sizes import parse_sector_size, parse_volume_size, refuse_increment
from curve_py.proto import meta_pb2
from curve_py.proto import snapshot_pb2 as pb
from curve_py.records.volumes import VolumeInfo, volume_info
from curve_py.rules.health.space import is_used_up, refuses

_CHECK_SECONDS = 5.0
_SPACE_WAIT_SECONDS = 30.0  # as long as a write waits for freed blocks (R8)


def clone(
    source: str,
    name: str,
    size: int | str | None,
    pool: str,
    labels: Mapping[str, str] | None = None,
) -> Operation[VolumeInfo]:
    refuse_increment(size)
    size_bytes = 0 if size is None else parse_sector_size(size)
    if size is not None and not size_bytes:  # on the wire, 0 selects the default
        raise InvalidError("A clone cannot be smaller than its source.", "Leave the size out.")
    request = pb.CloneVolumeRequest(
        source_name=source,
        name=name,
        size_bytes=size_bytes,
        exact_size_bytes=parse_volume_size(size or 0),
        pool_name=pool,
        labels=labels,
    )
    return volume_info((yield Rpc("CloneVolume", request, FENCE_SECONDS)))


class _Obstacles:
    """Says what a flattening waits for, and ends the wait if only the user can help (R24)."""

    def __init__(self, explain: Callable[[str], None] | None) -> None:
        self._explain = explain
        self._said: set[str] = set()
        self._has_waited = False
        self._full_since: float | None = None

    def check(self, clone: VolumeInfo) -> Operation[None]:
        status = yield Rpc("GetClusterStatus", meta_pb2.GetClusterStatusRequest())
        for each in status.unreadable:
            if each.heir_id != clone.volume_id:
                continue
            if each.lost:
                raise CorruptError(
                    f"Volume '{clone.name}' cannot be flattened, because no replica has some "
                    f"sectors of '{each.name}'.",
                    "Heal them as `curve health` says. The cluster then goes on with the "
                    "flattening.",
                )
            self._say(f"Waiting for a replica that has some sectors of '{each.name}'.")
        if clone.flatten_id:  # the cluster ends a task that lacks space
            task = yield from transfer_operations.get(clone.flatten_id)
            if task.error_kind == ErrorKind.NO_SPACE and not self._has_waited:
                self._has_waited = True
                self._say(f"Task {task.task_id} waits. {task.error}")
        elif clone.flattening:
            yield from self._check_space(clone, status)

    def _check_space(self, clone: VolumeInfo, status: meta_pb2.ClusterStatus) -> Operation[None]:
        """Until the upgrade to 0.7.0 is complete, a flattening has no task. A leader of 0.7.0 then
        refuses the repeated request if it has held the flattening back for long.
        """
        yield Rpc("FlattenVolume", pb.FlattenVolumeRequest(volume_id=clone.volume_id))
        if not (yield from _lacks_space(clone, status)):
            self._full_since = None
        elif self._full_since is None:
            self._full_since = clock.monotonic()
            self._say(f"Pool '{clone.pool}' is full. Waiting {_SPACE_WAIT_SECONDS:g} s for space.")
        elif clock.monotonic() - self._full_since >= _SPACE_WAIT_SECONDS:
            raise NoSpaceError(
                f"Volume '{clone.name}' cannot be flattened, because pool '{clone.pool}' is full.",
                "Delete volumes or snapshots, or add a chunkserver. The cluster then goes on with "
                "the flattening.",
            )

    def _say(self, sentence: str) -> None:
        if self._explain and sentence not in self._said:
            self._said.add(sentence)
            self._explain(sentence)


def _lacks_space(clone: VolumeInfo, status: meta_pb2.ClusterStatus) -> Operation[bool]:
    if not (full := {each.store_id for each in status.chunkservers if is_used_up(each)}):
        return False
    listed = yield Rpc("ListCopysets", meta_pb2.ListCopysetsRequest(volume_id=clone.volume_id))
    return any(refuses(each, full) for each in listed.copysets)


def flatten(
    name: str, wait: bool, seconds: float | None, explain: Callable[[str], None] | None
) -> Operation[VolumeInfo]:
    """A volume also depends on a source until its load, or that of its ancestor, is done."""
    volume = volume_info((yield Rpc("FlattenVolume", pb.FlattenVolumeRequest(name=name))))
    began, task_id = clock.monotonic(), volume.flatten_id

    def check_time(_: object = None) -> None:
        if seconds is not None and clock.monotonic() - began >= seconds:
            raise CurveTimeoutError(
                f"Volume '{name}' is not flattened after {seconds:g} s.",
                command_text("The cluster goes on with it. See: curve volume show {}", name),
            )

    checked_at, obstacles = began, _Obstacles(explain)
    while wait and (volume.flattening or volume.load_id):
        check_time()
        if clock.monotonic() - checked_at >= _CHECK_SECONDS:
            yield from obstacles.check(volume)
            checked_at = clock.monotonic()
        if volume.load_id:
            patience_seconds = transfer_operations.PATIENCE_SECONDS
            yield from transfer_operations.wait(volume.load_id, check_time, patience_seconds)
        yield Pause(clock.poll_pause(began))
        request = meta_pb2.GetVolumeRequest(volume_id=volume.volume_id)
        volume = volume_info((yield Rpc("GetVolume", request)))
        task_id = volume.flatten_id or task_id
    if wait and task_id:  # it raises if the task was cancelled
        yield from transfer_operations.wait(task_id, None, transfer_operations.PATIENCE_SECONDS)
    return volume
