"""The previous release's cluster is upgraded one server at a time, under an old client's load.

The old programs are a real build of that release (tools/build-release).
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
from pathlib import Path

import pytest
from harness.cluster import RunningCluster, processes_of
from harness.loads import verifying_client
from harness.loads.verifying_client import verified_writes
from harness.paths import ROOT
from harness.wait import eventually

from curve_py.base.version import FLOOR_VERSION, VERSION
from curve_py.client.chunkservers.stops import end_turn, request_stop
from curve_py.client.core.calls import run
from curve_py.local.processes import clean_environment, console_script
from curve_py.proto.meta_pb2 import STOP_NEED_ALL
from curve_py.records.chunkservers import store_id_bytes

BOUND_SECONDS = 120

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
        self.old_curve("up", *() if directory.exists() else ("--store-size", self.store_size))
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

    def feature(self, name):
        """The feature's state, and what it needs of each server."""
        [found] = (each for each in self.curve("status")["features"] if each["name"] == name)
        return found["state"], {each["address"]: each["needs"] for each in found["waits_for"]}


@pytest.fixture
def mixed(tmp_path, request):
    """With a parameter, it has the stored data of that earlier release."""
    if stored := getattr(request, "param", ""):
        archive = ROOT / f"tests/cluster/released/cluster-{stored}.tar.xz"
        subprocess.run(["tar", "--no-same-owner", "-xf", archive, "-C", tmp_path], check=True)
    programs = subprocess.check_output([ROOT / "tools/build-release", FLOOR_VERSION], text=True)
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


@pytest.mark.parametrize("mixed", ["0.1.0", "0.5.0"], indirect=True)
def test_the_previous_release_follows_a_rise_to_the_floor_and_can_lead_again(mixed):
    def features():
        return {each["name"]: each["state"] for each in mixed.curve("status")["features"]}

    assert features()["log"] == "off"  # the upgrade to the previous release is not complete
    security = mixed.curve("security", "status")
    if security["strict"]:
        mixed.old_curve("security", "data-tls", "off")
    for name in ("metaserver-1", "metaserver-2"):
        mixed.restart(name)
    while mixed.metaserver_leader() == "metaserver-3":
        mixed.restart("metaserver-3", old=True)
    eventually(lambda: [name for name, state in features().items() if state != "on"] == ["log"])
    assert mixed.feature("log") == ("off", {mixed.metaservers["metaserver-3"]: "upgrade"})
    said = mixed.run("feature", "enable", "layers", json=False).stderr
    assert ("curve security data-tls on" in said) == security["strict"]
    after = mixed.curve("security", "status")
    assert (after["strict"], after["data_tls"], after["steps"]) == (security["strict"], False, [])
    for name in ("metaserver-1", "metaserver-2"):
        mixed.restart(name, old=True)
    assert "log" not in features()
    mixed.old_curve("snapshot", "create", "plain@downgraded")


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


@pytest.mark.parametrize("setting", ["on", "off"])
def test_a_strict_cluster_keeps_its_setting_of_tls_for_data(mixed, setting):
    mixed.old_curve("security", "strict")
    mixed.old_curve("security", "data-tls", setting)
    load, idle_writes = start_clients(mixed)
    for name in (*mixed.metaservers, *mixed.chunkservers):
        restart_in_turn(mixed, name)
        load.goes_on()
    mixed.curve("feature", "enable")
    with mixed.connect() as cluster:
        assert cluster.security().wait().data_tls == (setting == "on")
    load.goes_on()
    check_content_once_strict(mixed, load, idle_writes)


def check_content_once_strict(mixed, load, idle_writes):
    busy_writes = load.finish()
    assert mixed.curve("security", "strict")["strict"]
    with mixed.connect() as cluster:
        volumes = cluster.volumes()
        for name, writes in (("idle", idle_writes), ("busy", busy_writes)):
            with volumes.open(name) as volume:
                assert verified_writes(volume) == writes
            assert not [each for each in volumes.check(name) if each.error or each.differences]
