"""What the fault tests do to a cluster: checked load, and tiny protocol clients.

Nothing here asserts a time: bounds only end a test that would hang.
"""

from __future__ import annotations

import contextlib
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from curve_py.client import AttachMode
from harness.cluster import RunningCluster
from harness.loads.history import NEVER, Operation, check
from harness.paths import module_command
from harness.wait import eventually

MIB = 1024**2
VOLUME_BYTES = 512 * MIB  # of a load
BOUND_SECONDS = 90.0


# --- Load -----------------------------------------------------------------------------------------

Host = Callable[[Sequence[str]], Sequence[str]]  # what runs a command there


def here(command: Sequence[str]) -> Sequence[str]:
    return command


class Load:
    """A load_client, as a process on a host."""

    def __init__(
        self, servers: RunningCluster, volume: str, mode: AttachMode, number: int, host: Host = here
    ) -> None:
        self._number = number
        self._history = servers.directory / f"{volume}-{number}-{time.monotonic_ns()}.history"
        program = module_command("harness.loads.load_client")
        arguments = [str(servers.directory), volume, mode, str(number), str(self._history)]
        self._log = self._history.with_suffix(".log")
        with open(self._log, "wb") as log:
            self._process = subprocess.Popen(
                host([*program, *arguments]),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
            )
        assert self._process.stdout is not None
        assert self._process.stdout.readline() == b"attached\n", self._log.read_text()

    def hurry(self, count: int = 0) -> None:
        """Calls `Pace.hurry` in the client."""
        assert self._process.poll() is None, self._log.read_text()
        self._process.stdin.write(b"%d\n" % count)
        self._process.stdin.flush()

    def done(self) -> int:
        return self._history.read_bytes().count(b"\n")

    def errors(self) -> set[str]:
        return {line.split()[5] for line in self._lines()} - {"-"}

    def _lines(self) -> list[str]:
        return [line for line in self._history.read_text().splitlines(True) if line[-1] == "\n"]

    def end(self) -> None:
        assert self._process.stdin is not None
        self._process.stdin.close()
        try:
            self._process.wait(BOUND_SECONDS)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"client {self._number}: an I/O did not end") from None
        assert self._process.returncode == 0, self._log.read_text()

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()
        for pipe in (self._process.stdin, self._process.stdout):
            if pipe is not None:
                with contextlib.suppress(OSError):
                    pipe.close()

    def history(self, fence: int = NEVER) -> list[Operation]:
        """A write that failed may have happened until `fence`."""
        found = []
        for line in self._lines():
            kind, *numbers, error = line.split()
            slot, value, begin, end = map(int, numbers)
            if error != "-" and kind == "r":
                continue
            good = error == "-"
            end = end if good else fence
            found.append(Operation(kind == "w", slot, value, begin, end, self._number, good))
        return found


def more(loads: Sequence[Load], count: int) -> None:
    """Returns when each has done so many more I/Os, and leaves them briefly at full speed."""
    targets = [load.done() + count for load in loads]
    for load in loads:
        load.hurry(count)
    eventually(
        lambda: all(load.done() >= target for load, target in zip(loads, targets, strict=True)),
        f"{count} more I/Os of each client",
    )
    for load in loads:
        load.hurry()


@contextlib.contextmanager
def checked_load(
    servers: RunningCluster, volume: str, hosts: Sequence[Host] = (here, here)
) -> Iterator[list[Load]]:
    """Clients write and read the same sectors while the body runs; at its end all of these are read
    once more: no error, and a history that is linearizable.
    """
    loads: list[Load] = []
    with servers.connect() as cluster:
        cluster.volumes().create(volume, VOLUME_BYTES, stripe_count=16)  # over all leaders
        try:
            for number, host in enumerate(hosts):
                loads.append(Load(servers, volume, AttachMode.SHARED, number, host))
            more(loads, 50)
            yield loads
            for load in loads:
                load.end()
            assert [load.errors() for load in loads] == [set()] * len(loads)
            assert check(operation for load in loads for operation in load.history()) == []
        finally:
            for load in loads:
                load.kill()
        cluster.volumes().delete(volume)


# --- Programs -------------------------------------------------------------------------------------


def script(name: str) -> str:
    return str(Path(sys.executable).parent / name)


def refused_start(program: str, *arguments: str) -> str:
    """Runs a service that must not start; its sentence and its remedy."""
    done = subprocess.run(
        [script(program), *arguments],
        capture_output=True,
        text=True,
        timeout=BOUND_SECONDS,
        check=False,
    )
    assert done.returncode == 1, done.stdout + done.stderr
    assert "Traceback" not in done.stderr
    said = [line for line in done.stderr.splitlines() if line.startswith(f"{program}: ")]
    return "\n".join(said)


# --- Sockets --------------------------------------------------------------------------------------


def connect(address: str) -> socket.socket:
    if address.startswith("unix:"):
        client = socket.socket(socket.AF_UNIX)
        client.settimeout(BOUND_SECONDS)
        client.connect(address.removeprefix("unix:"))
        return client
    host, _, port = address.rpartition(":")
    return socket.create_connection((host, int(port)), timeout=BOUND_SECONDS)


def send_and_drain(address: str, parts: Sequence[bytes], finish: bool = False) -> bytes:
    """Sends and reads until the server closes (or resets); `finish` ends our side first."""
    answer = b""
    with connect(address) as client:
        try:
            for part in parts:
                client.sendall(part)
            if finish:
                with contextlib.suppress(OSError):  # the server may have reset it by now
                    client.shutdown(socket.SHUT_WR)
            while data := client.recv(65536):
                answer += data
        except (ConnectionError, BrokenPipeError):
            pass
    return answer


class Nbd:
    """The least of an NBD client: fixed newstyle, EXPORT_NAME, simple or structured replies off."""

    def __init__(self, address: str, export: str) -> None:
        self.socket = connect(address)
        assert self._receive(16) == b"NBDMAGICIHAVEOPT"
        self._receive(2)
        name = export.encode()
        self.socket.sendall(struct.pack(">I", 3))  # FIXED_NEWSTYLE, NO_ZEROES
        self.socket.sendall(b"IHAVEOPT" + struct.pack(">II", 1, len(name)) + name)
        self.size, self.flags = struct.unpack(">QH", self._receive(10))
        self._cookie = 0

    def _receive(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            part = self.socket.recv(count - len(data))
            if not part:
                raise ConnectionError("the server closed the connection")
            data += part
        return data

    def send(self, command: int, offset: int, size: int, data: bytes = b"") -> None:
        self._cookie += 1
        head = struct.pack(">IHHQQI", 0x25609513, 0, command, self._cookie, offset, size)
        self.socket.sendall(head + data)

    def _reply(self) -> None:
        magic, error, cookie = struct.unpack(">IIQ", self._receive(16))
        assert (magic, error, cookie) == (0x67446698, 0, self._cookie)

    def write(self, offset: int, data: bytes) -> int:
        self.send(1, offset, len(data), data)
        self._reply()
        return len(data)

    def read(self, offset: int, size: int) -> bytes:
        self.send(0, offset, size)
        self._reply()
        return self._receive(size)

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self.send(2, 0, 0)
        self.socket.close()
