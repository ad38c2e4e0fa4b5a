"""Creates, restarts and ends vhost-user exports.

The command attaches the volume once, and every process of the export only continues that
attachment. A start and a restart are therefore the same, and neither can fence another user.

Invariant: only `remove` detaches. A guest waits for an export whose process is gone, so other
commands must not release its volume as they do for a dead NBD export. May block.
"""

from __future__ import annotations

import builtins
import contextlib
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Self

from curve_py.client import AttachMode, Cluster
from curve_py.client.core import attachment
from curve_py.client.core.calls import run
from curve_py.client.discovery.resolve import given_credential, given_key_file, is_in_file
from curve_py.client.volumes import checks
from curve_py.errors import ConflictError, CurveError, NotFoundError, UnavailableError
from curve_py.local.exports.export_socket import check_bindable, owner_ids, remove_dead_socket
from curve_py.local.exports.export_unit import ExportUnit, check_units_work
from curve_py.local.exports.exports import VHOST_USER_RECORDS, Export, Exports
from curve_py.local.exports.vhost_user_record import VhostUserRecord, new_holder, record_file
from curve_py.local.siblings import record_cluster_id
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import MetaClient


@dataclass(frozen=True, slots=True)
class Started:
    export: Export
    fenced: list[str]  # the holders from which the volume was taken
    unit: str  # empty unless systemd keeps it running


class VhostUserExports(Exports):
    """`Exports` that also knows the records of vhost-user exports."""

    def start(
        self,
        wanted: VhostUserRecord,
        *,
        steal: bool = False,
        raw: bool = False,
        migrate: bool = False,
        persist: bool = False,
    ) -> Started:
        """Creates the export, or continues the one at that socket. Raises CurveError, OSError."""
        owner_ids(wanted.owner)
        if persist:
            check_units_work()
        key_file = given_key_file()
        secret_file = str(key_file or self._directory.secret_file)
        has_own_key = key_file is not None and not self._directory.load().elsewhere
        wanted = replace(wanted, secret_file=secret_file, has_own_key=has_own_key)
        place = next((each for each in self._places if each._file(wanted).exists()), self)
        record_cluster_id(self._directory)
        with Cluster.connect(self._directory.path) as cluster, place._processes.alone():
            if place._file(wanted).exists():
                return place._continue(cluster.client, wanted, persist)
            return place._create(cluster.client, wanted, steal, raw, migrate, persist)

    def _create(
        self,
        client: MetaClient,
        wanted: VhostUserRecord,
        steal: bool,
        raw: bool,
        migrate: bool,
        persist: bool,
    ) -> Started:
        check_bindable(wanted.socket, wanted.owner)
        volume = client.call("GetVolume", pb.GetVolumeRequest(name=wanted.volume))
        run(client, checks.check_attachable(wanted.volume))
        self.release(wanted.volume)
        record = replace(wanted, volume_id=volume.id, holder=new_holder(wanted.socket))
        request = attachment.attach_request(
            record.volume,
            AttachMode(record.mode),
            record.holder,
            steal=steal,
            raw=raw,
            migrate=migrate,
        )
        self.folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        record.save(self._file(record))
        try:
            answer = client.call("AttachVolume", request, attachment.ATTACH_SECONDS)
            return self._run(record, persist, [each.holder for each in answer.fenced])
        except BaseException:
            run(client, attachment.give_up(request))
            with contextlib.suppress(CurveError):  # the record then stays for `remove`
                self._end(client, record)
            raise

    def _continue(self, client: MetaClient, wanted: VhostUserRecord, persist: bool) -> Started:
        known = VhostUserRecord.load(self._file(wanted))
        if (known.volume, known.mode) != (wanted.volume, wanted.mode):
            raise ConflictError(
                f"{known.socket} belongs to the {known.mode} export of volume '{known.volume}'.",
                f"Use another socket, or run `{known.unexport_command}`.",
            )
        self._check_key_for(known)
        if known.find_attachment(client) is None:
            raise known.loss()
        owner, metrics = wanted.owner or known.owner, wanted.metrics or known.metrics
        record = replace(known, owner=owner, metrics=metrics)
        record = replace(record, secret_file=wanted.secret_file, has_own_key=wanted.has_own_key)
        if record == known and (self._unit(known).is_installed or not persist):
            return self._run(known, persist, [])
        try:
            return self._restart(record, persist)
        except CurveError:  # a mistaken option must not cost a running guest its disk
            self._restart(known, persist=False)
            raise

    def _restart(self, record: VhostUserRecord, persist: bool) -> Started:
        record.save(self._file(record))
        self._unit(record).stop()
        self._processes.stop([self.name_of(record.address)])
        return self._run(record, persist, [])

    def _run(self, record: VhostUserRecord, persist: bool, fenced: builtins.list[str]) -> Started:
        name, unit = self.name_of(record.address), self._unit(record)
        if self.refusal(name):  # a new process reads the record again, and tries at once
            unit.stop()
            self._processes.stop([name])
        if persist or unit.is_installed:
            unit.start()
            if refusal := self.refusal(name):
                raise UnavailableError(f"{unit.name} does not serve. {refusal}")
        else:
            self._settle(name)
            if self._processes.pid(name) is None:
                self._start(name, record.address, "")
        return Started(self._listed(name)[0], fenced, unit.name if unit.is_installed else "")

    def remove(
        self, volume: str, address: str = "", *, force: bool = False
    ) -> tuple[builtins.list[Export], int]:
        """Without `force`, it also raises ConflictError while a guest can use the volume."""
        own = [
            (place, record)
            for place, record in self._records()
            if record.volume == volume and address in ("", record.address)
        ]
        if not own:
            return super().remove(volume, address, force=force)
        for _, record in own:
            self._check_key_for(record)
        if not force:
            self._check_no_client(volume, address)
            for place, record in own:
                place._check_unused(record)
        with Cluster.connect(self._directory.path) as cluster:
            for place, record in own:
                with place._processes.alone():
                    place._end(cluster.client, record)
        removed = [record.as_stopped() for _, record in own]
        with contextlib.suppress(NotFoundError):
            others, cut_off = super().remove(volume, address, force=force)
            return removed + others, cut_off
        return removed, 0

    def _check_key_for(self, record: VhostUserRecord) -> None:
        given = given_credential()
        if given and not is_in_file(given, Path(record.secret_file)):
            self._check_key(record.volume)

    def _check_unused(self, record: VhostUserRecord) -> None:
        name = self.name_of(record.address)
        is_serving = name in self._running() and self.control_socket(name).exists()
        if is_serving and self._call(name, {"verb": "list"})["in_use"]:
            raise ConflictError(
                f"A guest uses volume '{record.volume}' at {record.socket}.",
                "Stop the guest first. With --force, its disk stops answering.",
            )

    def _end(self, client: MetaClient, record: VhostUserRecord) -> None:
        name = self.name_of(record.address)
        self._unit(record).remove()
        self._processes.stop([name])
        # A last request of the stopped process may still replace the attachment.
        while found := record.find_attachment(client):
            request = pb.DetachVolumeRequest(volume_id=found[0].id, attachment_id=found[1].id)
            client.call("DetachVolume", request)
        with contextlib.suppress(ConflictError, OSError):
            remove_dead_socket(record.socket)
        self.control_socket(name).unlink(missing_ok=True)
        self.refusal_file(name).unlink(missing_ok=True)
        self._file(record).unlink(missing_ok=True)

    def stopped(self) -> builtins.list[Export]:
        """The vhost-user exports that have no process, or one that refuses its guest."""
        return [
            record.as_stopped()
            for place, record in self._records()
            if place._processes.pid(name := self.name_of(record.address)) is None
            or place.refusal(name)
        ]

    def remove_units(self) -> None:
        """For a directory that is about to be deleted."""
        for file in self.folder.glob(VHOST_USER_RECORDS):
            self._unit(VhostUserRecord.load(file)).remove()

    def _records(self) -> builtins.list[tuple[Self, VhostUserRecord]]:
        found = []
        for place in self._places:
            for file in sorted(place.folder.glob(VHOST_USER_RECORDS)):
                with contextlib.suppress(FileNotFoundError):  # another command has just ended it
                    found.append((place, VhostUserRecord.load(file)))
        return found

    def _has_any(self) -> bool:
        return any(self.folder.glob(VHOST_USER_RECORDS)) or super()._has_any()

    def _file(self, record: VhostUserRecord) -> Path:
        return record_file(self._directory, record.address)

    def _unit(self, record: VhostUserRecord) -> ExportUnit:
        return ExportUnit(record.volume, self._file(record))
