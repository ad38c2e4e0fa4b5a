"""Bits that flip in a store: readers get what was written, and scrub leaves nothing of it."""

from __future__ import annotations

import json
import mmap
import os
import random
import subprocess
import time
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.cluster import RunningCluster
from harness.faults import BOUND_SECONDS, MIB, script
from harness.wait import eventually

from curve_py.client import AttachMode
from curve_py.client.chunkservers.scrub import ScrubInfo

PLACES = 100
VOLUME = "rotten"
_PAGE = 4096


@pytest.fixture(scope="module")
def servers(module_directory) -> Iterator[RunningCluster]:
    """The tests search whole data files, so the stores are small."""
    made = RunningCluster(module_directory("bitrot"), "160MiB")
    try:
        made.start(metaservers=1)
        yield made
    finally:
        made.remove()


@pytest.fixture
def content(healthy: RunningCluster) -> Iterator[tuple[RunningCluster, list[bytes]]]:
    """A volume that is written, in part twice; pieces of 1 MiB."""
    pieces = [os.urandom(MIB) for _ in range(48)]
    with healthy.connect() as cluster:
        cluster.volumes().create(VOLUME, 256 * MIB, stripe_count=16)
        with cluster.volumes().open(VOLUME, AttachMode.EXCLUSIVE) as volume:
            for number, piece in enumerate(pieces):
                volume.write(number * 4 * MIB, piece)
            for number in range(0, len(pieces), 3):
                part = os.urandom(12 * 1024)
                volume.write(number * 4 * MIB + 8192, part)
                piece = pieces[number]
                pieces[number] = piece[:8192] + part + piece[8192 + len(part) :]
            volume.flush()
        data = [
            healthy.local.directory.data_dir(c.name) / "data"
            for c in healthy.description.chunkservers
        ]
        # Small writes get there with it.
        eventually(
            lambda: all(has(path, part) for path in data),
            "a checkpoint on every store",
            pause_seconds=1,
        )
        healthy.caught_up()
        yield healthy, pieces
        cluster.volumes().delete(VOLUME)


def check_content(servers: RunningCluster, pieces: list[bytes]) -> None:
    with (
        servers.connect() as cluster,
        cluster.volumes().open(VOLUME, AttachMode.EXCLUSIVE) as volume,
    ):
        for number, piece in enumerate(pieces):
            assert volume.read(number * 4 * MIB, MIB) == piece, f"piece {number}"


def has(path: Path, content: bytes) -> bool:
    with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as found:
        return found.find(content) >= 0


def used_pages(path: Path, first: int) -> Iterator[tuple[int, bytes]]:
    """Offset and content of what holds something, from `first` on."""
    with open(path, "rb") as file:
        for offset in range(first, path.stat().st_size, _PAGE):
            file.seek(offset)
            if (page := file.read(_PAGE)) != bytes(_PAGE):
                yield offset, page


def damaged_places(log: bytes) -> list[tuple[str, int]]:
    """File and offset of the sectors that a chunkserver called damaged."""
    said = [json.loads(line) for line in log.splitlines() if b'"sector_damaged"' in line]
    return [(record["file"], record["offset"]) for record in said]


def first_page_slot(path: Path) -> int:
    """Where the metadata pages begin: before them are superblocks and roots."""
    with open(path, "rb") as file:
        head = file.read(64 * MIB)
    slots = (at for at in range(0, len(head), _PAGE) if head.startswith(b"CPG1", at))
    return next(slots)


def flip(path: Path, offset: int, bit: int) -> None:
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 1 << bit]))


def scrub_all(servers: RunningCluster) -> list[ScrubInfo]:
    with servers.connect() as cluster:
        started = cluster.scrub(start=True, bytes_per_second=1 << 30)
        assert started.unreachable == ()
        before = {info.store_id: info.passes for info in started.stores}

        def done() -> bool:
            return all(info.passes > before[info.store_id] for info in cluster.scrub().stores)

        eventually(done, "a whole pass on every store")

        def repaired() -> bool:
            infos = cluster.scrub().stores
            return all(i.repaired_sectors + i.repairs_failed >= i.damaged_sectors for i in infos)

        eventually(repaired, "what was found is repaired")
        return list(cluster.scrub().stores)


def was_heard_since(servers: RunningCluster, name: str, since: float) -> bool:
    address = next(c.data_address for c in servers.description.chunkservers if c.name == name)
    with servers.connect() as cluster:
        elapsed = time.monotonic() - since
        store = next(c for c in cluster.chunkservers() if c.data_address == address)
    return store.heartbeat_age_ms / 1000 < elapsed


def test_flipped_bits_are_repaired_and_nobody_reads_them(
    content: tuple[RunningCluster, list[bytes]],
) -> None:
    servers, pieces = content
    name = servers.description.chunkservers[1].name
    servers.local.processes.stop([name])
    directory = servers.local.directory.data_dir(name)
    dice = random.Random(11)
    data, first = directory / "data", first_page_slot(directory / "data")
    sectors = {piece[at : at + _PAGE] for piece in pieces for at in range(0, MIB, _PAGE)}
    of_volume, others = [], [("wal", at) for at, _ in used_pages(directory / "wal", MIB)]
    for at, page in used_pages(data, first):
        (of_volume if page in sectors else others).append(("data", at))
    flipped = {*dice.sample(of_volume, PLACES - 10), *dice.sample(others, 9)}
    for file, at in flipped:
        flip(directory / file, at + dice.randrange(_PAGE), dice.randrange(8))
    flip(data, 77, 3)  # and one copy of the superblock
    log_file = servers.local.directory.log_file(name)
    logged_before = log_file.stat().st_size
    servers.start()
    check_content(servers, pieces)
    servers.caught_up()
    infos = scrub_all(servers)
    scrubbed_at = time.monotonic()
    assert [info.repairs_failed for info in infos] == [0, 0, 0]
    damaged = damaged_places(log_file.read_bytes()[logged_before:])
    assert damaged
    assert set(damaged) <= flipped
    assert sum(info.damaged_sectors for info in infos) == len(damaged)
    assert sum(info.repaired_sectors for info in infos) == len(damaged)
    assert sectors <= {page for _, page in used_pages(data, first)}
    check_content(servers, pieces)
    report = servers.curve("volume", "check", VOLUME)
    assert report["differences"] == []
    assert report["chunks"] > 0

    def health_names_corruption() -> bool:
        with servers.connect() as cluster:
            return any(each.code == "corruption_found" for each in cluster.health().findings)

    eventually(health_names_corruption, "the corruption is a finding")
    # A pass clears only what a heartbeat before it has counted.
    eventually(lambda: was_heard_since(servers, name, scrubbed_at), "the first pass is reported")
    # There is nothing left for a second pass.
    again = scrub_all(servers)
    assert [info.damaged_sectors for info in again] == [info.damaged_sectors for info in infos]
    assert [info.damaged_pages for info in again] == [info.damaged_pages for info in infos]
    eventually(lambda: not health_names_corruption(), "the clean pass clears the finding")


def test_a_stopped_store_can_be_looked_at_and_a_running_one_not(
    content: tuple[RunningCluster, list[bytes]],
) -> None:
    servers, _ = content
    name = servers.description.chunkservers[0].name
    directory = servers.local.directory.data_dir(name)

    def look(*arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [script("curve"), "store", *arguments],
            capture_output=True,
            text=True,
            timeout=BOUND_SECONDS,
            check=False,
        )

    for verb in ("inspect", "dump-wal"):
        refused = look(verb, str(directory))
        assert refused.returncode == 1
        assert "in use" in refused.stderr, refused.stderr
    servers.local.processes.stop([name])
    found = json.loads(look("inspect", str(directory), "--json").stdout)
    assert uuid.UUID(found["store"])
    assert found["blocks_mapped"] > 0
    assert found["copysets"]
    assert all(len(copyset["members"]) == 3 for copyset in found["copysets"])
    lines = look("dump-wal", str(directory), "--json").stdout.splitlines()
    records = [json.loads(line) for line in lines]
    assert records[-1]["type"] == "end"
    assert records[-1]["records"] == len(records) - 1
    assert any(record.get("command") == "write" for record in records)
    assert look("dump-wal", str(directory)).stdout.count("\n") == len(records)
    assert look("inspect", str(directory)).returncode == 0
    # Nothing changed: it starts as before.
    again = json.loads(look("inspect", str(directory), "--json").stdout)
    assert again == found
    servers.start()
