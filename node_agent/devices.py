"""The devices of this node: made, found again after a restart, grown, taken away.

Owns: what is served, and the order of every step, so that a kill between any two of them leaves
nothing that the next agent does not find: what a device lives by is with the holder, or its record
is written, before it exists, and the record is before anybody hears of it. How a device is made is
kinds.py's. Invariants: one device for a volume; a volume is opened again only with a new epoch, and
only by the attachment that the record names (R12); a call for a volume that another is busy with
waits for that one, not for ever; nobody works on for a device that was taken away; a forced removal
fails the device's I/O before it waits for anything. Thread: the asyncio loop; what waits for the
kernel runs on others.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import time
from collections.abc import AsyncIterator, Callable, Collection, Coroutine, Iterable
from dataclasses import replace
from typing import Any
from weakref import WeakValueDictionary

from curve_py.base import supervisor
from curve_py.base.backoff import Backoff
from curve_py.base.host_errors import explain, host_error_in
from curve_py.base.types import ENCRYPTED_LABEL
from curve_py.client import AsyncCluster, AsyncVolume
from curve_py.client.core.attachment import Attached
from curve_py.client.core.calls import Operation, run_async
from curve_py.errors import (
    BusyError,
    ConflictError,
    CurveError,
    CurveIoError,
    CurveTimeoutError,
    FencedError,
    HostExhaustedError,
    InvalidError,
    NotFoundError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.host.doctor import choose
from curve_py.linux.read_ahead import parse_read_ahead, read_ahead_of, set_read_ahead
from curve_py.proto import agent_pb2 as pb
from curve_py.proto import meta_pb2
from curve_py.records.volumes import VolumeInfo
from curve_py.rules.encryption import encrypted_refusal
from node_agent import partitions
from node_agent.attachments import Attachments
from node_agent.fuse_kind import FuseKind
from node_agent.handover import Holder
from node_agent.identity import Identity
from node_agent.kinds import Keep, Kind, Shape
from node_agent.nbd_kind import NbdKind
from node_agent.records import Record, Records
from node_agent.removal import remove_device
from node_agent.served import Served
from node_agent.ublk_kind import UblkKind
from node_agent.waits import wait_reasons
from node_agent.write_back import write_back

_log = logging.getLogger(__name__)
_GRACE_SECONDS = 5.0  # for requests in flight when an export stops
_GROW_SECONDS = 20.0
_SYNC_SECONDS = 20.0
_BUSY_SECONDS = 10.0  # a call waits for another one
_OPEN_SECONDS = 0.5  # between two looks at devices that are open
_RETRY_SECONDS = 0.1
_RETRY_SECONDS_MAX = 2.0
_LOOK_SECONDS = 2.0
_STRAYS_SECONDS = (0.0, 1.0, 2.0, 5.0)
_FORCED = "The device was detached by force."


class Devices:
    """Of one agent."""

    def __init__(
        self,
        cluster: AsyncCluster,
        identity: Identity,
        records: Records,
        holder: Holder,
        device_type: str = "auto",
        read_ahead_bytes: int | None = None,
    ) -> None:
        self._cluster = cluster
        self._attachments = Attachments(cluster, identity)
        self._records, self._holder = records, holder
        self._device_type = device_type  # where a request names none
        self._read_ahead_bytes = read_ahead_bytes  # likewise
        self._node = node = cluster.node()  # here, since it is of this loop
        self._ublk = UblkKind(node, holder)
        self._kinds: tuple[Kind, ...] = (FuseKind(node, holder), NbdKind(node, holder), self._ublk)
        self._served: dict[int, Served] = {}
        self._locks: WeakValueDictionary[int, asyncio.Lock] = WeakValueDictionary()  # by volume
        self._making: dict[str, Served] = {}  # devices that are being made, by UUID
        self._tasks: set[asyncio.Task[None]] = set()
        self._ending = False

    # --- Asked for ------------------------------------------------------------------------------

    async def attach(self, request: pb.AttachDeviceRequest) -> pb.Device:
        """The device, usable. Raises CurveError."""
        is_given = request.HasField("read_ahead_bytes")
        read_ahead = parse_read_ahead(request.read_ahead_bytes) if is_given else None
        volume = await self.look_up(request.volume_name, request.volume_id)
        if request.volume_uuid not in ("", volume.uuid):
            raise ConflictError(
                f"Volume '{volume.name}' is {volume.uuid} and not {request.volume_uuid}.",
                "It is another volume than the one that was asked for.",
            )
        if volume.is_snapshot:
            request.read_only, request.shared = True, False
        # No metaserver sees a request for a volume that has its device already.
        if ENCRYPTED_LABEL in volume.labels.items() and not request.raw:
            raise encrypted_refusal(volume.name)
        self._records.check(volume.uuid)
        self._attachments.check_publication(volume, request)
        async with self._exclusively(volume.id):
            if self._ending:
                raise UnavailableError("The agent is ending.", "Try again when there is another.")
            known = self._served.get(volume.id)
            if known is not None and known.state == pb.DEVICE_STATE_LOST:
                await self._end(known, force=False)
            elif known is not None:
                self._check_same(known, request)
            if known is None or known.state == pb.DEVICE_STATE_LOST:
                known = await self._make(volume, request)
                read_ahead = read_ahead if is_given else self._read_ahead_bytes
            if read_ahead is not None and known.is_there():
                set_read_ahead(known.device, read_ahead)
            if request.partitions:
                await asyncio.to_thread(partitions.show, known.device)
            return self.message(known)

    async def detach(self, request: pb.DetachDeviceRequest) -> bool:
        """Whether there was a device. Raises ConflictError while it is open, unless forced."""
        may_be_abandoned = (
            request.force
            and self._find(request.volume_name, request.volume_id) is None
            and await asyncio.to_thread(self._ublk.any_waits)
        )
        known = self._find(request.volume_name, request.volume_id)
        meant = known or self._find(request.volume_name, request.volume_id, self._making.values())
        if request.force and meant is not None:
            await self._fail_io(meant)  # the call that has the turn may be waiting for that I/O
        if known is not None:
            volume_id = known.record.volume_id
        elif self._locks or self._records.unread or may_be_abandoned:
            # Its first device may be being made, or its device has no usable record.
            try:
                volume = await self.look_up(request.volume_name, request.volume_id)
            except NotFoundError:
                return False
            self._records.check(volume.uuid)
            volume_id = volume.id
        else:
            return False
        async with self._exclusively(volume_id):
            served = self._served.get(volume_id)
            if served is None:  # or whoever had the turn before took it away
                if known is None and may_be_abandoned:
                    await asyncio.to_thread(self._records.remove, volume.uuid)  # for its link
                    return await asyncio.to_thread(self._ublk.remove_abandoned, volume.uuid)
                return known is not None
            if served.state == pb.DEVICE_STATE_STARTING and not request.force:
                raise UnavailableError(
                    f"{served.device} is not served yet: no metaserver answers.", "Try again."
                )
            await self._end(served, request.force)
        return True

    async def refresh(self, request: pb.RefreshDeviceRequest) -> pb.Device:
        """The device, served, with the size that the volume has now. Raises CurveError."""
        served = self._find(request.volume_name, request.volume_id)
        if served is None:
            raise NotFoundError("The volume has no device on this node.", "Attach it first.")
        async with self._exclusively(served.record.volume_id):
            if self._served.get(served.record.volume_id) is not served:
                raise NotFoundError("The device was detached meanwhile.", "Attach it again.")
            if served.volume is None or served.state == pb.DEVICE_STATE_STARTING:
                raise UnavailableError(f"{served.device} is not served now.", served.lost_reason)
            await served.volume.refresh()
            growth = self._start(self._grow(served))
            await asyncio.wait({growth}, timeout=_GROW_SECONDS)
            if not growth.done():
                raise CurveTimeoutError(
                    f"{served.device} grows only when its requests in flight have ended.",
                    "See `curve health`.",
                )
            growth.result()
        return self.message(served)

    def messages(self, volume_id: int = 0) -> list[pb.Device]:
        """Describes the device of one volume, or all devices in the order of their volume ids."""
        ids = [volume_id] if volume_id else sorted(self._served)
        return [self.message(self._served[each]) for each in ids if each in self._served]

    async def wait_reasons(self) -> dict[int, str]:
        return await asyncio.to_thread(wait_reasons, self._node)

    async def stalled(self, seconds: float) -> list[Served]:
        """The devices with a request that has waited for so long."""
        if not self._served:
            return []
        waiting = await asyncio.to_thread(wait_reasons, self._node, seconds)
        return [each for each in self._serving() if each.record.volume_id in waiting]

    def served(self) -> list[Served]:
        return list(self._served.values())

    def message(self, served: Served) -> pb.Device:
        record = served.record
        # Then another device may have its number now.
        gone = served.state == pb.DEVICE_STATE_LOST and not served.is_there()
        numbers = (0, 0) if gone else served.numbers
        return pb.Device(
            volume_id=record.volume_id,
            volume_name=record.volume_name,
            volume_uuid=record.volume_uuid,
            device_type=served.kind.type,
            device="" if gone else served.device,
            major=numbers[0],
            minor=numbers[1],
            link=str(self._records.link(record.volume_uuid)),
            size_bytes=served.size_bytes,
            read_only=record.read_only,
            shared=record.shared,
            state=served.state,
            lost_reason=served.lost_reason,
            attachment_id=record.attachment_id,
            epoch=record.epoch,
            attached_at_ms=record.attached_at_ms,
            sector_bytes=served.volume.sector_bytes if served.volume else 0,
            partitions=() if gone else partitions.listed(served.device).values(),
            read_ahead_bytes=None if gone else read_ahead_of(served.device),
        )

    def _check_same(self, known: Served, request: pb.AttachDeviceRequest) -> None:
        record = known.record
        if (record.read_only, record.shared) != (request.read_only, request.shared):
            has = "read-only" if record.read_only else "shared" if record.shared else "exclusive"
            raise ConflictError(
                f"Volume '{record.volume_name}' is {known.device} on this node already, {has}.",
                "Detach it first.",
            )
        if request.device_type not in (pb.DEVICE_TYPE_UNSPECIFIED, known.kind.type):
            raise ConflictError(
                f"Volume '{record.volume_name}' is {known.device} on this node already.",
                "Detach it first.",
            )
        if known.state == pb.DEVICE_STATE_STARTING:
            raise UnavailableError(
                f"{known.device} is not served yet: no metaserver answers.", "Try again."
            )

    async def _kind_for(self, asked: pb.DeviceType) -> Kind:
        """Raises UnsupportedError, HostExhaustedError."""
        for kind in self._kinds:
            if asked == kind.type:
                return kind
        choice = await asyncio.to_thread(choose, self._device_type)
        for kind in self._kinds:
            if choice.chosen == kind.name:
                return kind
        if isinstance(found := host_error_in(choice.reason), HostExhaustedError):
            raise found
        raise UnsupportedError(choice.reason, "See `curve node doctor`.")

    async def look_up(self, name: str, volume_id: int) -> meta_pb2.Volume:
        if not name and not volume_id:
            raise InvalidError("A volume is named by its name or its id.")
        request = meta_pb2.GetVolumeRequest(name=name, volume_id=volume_id)
        volume: meta_pb2.Volume = await self._cluster.client.call("GetVolume", request)
        return volume

    def _find(self, name: str, volume_id: int, among: Iterable[Served] = ()) -> Served | None:
        """If two volumes have the name, it returns the later one, for the other was deleted."""
        if not name and not volume_id:
            raise InvalidError("A volume is named by its name or its id.")
        found = [
            served
            for served in among or self._served.values()
            if (volume_id or served.record.volume_id) == served.record.volume_id
            and (name or served.record.volume_name) == served.record.volume_name
        ]
        return max(found, key=lambda served: served.record.volume_id, default=None)

    @contextlib.asynccontextmanager
    async def _exclusively(self, volume_id: int) -> AsyncIterator[None]:
        """Raises BusyError."""
        lock = self._locks.setdefault(volume_id, asyncio.Lock())
        try:
            async with asyncio.timeout(_BUSY_SECONDS):
                await lock.acquire()
        except TimeoutError:
            raise BusyError(
                "Another call works on the device of this volume.", "Try again."
            ) from None
        try:
            yield
        finally:
            lock.release()

    def _is_busy(self, volume_id: int) -> bool:
        lock = self._locks.get(volume_id)
        return lock is not None and lock.locked()

    # --- Made -----------------------------------------------------------------------------------

    async def _make(self, volume: meta_pb2.Volume, request: pb.AttachDeviceRequest) -> Served:
        kind = await self._kind_for(request.device_type)
        record = Record(
            volume_id=volume.id,
            volume_name=volume.name,
            volume_uuid=volume.uuid,
            device_type=kind.name,
            number=0,
            read_only=request.read_only,
            shared=request.shared,
            attachment_id=0,
            epoch=0,
            attached_at_ms=time.time_ns() // 1_000_000,
        )
        opened = await self._attachments.open(
            record,
            lambda: self._changed(volume.id),
            steal=request.steal,
            spares_others=request.spares_others,
            raw=request.raw,
            published=request.published,
            migrate=request.migrate,
        )
        record = _continued(record, opened)
        begun = self._making[record.volume_uuid] = Served(record, kind, volume=opened)
        shape = Shape(opened.size, opened.sector_bytes, request.partitions)
        try:
            begun.export, begun.record = await asyncio.to_thread(
                kind.make, record, opened.handle, shape, self._keep_for(kind)
            )
            served = await self._as_served(begun.record, kind)
            if begun.lost_reason:
                raise ConflictError(begun.lost_reason, "Attach it again.")
        except BaseException as error:
            await self._unmake(begun)
            if isinstance(error, CurveIoError) and not isinstance(error, HostExhaustedError):
                remedy = f"{error.remedy} See `curve node doctor`.".strip()
                raise UnsupportedError(error.message, remedy) from None
            raise
        served.volume, served.export = opened, begun.export
        served.state = pb.DEVICE_STATE_SERVING
        self._served[record.volume_id] = served
        del self._making[record.volume_uuid]
        self._changed(record.volume_id)  # what happened while it was not known yet
        _log.info("attached", extra={"volume": record.volume_name, "device": served.device})
        return served

    async def _unmake(self, begun: Served) -> None:
        """Undoes a failed attach. The host may still lack what made it fail, so the search for a
        stray device is repeated later if it fails.
        """
        uuid = begun.record.volume_uuid
        try:
            if begun.export:
                await self._fail_io(begun)
                with contextlib.suppress(CurveError):
                    await remove_device(begun, force=True)
            await self._forget(begun)
        finally:
            del self._making[uuid]
        try:
            await self._take_strays({uuid})
        except OSError:
            self._start(self._take_strays_later({uuid}))

    def _keep_for(self, kind: Kind) -> Keep:
        return lambda record: self._records.save(record, kind.path(record.number))

    async def _as_served(self, record: Record, kind: Kind) -> Served:
        served = Served(record, kind)
        served.size_bytes = await asyncio.to_thread(kind.size_bytes, record.number)
        with contextlib.suppress(CurveError):  # after a restart of the machine
            served.numbers = await asyncio.to_thread(kind.device_number, record.number)
        return served

    # --- Found again ----------------------------------------------------------------------------

    async def resume(self) -> None:
        """Takes up what an earlier agent has left; goes on in the background."""
        held = await asyncio.to_thread(self._holder.held)
        await asyncio.to_thread(self._remove_released)  # to learn of those that still have a user
        kinds = {kind.name: kind for kind in self._kinds}
        records = await asyncio.to_thread(self._records.load, kinds)
        for record in records:
            served = await self._as_served(record, kinds[record.device_type])
            served.descriptor = held.pop(record.volume_uuid, -1)
            self._served[record.volume_id] = served
            served.taking_up = self._start(self._take_up(served))
        for uuid in self._records.unread & held.keys():
            os.close(held.pop(uuid))  # the holder keeps it
        # Begun, and heard of by nobody.
        for uuid, descriptor in held.items():
            os.close(descriptor)
            self._holder.drop(uuid)
        self._start(self._sweep())
        self._start(supervisor.keep_up(self._look_after))
        self._start(supervisor.keep_up(self._watch_pools))
        if held:
            self._start(self._take_strays_later(set(held)))

    async def taken_up(self) -> None:
        """Returns when each device of an earlier agent is served, lost or gone."""
        if tasks := [each.taking_up for each in self.served() if each.taking_up is not None]:
            await asyncio.wait(tasks)

    async def _look_after(self) -> None:
        """Finds devices that somebody else has ended: `losetup -d`, an aborted connection."""
        while True:
            await asyncio.sleep(_LOOK_SECONDS)
            ended = await asyncio.to_thread(self._look)
            for served in self._with_exports(ended):
                is_serving = served.state == pb.DEVICE_STATE_SERVING
                if not is_serving or self._is_busy(served.record.volume_id):
                    continue
                with contextlib.suppress(BusyError):
                    async with self._exclusively(served.record.volume_id):
                        await self._revive(served)

    def _look(self) -> Collection[int]:
        """Returns the exports whose devices have ended. Blocks."""
        self._remove_released()
        return self._node.ended_devices()

    def _remove_released(self) -> None:
        for kind in self._kinds:
            kind.remove_released()

    async def _watch_pools(self) -> None:
        """The user of a device gets only ENOSPC or EIO, so the log names a full pool."""
        while True:
            await asyncio.sleep(_LOOK_SECONDS)
            failing = await asyncio.to_thread(self._node.device_errors)
            for served in self._with_exports(failing):
                if served.state == pb.DEVICE_STATE_SERVING:
                    await self._look_at_pool(served, served.full_pool.look)

    def _with_exports(self, exports: Collection[int]) -> list[Served]:
        if not exports:  # as is usual, so idle devices cost nothing
            return []
        return [each for each in self.served() if each.export in exports]

    async def _look_at_pool(
        self, served: Served, look: Callable[[Attached, int], Operation[None]]
    ) -> None:
        if served.volume is not None and served.export:
            errors = served.kind.stats(served.export)["errors"]
            await run_async(self._cluster.client, look(served.volume.attachment, errors))

    async def _revive(self, served: Served) -> None:
        if served.volume is None or not served.export:
            return
        export = served.export
        served.export = await asyncio.to_thread(
            served.kind.revive, export, served.record, served.volume.handle
        )
        if served.export:
            await asyncio.to_thread(served.kind.stop, export)
        else:
            served.export = export
            self._lose(served, "The device was ended by somebody.")

    async def _sweep(self) -> None:
        """Attachments that no device is left of, since a worker was killed while it made one, or
        took one away, or no metaserver answered then.
        """

        def is_used(volume: VolumeInfo) -> bool:
            # Listed before anything that this agent made of a volume that it does not know.
            known = volume.volume_id in self._served or volume.uuid in self._records.unread
            return known or self._is_busy(volume.volume_id)

        await self._attachments.sweep(is_used)

    async def _take_up(self, served: Served) -> None:
        """Cancelled, it leaves what it has begun in `served`, complete."""
        record = served.record
        if not await asyncio.to_thread(served.is_there):
            _log.warning("a device was detached by somebody", extra={"device": served.device})
            await asyncio.to_thread(served.kind.remove_remains, record)
            await _to_its_end(self._forget(served))
            return
        if reason := served.kind.why_lost(served.descriptor):
            self._lose(served, reason)
            return
        backoff = Backoff(_RETRY_SECONDS, _RETRY_SECONDS_MAX)
        while True:
            try:
                served.volume = await self._attachments.open(
                    record, lambda: self._changed(record.volume_id)
                )
                break
            except (FencedError, NotFoundError) as error:
                await _to_its_end(self._fail_all(served, error.message))
                return
            except CurveError as error:
                _log.warning(
                    "a volume cannot be opened yet",
                    extra={"volume": record.volume_name, "error": error.message},
                )
                await asyncio.sleep(backoff.next_seconds())
        await _to_its_end(self._go_on(served, served.volume))

    async def _fail_all(self, served: Served, reason: str) -> None:
        descriptor, served.descriptor = served.descriptor, -1
        with contextlib.suppress(CurveError):  # it has gone meanwhile
            served.export = await asyncio.to_thread(served.kind.give_up, served.record, descriptor)
        self._lose(served, reason)

    async def _go_on(self, served: Served, volume: AsyncVolume) -> None:
        kind = served.kind
        served.record = record = _continued(served.record, volume)
        descriptor, served.descriptor = served.descriptor, -1
        try:
            served.export = await asyncio.to_thread(kind.take_up, record, volume.handle, descriptor)
        except CurveError as error:
            self._lose(served, error.message)
            return
        if reason := kind.cannot_continue(served.export):
            await self._abort(served, reason)
            return
        served.state = pb.DEVICE_STATE_SERVING
        try:
            await asyncio.to_thread(self._records.save, record, served.device)
        except OSError as error:  # the next agent can continue from the older record too
            _log.error("a record cannot be updated", extra={"error": str(explain(error))})
        _log.info("taken up", extra={"volume": record.volume_name, "device": served.device})
        self._changed(record.volume_id)

    async def _take_strays_later(self, uuids: set[str]) -> None:
        """The kernel may still be making a device for an agent that was killed."""
        for pause in _STRAYS_SECONDS:
            await asyncio.sleep(pause)
            with contextlib.suppress(OSError):  # the next turn may have a descriptor again
                await self._take_strays(uuids)

    async def _take_strays(self, uuids: set[str]) -> None:
        """Devices of these volumes, which nobody was told of."""
        for kind in self._kinds:
            for number in await asyncio.to_thread(kind.numbers):
                uuid = next((each for each in uuids if kind.is_device_of(number, each)), "")
                known = uuid in self._making or any(
                    served.record.volume_uuid == uuid for served in self._served.values()
                )
                if uuid in uuids and not known:
                    stray = Record(0, "", uuid, kind.name, number, False, False, 0, 0, 0)
                    with contextlib.suppress(CurveError):
                        await asyncio.to_thread(kind.detach, stray, True)

    # --- Changed --------------------------------------------------------------------------------

    def _changed(self, volume_id: int) -> None:
        """A new map, or the attachment is lost."""
        served = self._served.get(volume_id)
        if served is None or served.volume is None:
            return
        if served.volume.lost_reason:
            self._lose(served, served.volume.lost_reason)
        elif served.export:
            self._start(self._grow(served))

    def _lose(self, served: Served, reason: str) -> None:
        if served.state != pb.DEVICE_STATE_LOST:
            served.state, served.lost_reason = pb.DEVICE_STATE_LOST, reason
            _log.error(
                "a device is lost",
                extra={"volume": served.record.volume_name, "device": served.device, "why": reason},
            )
            self._start(asyncio.to_thread(served.kind.reset_settings, served.record))

    async def _grow(self, served: Served) -> None:
        async with served.growing:
            volume = served.volume
            if volume is None or volume.lost_reason or not served.export:
                return
            size_bytes = volume.size
            if size_bytes <= served.size_bytes:
                return
            kind, record = served.kind, served.record
            await asyncio.to_thread(kind.grow, served.export, record, size_bytes)
            served.size_bytes = await asyncio.to_thread(kind.size_bytes, record.number)
            extra = {"device": served.device, "bytes": served.size_bytes}
            _log.info("grown", extra=extra)

    def _start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = supervisor.start(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    # --- Taken away -----------------------------------------------------------------------------

    async def _end(self, served: Served, force: bool) -> None:
        record = served.record
        if force:
            await self._fail_io(served)
        try:
            await remove_device(served, force)
        except CurveTimeoutError:
            if force:  # it serves no I/O any more, so another node may have the volume
                await self._attachments.try_to_end(record)
            raise
        if served.taking_up is not None:
            served.taking_up.cancel()
            await asyncio.wait({served.taking_up})
        await self._look_at_pool(served, served.full_pool.last_look)
        async with served.growing:
            await self._forget(served)
        _log.info("detached", extra={"volume": record.volume_name, "device": served.device})

    async def give_up(self, served: Served, reason: str) -> None:
        """Fails the device's I/O, and leaves it to its users to close it."""
        self._lose(served, reason)
        await self._fail_io(served)

    async def _fail_io(self, served: Served) -> None:
        """Fails the device's present and future requests, without a call that can wait for them.

        A reader that was killed as the device's last user holds the lock that an open needs until
        its request ends, and a change of settings waits for all requests. The export stays, and
        answers with errors. An nbd or ublk device without an export is left to its removal, which
        fails its requests first.
        """
        served.state, served.lost_reason = pb.DEVICE_STATE_LOST, served.lost_reason or _FORCED
        if served.taking_up is not None:
            served.taking_up.cancel()
        self._holder.drop(served.record.volume_uuid)
        if served.volume is not None:
            self._node.lose(served.volume.handle)
        elif served.descriptor >= 0:
            await _to_its_end(self._fail_all(served, _FORCED))

    async def _forget(self, served: Served) -> None:
        """After the device has gone, or has been given up."""
        record = served.record
        await asyncio.to_thread(self._records.remove, record.volume_uuid)
        if served.export:
            await self._stop_export(served)
        if served.descriptor >= 0:
            os.close(served.descriptor)
            served.descriptor = -1
        self._holder.drop(record.volume_uuid)
        if served.volume is not None:
            await served.volume.close()
        has_ended = await self._attachments.try_to_end(record)
        self._served.pop(record.volume_id, None)
        if not has_ended:
            self._start(self._sweep())

    async def _abort(self, served: Served, reason: str) -> None:
        """Fails all I/O of a FUSE device, including the requests that the kernel still queues."""
        if served.export:
            await self._stop_export(served)
        self._holder.drop(served.record.volume_uuid)
        self._lose(served, reason)

    async def _stop_export(self, served: Served) -> None:
        """What no majority answers ends with an error, as its volume is closed."""
        ending = asyncio.ensure_future(asyncio.to_thread(served.kind.stop, served.export))
        served.export = 0
        done, _ = await asyncio.wait({ending}, timeout=_GRACE_SECONDS)
        if not done and served.volume is not None:
            _log.warning("requests do not end", extra={"device": served.device})
            await served.volume.close()
        await ending

    async def drain(self, seconds: float) -> None:
        """Takes devices away, and serves those that are open until they are not: an unmount that
        is under way writes what is dirty. Returns after so long, whatever is left.
        """
        self._ending = True
        deadline = time.monotonic() + seconds
        self._start(self._write_back())  # who ends this process may not wait for as long
        while True:
            for served in self._serving():
                if time.monotonic() > deadline:
                    return
                if self._is_busy(served.record.volume_id):
                    continue
                with contextlib.suppress(CurveError):  # it may be open
                    async with self._exclusively(served.record.volume_id):
                        await self._end(served, force=False)
            left = deadline - time.monotonic()
            if left <= 0 or not self._serving():
                return
            await asyncio.sleep(min(left, _OPEN_SECONDS))

    def _serving(self) -> list[Served]:
        return [each for each in self.served() if each.state == pb.DEVICE_STATE_SERVING]

    async def close(self) -> None:
        """Takes all devices away; those that are open by force, once they are synced."""
        for begun in list(self._making.values()):
            await self._fail_io(begun)
        await self._stop_tasks()
        await self._write_back()
        # All at once, so that the waits for stalled devices do not add up.
        ends = [self._start(self._end_in_any_case(served)) for served in self.served()]
        await asyncio.gather(*ends, return_exceptions=True)
        await self._stop_tasks()

    async def _end_in_any_case(self, served: Served) -> None:
        # One that is not served yet could not even be opened to see whether it is in use.
        if served.state != pb.DEVICE_STATE_STARTING:
            try:
                await self._end(served, force=False)
                return
            except CurveError as error:
                _log.error("a device is taken away by force", extra={"error": error.message})
        await self._end(served, force=True)

    async def _write_back(self) -> None:
        left = [served.device for served in self._serving()]
        await asyncio.to_thread(write_back, left, _SYNC_SECONDS)

    async def _stop_tasks(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)


async def _to_its_end(work: Coroutine[Any, Any, None]) -> None:
    """Runs `work` to its end. If the caller is cancelled, that takes effect only afterwards."""
    task = asyncio.create_task(work)
    try:
        await asyncio.shield(task)
    except asyncio.CancelledError:
        await asyncio.wait({task})
        raise


def _continued(record: Record, volume: AsyncVolume) -> Record:
    attachment = volume.attachment
    return replace(record, attachment_id=attachment.attachment_id, epoch=attachment.epoch)
