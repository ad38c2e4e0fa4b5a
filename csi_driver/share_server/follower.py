"""Makes a running share follow its assignment: clients, directories and size. It also measures.

Invariant: `applied_version` is reported only after Ganesha has reloaded, and it never waits for a
directory. A fault here is a warning, and is tried again. Only a failed reload stops the share,
because Ganesha might go on admitting a client that has lost its permission. Thread: the asyncio
loop.
"""

from __future__ import annotations

import asyncio
import contextlib

from csi_driver.failures import CsiError
from csi_driver.share_server.ganesha_config import admission_warning, configuration
from csi_driver.share_server.ganesha_version import GaneshaVersion
from csi_driver.share_server.parts import Parts
from csi_driver.share_server.record import ShareRecord
from curve_py.base.supervisor import first_of
from curve_py.errors import CurveError
from curve_py.proto.share_pb2 import ShareAssignment, ShareDirectory

_RELOAD_SECONDS = 15.0
_RETRY_SECONDS = 5.0
_BATCH_MAX = 100  # directories
_USAGE_SECONDS = 1.0
_DIRECTORY_USAGE_SECONDS = 5.0
_REMOVAL_SLICE_SECONDS = 2.0  # the volume cannot be unmounted during a slice


class Follower:
    """For one run of Ganesha, which was started with the configuration `loaded`."""

    def __init__(
        self, parts: Parts, record: ShareRecord, loaded: str, version: GaneshaVersion
    ) -> None:
        self._parts = parts
        self._helper = parts.helper
        self._record = record
        self._paths = record.paths
        self._loaded = loaded
        self._version = version
        self._limits: dict[int, int] = {}  # of the complete directories, by id; 0 is no limit
        self._admitted = ShareAssignment()  # the one whose clients Ganesha admits
        self._in_work = ShareAssignment()  # the one whose directories are being created

    async def run(self) -> None:
        """Until cancelled. Raises CsiError or CurveError if the share must stop."""
        await first_of(
            self._admit(),
            self._create(),
            self._remove(),
            self._grow(),
            self._measure(),
            self._measure_projects(),
        )

    async def _admit(self) -> None:
        record = self._record
        while True:
            assignment = record.assignment
            text = configuration(assignment, self._paths, self._parts.settings, self._version)
            if text != self._loaded:
                await self._helper.reload_ganesha(self._paths, text, _RELOAD_SECONDS)
                self._loaded = text
            record.warn("admission", admission_warning(assignment, self._version))
            self._admitted = assignment
            self._tell_progress()
            await record.until(lambda: record.assignment.version != self._admitted.version)

    def _tell_progress(self) -> None:
        self._record.tell(
            applied_version=self._admitted.version,
            pending_directory_ids=[d.id for d in self._pending(self._admitted)],
        )

    def _pending(self, assignment: ShareAssignment) -> list[ShareDirectory]:
        return [
            directory
            for directory in assignment.directories
            if not directory.deleting and self._limits.get(directory.id) != _limit_of(directory)
        ]

    async def _create(self) -> None:
        """Works only on directories that have changed, a batch at a time."""
        record = self._record
        failed: set[int] = set()  # these wait until all others have had their turn
        while True:
            assignment = self._in_work = record.assignment
            pending = self._pending(assignment)
            batch = [d for d in pending if d.id not in failed][:_BATCH_MAX]
            gone = self._limits.keys() - {directory.id for directory in assignment.directories}
            if batch or gone:
                failed |= await self._create_batch(batch, gone)
                self._tell_progress()
                continue
            if not pending:
                record.warn("directories", "")
            await record.until(
                lambda: record.assignment.version != self._in_work.version,
                _RETRY_SECONDS if pending else None,
            )
            failed.clear()

    async def _create_batch(self, batch: list[ShareDirectory], gone: set[int]) -> set[int]:
        """Also lifts the limits of those that are `gone`. Returns the ids of those that failed."""
        names = {directory.id: directory.name for directory in batch}
        failures: dict[int, str] = {}
        for number in gone:
            del self._limits[number]
        try:
            if new := {n: name for n, name in names.items() if n not in self._limits}:
                failures = await self._helper.create_directories(self._paths, new)
            done = {d.id: _limit_of(d) for d in batch if d.id not in failures}
            if self._record.report.enforces_sizes and (done or gone):
                await self._helper.set_limits(self._paths, done | dict.fromkeys(gone, 0))
            self._limits |= done
        except CsiError as error:
            failures = dict.fromkeys(names, error.message.rstrip("."))
        if failures:
            number = min(failures)
            self._record.warn(
                "directories",
                f"Directory '{names[number]}' cannot be created or resized: {failures[number]}. "
                "If the share is full, delete files or resize it.",
            )
        return set(failures)

    async def _remove(self) -> None:
        """Directories take turns, so that a large one does not hold up the others."""
        record = self._record
        removed: set[int] = set()

        def deleting() -> dict[int, str]:
            # Not the newest assignment: a directory may still be being created for an older one.
            return {d.id: d.name for d in self._in_work.directories if d.deleting}

        while True:
            await record.until(lambda: bool(deleting().keys() - removed))
            removed.intersection_update(deleting())
            warning = ""
            for number, name in deleting().items():
                try:
                    if number not in removed and await self._helper.remove_directory(
                        self._paths, number, name, _REMOVAL_SLICE_SECONDS
                    ):
                        removed.add(number)
                        record.tell(removed_directory_ids=sorted(removed))
                except CsiError as error:
                    warning = f"Directory '{name}' cannot be removed: {error.message}"
            record.warn("removal", warning)
            if warning:
                await asyncio.sleep(_RETRY_SECONDS)

    async def _grow(self) -> None:
        record, parts = self._record, self._parts
        while True:
            await record.until(lambda: record.assignment.size_bytes > record.report.filled_bytes)
            await parts.in_flight.released(str(record.handle))
            try:
                with parts.in_flight.tending(str(record.handle)):
                    device = await parts.devices.refresh(record.handle)
                    await parts.staging.growth.grow(device, "xfs", str(self._paths.volume))
                await self._read_usage()
            except (CsiError, CurveError) as error:
                record.warn("growth", f"The file system does not grow: {error}")
            else:
                record.warn("growth", "")
                record.tell(filled_bytes=device.size_bytes)
            if record.assignment.size_bytes > record.report.filled_bytes:
                await asyncio.sleep(_RETRY_SECONDS if record.report.warning else _USAGE_SECONDS)

    async def _measure(self) -> None:
        while True:
            with contextlib.suppress(CsiError):  # share.py watches the volume
                await self._read_usage()
                share = self._record.assignment
                admitted = [*share.read_write, *share.read_only]
                clients = await self._helper.read_clients(self._paths, admitted)
                self._record.tell(mounted_from=clients)
            await asyncio.sleep(_USAGE_SECONDS)

    async def _read_usage(self) -> None:
        usage = await self._helper.usage(str(self._paths.volume))
        for key in ("total_bytes", "used_bytes", "available_bytes", "total_inodes", "used_inodes"):
            setattr(self._record.report, key, usage[key])

    async def _measure_projects(self) -> None:
        record, report = self._record, self._record.report
        while True:
            await record.until(lambda: report.enforces_sizes and bool(self._limits))
            try:
                projects = await self._helper.read_projects(self._paths)
            except CsiError as error:
                record.warn("usage", f"The usage of the directories is not known: {error.message}")
            else:
                record.warn("usage", "")
                del report.directories[:]
                for number in sorted(self._limits.keys() & projects.keys()):
                    report.directories.add(
                        directory_id=number,
                        used_bytes=projects[number].used_bytes,
                        used_inodes=projects[number].used_inodes,
                        total_inodes=projects[number].inodes_max or report.total_inodes,
                    )
            await record.until(
                lambda: len(self._limits) != len(report.directories), _DIRECTORY_USAGE_SECONDS
            )
            await asyncio.sleep(_USAGE_SECONDS)


def _limit_of(directory: ShareDirectory) -> int:
    """The directory's quota in bytes; 0 is no limit."""
    return directory.size_bytes if directory.enforce_size else 0
