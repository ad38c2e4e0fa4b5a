"""The volumes that this node attaches again at each start of its agent, as after a reboot.

Owns: persistent/UUID.json below the agent's directory, and the links of these volumes. Invariants:
an attach at the start never fences another user, and never takes a later volume of the same name.
A volume that another host has is left alone until the next start, because that host would lose it
at its own reboot otherwise. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from curve_py.access.credential import Credential
from curve_py.access.key import Key
from curve_py.base import supervisor
from curve_py.base.backoff import jittered
from curve_py.base.command_text import command_text
from curve_py.base.files import sync_folder, write_durably
from curve_py.base.host_errors import explain
from curve_py.errors import ConflictError, CurveError, InvalidError, NotFoundError
from curve_py.linux.read_ahead import parse_read_ahead
from curve_py.proto import agent_pb2 as pb
from node_agent.device_links import DeviceLinks, may_collide
from node_agent.devices import Devices
from node_agent.settings import AgentSettings

_RETRY_SECONDS = 2.0
_READ_AHEAD = ".read-ahead"
_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class _Entry:
    name: str  # of the link. It stays if the volume is renamed, because /etc/fstab has it.
    volume_id: int
    volume_uuid: str
    device_type: str = "DEVICE_TYPE_UNSPECIFIED"
    read_only: bool = False
    shared: bool = False
    published: bool = False
    partitions: bool = False
    # It is stored in UUID.read-ahead, because older agents refuse unknown fields in UUID.json.
    read_ahead_bytes: int | None = None


class Persistence:
    """Every attach and detach of a caller passes through here."""

    def __init__(self, devices: Devices, settings: AgentSettings, credential: Credential) -> None:
        self._devices, self._credential, self._node_id = devices, credential, settings.node_id
        self._folder = settings.persistent_folder
        self._links = DeviceLinks(settings.device_links)
        self._node_root = settings.node_root
        self._entries: dict[str, _Entry] = {}  # by UUID
        self._reasons: dict[str, str] = {}  # why one has no device, by UUID
        self._restoring: dict[str, asyncio.Task[None]] = {}  # by UUID
        self._writing = asyncio.Lock()

    def resume(self) -> None:
        """Attaches the volumes in the background. Blocks (disk)."""
        try:
            self._links.shield_guests(self._node_root)
        except (OSError, CurveError) as error:
            cause = {"error": str(error), "remedy": "Let the agent write to /run/udev."}
            _log.warning("this host may activate the volume groups of guests", extra=cause)
        for path in sorted(self._folder.glob("*.json")):
            try:
                entry = _Entry(**json.loads(path.read_text()))
            except (OSError, ValueError, TypeError) as error:
                extra = {"path": path, "error": str(error), "remedy": "Attach it with --persist."}
                _log.error("a persistent volume cannot be read", extra=extra)
                continue
            with contextlib.suppress(OSError, ValueError, InvalidError):
                text = path.with_suffix(_READ_AHEAD).read_text()
                entry = replace(entry, read_ahead_bytes=parse_read_ahead(text))
            self._entries[entry.volume_uuid] = entry
            self._restoring[entry.volume_uuid] = supervisor.keep(self._restore, entry)

    async def stop_restoring(self) -> None:
        for task in self._restoring.values():
            task.cancel()
        await asyncio.gather(*self._restoring.values(), return_exceptions=True)

    async def close(self) -> None:
        """After the devices have gone."""
        for entry in list(self._entries.values()):
            await asyncio.to_thread(self._links.remove, entry.name, entry.volume_uuid)

    async def attach(self, request: pb.AttachDeviceRequest) -> pb.Device:
        """Raises CurveError."""
        entry = await self._new_entry(request) if request.persist else None
        is_given, earlier = request.HasField("read_ahead_bytes"), self._find(request)
        if not is_given and earlier and earlier.read_ahead_bytes is not None:
            request.read_ahead_bytes = earlier.read_ahead_bytes
        device = await self._devices.attach(request)
        async with self._writing:
            known = self._entries.get(device.volume_uuid)
            if entry := entry or known:
                entry = replace(
                    entry,
                    device_type=pb.DeviceType.Name(request.device_type),
                    read_only=device.read_only,
                    shared=device.shared,
                    partitions=request.partitions or bool(known and known.partitions),
                )
                if is_given:
                    entry = replace(entry, read_ahead_bytes=request.read_ahead_bytes)
                if entry != known:
                    await asyncio.to_thread(self._save, entry)
                    self._entries[entry.volume_uuid] = entry
                await asyncio.to_thread(self._link, entry, device)
        return self.described(device)

    async def detach(self, request: pb.DetachDeviceRequest) -> bool:
        """Whether the volume had a device or was persistent. Raises CurveError."""
        entry = self._find(request)
        if entry is None:
            return await self._devices.detach(request)
        request.volume_name, request.volume_id = "", entry.volume_id
        await self._devices.detach(request)
        async with self._writing:
            await asyncio.to_thread(self._links.remove, entry.name, entry.volume_uuid)
            if not request.stays_persistent:
                self._entries.pop(entry.volume_uuid, None)
                await asyncio.to_thread(self._delete, entry)
        return True

    def described(self, device: pb.Device) -> pb.Device:
        if entry := self._entries.get(device.volume_uuid):
            device.persistent_link = str(self._links.path(entry.name))
        return device

    def missing(self) -> list[pb.MissingDevice]:
        served = {each.record.volume_uuid for each in self._devices.served()}
        return [
            pb.MissingDevice(
                volume_id=entry.volume_id,
                link=str(self._links.path(entry.name)),
                volume_name=entry.name,
                reason=self._reasons.get(uuid, "It is being attached."),
                given_up=uuid not in self._restoring or self._restoring[uuid].done(),
            )
            for uuid, entry in self._entries.items()
            if uuid not in served
        ]

    async def _new_entry(self, request: pb.AttachDeviceRequest) -> _Entry:
        """Refuses before anything is attached."""
        volume = await self._devices.look_up(request.volume_name, request.volume_id)
        request.volume_uuid = request.volume_uuid or volume.uuid
        published = any(each.node_id == self._node_id for each in volume.publications)
        if not published and isinstance(self._credential.held(), Key):
            raise ConflictError(
                "After a reboot, this node's key could attach only what is published to it.",
                command_text(
                    "Run first: curve volume publish {} --node {}", volume.name, self._node_id
                ),
            )
        if known := self._entries.get(volume.uuid):
            return replace(known, published=published)
        for other in self._entries.values():
            if may_collide(volume.name, other.name):
                raise ConflictError(
                    f"{self._links.path(other.name)} belongs to another persistent volume.",
                    command_text("Run `curve volume detach {}`, ", other.name)
                    + f"or rename '{volume.name}'.",
                )
        await asyncio.to_thread(self._links.check_free, volume.name)
        return _Entry(volume.name, volume.id, volume.uuid, published=published)

    def _find(self, request: pb.AttachDeviceRequest | pb.DetachDeviceRequest) -> _Entry | None:
        """The name of a device takes precedence over that of a link."""
        records = (each.record for each in self._devices.served())
        named = [each.volume_id for each in records if each.volume_name == request.volume_name]
        volume_id = request.volume_id or max(named, default=0)
        for entry in self._entries.values():
            if entry.volume_id == volume_id or (
                not volume_id and entry.name == request.volume_name
            ):
                return entry
        return None

    async def _restore(self, entry: _Entry) -> None:
        uuid = entry.volume_uuid
        await self._devices.taken_up()
        while uuid in self._entries:
            try:
                await self._attach_again(entry)
                return
            except (CurveError, OSError) as failure:
                error = explain(failure)
            if self._reasons.get(uuid) != error.message:
                self._reasons[uuid] = error.message
                extra = {"volume": entry.name, "error": error.message, "remedy": error.remedy}
                _log.error("a persistent volume is not attached", extra=extra)
            if isinstance(error, ConflictError | NotFoundError | InvalidError):
                return
            await asyncio.sleep(jittered(_RETRY_SECONDS))

    async def _attach_again(self, entry: _Entry) -> None:
        uuid = entry.volume_uuid
        device = next((d for d in self._devices.messages() if d.volume_uuid == uuid), None)
        if device is None:
            fields = {key: value for key, value in asdict(entry).items() if key != "name"}
            # An encrypted volume was made persistent with `raw`, or it would have been refused.
            device = await self._devices.attach(pb.AttachDeviceRequest(**fields, raw=True))
        async with self._writing:
            if uuid not in self._entries:  # it was detached meanwhile
                await self._devices.detach(pb.DetachDeviceRequest(volume_id=entry.volume_id))
            elif device.device:
                await asyncio.to_thread(self._link, self._entries[uuid], device)

    def _link(self, entry: _Entry, device: pb.Device) -> None:
        self._links.put(entry.name, entry.volume_uuid, device.device, is_for_host=entry.partitions)

    def _path(self, entry: _Entry) -> Path:
        return self._folder / f"{entry.volume_uuid}.json"

    def _save(self, entry: _Entry) -> None:
        self._folder.mkdir(exist_ok=True, mode=0o700)
        sync_folder(self._folder.parent)
        fields, path = asdict(entry), self._path(entry)
        if (read_ahead := fields.pop("read_ahead_bytes")) is None:
            path.with_suffix(_READ_AHEAD).unlink(missing_ok=True)
        else:
            write_durably(path.with_suffix(_READ_AHEAD), str(read_ahead))
        write_durably(path, json.dumps(fields))

    def _delete(self, entry: _Entry) -> None:
        self._path(entry).unlink(missing_ok=True)
        self._path(entry).with_suffix(_READ_AHEAD).unlink(missing_ok=True)
        sync_folder(self._folder)
