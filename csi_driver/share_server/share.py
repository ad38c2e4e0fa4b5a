"""The life of one share on this server: take it, serve it, release it, and again after a fault.

Invariants: every start of Ganesha has a generation of its own, from TakeShare; Ganesha is killed
before the address or the volume is released, so that clients get no errors from it; the floating
address is claimed only after a heartbeat has confirmed the assignment, so that a server that is cut
off cannot take it back. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Awaitable, Coroutine
from dataclasses import replace
from typing import Any, TypeVar

from csi_driver.failures import CsiError, failed_precondition
from csi_driver.proto.csi_pb2 import VolumeCapability
from csi_driver.request.capabilities import Access
from csi_driver.share_server import floating, null_call
from csi_driver.share_server.follower import Follower
from csi_driver.share_server.ganesha_config import configuration
from csi_driver.share_server.ganesha_version import GaneshaVersion
from csi_driver.share_server.parts import Parts
from csi_driver.share_server.record import ShareRecord
from csi_driver.share_server.settings import GRACE_SECONDS_MAX
from curve_py.base.supervisor import first_of
from curve_py.errors import CurveError, CurveTimeoutError, FencedError, UnavailableError
from curve_py.proto import share_pb2 as pb
from curve_py.records.volumes import AttachMode

_log = logging.getLogger(__name__)
_T = TypeVar("_T")

SILENCE_SECONDS = 15.0  # of Ganesha or the device, after which the share has failed here
FAULTS_MAX = 3  # after so many faults in a row, the share has failed here too
_STEADY_SECONDS = 60.0  # a run of this length ends a row of faults
_PAUSE_SECONDS_MAX = 10.0
_PROBE_SECONDS = 1.0
_TAKE_SECONDS = 10.0
_NEWS_SECONDS = 0.1
_ANNOUNCE_SECONDS = 30.0  # longer than a predecessor that is cut off keeps the address
_GENTLE_SECONDS = 3.0  # for each step of a release, before the device is taken away by force
_FAULTS = (CurveError, CsiError, OSError)


class _NotTakenError(Exception):
    """The metaservers are away, or have assigned the share elsewhere. The node is not at fault."""


class Share:
    def __init__(self, parts: Parts, record: ShareRecord, floating_address: str = "") -> None:
        """`floating_address` is one that a killed server may have left on the node."""
        self._parts = parts
        self._helper = parts.helper
        self._record = record
        self._paths = record.paths
        self._floating_address = floating_address
        self._name = record.name  # clients mount by it, and Ganesha reads it only at its start
        self._step: asyncio.Task[Any] | None = None
        self._is_device_slow = False  # a read has been waiting for a moment
        self._is_stalled = False  # a read has been waiting for SILENCE_SECONDS
        self._probed_at = 0.0  # when the last read began that the device has answered
        self._faults = 0

    async def run(self) -> None:
        """Returns when the share is not assigned to this server, and nothing of it is left."""
        record = self._record
        await self._release()  # what a killed server has left
        while record.is_assigned:
            began = time.monotonic()
            pause = 0.0
            self._floating_address = record.assignment.floating_address
            self._name = record.name
            try:
                await first_of(record.until(self._is_superseded), self._serve())
            except _NotTakenError as error:
                _log.info("share not taken", extra={"share": record.name, "why": str(error)})
                pause = _PROBE_SECONDS
            except _FAULTS as error:
                pause = await self._stop_after_fault(error, time.monotonic() - began)
            stopped_at = time.monotonic()
            await self._release()
            await record.until(lambda: not record.is_assigned, pause)
            await self._confirmation(max(stopped_at, time.monotonic() - _PROBE_SECONDS))

    async def _confirmation(self, since: float) -> None:
        record = self._record
        await record.until(lambda: not record.is_assigned or record.confirmed_at > since)

    def _is_superseded(self) -> bool:
        """The generation does not show a new address or name that came just before TakeShare."""
        record = self._record
        return (
            not record.is_assigned
            or 0 < record.report.generation < record.assignment.generation
            or record.assignment.floating_address != self._floating_address
            or record.name != self._name
        )

    async def _stop_after_fault(self, error: Exception, run_seconds: float) -> float:
        """Returns the pause before the next attempt."""
        record = self._record
        was_steady = record.report.serving and run_seconds > _STEADY_SECONDS
        with contextlib.suppress(*_FAULTS):  # the release tries again
            await self._stop_serving()
        # When a share is deleted, its fence can arrive just before the heartbeat's answer.
        await record.until(lambda: not record.is_assigned, _NEWS_SECONDS)
        if not record.is_assigned:
            _log.info("share taken away", extra={"share": record.name, "error": str(error)})
            return 0.0
        self._faults = 1 if was_steady else self._faults + 1
        self._parts.metrics.faults.inc()
        _log.error("share stopped by a fault", extra={"share": record.name, "error": str(error)})
        if self._faults >= FAULTS_MAX:
            record.tell(failure=str(error))
        return min(self._faults - 1.0, _PAUSE_SECONDS_MAX)

    # --- Serving --------------------------------------------------------------------------------

    async def _serve(self) -> None:
        """Ends only with an error."""
        address = self._floating_address
        await self._unbroken(self._helper.create_home(self._paths, address))
        if address:
            floating.announce(address, await floating.hold(address))
            await first_of(self._keep_address(address), self._start_and_watch())
        else:
            await self._start_and_watch()

    async def _keep_address(self, address: str) -> None:
        """It is left to expire while the device is silent: another server may have the share.

        Once it has expired, as it also does while this process is frozen, it returns only after a
        new read has shown that the device is not fenced. Otherwise this node would draw the clients
        away from its successor, and they would lose their locks.
        """
        held_at = time.monotonic()
        announce_until = held_at + _ANNOUNCE_SECONDS
        while True:
            await asyncio.sleep(_PROBE_SECONDS)
            now, expires_at = time.monotonic(), held_at + floating.LIFETIME_SECONDS
            if self._is_stalled or self._probed_at < expires_at <= now:
                announce_until = now + _ANNOUNCE_SECONDS
                continue
            try:
                index = await floating.hold(address)
            except CurveError:  # for example while the node's other addresses change
                if now < expires_at:
                    continue
                raise
            if time.monotonic() > now + floating.LIFETIME_SECONDS:  # frozen during the renewal
                await floating.release(address)
                continue
            held_at = now
            if now < min(announce_until, self._record.confirmed_at + 2 * _PROBE_SECONDS):
                floating.announce(address, index)

    async def _start_and_watch(self) -> None:
        record, metrics, began = self._record, self._parts.metrics, time.monotonic()
        taken = await self._take()
        record.tell(generation=taken.generation)
        await first_of(self._unbroken(self._stage()), self._watch_staging())
        device = await self._parts.devices.find(record.handle)
        if device is None:
            raise failed_precondition("The node agent no longer has the share's device.")

        async def run_ganesha() -> None:
            # The program is asked at each start, because its package may have been replaced.
            version = await self._helper.ganesha_version(self._parts.ganesha)
            grace_seconds = self._parts.settings.grace_seconds + taken.backoff_seconds
            changed = {"grace_seconds": min(grace_seconds, GRACE_SECONDS_MAX)}
            parts = replace(self._parts, settings=self._parts.settings.model_copy(update=changed))
            loaded = await self._start_ganesha(parts, taken, device.device, version)
            record.tell(serving=True)
            seconds = time.monotonic() - began
            metrics.starts.inc()
            metrics.last_start_seconds.set(seconds)
            extra = {"share": record.name, "generation": taken.generation}
            _log.info("share is served", extra=extra | {"seconds": round(seconds, 2)})
            follower = Follower(parts, record, loaded, version)
            await first_of(self._await_exit(), self._watch_ganesha(), follower.run())

        await first_of(run_ganesha(), self._watch_volume(device.device))

    async def _take(self) -> pb.TakeShareResponse:
        assignment = self._record.assignment
        request = pb.TakeShareRequest(volume_id=assignment.volume_id, node_id=self._parts.node_id)
        try:
            taken: pb.TakeShareResponse = await self._parts.client.call(
                "TakeShare", request, _TAKE_SECONDS
            )
        except (FencedError, UnavailableError, CurveTimeoutError) as error:
            raise _NotTakenError(str(error)) from None
        return taken

    async def _stage(self) -> None:
        # Ganesha syncs neither its recovery records, nor what it creates, renames or removes.
        flags = ("wsync", "prjquota") if await self._helper.has_quotas() else ("wsync",)
        access = Access(VolumeCapability.AccessMode.SINGLE_NODE_WRITER, "xfs", flags)
        target = str(self._paths.volume)
        await self._parts.staging.stage(self._record.handle, access, AttachMode.EXCLUSIVE, target)
        mounted = await self._helper.mounts(target)
        self._record.tell(enforces_sizes=any("prjquota" in mount.state for mount in mounted))

    async def _start_ganesha(
        self, parts: Parts, taken: pb.TakeShareResponse, device: str, version: GaneshaVersion
    ) -> str:
        """Returns the configuration that it was started with."""
        share, paths = self._record.assignment, self._paths
        # With a failure in the report, the metaservers assume that the next Ganesha will start with
        # the newest list of clients. That is no longer so from here on.
        self._record.tell(failure="")
        admitted = [*share.read_write, *share.read_only]
        text = configuration(share, paths, parts.settings, version)
        records = await self._unbroken(
            self._helper.prepare_volume(paths, admitted, [*taken.dead_addresses])
        )
        _log.info("starting Ganesha", extra={"share": share.name, "may_reclaim": len(records)})
        corrected = await self._unbroken(
            self._helper.start_ganesha(
                paths,
                parts.ganesha,
                share.name,
                device,
                taken.generation,
                text,
                parts.settings.grace_seconds,
            )
        )
        self._record.warn("ganesha", version.warning(corrected))
        if not await null_call.answers(share.port, SILENCE_SECONDS):
            raise failed_precondition(
                f"Ganesha does not answer on port {share.port}. Check the node's firewall."
            )
        return text

    async def _unbroken(self, work: Coroutine[Any, Any, _T]) -> _T:
        """A cancelled call would go on unseen in the helper or the agent, so this one is not
        cancelled with its caller. The release waits for it.
        """
        self._step = step = asyncio.create_task(work)
        step.add_done_callback(lambda _: step.cancelled() or step.exception())
        return await asyncio.shield(step)

    # --- Watching -------------------------------------------------------------------------------

    async def _await_exit(self) -> None:
        raise failed_precondition(await self._helper.wait_for_ganesha(self._paths))

    async def _watch_ganesha(self) -> None:
        """Counts unanswered probes, so that a pause of this process is not held against Ganesha.
        Neither is a slow device, on which all of its threads may be waiting.
        """
        missed = 0
        while missed * _PROBE_SECONDS < SILENCE_SECONDS:
            answered, _ = await asyncio.gather(
                null_call.answers(self._record.assignment.port, _PROBE_SECONDS),
                asyncio.sleep(_PROBE_SECONDS),
            )
            missed = 0 if answered or self._is_device_slow else missed + 1
        failure = f"Ganesha has not answered for {SILENCE_SECONDS:g} s. See the server's log."
        self._record.tell(failure=failure)
        raise failed_precondition(failure)

    async def _watch_staging(self) -> None:
        """Formatting or a replay of the log may take long, but only on a device that answers."""
        while True:
            await asyncio.sleep(5 * _PROBE_SECONDS)
            if self._record.handle.volume_id in self._parts.staging.repairs.running:
                self._record.tell(failure="")  # a move to another server would cut the checker off
            with contextlib.suppress(CurveError, CsiError):  # staging fails with a better message
                if device := await self._parts.devices.find(self._record.handle):
                    await self._probe_device(self._helper.read_device(device.device))

    async def _watch_volume(self, device: str) -> None:
        while True:
            await self._probe_device(self._helper.check_volume(self._paths, device))
            await asyncio.sleep(_PROBE_SECONDS / 2)

    async def _probe_device(self, probe: Coroutine[Any, Any, None]) -> None:
        """A silent device is reported, but the share keeps running. If no other server can take it,
        its clients continue without a restart when the device answers again.
        """

        async def report_silence() -> None:
            await asyncio.sleep(_PROBE_SECONDS)
            self._is_device_slow = True
            await asyncio.sleep(SILENCE_SECONDS - _PROBE_SECONDS)
            self._is_stalled = True
            failure = (
                f"The share's volume has not answered for {SILENCE_SECONDS:g} s. Check that the "
                "node reaches the chunkservers, and that its agent runs."
            )
            _log.error(failure, extra={"share": self._record.name})
            self._record.tell(failure=failure)
            await asyncio.Future()

        began = time.monotonic()
        await first_of(probe, report_silence())
        self._probed_at = began
        if self._is_stalled:
            _log.info("the volume answers again", extra={"share": self._record.name})
            self._record.tell(failure="")
        self._is_stalled = self._is_device_slow = False

    # --- Releasing ------------------------------------------------------------------------------

    async def _release(self) -> None:
        """Tries until nothing is left, because the share cannot start on top of its remains."""
        record, attempts = self._record, 0
        while True:
            try:
                await self._stop_serving()
                await self._release_volume()
                await self._helper.remove_home(self._paths)
                break
            except _FAULTS as error:
                attempts += 1
                _log.error("share not released", extra={"share": record.name, "error": str(error)})
                if attempts >= FAULTS_MAX:
                    record.tell(failure=f"Its previous mount cannot be released. {error}")
                await asyncio.sleep(min(attempts / 2, _PAUSE_SECONDS_MAX))
        self._is_stalled = self._is_device_slow = False

    async def _stop_serving(self) -> None:
        # The first wait lets Ganesha close its connections while the address is still here.
        await self._helper.kill_ganesha(self._paths, _PROBE_SECONDS / 2)
        if self._floating_address:
            await floating.release(self._floating_address)
            self._floating_address = ""
        self._record.reset_report()

    async def _release_volume(self) -> None:
        """Ganesha, a mount or an unmount may be waiting for a device that does not answer. Taking
        the device away fails their I/O. That loses only unsynced writes, which clients send again.
        """
        parts, handle = self._parts, self._record.handle
        if await self._ends_soon(self._unstage()):
            return
        _log.warning("the device is detached by force", extra={"share": self._record.name})
        if await parts.devices.find(handle):
            await parts.devices.detach(handle, force=True)
        for mount in await self._helper.mounts(str(self._paths.volume)):
            await self._helper.unmount(mount.target, lazily=True)
        if not await self._ends_soon(self._unstage()):
            raise failed_precondition(f"{self._paths.volume} is still in use.")

    async def _ends_soon(self, work: Awaitable[None]) -> bool:
        try:
            async with asyncio.timeout(_GENTLE_SECONDS):
                await work
        except TimeoutError:
            return False
        return True

    async def _unstage(self) -> None:
        if self._step is not None:
            await asyncio.wait([self._step])
        while not await self._helper.kill_ganesha(self._paths, _PROBE_SECONDS):
            pass
        staging, target = self._parts.staging, str(self._paths.volume)
        while True:
            try:
                return await self._unbroken(staging.unstage(self._record.handle, target))
            except (CsiError, CurveError) as error:  # a probe, a trim or a removal may be ending
                extra = {"share": self._record.name, "error": str(error)}
                _log.debug("volume still in use", extra=extra)
            await asyncio.sleep(0.05)
