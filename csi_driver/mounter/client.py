"""The driver's side of the helper process (process.py).

Owns: the process, started before anything of gRPC is, and ended with the driver. Invariant: a
command whose caller does not wait any more is still answered to nobody; when the helper dies every
call fails and the driver is to end, so that it is started again as a whole. Thread: the asyncio
loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import os
import pickle
import socket
import sys
from collections.abc import Callable, Coroutine
from itertools import count
from typing import Any, Concatenate, ParamSpec, Self, TypeVar

import grpc

from csi_driver.failures import CsiError
from csi_driver.mounter import checkers, commands, ext4_superblock, luks, nfs, nvme
from csi_driver.mounter.nvme_table import read_subsystems
from csi_driver.mounter.process import LENGTH
from csi_driver.mounter.programs import CHECK_SECONDS, LONG_SECONDS, QUICK_SECONDS
from curve_py.base import supervisor
from curve_py.linux import read_ahead
from curve_py.linux.luks.mappings import find_mappings
from curve_py.linux.mount_table import Mount, mounts_at, parse_mount_table

_LOOK_SECONDS = 10.0
_ANSWER_SECONDS = 5.0  # for a command to report that its program has run out of time
_Parameters = ParamSpec("_Parameters")
_Result = TypeVar("_Result")
# What the commands do, for the events of a Pod.
_DOING = {
    "reading": "probe format_bytes growth_bytes",
    "formatting": "make_file_system allocate_log",
    "checking the file system on": "check",
    "repairing the file system on": "repair",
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
            "damaged": grpc.StatusCode.FAILED_PRECONDITION,
            "privilege": grpc.StatusCode.FAILED_PRECONDITION,
            "limit": grpc.StatusCode.OUT_OF_RANGE,
            "host_exhausted": grpc.StatusCode.RESOURCE_EXHAUSTED,
            "host_denied": grpc.StatusCode.FAILED_PRECONDITION,
        }.get(kind, grpc.StatusCode.INTERNAL)
        super().__init__(status, message)
        self.kind = kind


def _doing(command: Callable[..., Any], arguments: dict[str, Any]) -> str:
    verbs = (verb for verb, names in _DOING.items() if command.__name__ in names.split())
    place = next(filter(None, map(arguments.get, ("device", "target", "path"))), "the volume")
    return f"{next(verbs, 'waiting for the kernel to answer about')} {place}"


def remote(
    command: Callable[_Parameters, _Result], wait_seconds: float | None = None
) -> Callable[Concatenate[Mounter, _Parameters], Coroutine[Any, Any, _Result]]:
    """A method that runs `command` in the helper, and raises MountError if it fails.

    By default it waits a little longer than the `seconds` of the command, if that has them.
    """
    signature = inspect.signature(command)

    async def method(
        mounter: Mounter, /, *values: _Parameters.args, **named: _Parameters.kwargs
    ) -> _Result:
        bound = signature.bind(*values, **named)
        bound.apply_defaults()
        seconds = bound.arguments.get("seconds")
        wait = wait_seconds or (QUICK_SECONDS if seconds is None else seconds + _ANSWER_SECONDS)
        result: _Result = await mounter._call(command, wait, **bound.arguments)
        return result

    return method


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
        self._hanging: dict[int, object] = {}  # commands that nobody waits for any more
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
        reader, writer = await asyncio.open_connection(sock=ours)
        return cls(process, reader, writer)

    async def _receive(self, reader: asyncio.StreamReader) -> None:
        try:
            while True:
                (size,) = LENGTH.unpack(await reader.readexactly(LENGTH.size))
                answer = pickle.loads(await reader.readexactly(size))
                self._hanging.pop(answer["id"], None)
                future = self._waiting.pop(answer["id"], None)
                if future is None or future.done():
                    continue
                if "error" in answer:
                    error = answer["error"]
                    future.set_exception(MountError(error["kind"], error["message"]))
                else:
                    future.set_result(answer["result"])
        except (OSError, EOFError):
            pass
        finally:
            self.ended.set()
            for future in self._waiting.values():
                if not future.done():
                    future.set_exception(MountError("ended", "The mount helper has ended."))

    async def _call(self, command: Callable[..., Any], wait: float, /, **arguments: Any) -> Any:
        if self.ended.is_set():
            raise MountError("ended", "The mount helper has ended.")
        if (command, arguments) in self._hanging.values():  # each retry would hang one more thread
            raise MountError("timeout", f"The node is still {_doing(command, arguments)}.")
        number = next(self._numbers)
        future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._waiting[number] = future
        request = {"id": number, "command": command, "arguments": arguments}
        self._writer.write(pickle.dumps(request))
        try:
            async with asyncio.timeout(wait):  # wait_for can swallow a cancellation before 3.12
                return await future
        except TimeoutError:
            self._hanging[number] = command, arguments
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

    async def unmount(
        self, target: str, *, lazily: bool = False, seconds: float = LONG_SECONDS
    ) -> None:
        await self._call(commands.unmount, seconds, target=target, lazily=lazily)

    async def mounts(self, target: str | None = None) -> list[Mount]:
        """All, or those at `target`; the lowest first."""
        found = parse_mount_table(await self._mount_lines(target or ""))
        return found if target is None else mounts_at(found, target)

    probe = remote(commands.probe, QUICK_SECONDS)
    make_file_system = remote(commands.make_file_system)
    format_bytes = remote(commands.format_bytes)
    allocate_log = remote(commands.allocate_log, LONG_SECONDS)
    check = remote(commands.check)
    repair = remote(checkers.repair)
    is_ext4_beyond_repair = remote(ext4_superblock.is_beyond_repair)
    check_unclaimed = remote(commands.check_unclaimed)
    thaw_unmounted = remote(commands.thaw_unmounted, LONG_SECONDS)
    mount = remote(commands.mount)
    bind = remote(commands.bind, QUICK_SECONDS)
    bound_read_only = remote(commands.bound_read_only)
    make_read_only = remote(commands.make_read_only)
    sync = remote(commands.sync)
    growth_bytes = remote(commands.growth_bytes)
    grow = remote(commands.grow)
    grow_unmounted = remote(commands.grow_unmounted, CHECK_SECONDS)
    may_grow_ext4 = remote(commands.may_grow_ext4)
    keeps_free_space = remote(commands.keeps_free_space)
    trim = remote(commands.trim)
    trim_step = remote(commands.trim_step)
    usage = remote(commands.usage, _LOOK_SECONDS)
    look = remote(commands.look, _LOOK_SECONDS)
    try_reading = remote(commands.try_reading, _LOOK_SECONDS)
    canonical = remote(commands.canonical)
    make_directory = remote(commands.make_directory)
    renew_directory = remote(commands.renew_directory)
    make_file = remote(commands.make_file)
    remove = remote(commands.remove)
    _mount_lines = remote(commands.mount_lines)
    backing_file = remote(commands.backing_file)
    set_read_ahead = remote(read_ahead.set_read_ahead)
    mount_nfs = remote(nfs.mount_nfs)
    ask_nfs_server = remote(nfs.ask_nfs_server)
    check_nvme_initiator = remote(nvme.check_nvme_initiator)
    nvme_connect = remote(nvme.nvme_connect, QUICK_SECONDS)
    nvme_disconnect = remote(nvme.nvme_disconnect)
    nvme_rescan = remote(nvme.nvme_rescan)
    luks_open = remote(luks.luks_open, LONG_SECONDS)
    luks_grow = remote(luks.luks_grow, LONG_SECONDS)
    luks_close = remote(luks.luks_close, LONG_SECONDS)
    luks_mappings = remote(find_mappings)
    nvme_subsystems = remote(read_subsystems)
