"""Whose node agent it is, what it may do, and what dead exports of a directory have left."""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path
from typing import Any

import pytest

from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ConflictError, UnsupportedError
from curve_py.local.agent import LocalAgent
from curve_py.local.cluster import LocalCluster
from curve_py.local.exports.exports import Export, Exports
from curve_py.local.processes import AGENT, Processes
from curve_py.proto import meta_pb2 as pb
from curve_py.service import memory

USER = 12345


@pytest.fixture
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ClusterDirectory:
    monkeypatch.delenv("CURVE_AGENT", raising=False)
    made = ClusterDirectory(tmp_path)
    LocalCluster(made).describe(1, 1, 64 * 1024**2)
    return made


@pytest.fixture
def running(directory: ClusterDirectory) -> Any:
    """A process in the place of the agent, whose socket is this user's."""
    processes = Processes(directory)
    pid = processes.start(AGENT, [sys.executable, "-c", "import time; time.sleep(60)"])
    directory.config_file(AGENT).write_text("")
    (directory.path / "agent").mkdir()
    (directory.path / "agent" / "agent.sock").write_text("")
    yield pid
    processes.stop([AGENT])


def test_an_agent_without_rights_is_not_started(
    directory: ClusterDirectory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(memory, "capabilities", lambda pid=None: 0)
    monkeypatch.setattr(os, "geteuid", lambda: USER)
    with pytest.raises(UnsupportedError, match="CAP_SYS_ADMIN is missing") as refused:
        LocalAgent(directory).ensure("volume", "attach", "data", "--shared")
    assert refused.value.remedy.startswith("Run: sudo /")
    assert refused.value.remedy.endswith(
        f"/curve volume attach data --shared --dir {directory.path}"
    )
    assert not directory.config_file(AGENT).exists()
    directory.config_file(AGENT).write_text("")  # of root's, before a reboot
    assert not LocalAgent(directory).start_again()
    assert "sudo" in LocalAgent(directory).waits_for


class _Agent:
    devices: tuple[str, ...] = ()

    def __init__(self, _: Path) -> None: ...
    def __enter__(self) -> _Agent:
        return self

    def __exit__(self, *_: object) -> None: ...
    def list(self) -> _Agent:
        return self


@pytest.mark.parametrize("devices", [(), ("loop0",)])
def test_an_agent_without_rights_is_replaced_by_who_has_them(
    directory: ClusterDirectory,
    running: int,
    monkeypatch: pytest.MonkeyPatch,
    devices: tuple[str, ...],
) -> None:
    monkeypatch.setattr(memory, "capabilities", lambda pid=None: 0 if pid == running else 1 << 21)
    monkeypatch.setattr("curve_py.local.agent.AgentClient", _Agent)
    monkeypatch.setattr(_Agent, "devices", devices)
    started: list[str] = []
    monkeypatch.setattr(LocalAgent, "_start", lambda _: started.append(AGENT))
    assert LocalAgent(directory).start_again() is not bool(devices)
    assert (Processes(directory).pid(AGENT) == running) is bool(devices)


@pytest.mark.system  # the agent must belong to root
def test_anothers_agent_is_named_with_its_user_and_the_command(
    directory: ClusterDirectory, running: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: USER)
    agent = LocalAgent(directory)
    for call in (agent.stop, lambda: agent.client("volume", "detach", "data")):
        with pytest.raises(ConflictError) as refused:
            call()
        assert f"(process {running}) belongs to root" in refused.value.message
        assert refused.value.remedy.startswith("Run: sudo /")
    assert refused.value.remedy.endswith(f"/curve volume detach data --dir {directory.path}")
    assert not agent.start_again()
    assert Processes(directory).pid(AGENT) == running


class _Meta:
    """Answers what is asked of a volume, and remembers what is ended."""

    def __init__(self, volume: pb.Volume) -> None:
        self.volume = volume
        self.ended: list[tuple[int, int]] = []

    def call(self, method: str, request: Any, seconds: float = 0) -> Any:
        if method == "GetVolume":
            return self.volume
        if method == "ListChunkservers":
            return pb.ListChunkserversResponse()
        assert method == "DetachVolume"
        self.ended.append((request.volume_id, request.attachment_id))
        return pb.DetachVolumeResponse(was_attached=True)

    def close(self) -> None: ...


@pytest.fixture
def meta(monkeypatch: pytest.MonkeyPatch) -> _Meta:
    fake = _Meta(pb.Volume(id=5, name="data"))

    def connect(*_: Any, **__: Any) -> Cluster:
        cluster = Cluster(["127.0.0.1:1"], b"s" * 32)
        cluster._client = fake  # type: ignore[assignment]
        return cluster

    monkeypatch.setattr(Cluster, "connect", connect)
    monkeypatch.setattr("curve_py.local.running.check_running", lambda _: None)
    return fake


def test_what_a_dead_export_has_left_is_ended(directory: ClusterDirectory, meta: _Meta) -> None:
    exports = Exports(directory)
    exports.folder.mkdir()
    dead = [
        Export(name, "unix:/x", 3950, "shared", "", attachment_id=attachment_id)
        for name, attachment_id in (("data", 8), ("other", 9))
    ]
    exports.record("exporter-dead", dead)
    exports.record("exporter-alive", [Export("data", "unix:/y", 1, "shared", "", False, 10)])
    Processes(directory).record("exporter-alive", os.getpid())
    assert exports.release("data") == dead[:1]
    assert meta.ended == [(5, 8)]
    assert exports.ended() == dead[1:]
    assert exports.release("data") == []


def test_exports_of_earlier_versions_are_read(directory: ClusterDirectory, meta: _Meta) -> None:
    exports = Exports(directory)
    exports.folder.mkdir()
    older = {"volume": "data", "address": "unix:/x", "pid": 1, "mode": "shared", "http_address": ""}
    (exports.folder / "exporter-old.json").write_text(json.dumps([older]))
    assert [export.volume for export in exports.release("data")] == ["data"]
    assert meta.ended == []
