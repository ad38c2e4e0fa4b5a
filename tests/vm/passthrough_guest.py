"""Inside a guest with emulated NVMe disks: chunkservers keep their stores on /dev/ngXnY.

agent_run.py creates three controllers with two namespaces each, for data and WAL. A volume without
redundancy is striped over the three stores, so a store that loses a write cannot hide it. The
kernel's trace events show which commands the driver sends, and whether the block layer took part.
Reports on the console like agent_guest.py.
"""

from __future__ import annotations

import ctypes
import importlib
import json
import multiprocessing
import os
import random
import re
import secrets
import sys
import threading
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

from harness.wait import eventually
from vm.agent_guest import HOME, STEP_SECONDS, run, say, step

from curve_py.client import Cluster
from curve_py.errors import CurveError
from curve_py.service.disk_watch import PROBE_OFFSET_BYTES

KIB, MIB = 1 << 10, 1 << 20
VOLUME_BYTES = 32 * MIB
WRITERS = 4
LOGS = HOME / "c" / "log"
SECRET = HOME / "secret"
TRACING = Path("/sys/kernel/tracing")
METASERVER = "127.0.0.1:7101"
CLUSTER_ID = "0b0e6f0c-51d4-4c0e-9d57-3f6f1a2b7c11"
PASSTHROUGH = "nvme-passthrough"
FUA = "0x4000"
DISCARDS = {"D", "DS"}  # a store discards free space through the block device
# Imports are slow under emulation, so the programs are forked from a process that did them.
FORKS = multiprocessing.get_context("forkserver")
MAINS = {
    "chunkserver": "chunkserver.main",
    "meta": "metaserver.entrypoints.main",
    "curve": "curve_py.cli.main",
}


def become(program: str, arguments: list[str], log: Path) -> None:
    """Runs in the child, with only the capabilities that the systemd unit grants."""
    with open(log, "ab") as file:
        os.dup2(file.fileno(), 1)
        os.dup2(file.fileno(), 2)
    kept = 1 << 14 | 1 << 24  # CAP_IPC_LOCK, CAP_SYS_RESOURCE
    header, sets = (ctypes.c_uint32 * 2)(0x20080522), (ctypes.c_uint32 * 6)(kept, kept)
    assert ctypes.CDLL(None).capset(header, sets) == 0
    sys.exit(importlib.import_module(MAINS[program]).main(arguments))


class Program:
    """A running program of Curve, and what it has printed."""

    def __init__(self, name: str, program: str, *arguments: object) -> None:
        self.log = LOGS / f"{name}.log"
        self.log.write_text("")
        words = [str(each) for each in arguments]
        self.process = FORKS.Process(target=become, args=(program, words, self.log), daemon=True)
        self.process.start()

    def output(self, *, succeeds: bool) -> str:
        self.process.join(STEP_SECONDS)
        code, text = self.process.exitcode, self.log.read_text()
        assert code is not None, f"it does not exit: {text}"
        assert (code == 0) == succeeds, f"exit code {code}: {text}"
        return text

    def events(self, name: str) -> list[dict[str, Any]]:
        lines = self.log.read_text().splitlines()
        return [json.loads(line) for line in lines if f'"event":"{name}"' in line]

    def kill(self) -> None:
        self.process.kill()
        self.process.join(STEP_SECONDS)


class Namespace:
    """Both devices of a namespace."""

    def __init__(self, serial: str, nsid: int) -> None:
        (self.sysfs,) = (
            disk
            for disk in Path("/sys/block").glob("nvme?n?")
            if (disk / "device/serial").read_text().strip() == serial
            and int((disk / "nsid").read_text()) == nsid
        )
        self.block = Path("/dev", self.sysfs.name)
        self.generic = Path("/dev", next(self.sysfs.glob(f"device/ng?{self.block.name[-2:]}")).name)

    def commands(self, trace: str, opcode: str) -> list[str]:
        disk = rf"{self.block.name[:-2]}(?:c\d)?{self.block.name[-2:]}"
        return re.findall(rf"disk={disk},.*nvme_cmd_{opcode}(.*)", trace)

    def block_requests(self, trace: str) -> set[str]:
        """Returns the kinds that the block layer saw, such as "R", "WS" or "DS".

        It leaves out the probes of an idle disk, and their flushes, which carry no data.
        """
        number = (self.sysfs / "dev").read_text().strip().replace(":", ",")
        found = re.findall(rf"block_bio_queue: {number} (\w+) (\d+ \+ \d+)", trace)
        probes = (f"{PROBE_OFFSET_BYTES // 512} + 8", "0 + 0")
        return {kind for kind, sectors in found if sectors not in probes}


def chunkserver(name: str, port: int, data: Path, wal: Path, *flags: str) -> Program:
    return Program(
        name, "chunkserver", "--secret-file", SECRET, "--metaservers", METASERVER,
        "--cluster-id", CLUSTER_ID, "--store-path", HOME / name, "--server", name,
        "--data-listen", f"127.0.0.1:{port}", "--admin-listen", f"127.0.0.1:{port + 100}",
        "--data-device", data, "--wal-device", wal, "--wal-bytes", "64MiB", *flags,
    )  # fmt: skip


def refusal(data: Path, wal: Path, *flags: str) -> str:
    return chunkserver("refused", 7409, data, wal, *flags).output(succeeds=False)


class Store:
    """A chunkserver on the two namespaces of one controller."""

    def __init__(self, serial: str, port: int) -> None:
        self.serial, self.port = serial, port
        self.data, self.wal = Namespace(serial, 1), Namespace(serial, 2)

    def start(self, *flags: str, generic: bool = True) -> None:
        data, wal = (each.generic if generic else each.block for each in (self.data, self.wal))
        self.program = chunkserver(self.serial, self.port, data, wal, *flags)

    def io_path(self, cluster: Cluster) -> str:
        """Waits for a heartbeat of the current process."""
        paths: list[str] = []

        def reported() -> bool:
            process = self.program.process
            assert process.is_alive(), self.program.log.read_text()
            with suppress(CurveError):
                paths.extend(c.io_path for c in cluster.chunkservers() if c.pid == process.pid)
            return any(paths)

        eventually(
            reported, f"{self.serial} does not report", seconds=STEP_SECONDS, pause_seconds=0.5
        )
        return paths[-1]

    def inspect(self, *, succeeds: bool) -> str:
        flags = ("--data", self.data.generic, "--wal", self.wal.generic, "--json")
        return Program("curve", "curve", "store", "inspect", HOME, *flags).output(succeeds=succeeds)


class Workload:
    """Writes to a volume, and knows what the volume must hold."""

    def __init__(self, cluster: Cluster) -> None:
        cluster.create_pool(replica_count=1, copyset_count=8, accept_risk=True)
        cluster.volumes().create("v", "1GiB", stripe_unit_bytes=MIB, stripe_count=32)
        self.volume = cluster.volumes().open("v")
        self.expected = bytearray(VOLUME_BYTES)
        self.writes = 0

    def write(self, offset: int, size: int) -> None:
        data = random.randbytes(size)
        self.volume.write(offset, data)
        self.expected[offset : offset + size] = data
        self.writes += 1

    def fill(self, size: int) -> None:
        for offset in range(0, VOLUME_BYTES, size):
            self.write(offset, size)

    def verify(self) -> None:
        for at in range(0, VOLUME_BYTES, MIB):
            assert self.volume.read(at, MIB) == self.expected[at : at + MIB], f"wrong data at {at}"

    @contextmanager
    def running(self) -> Iterator[None]:
        """Writes before, during and after the body, and then verifies the whole volume."""
        enough = threading.Event()
        share = VOLUME_BYTES // WRITERS

        def write_share(start: int) -> None:
            while not enough.is_set():
                size = random.choice([4, 4, 4, 12, 36, 60, 200]) * KIB
                self.write(start + random.randrange(0, share - size, 4 * KIB), size)

        def progress() -> None:
            goal = self.writes + 60
            eventually(
                lambda: self.writes >= goal or any(w.done() for w in writers),
                "writes hang",
                seconds=STEP_SECONDS,
                pause_seconds=0.5,
            )

        pool = ThreadPoolExecutor(WRITERS)
        writers = [pool.submit(write_share, number * share) for number in range(WRITERS)]
        try:
            progress()
            yield
            progress()
        finally:
            enough.set()
            pool.shutdown(wait=False)
        for writer in writers:
            writer.result(STEP_SECONDS)
        self.verify()


def start_metaserver() -> Cluster:
    SECRET.touch(0o600)
    SECRET.write_text(secrets.token_hex(32))
    node, peer = uuid.uuid4(), "127.0.0.1:7201"
    (HOME / "meta.toml").write_text(
        f'[[members]]\nnode_id = "{node}"\ngrpc_address = "{METASERVER}"\npeer_address = "{peer}"\n'
    )
    Program(
        "meta", "meta", "--config", HOME / "meta.toml", "--secret-file", SECRET, "--bootstrap",
        "--data-dir", HOME / "meta", "--cluster-id", CLUSTER_ID, "--node-id", node,
        "--grpc-listen", METASERVER, "--peer-listen", peer,
    )  # fmt: skip
    return Cluster.connect(metaservers=[METASERVER], secret=SECRET)


class Scenario:
    """The steps of the test, in order. Each docstring is a step's title."""

    def __init__(self) -> None:
        self.cluster = start_metaserver()
        self.stores = [Store("small", 7401), Store("large", 7402), Store("metadata", 7403)]
        self.small, self.large, self.metadata = self.stores

    def io_paths(self) -> list[str]:
        return [store.io_path(self.cluster) for store in self.stores]

    def restart(self, *, generic: bool) -> list[str]:
        with self.load.running():
            for store in (self.small, self.large):
                store.program.kill()
                store.start(generic=generic)
            return self.io_paths()[:2]

    def foreign_contents(self) -> None:
        """a file system, a mounted namespace and one namespace under two names are refused"""
        data, wal = self.large.data, self.large.wal
        run("mkfs.ext4", "-q", str(data.block))
        assert "it holds ext4" in refusal(data.generic, wal.generic, "--format")
        run("mount", str(data.block), str(HOME / "mnt"))
        assert "mounted or in use" in refusal(data.generic, wal.generic, "--format", "--force")
        run("umount", str(HOME / "mnt"))
        assert "are one device" in refusal(wal.generic, wal.block, "--format")
        assert "/dev/ngXnY" in refusal(Path("/dev/nvme0"), wal.generic, "--format")

    def formats(self) -> None:
        """blocks of 512 and 4096 bytes use passthrough, and a format with metadata falls back"""
        self.small.start("--format")
        self.large.start("--format", "--force")
        self.metadata.start("--format-once")
        assert self.io_paths() == [PASSTHROUGH, PASSTHROUGH, "block"]
        for store, block_bytes in ((self.small, 512), (self.large, 4096)):
            events = store.program.events("nvme_passthrough")
            assert [event["block_bytes"] for event in events] == [block_bytes] * 2, events
            say(f"NOTE {events[0]}")
        event = self.metadata.program.events("nvme_passthrough_unavailable")[0]
        assert "metadata" in event["reason"]
        assert event["using"] == str(self.metadata.data.block)
        flags = ("--metaservers", METASERVER, "--secret", SECRET)
        table = Program("curve", "curve", "chunkserver", "list", *flags).output(succeeds=True)
        assert (table.count(PASSTHROUGH), table.count("block")) == (2, 1), table

    def write_fault(self) -> None:
        """a write that the controller fails once is retried"""
        self.load = Workload(self.cluster)
        with self.load.running():
            eventually(
                lambda: self.small.program.events("nvme_command_failed"),
                "no write fails",
                seconds=STEP_SECONDS,
                pause_seconds=0.5,
            )
        (event,) = self.small.program.events("nvme_command_failed")
        assert event["status"] == "0x0280", event
        assert "retried" in event["outcome"], event

    def commands(self) -> None:
        """reads and writes bypass the block layer, split at the limits and with FUA or Flush"""
        run("mount", "-t", "tracefs", "none", str(TRACING))
        for event in ("nvme/nvme_setup_cmd", "block/block_bio_queue"):
            (TRACING / "events" / event / "enable").write_text("1")
        self.load.fill(MIB)
        with self.load.running():
            pass

        def flushed() -> bool:
            trace = (TRACING / "trace").read_text()
            return all(store.data.commands(trace, "flush") for store in self.stores)

        eventually(flushed, "a checkpoint sends no Flush", seconds=STEP_SECONDS, pause_seconds=0.5)
        self.load.verify()
        (TRACING / "tracing_on").write_text("0")
        trace = (TRACING / "trace").read_text()
        assert self.metadata.data.block_requests(trace) - DISCARDS
        for store in (self.small, self.large):
            kinds = store.data.block_requests(trace)
            say(f"NOTE {store.serial}: the block layer saw {sorted(kinds)}")
            assert kinds <= DISCARDS
            assert not store.wal.block_requests(trace)
            assert store.data.commands(trace, "read")
            flags = re.findall(r"ctrl=(\w+)", str(store.wal.commands(trace, "write")))
            assert flags.count(FUA) > 0.9 * len(flags), flags  # a segment's footer needs none
            lengths = re.findall(r"len=(\d+)", str(store.data.commands(trace, "write")))
            limits = store.program.events("nvme_passthrough")[0]
            longest = (max(map(int, lengths)) + 1) * limits["block_bytes"]
            flushes = len(store.data.commands(trace, "flush"))
            say(
                f"NOTE {store.serial}: {flags.count(FUA)} FUA, {flushes} Flush, {longest} B at most"
            )
            assert longest == min(limits["transfer_bytes_max"], limits["segments_max"] * 4 * KIB)

    def locks(self) -> None:
        """a store in use is refused under both names"""
        data, wal = self.small.data, self.small.wal
        assert "in use" in refusal(data.block, wal.block)
        assert "in use" in refusal(data.generic, wal.generic, "--format", "--force")
        assert "in use" in self.small.inspect(succeeds=False)

    def kill(self) -> None:
        """the stores are killed under load and recover"""
        assert self.restart(generic=True) == [PASSTHROUGH] * 2

    def by_block_device(self) -> None:
        """they are killed, and recover by their block devices"""
        assert self.restart(generic=False) == ["block"] * 2
        assert "in use" in refusal(self.small.data.generic, self.small.wal.generic)

    def and_back(self) -> None:
        """they are killed, and recover by passthrough again"""
        assert self.restart(generic=True) == [PASSTHROUGH] * 2

    def reset(self) -> None:
        """the controllers are reset under load"""
        with self.load.running():
            for controller in Path("/sys/class/nvme").iterdir():
                (controller / "reset_controller").write_text("1")
        for store in (self.small, self.large):
            say(f"NOTE {store.serial}: {store.program.events('nvme_command_failed')[-1:]}")

    def stopped(self) -> None:
        """a stopped store leaves no stale page cache, is inspected, and is not formatted again"""
        store = self.large
        with open(store.wal.block, "rb", buffering=0) as wal:  # keeps the page cache alive
            before = os.pread(wal.fileno(), 64 * MIB, 0)
            self.load.fill(MIB)
            store.program.process.terminate()
            store.program.output(succeeds=True)
            assert os.pread(wal.fileno(), 64 * MIB, 0) != before
        found = json.loads(store.inspect(succeeds=True))
        assert found["cluster"] == CLUSTER_ID, found
        assert found["blocks_mapped"] > 0, found
        assert found["store"] in refusal(store.data.generic, store.wal.generic, "--format")

    def no_permission(self) -> None:
        """without access to /dev/ngXnY the data uses the block device, and the log says why"""
        self.large.data.generic.chmod(0)
        self.large.start("--format-once")
        assert self.large.io_path(self.cluster) == "block"
        (event,) = self.large.program.events("nvme_passthrough_unavailable")
        assert "Permission denied" in event["reason"], event
        self.load.verify()

    STEPS = (
        foreign_contents, formats, write_fault, commands, locks, kill, by_block_device, and_back,
        reset, stopped, no_permission,
    )  # fmt: skip


def main() -> None:
    os.chdir("/")
    say(f"NOTE kernel {os.uname().release}")
    LOGS.mkdir(parents=True)
    FORKS.set_forkserver_preload(
        [*MAINS.values(), "curve_py.client.agent", "curve_py.client.cluster"]
    )
    try:
        scenario = step("metaserver and namespaces", Scenario)
        for each in Scenario.STEPS:
            step(str(each.__doc__), partial(each, scenario))
    finally:
        say("END")  # writers may wait for a store that has failed


if __name__ == "__main__":
    main()
