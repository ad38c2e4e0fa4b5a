"""Four real chunkservers under a checked load: one is killed for good, drained, added, removed.

No time is asserted; bounds only end a test that would hang. The tests of this file go from one to
the next on one cluster, each of them leaves it whole.
"""

from __future__ import annotations

import contextlib
import json
import random
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness.cluster import RunningCluster
from harness.loads.pace import PacedVolume
from harness.wait import eventually

from curve_py.bench.load import Ledger, Reader, Writer
from curve_py.cli.main import main
from curve_py.client import AttachMode, Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import FencedError
from curve_py.rules.placement import CHUNK_BYTES, copyset_index

MIB = 1 << 20
BOUND_SECONDS = 200.0
VOLUME_BYTES = 384 * MIB
STRIPES = 64  # of a chunk each: over all copysets, as many volumes would be
PATTERN_BYTES = 96 * MIB  # the first part of the volume: written once, compared at the end
PIECE_BYTES = MIB

pytestmark = pytest.mark.timeout(600)  # the leaders may take minutes to return


class Four(RunningCluster):
    """A cluster directory of its own."""

    store_size = "768MiB"
    command_seconds = BOUND_SECONDS


@pytest.fixture(scope="module")
def four() -> Iterator[Four]:
    made = Four(Path(tempfile.mkdtemp(prefix="curve-four-")))
    try:
        made.start(metaservers=1, chunkservers=4)
        made.settled()
        yield made
    finally:
        made.run("down")
        shutil.rmtree(made.directory, ignore_errors=True)


@pytest.fixture
def uneven() -> Iterator[Four]:
    """Three chunkservers and a small one."""
    made = Four(Path(tempfile.mkdtemp(prefix="curve-uneven-")))
    try:
        made.curve("up", "--metaservers", "1", "--store-size", "384MiB")
        made.curve("up", "--chunkservers", "4", "--store-size", "128MiB")
        made.settled()
        yield made
    finally:
        made.run("down")
        shutil.rmtree(made.directory, ignore_errors=True)


def is_whole(cluster: Cluster, without: str = "") -> bool:
    """Every copyset has three replicas that serve, none of them on `without`; nothing moves."""
    status = cluster.status()
    still = not status.recovery.running and not status.recovery.queued
    return (
        still
        and status.copysets_degraded == 0
        and all(
            len(copyset.replicas) == 3
            and all(r.store_id != without and r.state == "up" for r in copyset.replicas)
            for copyset in cluster.copysets()
        )
    )


def is_even(cluster: Cluster) -> bool:
    """Replicas and preferred leaders are spread, and no chunkserver holds a stray replica.

    The actual leaders may differ under load; `leaders_become_even` checks them afterwards.
    """
    servers = [c for c in cluster.chunkservers() if c.life == "in_service" and c.state == "up"]
    replicas = [c.replica_count for c in servers]
    preferred = [copyset.preferred_store_id for copyset in cluster.copysets()]
    leaders = [preferred.count(c.store_id) for c in servers]
    return (
        is_whole(cluster)
        and all(c.replica_count == c.assigned_count for c in servers)
        and max(replicas) - min(replicas) <= 1
        and max(leaders) - min(leaders) <= 3
        and sum(leaders) == sum(c.leader_count for c in servers) == 64
    )


def leaders_become_even(four: Four) -> None:
    """Waits until the actual leaders are spread. No load may run.

    A store whose disk stalls under I/O hands its copysets over, and gets them back up to 96 s
    later. Under load that can repeat without end, but an idle store has no I/O that could stall.
    """
    with four.connect() as cluster:

        def leader_counts() -> list[int]:
            servers = cluster.chunkservers()
            return [c.leader_count for c in servers if c.life == "in_service" and c.state == "up"]

        eventually(
            leader_counts,
            "even leaders",
            holds=lambda counts: sum(counts) == 64 and max(counts) - min(counts) <= 3,
            explain=cluster.tasks,
        )


def pieces(seed: int) -> Iterator[tuple[int, bytes]]:
    source = random.Random(seed)
    for offset in range(0, PATTERN_BYTES, PIECE_BYTES):
        yield offset, source.randbytes(PIECE_BYTES)


def chunks_on(cluster: Cluster, name: str, store_ids: set[str]) -> list[int]:
    """Those of the volume's first STRIPES chunks that have a replica on each of the stores."""
    volume_id = cluster.volumes().get(name).volume_id
    indexes = {
        copyset.copyset_id & 0xFFFFFFFF
        for copyset in cluster.copysets()
        if store_ids <= {replica.store_id for replica in copyset.replicas}
    }
    return [chunk for chunk in range(STRIPES) if copyset_index(volume_id, chunk, 64) in indexes]


@contextlib.contextmanager
def checked_load(cluster: Cluster, name: str) -> Iterator[PacedVolume]:
    """Writes and reads while the body runs. At its end: no error, nothing stale, nothing lost."""
    cluster.volumes().create(name, VOLUME_BYTES, stripe_count=STRIPES)
    slots = 256
    step = (VOLUME_BYTES - PATTERN_BYTES) // slots
    ledger = Ledger([PATTERN_BYTES + slot * step for slot in range(slots)])
    with cluster.volumes().open(name, AttachMode.EXCLUSIVE) as volume:
        for offset, data in pieces(len(name)):
            volume.write(offset, data)
        paced = PacedVolume(volume)
        writer, reader = Writer(paced, ledger, 1), Reader(paced, ledger, 2)
        writer.start()
        reader.start()
        try:
            yield paced
        finally:
            writer.end(BOUND_SECONDS)
            reader.end(BOUND_SECONDS)
        assert writer.error is None
        assert reader.error is None
        assert writer.latencies.samples
        ledger.check_all(volume)
        assert ledger.stale == []
        for offset, data in pieces(len(name)):
            assert volume.read(offset, PIECE_BYTES) == data, f"at {offset}"
    cluster.volumes().delete(name)


def test_a_killed_chunkserver_is_replaced_without_an_operator(four: Four) -> None:
    """And when it comes back after all, what it has left is taken off it and it is filled anew."""
    with Cluster.connect(four.directory) as cluster, checked_load(cluster, "killed") as load:
        # A metaserver that has just begun to lead has not heard of everybody yet.
        eventually(
            lambda: four.chunkserver(cluster, "chunkserver-2").replica_count == 48,
            "full",
            explain=cluster.tasks,
        )
        victim = four.chunkserver(cluster, "chunkserver-2")
        load.hurry()
        four.crash("chunkserver-2")
        eventually(lambda: is_whole(cluster, victim.store_id), "replaced", explain=cluster.tasks)
        tasks = cluster.tasks()
        assert any(task.reason == "replace" for task in tasks.ended)
        assert any("is gone" in line for p in tasks.passes for line in p.decisions)
        assert four.chunkserver(cluster, "chunkserver-2").state == "gone"
        assert four.up()["started"] == ["chunkserver-2"]
        eventually(lambda: is_even(cluster), "even again", explain=cluster.tasks)
    leaders_become_even(four)


def test_a_drained_chunkserver_is_empty_and_is_filled_when_it_is_undrained(four: Four) -> None:
    with Cluster.connect(four.directory) as cluster, checked_load(cluster, "drained"):
        four.curve("chunkserver", "drain", "chunkserver-1")
        drained = four.chunkserver(cluster, "chunkserver-1").store_id

        def is_empty() -> bool:
            found = four.chunkserver(cluster, "chunkserver-1")
            return not found.assigned_count and not found.replica_count

        eventually(is_empty, "drained", explain=cluster.tasks)
        eventually(lambda: is_whole(cluster, drained), "whole without it", explain=cluster.tasks)
        assert four.chunkserver(cluster, "chunkserver-1").condition == "drained"
        refused = four.run("chunkserver", "drain", "chunkserver-3")
        assert refused.returncode == 1
        assert "only 2 are in service" in refused.stderr
        four.curve("chunkserver", "undrain", drained[:8])
        eventually(lambda: is_even(cluster), "filled again", explain=cluster.tasks)
    leaders_become_even(four)


@pytest.mark.long
def test_a_chunkserver_that_is_added_is_filled_and_one_that_is_gone_is_removed(four: Four) -> None:
    with Cluster.connect(four.directory) as cluster, checked_load(cluster, "added"):
        assert four.up("--chunkservers", "5")["started"] == ["chunkserver-5"]
        eventually(lambda: is_even(cluster), "filled", explain=cluster.tasks)
        added = four.chunkserver(cluster, "chunkserver-5")
        assert added.replica_count >= 38
        assert added.used_bytes > 5 * MIB
        eventually(
            lambda: four.chunkserver(cluster, "chunkserver-5").leader_count >= 10,
            "led",
            explain=cluster.tasks,
        )
        gone = four.chunkserver(cluster, "chunkserver-3")
        refused = four.run("chunkserver", "remove", "chunkserver-3")
        assert "still holds replicas" in refused.stderr
        four.crash("chunkserver-3")
        eventually(lambda: is_whole(cluster, gone.store_id), "replaced", explain=cluster.tasks)
        removed = four.curve("chunkserver", "remove", "chunkserver-3")
        assert removed["chunkserver"]["life"] == "removed"
        assert four.up()["started"] == []  # nobody misses it
        names = [s["name"] for s in four.curve("status")["services"]]
        assert "chunkserver-3" not in names
        eventually(lambda: is_even(cluster), "even", explain=cluster.tasks)
    leaders_become_even(four)


def lose_the_first_answer_to_accept_loss(monkeypatch):
    """The client's retry then arrives after the copysets have recovered."""
    recover = Cluster.recover_copysets

    def retried(cluster, copyset_ids=(), *, accept_loss=False, keep=""):
        if accept_loss:
            recover(cluster, copyset_ids, accept_loss=True)
            eventually(lambda: not recover(cluster), "recovered", explain=cluster.tasks)
        return recover(cluster, copyset_ids, accept_loss=accept_loss)

    monkeypatch.setattr(Cluster, "recover_copysets", retried)


def test_what_has_lost_its_majority_for_good_goes_on_with_what_is_left(
    four: Four, monkeypatch, capsys
) -> None:
    """Half of the copysets had two of three replicas on the two that are lost at once."""
    with Cluster.connect(four.directory) as cluster:
        cluster.volumes().create("bereft", STRIPES * CHUNK_BYTES, stripe_count=STRIPES)
        cluster.volumes().create("mounted", VOLUME_BYTES, stripe_count=STRIPES)
        mounted = cluster.volumes().open("mounted", AttachMode.EXCLUSIVE)
        with cluster.volumes().open("bereft", AttachMode.EXCLUSIVE) as volume:
            for offset, data in pieces(3):
                volume.write(offset, data)
            # What only the two had would be lost with them.
            eventually(
                lambda: not any(c.lag_entries for c in cluster.copysets()),
                "even",
                explain=cluster.tasks,
            )
            lost = ["chunkserver-1", "chunkserver-2"]
            refused = four.run("chunkserver", "remove", lost[0], "--lost")
            assert "is up" in refused.stderr
            four.crash(*lost)
            stores = {four.chunkserver(cluster, name).store_id for name in lost}
            # The few chunks of the pattern may all keep their majority.
            stuck = [c * CHUNK_BYTES for c in chunks_on(cluster, "bereft", stores)]
            waiting = b"wait" * (PIECE_BYTES // 4)
            writer = ThreadPoolExecutor(1)
            write = writer.submit(volume.write, stuck[0], waiting)
            for name in lost:
                eventually(
                    lambda name=name: four.chunkserver(cluster, name).state != "up",
                    "down",
                    explain=cluster.tasks,
                )
            refused = four.run("chunkserver", "remove", lost[0], "--lost")
            assert "--accept-loss" in refused.stderr
            assert not write.done()
            for name in lost:
                removed = four.curve("chunkserver", "remove", name, "--lost", "--accept-loss")
                assert {"bereft", "mounted"} <= set(removed["volumes"])
            listed = four.run("copyset", "recover")
            assert listed.returncode == 3
            copysets = json.loads(listed.stdout)["copysets"]
            assert len(copysets) > 8
            assert all(len(copyset["left_store_ids"]) == 1 for copyset in copysets)
            lose_the_first_answer_to_accept_loss(monkeypatch)
            options = ["--accept-loss", "--json", "--dir", str(four.directory)]
            assert main(["copyset", "recover", *options]) == 0
            recovered = json.loads(capsys.readouterr().out)
            assert (recovered["recovered"], recovered["copysets"]) == (len(copysets), [])
            # A file system must not go on over what may have been lost under it.
            with pytest.raises(FencedError):
                write.result(BOUND_SECONDS)
            writer.shutdown()
            with pytest.raises(FencedError):
                mounted.write(0, b"late" * 1024)
            mounted.close()
            # Whoever comes back after all is told so, and after that needs nobody to tell.
            for _ in range(2):
                back = subprocess.run(
                    [
                        Path(sys.executable).parent / "curve-chunkserver",
                        "--config",
                        ClusterDirectory(four.directory).config_file(lost[0]),
                    ],
                    capture_output=True,
                    text=True,
                    timeout=BOUND_SECONDS,
                    check=False,
                )
                assert back.returncode == 1
                assert "was removed from" in back.stderr
            assert len(four.up("--chunkservers", "4")["started"]) == 2
            eventually(lambda: is_even(cluster), "whole again", explain=cluster.tasks)
        with cluster.volumes().open("bereft", AttachMode.EXCLUSIVE) as volume:
            # A survivor that led has the waiting write in its log, ahead of the fence.
            earlier = dict(pieces(3))
            overwritten = earlier.pop(stuck[0], bytes(PIECE_BYTES))
            assert volume.read(stuck[0], PIECE_BYTES) in (overwritten, waiting)
            for offset, data in earlier.items():
                assert volume.read(offset, PIECE_BYTES) == data, f"at {offset}"
            later = dict.fromkeys(stuck, b"next" * (PIECE_BYTES // 4)) | dict(pieces(4))
            for offset, data in later.items():
                volume.write(offset, data)
                assert volume.read(offset, PIECE_BYTES) == data, f"at {offset}"
        assert four.curve("volume", "check", "bereft")["differences"] == []
        cluster.volumes().delete("bereft")
        cluster.volumes().delete("mounted")
    leaders_become_even(four)


def test_copysets_leave_a_store_before_it_is_full(uneven: Four) -> None:
    """All that is written goes to copysets of the small store, in all more than it can hold."""
    with Cluster.connect(uneven.directory) as cluster:
        eventually(lambda: is_filled(cluster), "filled", explain=cluster.tasks)
        cluster.volumes().create("wide", STRIPES * CHUNK_BYTES, stripe_count=STRIPES)
        small = min(cluster.chunkservers(), key=lambda c: c.capacity_bytes)
        chunks = chunks_on(cluster, "wide", {small.store_id})
        assert len(chunks) >= 4
        piece = random.Random(1).randbytes(PIECE_BYTES)
        written, next_look = 0, 84
        with cluster.volumes().open("wide") as volume:
            for offset in range(0, CHUNK_BYTES, PIECE_BYTES):
                for chunk in chunks:
                    if written == 136:
                        break
                    volume.write(chunk * CHUNK_BYTES + offset, piece)
                    written += 1
                    if written == next_look:  # from here on it must make room
                        next_look += pieces_until_moves(cluster)
            for chunk in chunks:
                assert volume.read(chunk * CHUNK_BYTES, PIECE_BYTES) == piece
        moved = [task for task in cluster.tasks().ended if task.reason == "space"]
        assert moved
        assert all("% full" in task.why for task in moved)


def is_filled(cluster: Cluster) -> bool:
    """The small one has got its share of replicas."""
    small = min(cluster.chunkservers(), key=lambda c: c.capacity_bytes)
    return is_whole(cluster) and small.replica_count == small.assigned_count >= 10


def pieces_until_moves(cluster: Cluster) -> int:
    """Waits until the small store has room. Returns how many pieces to write before the next look.

    With the default headroom, so small a store is full only 3 MiB above the threshold for moves.
    The writes therefore pass that threshold by one piece at most.
    """
    now = time.monotonic()
    free_bytes = eventually(
        lambda: bytes_below_threshold(cluster, now),
        "room",
        holds=lambda free: free is not None and free >= 0,
        explain=cluster.tasks,
    )
    return min(free_bytes // PIECE_BYTES + 1, 4)


def bytes_below_threshold(cluster: Cluster, since: float) -> int | None:
    """How far the small store is below 85 %. None if its report is older than `since`, or if data
    is still coming.
    """
    small = min(cluster.chunkservers(), key=lambda c: c.capacity_bytes)
    is_fresh = small.heartbeat_age_ms / 1000 < time.monotonic() - since
    if not is_fresh or cluster.tasks().running or any(c.lag_entries for c in cluster.copysets()):
        return None
    return 85 * small.capacity_bytes // 100 - small.used_bytes - small.reserved_bytes
