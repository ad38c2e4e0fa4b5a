"""The driver's side of the helper process (process.py).

Owns: the process, started before anything of gRPC is, and ended with the driver. Invariant: a
command whose caller does not wait any more is still answered to nobody; when the helper dies every
call fails and the driver is to end, so that it is started again as a whole. Thread: the asyncio
loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import socket
import sys
from collections.abc import Sequence
from dataclasses import asdict
from itertools import count
from typing import Any, Self

import grpc

from csi_driver.failures import CsiError
from csi_driver.mounter.mount_table import Mount, mounts_at, parse_mount_table
from csi_driver.mounter.nvme_table import Controller, Subsystem
from curve_py import supervisor
from curve_py.luks.mappings import Mapping
from curve_py.luks.passphrase import Passphrase

QUICK_SECONDS = 30.0
_LONG_SECONDS = 600.0  # mkfs and growing of large file systems; the caller is gone by then
_CHECK_SECONDS = 24 * 3600.0  # one that is killed amid repairs would begin anew, for ever
_TRIM_SECONDS = 60.0  # of one part; the volume is held meanwhile
_LINE_BYTES_MAX = 16 << 20  # the mount table of a busy node
# What the commands do, for the events of a Pod.
_DOING = {
    "reading": "probe format_bytes growth_bytes",
    "formatting": "make_file_system allocate_log",
    "checking the file system on": "check",
    "mounting": "mount mount_nfs bind",
    "unmounting": "unmount",
    "growing": "grow grow_unmounted luks_grow",
    "writing dirty data to": "sync",
    "trimming": "trim trim_step",
    "thawing": "thaw_unmounted",
    "unlocking": "luks_open",
    "locking": "luks_close",
    "waiting for the NFS server of": "ask_nfs_server",
    "connecting to the gateways of": "nvme_connect",
    "disconnecting from the gateways of": "nvme_disconnect",
}


class MountError(CsiError):
    """What a command said; `kind` as in programs.CommandError, or that of a HostError, or ended:
    the helper has, and what it was doing may go on.
    """

    def __init__(self, kind: str, message: str) -> None:
        status = {
            "timeout": grpc.StatusCode.DEADLINE_EXCEEDED,
            "ended": grpc.StatusCode.UNAVAILABLE,
            "busy": grpc.StatusCode.FAILED_PRECONDITION,
            "occupied": grpc.StatusCode.FAILED_PRECONDITION,
            "refused": grpc.StatusCode.FAILED_PRECONDITION,
            "privilege": grpc.StatusCode.FAILED_PRECONDITION,
            "limit": grpc.StatusCode.OUT_OF_RANGE,
            "host_exhausted": grpc.StatusCode.RESOURCE_EXHAUSTED,
            "host_denied": grpc.StatusCode.FAILED_PRECONDITION,
        }.get(kind, grpc.StatusCode.INTERNAL)
        super().__init__(status, message)
        self.kind = kind


def _doing(command: str, arguments: dict[str, Any]) -> str:
    verbs = (verb for verb, commands in _DOING.items() if command in commands.split())
    place = next(filter(None, map(arguments.get, ("device", "target", "path"))), "the volume")
    return f"{next(verbs, 'waiting for the kernel to answer about')} {place}"


class Mounter:
    """Made by `start`."""

    def __init__(
        self,
        process: asyncio.subprocess.Process,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
    ) -> None:
        self._process = process
        self._writer = writer
        self._numbers = count(1)
        self._waiting: dict[int, asyncio.Future[Any]] = {}
        self._hanging: dict[int, str] = {}  # commands that nobody waits for any more
        self.ended = asyncio.Event()
        self._receiving = supervisor.start(self._receive(reader))

    @classmethod
    async def start(cls, module: str = "csi_driver.mounter.process", *arguments: str) -> Self:
        """`module` is the helper's program. It gets its socket's descriptor, then `arguments`."""
        ours, theirs = socket.socketpair()
        with theirs:
            process = await asyncio.create_subprocess_exec(
                sys.executable,
                "-m",
                module,
                str(theirs.fileno()),
                *arguments,
                pass_fds=(theirs.fileno(),),
                stdin=asyncio.subprocess.DEVNULL,
                start_new_session=True,
                # From a container, cryptsetup would wait for the host's udev for ever.
                env={**os.environ, "PYTHONSAFEPATH": "1", "DM_DISABLE_UDEV": "1"},
            )
        reader, writer = await asyncio.open_connection(sock=ours, limit=_LINE_BYTES_MAX)
        return cls(process, reader, writer)

    async def _receive(self, reader: asyncio.StreamReader) -> None:
        try:
            while line := await reader.readline():
                answer = json.loads(line)
                self._hanging.pop(answer["id"], None)
                future = self._waiting.pop(answer["id"], None)
                if future is None or future.done():
                    continue
                if "error" in answer:
                    error = answer["error"]
                    future.set_exception(MountError(error["kind"], error["message"]))
                else:
                    future.set_result(answer["result"])
        except (OSError, ValueError):
            pass
        finally:
            self.ended.set()
            for future in self._waiting.values():
                if not future.done():
                    future.set_exception(MountError("ended", "The mount helper has ended."))

    async def _call(self, command: str, wait: float = QUICK_SECONDS, /, **arguments: Any) -> Any:
        if self.ended.is_set():
            raise MountError("ended", "The mount helper has ended.")
        text = json.dumps([command, arguments])
        if text in self._hanging.values():  # or each retry would hang one more thread
            raise MountError("timeout", f"The node is still {_doing(command, arguments)}.")
        number = next(self._numbers)
        future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._waiting[number] = future
        request = {"id": number, "command": command, "arguments": arguments}
        self._writer.write(json.dumps(request).encode() + b"\n")
        try:
            async with asyncio.timeout(wait):  # wait_for can swallow a cancellation before 3.12
                return await future
        except TimeoutError:
            self._hanging[number] = text
            message = f"The node is still {_doing(command, arguments)} after {wait:g} s."
            raise MountError("timeout", message) from None
        finally:
            self._waiting.pop(number, None)

    async def close(self) -> None:
        """Ends the helper; what hangs in it is left to the kernel."""
        self._writer.close()
        with contextlib.suppress(OSError):
            await self._writer.wait_closed()
        try:
            await asyncio.wait_for(self._process.wait(), 5.0)
        except TimeoutError:
            self._process.kill()
        await self._receiving

    # --- The commands, typed --------------------------------------------------------------------

    async def probe(self, device: str) -> str:
        """Type of what is on it; empty for nothing, and for half of a file system."""
        found: str = await self._call("probe", device=device, seconds=QUICK_SECONDS)
        return found

    async def make_file_system(
        self, device: str, kind: str, uuid: str, options: Sequence[str] = ()
    ) -> None:
        await self._call(
            "make_file_system",
            _LONG_SECONDS + 5,
            device=device,
            kind=kind,
            uuid=uuid,
            options=list(options),
            seconds=_LONG_SECONDS,
        )

    async def format_bytes(self, device: str, kind: str, options: Sequence[str] = ()) -> int:
        found: int = await self._call(
            "format_bytes", device=device, kind=kind, options=list(options), seconds=QUICK_SECONDS
        )
        return found

    async def allocate_log(self, device: str, kind: str) -> None:
        await self._call(
            "allocate_log",
            _LONG_SECONDS,
            device=device,
            kind=kind,
            seconds=QUICK_SECONDS,
        )

    async def check(self, device: str, kind: str) -> None:
        await self._call(
            "check", _CHECK_SECONDS + 5, device=device, kind=kind, seconds=_CHECK_SECONDS
        )

    async def check_unclaimed(self, device: str) -> None:
        await self._call("check_unclaimed", device=device)

    async def thaw_unmounted(self, device: str, kind: str) -> bool:
        return bool(await self._call("thaw_unmounted", _LONG_SECONDS, device=device, kind=kind))

    async def mount(self, source: str, target: str, kind: str, options: list[str]) -> None:
        await self._call(
            "mount",
            _LONG_SECONDS,  # a journal may have to be replayed
            source=source,
            target=target,
            kind=kind,
            options=options,
            seconds=_LONG_SECONDS - 5,
        )

    async def bind(self, source: str, target: str, *, read_only: bool) -> None:
        await self._call(
            "bind",
            source=source,
            target=target,
            read_only=read_only,
            seconds=QUICK_SECONDS / 2 - 1,
        )

    async def bound_read_only(self, target: str) -> bool | None:
        """What `bind` was asked for at `target`; None if there is no note of it."""
        found: bool | None = await self._call("bound_read_only", target=target)
        return found

    async def unmount(
        self, target: str, *, lazily: bool = False, seconds: float = _LONG_SECONDS
    ) -> None:
        await self._call("unmount", seconds, target=target, lazily=lazily)

    async def mount_nfs(self, source: str, target: str, options: list[str], seconds: float) -> None:
        await self._call(
            "mount_nfs", seconds + 5, source=source, target=target, options=options, seconds=seconds
        )

    async def ask_nfs_server(self, target: str, seconds: float) -> None:
        """One statfs. Raises MountError: "timeout" without an answer, "failed" for a refusal."""
        await self._call("ask_nfs_server", seconds + 5, target=target, seconds=seconds)

    async def sync(self, target: str, seconds: float) -> None:
        await self._call("sync", seconds + 5, target=target, seconds=seconds)

    async def check_nvme_initiator(self) -> None:
        await self._call("check_nvme_initiator")

    async def nvme_subsystems(self, nqn: str = "") -> list[Subsystem]:
        """All that are connected over TCP, or the one named `nqn`."""
        return [Subsystem.from_json(each) for each in await self._call("nvme_subsystems", nqn=nqn)]

    async def nvme_connect(self, nqn: str, ip: str, port: int, host_nqn: str, host_id: str) -> None:
        await self._call(
            "nvme_connect",
            nqn=nqn,
            ip=ip,
            port=port,
            host_nqn=host_nqn,
            host_id=host_id,
            seconds=QUICK_SECONDS / 2,
        )

    async def nvme_disconnect(self, controller: Controller) -> None:
        await self._call("nvme_disconnect", name=controller.name, host_nqn=controller.host_nqn)

    async def nvme_rescan(self, controller: Controller) -> None:
        await self._call("nvme_rescan", name=controller.name, host_nqn=controller.host_nqn)

    async def luks_mappings(self, uuid: str = "") -> list[Mapping]:
        """Those of one volume, or of all."""
        return [Mapping(**each) for each in await self._call("luks_mappings", uuid=uuid)]

    async def luks_open(
        self, device: str, uuid: str, passphrase: Passphrase, *, is_new: bool, read_only: bool
    ) -> None:
        await self._call(
            "luks_open",
            _LONG_SECONDS,
            device=device,
            uuid=uuid,
            passphrase=passphrase.given.decode(),
            is_new=is_new,
            read_only=read_only,
        )

    async def luks_grow(self, device: str, uuid: str, passphrase: Passphrase | None) -> None:
        text = passphrase.given.decode() if passphrase else ""
        await self._call("luks_grow", _LONG_SECONDS, device=device, uuid=uuid, passphrase=text)

    async def luks_close(self, mapping: Mapping, *, deferred: bool) -> None:
        await self._call("luks_close", _LONG_SECONDS, mapping=asdict(mapping), deferred=deferred)

    async def growth_bytes(self, device: str, kind: str, target: str) -> int:
        found: int = await self._call(
            "growth_bytes", device=device, kind=kind, target=target, seconds=QUICK_SECONDS
        )
        return found

    async def grow(self, device: str, kind: str, target: str) -> None:
        await self._call(
            "grow",
            _LONG_SECONDS + 5,
            device=device,
            kind=kind,
            target=target,
            seconds=_LONG_SECONDS,
        )

    async def grow_unmounted(self, device: str) -> bool:
        """ext4, where it could not when it is mounted. Whether it did."""
        done: bool = await self._call(
            "grow_unmounted", _CHECK_SECONDS, device=device, seconds=_CHECK_SECONDS / 4
        )
        return done

    async def may_grow_ext4(self) -> bool:
        found: bool = await self._call("may_grow_ext4")
        return found

    async def trim(self, target: str, offset: int, length: int | None) -> int:
        done: int = await self._call(
            "trim",
            _TRIM_SECONDS + 5,
            target=target,
            offset=offset,
            length=length,
            seconds=_TRIM_SECONDS,
        )
        return done

    async def trim_step(self, target: str, kind: str) -> int:
        found: int = await self._call(
            "trim_step", target=target, kind=kind, seconds=QUICK_SECONDS / 2
        )
        return found

    async def usage(self, target: str) -> dict[str, int]:
        found: dict[str, int] = await self._call("usage", 10.0, target=target)
        return found

    async def look(self, path: str, *, follow: bool = True) -> tuple[str, tuple[int, int], int]:
        """Kind, device number and size of what is at a path; `follow`: where a link leads."""
        found = await self._call("look", 10.0, path=path, follow=follow)
        return found["kind"], (found["device"][0], found["device"][1]), found["size_bytes"]

    async def try_reading(self, device: str) -> None:
        await self._call("try_reading", 10.0, device=device)

    async def canonical(self, path: str) -> str:
        found: str = await self._call("canonical", path=path)
        return found

    async def make_directory(self, path: str) -> None:
        await self._call("make_directory", path=path)

    async def renew_directory(self, path: str) -> None:
        """Ends copies of what was mounted there, in mount namespaces of others."""
        await self._call("renew_directory", path=path)

    async def make_read_only(self, target: str) -> None:
        """A bind mount that was to be."""
        await self._call("make_read_only", target=target, seconds=QUICK_SECONDS / 2)

    async def make_file(self, path: str) -> None:
        await self._call("make_file", path=path)

    async def remove(self, path: str) -> None:
        await self._call("remove", path=path)

    async def mounts(self, target: str | None = None) -> list[Mount]:
        """All, or those at `target`; the lowest first."""
        found = parse_mount_table(await self._call("mount_lines", mentioning=target or ""))
        return found if target is None else mounts_at(found, target)

    async def set_read_ahead(self, device: str, size_bytes: int) -> None:
        await self._call("set_read_ahead", device=device, size_bytes=size_bytes)

    async def backing_file(self, device: tuple[int, int]) -> str:
        found: str = await self._call("backing_file", major=device[0], minor=device[1])
        return found
