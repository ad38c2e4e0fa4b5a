"""Exporter processes: one per address, with any number of volumes by name.

Owns: run/exports/ with, for each process, its control socket, on which one JSON object per line is
asked and answered: add, remove, compare, list; and the list of its exports, which outlives a
process that was not told to end them. The directory is the owner's alone, which is the access
control of the socket. May block.
"""

from __future__ import annotations

import builtins
import contextlib
import hashlib
import json
import os
import re
import shlex
import socket
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self
from urllib.parse import quote

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.base.files import write_durably
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.resolve import given_credential, given_key_file
from curve_py.errors import (
    ConflictError,
    CurveTimeoutError,
    ErrorKind,
    InternalError,
    InvalidError,
    NotFoundError,
    UnavailableError,
    error_of_kind,
)
from curve_py.local.borrowed_rights import SECRET_IDENTITY, check_may_direct, identity
from curve_py.local.processes import EXPORTER_PROGRAM, Processes, console_script
from curve_py.local.siblings import find_siblings, record_cluster_id
from curve_py.parsing.addresses import is_loopback, numeric_address, parse_address
from curve_py.parsing.user_files import expand_home
from curve_py.proto import meta_pb2 as pb

if TYPE_CHECKING:
    from curve_py.records.nvme import NvmeAccess

NVME_PREFIX = "nvme+tcp://"  # before the address of an exporter that speaks NVMe/TCP
VHOST_USER_PREFIX = "vhost-user:"  # before the path of its socket; see vhost_user_exports.py
VHOST_USER_RECORDS = "vhost-user-*.json"
START_SECONDS = 30.0
CALL_SECONDS = 90.0  # an attach may wait for a majority of each copyset
_POLL_SECONDS = 0.05
_HANG_UP_SECONDS = 2.0


@dataclass(frozen=True, slots=True)
class Export:
    """One volume at one address."""

    volume: str
    address: str  # unix:PATH, vhost-user:PATH or HOST:PORT, with the real port
    pid: int
    mode: str
    http_address: str
    fenced: bool = False  # another attachment has the volume: clients get errors
    attachment_id: int = 0  # 0: an earlier version did not write it down
    nqn: str = ""  # empty for NBD
    options: str = ""  # those of the command that admitted its hosts, and --raw

    @property
    def uri(self) -> str:
        if self.address.startswith(VHOST_USER_PREFIX):
            return self.address
        if self.nqn:
            return f"{NVME_PREFIX}{self.address}/{self.nqn}"
        volume = quote(self.volume, safe="")
        if self.address.startswith("unix:"):
            return f"nbd+unix:///{volume}?socket={quote(self.address.removeprefix('unix:'))}"
        return f"nbd://{self.address}/{volume}"

    @property
    def command(self) -> str:
        """What makes it again."""
        mode = {"shared": ["--shared"], "read_only": ["--read-only"]}.get(self.mode, [])
        address = self.address if self.address.startswith("unix:") else f"tcp:{self.address}"
        where = ["--nvme" if self.nqn else "--nbd", address]
        if self.address.startswith(VHOST_USER_PREFIX):
            where = ["--vhost-user", self.address.removeprefix(VHOST_USER_PREFIX)]
        options = [*where, *mode, *shlex.split(self.options)]
        return command_text("curve volume export {} {}", self.volume, options)


def export_fields(export: Export) -> dict[str, Any]:
    return {**asdict(export), "uri": export.uri}


def parse_nbd_address(text: str) -> str:
    """unix:/absolute/path or HOST:PORT, of unix:PATH or tcp:HOST:PORT. Raises InvalidError."""
    kind, _, rest = text.partition(":")
    if kind == "unix" and rest:
        path = os.path.abspath(expand_home(rest))
        if len(os.fsencode(path)) > 107:
            raise InvalidError(f"The socket path {path} is longer than 107 bytes.")
        return f"unix:{path}"
    if kind == "tcp" and rest:
        return parse_address(rest)
    raise InvalidError(f"'{text}' is no NBD address.", "Write unix:PATH or tcp:HOST:PORT.")


def parse_socket_path(text: str) -> str:
    """The absolute path of PATH, unix:PATH or vhost-user:PATH. Raises InvalidError."""
    path = text.removeprefix(VHOST_USER_PREFIX).removeprefix("unix:")
    if not path or path.startswith("tcp:") or not path.isprintable():
        raise InvalidError(
            f"{text!r} is not the path of a socket.", "Write it like /run/curve-exports/vm1.sock."
        )
    return parse_nbd_address(f"unix:{path}").removeprefix("unix:")


def parse_nvme_address(text: str) -> str:
    """IP:PORT, of tcp:HOST:PORT or HOST:PORT. Raises CurveError."""
    rest = re.sub(r"(?i)^(nvme\+)?tcp:(//)?", "", text.strip())
    try:
        return numeric_address(parse_address(rest))
    except InvalidError:
        raise InvalidError(
            f"{text!r} is not an NVMe/TCP address.", "Write tcp:HOST:PORT, like tcp:10.0.0.1:4420."
        ) from None


def _access_at(address: str, given: NvmeAccess, is_nvme: bool) -> NvmeAccess:
    """Other hosts reach an export only if the operator has admitted them. Raises InvalidError."""
    from curve_py.records.nvme import NvmeAccess

    if given.hosts or given.any_host:
        return given
    if address.startswith("unix:") or is_loopback(address):
        return NvmeAccess(any_host=True)
    raise InvalidError(
        f"{address} is not a loopback address, and no host is admitted to the export.",
        "Add --allow-host with what `nvme show-hostnqn` prints on the host, or --allow-any-host."
        if is_nvme
        else "NBD has no authentication and no encryption, so use a unix socket, or loopback and a "
        "tunnel. If everyone who reaches that address may use the volume, add --allow-any-host.",
    )


def _own_identity() -> str:
    given = given_credential()
    return identity(given) if given else SECRET_IDENTITY


class Exports:
    """The exporters of one cluster directory, and those that its siblings have started."""

    def __init__(self, directory: ClusterDirectory) -> None:
        self._directory = directory
        self._processes = Processes(directory)
        self.folder = directory.run_dir / "exports"

    @cached_property
    def _places(self) -> builtins.list[Self]:
        """This directory's exporters first, then each sibling's."""
        siblings = find_siblings(self._directory, lambda other: type(self)(other)._has_any())
        return [self, *map(type(self), siblings)]

    def _has_any(self) -> bool:
        return bool(self._running() or self._ended())

    def name_of(self, address: str) -> str:
        """The process that serves the address."""
        return "exporter-" + hashlib.sha256(address.encode()).hexdigest()[:12]

    def control_socket(self, name: str) -> Path:
        return self.folder / f"{name}.sock"

    def refusal_file(self, name: str) -> Path:
        return self.folder / f"{name}.refusal"

    def refusal(self, name: str) -> str:
        """Why the process of a vhost-user export runs only to refuse its guest, or ""."""
        with contextlib.suppress(FileNotFoundError):
            if self._processes.pid(name) is not None:
                return self.refusal_file(name).read_text()
        return ""

    def vhost_user_file(self, name: str) -> Path:
        return self.folder / VHOST_USER_RECORDS.replace("*", name)

    def add(
        self,
        volume: str,
        address: str,
        mode: str,
        http_address: str,
        *,
        nvme: bool = False,
        access: NvmeAccess | None = None,
        steal: bool = False,
        raw: bool = False,
        options: str = "",
        migrate: bool = False,
    ) -> tuple[Export, builtins.list[str]]:
        """Exports the volume at the address; starts the process if there is none. Returns also who
        was fenced by it. With `nvme` the protocol is NVMe/TCP, and else NBD. Raises CurveError.
        """
        from curve_py.records.nvme import NvmeAccess

        access = _access_at(address, access or NvmeAccess(), nvme)
        self.release(volume)
        request: dict[str, Any] = {"verb": "add", "volume": volume, "mode": mode}
        request |= {"steal": steal, "raw": raw, "migrate": migrate, "options": options}
        request |= asdict(access) | {"key": _own_identity()}
        if nvme:
            address = NVME_PREFIX + address
        name = self.name_of(address)
        place = next((each for each in self._places if name in each._running()), self)
        added = place._add(name, address, http_address, request)
        record_cluster_id(self._directory)
        return added

    def _add(
        self, name: str, address: str, http_address: str, request: dict[str, Any]
    ) -> tuple[Export, builtins.list[str]]:
        self.folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        while True:
            with self._processes.alone():
                self._settle(name)
                if self._processes.pid(name) is None:
                    self._start(name, address, http_address)
            try:
                if "key" not in self._call(name, {"verb": "list"}):  # 0.6.0 does not compare keys
                    self._check_key(request["volume"])
                answer = self._call(name, request)
            except UnavailableError:
                if self._processes.pid(name) is not None:
                    raise
                continue  # it ended since its last volume was taken away
            return Export(**answer["export"]), answer["fenced"]

    def remove(
        self, volume: str, address: str = "", *, force: bool = False
    ) -> tuple[builtins.list[Export], int]:
        """Ends every export of the volume, also what dead ones have left; with `address` only the
        export there. Raises NotFoundError when there is none, and without `force` ConflictError
        while a client is connected.

        Returns them, and how many requests were cut off because they did not end.
        """
        own = _own_identity()
        if own != SECRET_IDENTITY and self._keys_serving(volume, address) - {own}:
            self._check_key(volume)
        if not force:
            self._check_no_client(volume, address)
        removed: builtins.list[Export] = []
        cut_off = 0
        for place, name in self._running_anywhere():
            if place.vhost_user_file(name).exists():
                continue
            if address and not any(e.address == address for e in place._listed(name)):
                continue
            answer = place._call(name, {"verb": "remove", "volume": volume})
            removed += [Export(**export) for export in answer["removed"]]
            cut_off += answer["requests_cut_off"]
            if answer["removed"] and not answer["left"]:
                place._processes.stop([name])
        removed += self.release(volume)
        if not removed:
            raise NotFoundError(
                f"Volume '{volume}' is not exported {f'at {address}' if address else 'from here'}.",
                "See `curve volume list`. For an export on gateways, use `curve gateway unexport`.",
            )
        return removed, cut_off

    def admits(self, export: Export, access: NvmeAccess) -> bool:
        """Whether a running export is known to have exactly these hosts and keys."""
        request = {"verb": "compare", "volume": export.volume, **asdict(access)}
        for place, name in self._running_anywhere():
            if place._processes.pid(name) == export.pid:
                with contextlib.suppress(InvalidError):  # a process of 0.6.0 lacks the verb
                    return bool(place._call(name, request)["same"])
        return False

    def _keys_serving(self, volume: str, address: str) -> set[str]:
        """The identities of the keys with which the volume is exported; "" for an unknown one."""
        keys = set()
        for place, name in self._running_anywhere():
            if not place.vhost_user_file(name).exists():
                answer = place._call(name, {"verb": "list"})
                exports = (Export(**each) for each in answer["exports"])
                if any(each.volume == volume and address in ("", each.address) for each in exports):
                    keys.add(answer.get("key", ""))
        return keys

    def _check_key(self, volume: str) -> None:
        """For a request to a process that may have another key than the command."""
        if _own_identity() != SECRET_IDENTITY:
            check_may_direct(self._directory, volume)

    def _check_no_client(self, volume: str, address: str) -> None:
        """A client that has just hung up may still be counted, so this waits a little."""
        deadline = time.monotonic() + _HANG_UP_SECONDS
        for place, name in self._running_anywhere():
            while (at := place._address_in_use(name, volume)) and address in ("", at):
                if time.monotonic() > deadline:
                    raise ConflictError(
                        f"A client is connected to {at}, where volume '{volume}' is exported.",
                        "Disconnect it first. If it does not use this volume, or may lose its "
                        "unsaved writes, add --force.",
                    )
                time.sleep(_POLL_SECONDS)

    def _address_in_use(self, name: str, volume: str) -> str:
        """The address of this NBD or NVMe exporter, if a client there may be using the volume."""
        if not self.vhost_user_file(name).exists():
            with contextlib.suppress(UnavailableError):  # it is starting or ending
                answer = self._call(name, {"verb": "list"})
                if volume in answer.get("connected", ()):
                    return str(answer["exports"][0]["address"])
        return ""

    def list(self) -> list[Export]:
        found: list[Export] = []
        for place, name in self._running_anywhere():
            with contextlib.suppress(UnavailableError):
                found += place._listed(name)
        return found

    def _listed(self, name: str) -> builtins.list[Export]:
        return [Export(**each) for each in self._call(name, {"verb": "list"})["exports"]]

    def record(self, name: str, exports: builtins.list[Export]) -> None:
        """Writes down what a process exports; for the process itself."""
        path = self.folder / f"{name}.json"
        if not exports:
            path.unlink(missing_ok=True)
            return
        write_durably(path, json.dumps([asdict(export) for export in exports]))

    def ended(self) -> builtins.list[Export]:
        """Exports whose process is gone, though nobody ended them: `curve down`, a crash."""
        return [e for place in self._places for exports in place._ended().values() for e in exports]

    def release(self, volume: str) -> builtins.list[Export]:
        """Ends the attachments of exports whose process is gone: nobody holds them, which the
        metaservers cannot know. Returns those exports. Raises CurveError.
        """
        ended = [export for export in self.ended() if export.volume == volume]
        left = [export.attachment_id for export in ended if export.attachment_id]
        if left:
            with (
                Cluster.connect(self._directory.path) as cluster,
                contextlib.suppress(NotFoundError),  # the volume was deleted
            ):
                volume_id = cluster.volumes().get(volume).volume_id
                for attachment_id in left:
                    request = pb.DetachVolumeRequest(
                        volume_id=volume_id, attachment_id=attachment_id
                    )
                    cluster.client.call("DetachVolume", request)
        self.forget(volume)
        return ended

    def forget(self, volume: str) -> None:
        """Ended exports of the volume are nobody's concern any more."""
        for place in self._places:
            for name, exports in place._ended().items():
                place.record(name, [export for export in exports if export.volume != volume])

    def _ended(self) -> dict[str, builtins.list[Export]]:
        found: dict[str, builtins.list[Export]] = {}
        for path in sorted(self.folder.glob("exporter-*.json")):
            if self._processes.pid(path.stem) is None:
                with contextlib.suppress(OSError, ValueError, TypeError):
                    found[path.stem] = [Export(**e) for e in json.loads(path.read_text())]
        return found

    def stop_all(self) -> builtins.list[str]:
        """Ends the exporter processes of this directory alone; returns who ran."""
        return self._processes.stop(self._running())

    def _running_anywhere(self) -> builtins.list[tuple[Exports, str]]:
        return [(place, name) for place in self._places for name in place._running()]

    def _running(self) -> builtins.list[str]:
        records = sorted(self._directory.run_dir.glob("exporter-*.pid"))
        return [record.stem for record in records if self._processes.pid(record.stem) is not None]

    def _settle(self, name: str) -> None:
        """Waits for a process that another command starts, or that ends since it has no volume."""
        for _ in clock.attempts(START_SECONDS, _POLL_SECONDS):
            if self._processes.pid(name) is None or self.control_socket(name).exists():
                return
        self._processes.stop([name])

    def _start(self, name: str, address: str, http_address: str) -> None:
        self.control_socket(name).unlink(missing_ok=True)
        command = [console_script(EXPORTER_PROGRAM)]
        command += ["--dir", str(self._directory.path), "--address", address]
        if not address.startswith(VHOST_USER_PREFIX) and (key_file := given_key_file()):
            command += ["--secret", str(key_file)]
        if http_address:
            command += ["--metrics", http_address]
        self._processes.start(name, command)
        for _ in clock.attempts(START_SECONDS, _POLL_SECONDS):
            if self.control_socket(name).exists():
                return
            if (words := self._processes.ended_with(name)) is not None:
                raise UnavailableError(f"The export at {address} did not start: {words}")
        self._processes.stop([name])
        raise CurveTimeoutError(
            f"The export at {address} did not start within {START_SECONDS:g} s.",
            f"See {self._directory.log_file(name)}.",
        )

    def _call(self, name: str, request: dict[str, Any]) -> dict[str, Any]:
        """One request to one exporter. Raises CurveError, also those that it answers."""
        try:
            with (
                short_path(self.folder) as folder,
                socket.socket(socket.AF_UNIX) as connection,
            ):
                connection.settimeout(CALL_SECONDS)
                connection.connect(f"{folder}/{name}.sock")
                connection.sendall(json.dumps(request).encode() + b"\n")
                with connection.makefile("rb") as file:
                    answer: dict[str, Any] = json.loads(file.readline())
        except TimeoutError:
            raise CurveTimeoutError(f"{name} did not answer.") from None
        except OSError as error:
            raise UnavailableError(f"{name} does not answer: {error.strerror or error}.") from None
        except ValueError:
            raise InternalError(
                f"{name} ended while it was asked.", f"See {self._directory.log_file(name)}."
            ) from None
        if "error" in answer:
            told = answer["error"]
            raise error_of_kind(ErrorKind(told["kind"]), told["message"], told["remedy"])
        return answer


@contextlib.contextmanager
def short_path(folder: Path) -> Iterator[str]:
    """A name of the folder that is short enough for a socket's address."""
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield f"/proc/self/fd/{descriptor}"
    finally:
        os.close(descriptor)
