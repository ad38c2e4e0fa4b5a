"""A chunkserver whose disk is slow, fails, or loses what was not synced, under verified load.

The disk is a FUSE file system (fault_fs.py), which only root may mount.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

import pytest
from harness.cluster import RunningCluster
from harness.disks import BadDisk
from harness.faults import checked_load, more
from harness.wait import eventually

POWER_CUTS, ALL_CUTS = 4, 3


class Bad:
    """The cluster, and the disks of its chunkservers; the third one is `disk`, of `name`."""

    def __init__(self, servers: RunningCluster, disks: dict[str, BadDisk]) -> None:
        self.servers, self.disks = servers, disks
        self.name = servers.description.chunkservers[2].name
        self.disk = disks[self.name]

    def cut(self, names: list[str], seed: int) -> dict[str, int]:
        """The power of these disks, then of their processes."""
        sums = {"dirty": 0, "lost": 0, "torn": 0}
        for name in names:
            for key, count in self.disks[name].order(cut=seed).items():
                sums[key] += count
        for name in names:
            if self.servers.local.processes.pid(name) is not None:  # it may have noticed
                with contextlib.suppress(AssertionError, ProcessLookupError):
                    self.servers.crash(name)
        return sums

    def hold_syncs(self, names: list[str]) -> None:
        """Returns when each of these disks has unsynced pages, which stay so until the cut."""
        disks = [self.disks[name] for name in names]
        for disk in disks:
            disk.order(hold_sync=True)
        eventually(lambda: all(disk.order()["held"] for disk in disks), "each disk holds a sync")

    def heal(self) -> None:
        for disk in self.disks.values():
            disk.order(heal=True)

    def whole_again(self) -> None:
        self.heal()
        self.servers.start()
        self.servers.caught_up()


@pytest.fixture(scope="module")
def made(module_directory: pytest.TempPathFactory) -> Iterator[Bad]:
    folder = module_directory("bad-disk")
    servers = RunningCluster(folder / "cluster", "256MiB")
    disks: dict[str, BadDisk] = {}
    try:
        servers.local.directory.make()
        for chunkserver in servers.describe(1, 3).chunkservers:
            name = chunkserver.name
            config = servers.local.directory.config_file(name)
            # A sync is what a checkpoint does: one that may be a minute away is no test of it.
            options = "options = { checkpoint_interval_ms = 5000 }\n"
            config.write_text(config.read_text() + options)
            try:
                disks[name] = BadDisk(servers.local.directory.data_dir(name), folder / name)
            except OSError as error:
                pytest.skip(f"no right to mount a FUSE file system, or no libfuse3: {error}")
        servers.start()
        yield Bad(servers, disks)
    finally:
        servers.stop()
        for disk in disks.values():
            disk.close()
        servers.remove()


@pytest.fixture
def bad(made: Bad) -> Iterator[Bad]:
    made.whole_again()
    yield made
    made.heal()


def test_a_slow_disk_is_waited_for_by_nobody_for_ever(bad: Bad) -> None:
    with checked_load(bad.servers, "slow") as loads:
        more(loads, 100)
        bad.disk.order(delay_ms=20)
        more(loads, 100)
        bad.disk.order(heal=True)
        more(loads, 100)
    bad.servers.all_run()


def test_what_was_not_synced_is_lost_and_nothing_else(bad: Bad) -> None:
    """Power cuts of one disk; then its machine is one of the two that answer."""
    servers, other = bad.servers, bad.servers.description.chunkservers[0].name
    lost = torn = 0
    with checked_load(servers, "cuts") as loads:
        for seed in range(POWER_CUTS):
            more(loads, 150)
            if seed == 0:  # the other cuts come at any moment
                bad.hold_syncs([bad.name])
            counts = bad.cut([bad.name], seed)
            lost, torn = lost + counts["lost"], torn + counts["torn"]
            more(loads, 20)
            bad.whole_again()
        servers.local.processes.stop([other])
        more(loads, 100)
    servers.start()
    servers.caught_up()
    assert lost > 0
    assert torn > 0


def test_power_cut_of_all_disks_at_once(bad: Bad) -> None:
    """Promise 1: everything that was acknowledged is there, and it comes back by itself."""
    lost = 0
    with checked_load(bad.servers, "all") as loads:
        for seed in range(ALL_CUTS):
            more(loads, 200)
            if seed == 0:  # the other cuts come at any moment
                bad.hold_syncs(list(bad.disks))
            lost += bad.cut(list(bad.disks), seed)["lost"]
            bad.whole_again()
            more(loads, 20)
    assert lost >= len(bad.disks)


@pytest.mark.parametrize("operation", ["write", "sync"])
def test_a_store_is_closed_while_its_disk_cannot_write(bad: Bad, operation: str) -> None:
    servers = bad.servers
    with checked_load(servers, f"no-{operation}") as loads, servers.connect() as cluster:
        more(loads, 100)
        log_file = servers.local.directory.log_file(bad.name)
        bad.disk.order(fail=[operation])
        store = eventually(
            lambda: servers.chunkserver(cluster, bad.name),
            "the report of the error",
            holds=lambda seen: seen.failure,
        )
        assert store.state == "down"  # "failed" would start a rebuild
        assert str(bad.disk.mount) in store.failure
        assert "EIO" in store.failure
        more(loads, 100)
        bad.heal()
        eventually(lambda: servers.chunkserver(cluster, bad.name).state == "up", "the reopening")
        servers.caught_up()
        servers.crash(servers.description.chunkservers[0].name)  # so that its replicas count
        more(loads, 100)
        bad.whole_again()
    log = log_file.read_text()
    assert "Traceback" not in log, log[-2000:]


def test_reads_that_fail_are_answered_by_others(bad: Bad) -> None:
    with checked_load(bad.servers, "no-read") as loads:
        more(loads, 100)
        before = bad.disk.order(fail=["read"])["refused"]
        # Only leaders serve reads, and a store that was just restarted may lead nothing yet.
        eventually(lambda: bad.disk.order()["refused"] > before, "the disk refuses a read")
        more(loads, 300)
        bad.whole_again()
        more(loads, 100)
