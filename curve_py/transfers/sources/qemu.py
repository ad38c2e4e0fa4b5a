"""The disk in an image file as a source. A qemu-nbd process decodes the file.

    reader -> libnbd -> qemu-nbd -> QemuFeed -> the Source of the file

qemu-nbd gets two sockets, and no path, URL or credentials. It starts with the first call, starts
again if it has died, and cannot outlive this process. Any thread; may block.
"""

from __future__ import annotations

import json
import os
import queue
import shutil
import socket
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import ExitStack, contextmanager, suppress

from curve_py.backup.blocks import Range
from curve_py.base.host_errors import explain
from curve_py.errors import ClosedError, CorruptError, UnavailableError, UnsupportedError
from curve_py.linux.distribution import install_remedy
from curve_py.transfers.sources import libnbd
from curve_py.transfers.sources.headers import (
    MERGE_IN_HYPER_V,
    Header,
    check_header,
    truncated_error,
)
from curve_py.transfers.sources.pin import changed_error
from curve_py.transfers.sources.qemu_feed import QemuFeed
from curve_py.transfers.sources.source import Source

_CONNECTIONS = 16
_SECTOR_BYTES = 512  # some formats can be read only in these
_MAP_BYTES = 3 * 1024**3  # of the disk, for one question about holes; NBD allows less than 4 GiB
_TAIL_SEARCH_BYTES = 1024**4
_FILE = {"driver": "nbd", "server": {"type": "fd", "str": "4"}}
# qemu-nbd takes a listening socket only as systemd passes one: as descriptor 3, with its own PID.
_ACTIVATE = 'export LISTEN_FDS=1 LISTEN_PID=$$; exec "$@" 3<&0 4<&1 </dev/null >&2'
_COMMAND = (
    *("setpriv", "--pdeathsig", "KILL", "--", "/bin/sh", "-c", _ACTIVATE, "sh"),
    *("qemu-nbd", "--read-only", f"--shared={_CONNECTIONS}"),
)


def check_tools(image_format: str) -> None:
    """Raises UnsupportedError if this host cannot read the format."""
    missing = [program for program in ("qemu-nbd", "setpriv") if not shutil.which(program)]
    try:
        libnbd.load()
    except OSError:
        missing.append("libnbd")
    if missing:
        raise UnsupportedError(
            f"Host {os.uname().nodename} cannot read {image_format} images without "
            f"{' and '.join(missing)}.",
            f"Import a raw image, or install what is missing. {install_remedy(*missing)}",
        )


class QemuSource:
    """Owns `file`. Errors call it `name`. Without `size_bytes`, it starts QEMU to learn that."""

    def __init__(self, file: Source, name: str, image_format: str, size_bytes: int = 0) -> None:
        self._file, self._name, self._format = file, name, image_format
        self.size_bytes = size_bytes
        self._lock = threading.Lock()
        self._qemu: _Qemu | None = None
        self._closed = False
        if not size_bytes:
            self.size_bytes = self._running().size_bytes

    def data_ranges(self, offset: int) -> Iterator[Range]:
        return self._ranges(offset, self.size_bytes)

    def read(self, offset: int, size: int) -> bytearray:
        before, after = offset % _SECTOR_BYTES, -(offset + size) % _SECTOR_BYTES
        with self._running().connection() as connection:
            data = connection.read(offset - before, before + size + after)
        del data[before + size :], data[:before]
        return data

    def check_tail(self) -> None:
        """Finds most truncations early, because the disk's last data is usually the file's last.

        Any other truncation fails the read that reaches it.
        """
        for end in range(
            self.size_bytes, max(0, self.size_bytes - _TAIL_SEARCH_BYTES), -_MAP_BYTES
        ):
            if last := max(self._ranges(max(0, end - _MAP_BYTES), end), default=None):
                self.read(sum(last) - 1, 1)
                return

    def close(self) -> None:
        self._closed = True
        self._file.close()
        with self._lock:
            if self._qemu is not None:
                self._qemu.close()

    def _ranges(self, offset: int, end: int) -> Iterator[Range]:
        while offset < end:
            with self._running().connection() as connection:
                extents = connection.extents(offset, min(_MAP_BYTES, end - offset))
            for size, has_data in extents:
                if has_data:
                    yield offset, min(size, end - offset)
                offset += size

    def _running(self) -> _Qemu:
        with self._lock:
            if self._closed:
                raise ClosedError(f"The image {self._name} was closed.")
            if self._qemu is not None and self._qemu.dead:
                self._qemu.close()
                self._qemu = None
            if self._qemu is None:
                header = check_header(self._file, self._name, self._format)
                check_tools(self._format)
                try:
                    self._qemu = _Qemu(self._file, self._name, header)
                except OSError as error:
                    raise explain(error) from None
            if self.size_bytes not in (0, self._qemu.size_bytes):
                raise changed_error(self._name)
            return self._qemu


class _Qemu:
    """One qemu-nbd process and the connections to it."""

    def __init__(self, file: Source, name: str, header: Header) -> None:
        self._name, self._format = name, header.format
        self._command = (*_COMMAND, f"json:{json.dumps(header.options | {'file': _FILE})}")
        self.dead = False
        self._idle: queue.SimpleQueue[libnbd.Connection | None] = queue.SimpleQueue()
        self._connection_count = 0
        with ExitStack() as stack:
            listener, clients = _private_sockets(stack)
            log = stack.enter_context(tempfile.TemporaryFile())
            ours, theirs = socket.socketpair()
            self._feed = QemuFeed(file, name, header, ours)
            started: Future[subprocess.Popen[bytes]] = Future()
            with listener, theirs:
                arguments = (started, listener.fileno(), theirs.fileno(), log.fileno())
                threading.Thread(target=self._run, args=arguments, name="qemu", daemon=True).start()
                self._process = started.result()
            try:
                for client in clients:
                    self._idle.put(connection := libnbd.Connection())
                    self._connection_count += 1
                    connection.connect(client)
                self.size_bytes = connection.size_bytes()
                self._feed.is_open = True
            except libnbd.NbdError as error:
                self.close()
                said = os.pread(log.fileno(), 2000, 0).decode(errors="replace")
                reason = " ".join(said.rpartition("}': ")[2].split()) or str(error)
                raise self._error(None, reason, killed=not said) from None
            except BaseException:
                self.close()
                raise

    @contextmanager
    def connection(self) -> Iterator[libnbd.Connection]:
        connection = self._idle.get()
        earlier = self._feed.failure
        try:
            if connection is None:
                raise libnbd.NbdError
            yield connection
        except libnbd.NbdError as error:
            if connection is None or not connection.is_alive():
                self.dead = True
            raise self._error(earlier, str(error), killed=self.dead) from None
        finally:
            self._idle.put(connection)

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        while self._connection_count:  # calls in flight fail now, and return their connections
            if connection := self._idle.get():
                connection.close()
                self._connection_count -= 1
        self._idle.put(None)

    def _run(
        self, started: Future[subprocess.Popen[bytes]], listener: int, feed: int, log: int
    ) -> None:
        """The kernel kills the child when the thread that started it exits, so this one stays."""
        try:
            # With these arguments Python uses vfork, which runs none of gRPC's fork handlers.
            process = subprocess.Popen(
                self._command,
                stdin=listener,
                stdout=feed,
                stderr=log,
                env={"PATH": os.environ.get("PATH", os.defpath)},
                start_new_session=True,  # Ctrl-C is for the parent
            )
        except Exception as error:
            started.set_exception(error)
            return
        started.set_result(process)
        self._feed.serve()
        self.dead = True
        with suppress(subprocess.TimeoutExpired):
            process.wait(5)  # QEMU disconnects first, and then says why

    def _error(self, earlier: object, reason: str, *, killed: bool) -> Exception:
        if (failure := self._feed.failure) and failure is not earlier:
            return failure[0]
        if killed:
            return UnavailableError(
                f"The qemu-nbd process that reads {self._name} has exited.",
                "If this repeats, check the host's memory and run `qemu-img check IMAGE`.",
            )
        if "truncated" in reason:
            return truncated_error(self._name)
        if "log that needs to be replayed" in reason:
            return CorruptError(
                f"The image {self._name} was not closed, and its log has unwritten changes.",
                "Write them with `qemu-img check -r all IMAGE`.",
            )
        if self._format == "vmdk" and reason.endswith("command failed: Invalid argument"):
            reason = "its compressed data is truncated or damaged"
        remedy = "Copy it again, or check it with `qemu-img check IMAGE`."
        if self._format == "vhdx":  # QEMU does not say which feature it lacks
            remedy = (
                f"Copy it again, unless it has a parent disk. {MERGE_IN_HYPER_V}. QEMU also cannot "
                "read sectors of 4 KiB, so attach such a disk there and copy it raw."
            )
        return CorruptError(
            f"QEMU cannot read the {self._format} image {self._name}: {reason}.", remedy
        )


def _private_sockets(stack: ExitStack) -> tuple[socket.socket, list[socket.socket]]:
    """A listening socket that no longer has a name, and the clients that wait in its backlog."""
    listener, *clients = (
        stack.enter_context(socket.socket(socket.AF_UNIX)) for _ in range(_CONNECTIONS + 1)
    )
    with tempfile.TemporaryDirectory(prefix="curve-qemu-") as directory:
        descriptor = os.open(directory, os.O_PATH)
        stack.callback(os.close, descriptor)
        path = f"/proc/self/fd/{descriptor}/socket"  # $TMPDIR may be too long for an address
        listener.bind(path)
        listener.listen(_CONNECTIONS)
        for client in clients:
            client.connect(path)
    return listener, clients
