"""Processes of a cluster directory: why they ended, whether they run, and what cannot run."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from harness.wait import TEST_SECONDS, eventually

from curve_py.cli.main import main
from curve_py.cli.output import Output
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ConfigError, InvalidError, UnavailableError
from curve_py.local.agent import LocalAgent
from curve_py.local.cluster import LocalCluster
from curve_py.local.exports.exports import Exports
from curve_py.local.processes import Processes, console_script, stop_strays
from curve_py.local.running import check_running

EVENT = json.dumps({"level": "info", "message": "serving"})
FAILURE = json.dumps({"level": "critical", "message": "It is broken."})


@pytest.fixture
def directory(tmp_path: Path) -> ClusterDirectory:
    made = ClusterDirectory(tmp_path)
    made.make()
    return made


@pytest.mark.parametrize(
    ("lines", "why"),
    [
        ([EVENT, "curve-chunkserver: It is broken.", "curve-chunkserver: Mend it."],
         "It is broken. Mend it."),
        ([EVENT, FAILURE], "It is broken."),
        (["Traceback (most recent call last):", "  File x", "ValueError: no"], "ValueError: no"),
        (["curve-agent: Of an earlier start."], "Of an earlier start."),
    ],
)  # fmt: skip
def test_why_a_process_ended(directory: ClusterDirectory, lines: list[str], why: str) -> None:
    directory.log_file("a").write_text("\n".join(lines) + "\n")
    assert Processes(directory).ended_with("a") == why


def test_what_an_earlier_start_said_is_not_why_it_was_killed(directory: ClusterDirectory) -> None:
    directory.log_file("a").write_text("curve-agent: Of an earlier start.\n")
    processes = Processes(directory)
    pid = processes.start("a", [sys.executable, "-c", "import time; time.sleep(60)"])
    assert processes.ended_with("a") is None
    os.kill(pid, signal.SIGKILL)
    why = eventually(
        lambda: processes.ended_with("a"), holds=lambda x: x is not None, seconds=TEST_SECONDS
    )
    assert why == "it was killed (SIGKILL)."


_AGENT = """
import signal, subprocess, sys, time
log = open(sys.argv[1], "a", buffering=1)
if sys.argv[-1] == "worker":
    signal.signal(signal.SIGTERM, lambda *_: (print("told", file=log), time.sleep(0.3), sys.exit()))
    print("ready", file=log)
else:
    worker = subprocess.Popen([sys.executable, *sys.argv, "worker"])
    signal.signal(signal.SIGTERM, lambda *_: (worker.terminate(), sys.exit(worker.wait())))
time.sleep(60)
"""


def test_strays_end_in_order_and_nobody_is_told_twice(tmp_path: Path) -> None:
    directory = ClusterDirectory(tmp_path / "cluster")
    program, log = tmp_path / "agent.py", tmp_path / "log"
    program.write_text(_AGENT)
    config = str(directory.config_file("agent"))
    command = [sys.executable, str(program), str(log), "--config", config]

    def wait_ready(times: int) -> None:
        eventually(
            lambda: log.exists() and log.read_text().count("ready") >= times, seconds=TEST_SECONDS
        )

    with subprocess.Popen(command) as stray:
        wait_ready(1)
        assert stop_strays(directory) == ["agent"]
        assert stray.poll() is not None
    assert log.read_text().split() == ["ready", "told"]
    directory.make()
    processes = Processes(directory)
    pid = processes.start("agent", command)
    wait_ready(2)
    assert stop_strays(directory) == []
    assert processes.pid("agent") == pid
    assert processes.stop(["agent"]) == ["agent"]


def test_an_exporter_serves_and_is_found_by_its_command_line(directory: ClusterDirectory) -> None:
    LocalCluster(directory).describe(3, 3, 64 * 1024**2)
    exports, address = Exports(directory), "127.0.0.1:0"
    command = [console_script("curve-exporter"), "--dir", directory.path, "--address", address]
    with subprocess.Popen(command) as exporter:
        control = exports.control_socket(exports.name_of(address))
        eventually(lambda: control.exists() or exporter.poll() is not None, seconds=TEST_SECONDS)
        assert control.exists()
        assert stop_strays(directory) == ["exporter"]
    assert exporter.returncode == 0


def test_whether_the_metaservers_run(directory: ClusterDirectory) -> None:
    check_running(directory)  # there is no cluster, which is for others to say
    metaservers = LocalCluster(directory).describe(3, 3, 64 * 1024**2).metaservers
    with pytest.raises(UnavailableError, match="is stopped"):
        check_running(directory)
    with socket.socket() as first, socket.socket() as second:
        for listener, metaserver in ((first, metaservers[0]), (second, metaservers[2])):
            host, port = metaserver.grpc_address.split(":")
            listener.bind((host, int(port)))
        first.listen()
        with pytest.raises(UnavailableError, match="Only 1 of 3"):
            check_running(directory)
        second.listen()
        check_running(directory)


def test_a_cluster_that_is_there_gets_nothing_that_was_not_asked_for(
    directory: ClusterDirectory,
) -> None:
    cluster = LocalCluster(directory)
    size = 64 * 1024**2
    described = cluster.describe(1, 1, size)
    assert cluster.describe(None, None, size) == described
    with pytest.raises(InvalidError, match="--store-size is for new chunkservers"):
        cluster.describe(None, None, 2 * size)
    assert cluster.describe(None, 2, 2 * size).chunkservers[1].store_bytes == 2 * size
    directory.secret_file.unlink()
    with pytest.raises(ConfigError, match="secret is gone"):
        cluster.describe(None, None, None)
    assert not directory.secret_file.exists()


def test_nobody_is_told_to_give_up_a_store_that_is_there(directory: ClusterDirectory) -> None:
    cluster = LocalCluster(directory)
    described = cluster.describe(1, 1, 64 * 1024**2)
    described.chunkservers[0].formatted = True
    directory.save(described)
    data = directory.data_dir("chunkserver-1")
    data.mkdir()
    (data / "wal").write_text("")
    directory.log_file("chunkserver-1").write_text("curve-chunkserver: A key is unknown.\n")
    ended = cluster.ended()["chunkserver-1"]
    assert "A key is unknown." in ended.message
    assert "--lost" not in ended.remedy
    (data / "wal").unlink()
    assert "--lost" in cluster.ended()["chunkserver-1"].remedy


@pytest.mark.system  # only root starts an agent
def test_an_agent_whose_socket_has_too_long_a_path(tmp_path: Path) -> None:
    directory = ClusterDirectory(tmp_path / ("a" * 100))
    LocalCluster(directory).describe(1, 1, 64 * 1024**2)
    agent = LocalAgent(directory)
    with pytest.raises(InvalidError, match="longer than 107 bytes"):
        agent.ensure()
    assert not directory.config_file("agent").exists()
    directory.config_file("agent").write_text("")  # as earlier versions left it
    assert not agent.start_again()


def test_a_verb_that_goes_on_ends_with_its_reader(monkeypatch: pytest.MonkeyPatch) -> None:
    reader, writer = os.pipe()
    with open(writer, "w") as output:
        monkeypatch.setattr(sys, "stdout", output)
        Output().pause(0.01)
        os.close(reader)
        with pytest.raises(BrokenPipeError):
            Output().pause(60)


def test_output_that_cannot_be_written(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    with open("/dev/full", "w") as full:
        monkeypatch.setattr(sys, "stdout", full)
        assert main(["volume", "list", "--json", "--dir", str(tmp_path)]) == 1
        assert "There is no cluster" in capsys.readouterr().err
    monkeypatch.setattr(sys, "stdout", None)
    assert main(["volume", "list", "--dir", str(tmp_path)]) == 1


def test_a_time_that_is_none(capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    assert main(["volume", "trace", "a", "--seconds", "nan", "--dir", str(tmp_path)]) == 1
    assert "is no time" in capsys.readouterr().err
