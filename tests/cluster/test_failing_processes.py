"""What health says about real processes that crash again and again, die or freeze."""

import os
import signal
import subprocess

import pytest
from harness.cluster import RunningCluster
from harness.programs.exits import kill_and_wait
from harness.wait import eventually

from curve_py.local.processes import clean_environment, console_script


@pytest.fixture
def own(tmp_path_factory):
    running = RunningCluster(tmp_path_factory.mktemp("c"))
    try:
        running.start(metaservers=1)
        yield running
    finally:
        running.run("down")
        running.remove()


def found(cluster, code):
    with cluster.connect() as client:
        return [each for each in client.health().findings if each.code == code]


def test_a_dead_host_is_one_finding_until_it_is_back(tmp_path_factory):
    running = RunningCluster(tmp_path_factory.mktemp("c"))
    try:
        running.describe(1, 4)
        for number, host in enumerate(("a", "b", "c", "c"), 1):
            running.configure(f"chunkserver-{number}", server=host)
        running.start()
        running.crash("chunkserver-3", "chunkserver-4")

        def shown():
            lines = running.run("health", json=False).stdout.splitlines()
            return [line.partition(":")[0] for line in lines if line.startswith(("WARN ", "ERROR"))]

        eventually(shown, holds=["WARN  host_down"].__eq__)
        causes = [(e.cause_code, e.cause_subject) for e in found(running, "chunkserver_down")]
        assert causes == [("host_down", "c")] * 2
        running.launch("chunkserver-3")
        eventually(shown, holds=["WARN  chunkserver_down"].__eq__)
    finally:
        running.run("down")
        running.remove()


def test_three_crashes_are_a_loop_and_restarts_are_not(own):
    for _ in range(3):
        own.crash("metaserver-1", "chunkserver-1")
        own.stop("chunkserver-2")
        own.start()
    loops = eventually(lambda: found(own, "crash_loop"), holds=lambda loops: len(loops) >= 2)
    assert sorted(each.message.split()[1:3] for each in loops) == [
        ["chunkserver", own.description.chunkservers[0].data_address],
        ["metaserver", own.description.metaservers[0].grpc_address],
    ]
    own.stop("metaserver-1", "chunkserver-1")
    own.start()
    assert not found(own, "crash_loop")


@pytest.mark.long
@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP])
def test_a_dead_or_frozen_exporter_is_a_finding_until_its_remedy_is_followed(own, number):
    own.curve("volume", "create", "v", "1MiB")
    export = ("volume", "export", "v", "--nbd", f"unix:{own.directory}/e.sock")
    pid = own.curve(*export)["export"]["pid"]
    assert own.curve("health")["health"] == "OK"
    os.kill(pid, number)
    try:
        eventually(lambda: found(own, "exporter_silent"))
    finally:
        if number == signal.SIGSTOP:
            kill_and_wait(pid)
    own.curve(*export)
    assert own.curve("health")["health"] == "OK"


def test_a_worker_reports_its_crashes(own, tmp_path):
    address = own.description.metaservers[0].grpc_address
    secret = own.local.directory.secret_file
    command = [
        console_script("curve-worker"),
        f"--metaservers={address}",
        f"--secret-file={secret}",
    ]
    environment = clean_environment() | {"XDG_STATE_HOME": str(tmp_path)}
    for number in range(4):
        with subprocess.Popen(command, env=environment, stderr=subprocess.PIPE) as worker:
            try:
                assert any(b"starting" in line for line in worker.stderr)
                if number == 3:
                    [loop] = eventually(lambda: found(own, "crash_loop"))
            finally:
                worker.kill()
    assert loop.message.startswith("The worker on ")
