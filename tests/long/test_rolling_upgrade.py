"""A cluster of each release is upgraded one server at a time, while an old client uses it.

The old programs are a real build of that release (tools/build-release).
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import signal
import subprocess
import time
from pathlib import Path

import pytest
from harness.cluster import RunningCluster, processes_of
from harness.loads import verifying_client
from harness.loads.verifying_client import verified_writes
from harness.paths import ROOT
from harness.wait import eventually

from curve_py.client.chunkservers.stops import end_turn, request_stop
from curve_py.client.core.calls import run
from curve_py.errors import ConflictError
from curve_py.local.processes import clean_environment, console_script
from curve_py.proto.meta_pb2 import STOP_NEED_ALL
from curve_py.records.chunkservers import store_id_bytes
from curve_py.version import VERSION

BOUND_SECONDS = 120
TURN_LOCALITY_ON = ("pool", "update", "default", "--locality", "host")

pytestmark = pytest.mark.timeout(3600)  # the first run builds the release


class OldClient:
    """verifying_client.py under the release."""

    def __init__(self, mixed, volume):
        command = mixed.released("python", "-P", verifying_client.__file__, mixed.directory, volume)
        self._process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )

    def writes(self):
        print(file=self._process.stdin, flush=True)
        answer = self._process.stdout.readline()
        assert answer, "the client has failed"
        return int(answer)

    def goes_on(self, writes=50):
        goal = self.writes() + writes
        eventually(lambda: self.writes() >= goal, "more writes")

    def finish(self):
        answer, _ = self._process.communicate(timeout=BOUND_SECONDS)
        assert self._process.returncode == 0
        return int(answer)


class MixedCluster(RunningCluster):
    """Begins with the release's programs; each server can then run either version."""

    def __init__(self, directory, programs):
        super().__init__(directory)
        self._programs = programs
        self.old_curve("up", "--store-size", self.store_size)
        described = self.local.directory.load()
        self.metaservers = {each.name: each.grpc_address for each in described.metaservers}
        self.chunkservers = {each.name: each.data_address for each in described.chunkservers}

    def released(self, program, *arguments):
        """The command line of a program of the release, which must not find today's modules."""
        return ["env", "-u", "PYTHONPATH", str(self._programs / program), *map(str, arguments)]

    def old_curve(self, *arguments):
        command = self.released("curve", *arguments, "--dir", self.directory)
        subprocess.run(command, check=True, cwd="/", timeout=self.command_seconds)

    def command(self, name, old):
        program = f"curve-{name.partition('-')[0]}"
        arguments = ["--config", str(self.local.directory.config_file(name))]
        return self.released(program, *arguments) if old else [console_script(program), *arguments]

    def restart(self, name, old=False):
        self.local.processes.stop([name])
        self.local.processes.start(name, self.command(name, old))
        self.local.wait_ready(self.local.directory.load(), lambda *_: None)
        with self.connect() as cluster:
            eventually(lambda: not cluster.status().copysets_degraded, "all replicas")

    def run_old(self, name):
        """Returns what the old program printed before it gave up."""
        done = subprocess.run(
            self.command(name, old=True),
            env=clean_environment(),
            capture_output=True,
            text=True,
            timeout=BOUND_SECONDS,
        )
        assert done.returncode != 0
        assert "Traceback" not in done.stderr
        return done.stderr

    def leader(self):
        with self.connect() as cluster:
            address = cluster.status().leader_address
        return next(name for name, at in self.metaservers.items() if at == address)

    def feature(self, name):
        """The feature's state, and what it needs of each server."""
        [found] = (each for each in self.curve("status")["features"] if each["name"] == name)
        return found["state"], {each["address"]: each["needs"] for each in found["waits_for"]}

    def refusal(self):
        with self.connect() as cluster, pytest.raises(ConflictError) as refused:
            cluster.snapshots().create("busy@early")
        return str(refused.value)

    def digests(self, name):
        """Without the two superblocks, in which every start raises the store's incarnation."""
        digests = {}
        for path in self.local.directory.data_dir(name).iterdir():
            with path.open("rb") as file:
                head = bytearray(file.read(68 << 10))
                if path.name == "data":
                    head[: 4 << 10] = head[64 << 10 :] = bytes(4 << 10)
                digests[path.name] = bytes(head), hashlib.file_digest(file, "sha256").digest()
        return digests


@pytest.fixture
def mixed(tmp_path, request):
    programs = subprocess.check_output([ROOT / "tools/build-release", request.param], text=True)
    try:
        yield MixedCluster(tmp_path / "cluster", Path(programs.strip()))
    finally:
        for pid in processes_of(tmp_path):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        for log in sorted(tmp_path.glob("cluster/log/*")):  # pytest shows them after a failure
            print(f"--- {log.name}", *log.read_text().splitlines()[-20:], sep="\n")


def restart_in_turn(mixed, name):
    """The leader may be of either version, and old followers must be able to read the turn."""
    with mixed.connect() as cluster:
        server = mixed.metaservers.get(name)
        stopping = {server or store_id_bytes(mixed.chunkserver(cluster, name).store_id)}
        options = {"holder": "the test", "hand_over": True, "patience_seconds": BOUND_SECONDS}
        run(cluster.client, request_stop(STOP_NEED_ALL, stopping, **options))
        mixed.restart(name)
        run(cluster.client, end_turn("the test"))


def upgrade_metaservers(mixed, load):
    """The leader goes early, so that a new leader works with an old follower."""
    leader = mixed.leader()
    first, last = (name for name in mixed.metaservers if name != leader)
    for name in (first, leader):
        restart_in_turn(mixed, name)
        load.goes_on()
    while mixed.leader() == last:
        mixed.restart(last, old=True)
    assert f"metaserver {mixed.metaservers[last]} is too old" in mixed.refusal()
    old = [mixed.metaservers[last], *mixed.chunkservers.values()]
    assert mixed.feature("layers") == ("off", dict.fromkeys(old, "upgrade"))
    mixed.restart(last)
    load.goes_on()


def upgrade_chunkservers(mixed, load):
    first, second, last = mixed.chunkservers
    for name in (first, second):
        mixed.restart(name)
        load.goes_on()
    refusal = mixed.refusal()
    assert [name for name, at in mixed.chunkservers.items() if f"{at} " in refusal] == [last]
    awaited = f"waits for an upgrade of {last} ({mixed.chunkservers[last]}), which runs 0.1.0\n"
    assert awaited in mixed.run("status", json=False).stdout
    listed = mixed.curve("chunkserver", "list")["chunkservers"]
    versions = {each["name"]: each["version"] for each in listed}
    assert versions == {first: VERSION, second: VERSION, last: "0.1.0"}
    mixed.restart(last)
    load.goes_on()


def check_downgrade_is_possible(mixed, load, feature):
    assert mixed.feature(feature) == ("off", {})
    for name in ("metaserver-3", "chunkserver-1"):
        for old in (True, False):
            mixed.restart(name, old)
            load.goes_on()


def check_snapshots(mixed, load, idle_writes):
    with mixed.connect() as cluster:
        volumes = cluster.volumes()
        before = load.writes()
        cluster.snapshots().create(["busy@upgraded", "idle@upgraded"])
        after = load.writes()
        load.goes_on(300)
        with volumes.open("busy@upgraded") as snapshot:
            assert before <= verified_writes(snapshot) <= after + 1  # one write may be in flight
        volumes.clone("idle@upgraded", "clone")
        with volumes.open("clone") as clone:
            assert verified_writes(clone) == idle_writes
            clone.write(0, b"new!" * 1024)
            assert clone.read(0, 4096) == b"new!" * 1024
        for name in ("idle", "idle@upgraded"):
            with volumes.open(name) as volume:
                assert verified_writes(volume) == idle_writes
    assert mixed.feature("layers") == ("on", {})


def check_old_programs_are_shut_out(mixed, load):
    mixed.local.processes.stop(["chunkserver-1"])
    before = mixed.digests("chunkserver-1")
    assert "unknown version; use the software that wrote it" in mixed.run_old("chunkserver-1")
    assert mixed.digests("chunkserver-1") == before
    with mixed.connect() as cluster:  # the old program has not reported the store as lost
        assert mixed.chunkserver(cluster, "chunkserver-1").state != "failed"
    mixed.restart("chunkserver-1")

    mixed.local.processes.stop(["metaserver-3"])
    assert "does not know the record 'RequireFeatures'" in mixed.run_old("metaserver-3")
    mixed.restart("metaserver-3")
    load.goes_on()


def check_an_old_chunkserver_cannot_join(mixed):
    name = mixed.local.describe(None, 4, 64 << 20).chunkservers[-1].name
    mixed.local.processes.start(name, [*mixed.command(name, old=True), "--format-once"])
    log = mixed.local.directory.log_file(name)
    eventually(lambda: "is too old for this cluster" in log.read_text(), "the refusal")
    with mixed.connect() as cluster:
        assert len(cluster.chunkservers()) == 3
        mixed.restart(name)
        eventually(lambda: mixed.chunkserver(cluster, name).replica_count, "a replica")
        assert mixed.chunkserver(cluster, name).features_enabled == ("layers",)


def check_an_old_client_uses_a_loading_volume(mixed):
    url = str(mixed.directory / "backups")
    mixed.curve("backup", "create", "idle@upgraded", "--to", url)
    mixed.curve("backup", "restore", "idle@upgraded", "lazy", "--from", url, "--rate", "64KiB/s")
    program = (
        "import sys; from curve_py.client import Cluster\n"
        "with Cluster.connect(sys.argv[1]) as cluster:\n"
        "    lazy, idle = map(cluster.volumes().open, ('lazy', 'idle'))\n"
        "    assert lazy.read(0, lazy.size) == idle.read(0, idle.size)"
    )
    command = mixed.released("python", "-P", "-c", program, mixed.directory)
    subprocess.run(command, check=True, timeout=BOUND_SECONDS)


def check_strictness_waits_for_an_old_client(mixed, load):
    with mixed.connect() as cluster:
        security = cluster.security()
        security.configure(strict=True)
        eventually(
            lambda: "'unnamed'" in str(security.status().waits_for), "the wait for the client"
        )
    mixed.restart("chunkserver-1")
    mixed.old_curve("volume", "list")
    load.goes_on()


def start_clients(mixed):
    """Returns the client of the volume `busy`, and the number of writes in `idle`."""
    for name in ("idle", "busy"):
        layout = ("--stripe-unit", "64KiB", "--stripe-count", "4")
        mixed.old_curve("volume", "create", name, "64MiB", *layout)
    filling = OldClient(mixed, "idle")
    filling.goes_on(300)
    idle_writes = filling.finish()
    load = OldClient(mixed, "busy")
    load.goes_on()
    return load, idle_writes


@pytest.mark.parametrize("mixed", ["0.1.0"], indirect=True)
def test_a_rolling_upgrade_under_load(mixed):
    load, idle_writes = start_clients(mixed)
    upgrade_metaservers(mixed, load)
    upgrade_chunkservers(mixed, load)
    check_downgrade_is_possible(mixed, load, "layers")
    check_snapshots(mixed, load, idle_writes)
    check_old_programs_are_shut_out(mixed, load)
    check_an_old_chunkserver_cannot_join(mixed)
    check_an_old_client_uses_a_loading_volume(mixed)
    check_strictness_waits_for_an_old_client(mixed, load)
    check_content_once_strict(mixed, load, idle_writes)


@pytest.mark.parametrize("mixed", ["0.2.0"], indirect=True)
def test_a_rolling_upgrade_with_snapshots_and_backups(mixed):
    load, idle_writes = start_clients(mixed)
    url = str(mixed.directory / "backups")
    schedule = ("snapshot", "schedule", "busy", "--every=10s", "--keep=2", f"--backup-to={url}")
    mixed.old_curve(*schedule)
    leader = mixed.leader()
    first, last = (name for name in mixed.metaservers if name != leader)
    for name in (first, leader, *mixed.chunkservers):
        mixed.restart(name)
        load.goes_on()
    while mixed.leader() == last:
        mixed.restart(last, old=True)
    mixed.curve(*schedule)  # the old metaserver must be able to read this entry
    assert mixed.feature("guards") == ("off", {mixed.metaservers[last]: "upgrade"})
    assert "is too old" in mixed.run("backup", "adopt", "busy", json=False).stderr
    mixed.restart(last)
    check_snapshots(mixed, load, idle_writes)
    check_downgrade_is_possible(mixed, load, "guards")

    mixed.curve("backup", "adopt", "busy")
    assert mixed.feature("guards") == ("on", {})
    for name in ("metaserver-3", "chunkserver-1"):
        mixed.local.processes.stop([name])
        mixed.run_old(name)
        mixed.restart(name)
        load.goes_on()
    check_an_old_client_uses_a_loading_volume(mixed)
    check_the_schedule_still_backs_up(mixed, url)
    check_content_once_strict(mixed, load, idle_writes)


@pytest.mark.parametrize("mixed", ["0.3.0"], indirect=True)
def test_a_rolling_upgrade_with_deletions_can_be_taken_back(mixed):
    load, idle_writes = start_clients(mixed)
    for name in (*mixed.metaservers, *mixed.chunkservers):
        assert mixed.run(*TURN_LOCALITY_ON).returncode == 1  # an old leader would not delay fences
        mixed.old_curve("snapshot", "create", "busy@passing")
        restart_in_turn(mixed, name)
        mixed.old_curve("snapshot", "delete", "busy@passing")
        load.goes_on()
    check_snapshots(mixed, load, idle_writes)
    for name in ("metaserver-3", "chunkserver-1"):
        for old in (True, False):
            mixed.restart(name, old)
            load.goes_on()
    mixed.curve("feature", "enable")
    with mixed.connect() as cluster:
        assert cluster.pools()[0].locality == "off"
    mixed.curve(*TURN_LOCALITY_ON)
    load.goes_on()
    check_an_old_client_uses_a_loading_volume(mixed)
    check_content_once_strict(mixed, load, idle_writes)


@pytest.mark.parametrize("mixed", ["0.4.0"], indirect=True)
def test_a_rolling_upgrade_with_policies_can_be_taken_back(mixed):
    load, idle_writes = start_clients(mixed)
    mixed.old_curve("policy", "create", "nightly", "--all", "--at", "02:00")
    for name in (*mixed.metaservers, *mixed.chunkservers):
        restart_in_turn(mixed, name)
        load.goes_on()
    check_snapshots(mixed, load, idle_writes)
    for name in ("metaserver-3", "chunkserver-1"):
        for old in (True, False):
            mixed.restart(name, old)
            load.goes_on()
    mixed.curve("policy", "pause", "nightly")  # the first command that the release cannot read
    mixed.local.processes.stop(["metaserver-3"])
    mixed.run_old("metaserver-3")
    mixed.restart("metaserver-3")
    load.goes_on()
    check_content_once_strict(mixed, load, idle_writes)


@pytest.mark.parametrize("mixed", ["0.4.0"], indirect=True)
def test_health_names_a_downgrade_that_came_too_late(mixed):
    for name in mixed.metaservers:
        mixed.restart(name)
    assert mixed.feature("log") == ("off", {})
    mixed.curve("feature", "enable", "log")
    assert {each["state"] for each in mixed.curve("feature", "list")["features"]} == {"on"}
    mixed.local.processes.stop(["metaserver-3"])
    assert "too old" not in mixed.run("health").stdout

    def health_after_a_start():
        mixed.run_old("metaserver-3")
        return mixed.run("health").stdout

    said = eventually(health_after_a_start, holds=lambda text: "too old" in text)
    assert f"Install version {VERSION} on its host" in said
    mixed.restart("metaserver-3")
    assert "too old" not in mixed.run("health").stdout


@pytest.mark.parametrize("mixed", ["0.5.0"], indirect=True)
def test_a_rolling_upgrade_with_a_paused_policy_can_be_taken_back(mixed):
    load, idle_writes = start_clients(mixed)
    mixed.old_curve("policy", "create", "nightly", "--all", "--at", "02:00")
    mixed.old_curve("policy", "pause", "nightly")
    for name in (*mixed.metaservers, *mixed.chunkservers):
        mixed.old_curve("snapshot", "create", "busy@passing")
        restart_in_turn(mixed, name)
        mixed.old_curve("snapshot", "delete", "busy@passing")
        load.goes_on()
    check_snapshots(mixed, load, idle_writes)
    for name in ("metaserver-3", "chunkserver-1"):
        for old in (True, False):
            mixed.restart(name, old)
            load.goes_on()
    assert mixed.curve("policy", "show", "nightly")["policy"]["paused"]
    mixed.curve("feature", "enable")
    assert {each["state"] for each in mixed.curve("feature", "list")["features"]} == {"on"}
    load.goes_on()
    check_an_old_client_uses_a_loading_volume(mixed)
    check_content_once_strict(mixed, load, idle_writes)


@pytest.mark.parametrize("mixed", ["0.5.0"], indirect=True)
@pytest.mark.parametrize("setting", ["on", "off"])
def test_a_strict_cluster_has_tls_for_data_once_its_upgrade_is_complete(mixed, setting):
    mixed.old_curve("security", "strict")
    mixed.old_curve("security", "data-tls", setting)
    load, idle_writes = start_clients(mixed)
    for name in (*mixed.metaservers, *mixed.chunkservers):
        restart_in_turn(mixed, name)
        load.goes_on()
    assert mixed.curve("security", "status")["data_tls"] == (setting == "on")
    mixed.curve("feature", "enable")
    with mixed.connect() as cluster:
        assert cluster.security().wait().data_tls
    load.goes_on()
    check_content_once_strict(mixed, load, idle_writes)


def check_the_schedule_still_backs_up(mixed, url):
    since_ms = 1000 * time.time()
    with mixed.connect() as cluster:
        snapshots = cluster.snapshots()
        eventually(
            lambda: snapshots.schedules("busy")[0].backup.backed_up_at_ms > since_ms, "a backup"
        )
        snapshots.unschedule("busy", "10s")
        done = [
            each for each in cluster.tasks().transfers if each.schedule and each.state == "done"
        ]
        mixed.old_curve("backup", "restore", done[-1].name, "restored", "--from", url, "--wait")
        with cluster.volumes().open("restored") as volume:
            assert verified_writes(volume)


def check_content_once_strict(mixed, load, idle_writes):
    busy_writes = load.finish()
    assert mixed.curve("security", "strict")["strict"]
    with mixed.connect() as cluster:
        volumes = cluster.volumes()
        for name, writes in (("idle", idle_writes), ("busy", busy_writes)):
            with volumes.open(name) as volume:
                assert verified_writes(volume) == writes
            assert not [each for each in volumes.check(name) if each.error or each.differences]
