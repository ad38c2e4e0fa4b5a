"""What the tests do with Curve. Each function runs on the host or, by a remote call, in the guest.

`access` holds the arguments of `Cluster.connect`.
"""

from __future__ import annotations

import json
import mmap
import os
import re
import select
import signal
import subprocess
import sys
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from vm.common.remote import SECONDS, eventually_in_guest

from curve_py.client import Cluster

# An emulated service takes longer to start than the command line waits for it.
_PATIENT_CURVE = """
from curve_py.local.exports import exports
from curve_py.local import agent, cluster, ports
agent.START_SECONDS = exports.START_SECONDS = {seconds}
cluster.LocalCluster.__init__.__defaults__ = (cluster.COPYSETS, {seconds})
ports.LOOPBACK = {address!r}
from curve_py.cli.main import main
raise SystemExit(main())
"""


def curve(*words: str | Path, address: str = "127.0.0.1") -> Any:
    """Returns the JSON of a command. With `up`, the cluster listens on `address`."""
    program = _PATIENT_CURVE.format(seconds=SECONDS - 100, address=address)
    command = [sys.executable, "-c", program, *words, "--json"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=SECONDS)
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(done.stdout)


def create(access: dict[str, Any], name: str, size_bytes: int) -> None:
    with Cluster.connect(**access) as cluster:
        cluster.volumes().create(name, size_bytes)


def write(access: dict[str, Any], name: str, writes: list[tuple[int, bytes]]) -> None:
    with Cluster.connect(**access) as cluster, cluster.volumes().open(name) as volume:
        for offset_bytes, data in writes:
            volume.write(offset_bytes, data)


def read(access: dict[str, Any], name: str) -> bytes:
    with Cluster.connect(**access) as cluster, cluster.volumes().open(name) as volume:
        return volume.read(0, volume.size)


def write_device(path: str, writes: list[tuple[int, bytes]]) -> None:
    """Bypasses the page cache, which would round each write to whole pages."""
    with open(os.open(path, os.O_WRONLY | os.O_DIRECT), "wb", buffering=0) as device:
        for offset_bytes, data in writes:
            with mmap.mmap(-1, len(data)) as aligned:
                aligned.write(data)
                assert os.pwrite(device.fileno(), aligned, offset_bytes) == len(data)
        os.fsync(device)


def read_device(path: str) -> bytes:
    """Reads all in one call, so that the kernel sends its largest requests."""
    with (
        open(os.open(path, os.O_RDONLY | os.O_DIRECT), "rb", buffering=0) as device,
        mmap.mmap(-1, device.seek(0, os.SEEK_END)) as aligned,
    ):
        return aligned[: os.preadv(device.fileno(), [aligned], 0)]


def wait_for_checkpoint(directory: Path) -> None:
    """Returns when the only chunkserver has flushed its WAL to the chunk store."""
    (server,) = json.loads((directory / "cluster.json").read_text())["chunkservers"]

    def is_flushed() -> bool:
        with closing(HTTPConnection(server["http_address"], timeout=SECONDS)) as connection:
            connection.request("GET", "/metrics")
            text = connection.getresponse().read().decode()
        samples = re.findall(r"^curve_chunkserver_(\w+) (\S+)$", text, re.MULTILINE)
        values = {name: float(value) for name, value in samples}
        has_flushed = values["background_blocks_total"] > 0 and values["checkpoints_total"] > 0
        return has_flushed and values["wal_undrained_bytes"] == 0

    eventually_in_guest(is_flushed, "a checkpoint", pause_seconds=2)


def write_and_kill(directory: Path, name: str, writes: list[tuple[int, bytes]]) -> None:
    """One remote call does both, so that the store has no idle time in which to flush."""
    write({"dir": directory}, name, writes)
    kill_cluster(directory)


def kill_cluster(directory: Path) -> None:
    for record in directory.glob("run/*.pid"):
        process = os.pidfd_open(json.loads(record.read_text())["pid"])
        signal.pidfd_send_signal(process, signal.SIGKILL)
        assert select.select([process], [], [], SECONDS)[0], f"{record.stem} did not exit"
        os.close(process)


def logs() -> dict[str, str]:
    """Returns the logs of the guest's services by file name."""
    found = [*Path("/root").rglob("log/*.log"), *Path("/tmp").glob("curve-*/*/log/*.log")]
    return {f"{log.parents[1].name}-{log.name}": log.read_text() for log in found}
