"""Where a client takes its host and zone from."""

import socket

import pytest
from harness.wait import eventually

from curve_py.client import AttachMode
from curve_py.client.core.attachment import attach_request
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import ConfigError
from curve_py.host.record import HostRecord
from curve_py.local.processes import Processes
from curve_py.programs.gateway.settings import GatewaySettings
from node_agent.settings import AgentSettings


@pytest.fixture(autouse=True)
def record_file(tmp_path, monkeypatch):
    monkeypatch.setenv("CURVE_ROOT", str(tmp_path))
    monkeypatch.setenv("CURVE_HOST", "")
    monkeypatch.setenv("CURVE_ZONE", "")
    Layout().settings_dir.mkdir(parents=True)
    return Layout().record_file


def sent(node_id=""):
    request = attach_request("v", AttachMode.EXCLUSIVE, None, node_id=node_id)
    return request.host, request.zone


def test_the_environment_comes_before_the_join_and_the_node(record_file, monkeypatch):
    assert sent() == (socket.gethostname(), "")
    assert sent("node") == ("node", "")
    HostRecord(cluster_id="", is_first=False, name="größe", address="", zone="a").save(record_file)
    assert sent() == sent("node") == ("größe", "a")
    monkeypatch.setenv("CURVE_HOST", " other\n")
    assert sent("node") == ("other", "")  # which need not be in this host's zone
    monkeypatch.setenv("CURVE_ZONE", "b")
    assert sent("node") == ("other", "b")


@pytest.mark.parametrize("content", [b"", b"\xff", b"[]", b"{}", b'{"name": 1, "zone": "a"}'])
def test_a_damaged_record_fails_no_attach(record_file, content):
    record_file.write_bytes(content)
    assert sent("node") == ("node", "")


@pytest.mark.parametrize("value", ["a" * 1000, "a\tb", "\udcff"], ids=["long", "tab", "bytes"])
def test_a_bad_variable_is_refused_before_a_service_starts(monkeypatch, value):
    monkeypatch.setenv("CURVE_ZONE", value)
    common = {"secret_file": "secret", "metaservers": ["127.0.0.1:1"]}
    for use in (
        sent,
        lambda: AgentSettings(directory="/a", **common),
        lambda: GatewaySettings(nvme_listen="127.0.0.1:2", **common),
    ):
        with pytest.raises(ConfigError, match="CURVE_ZONE"):
            use()


def test_the_variables_reach_local_clients_and_move_no_chunkserver(tmp_path, monkeypatch):
    monkeypatch.setenv("CURVE_HOST", "h")
    monkeypatch.setenv("CURVE_ZONE", "z")
    directory = ClusterDirectory(tmp_path)
    for folder in (directory.run_dir, directory.log_file("agent").parent):
        folder.mkdir()
    for name, seen in {"agent": "h/z\n", "chunkserver-1": "/\n"}.items():
        Processes(directory).start(name, ["sh", "-c", 'echo "$CURVE_HOST/$CURVE_ZONE"'])
        assert eventually(directory.log_file(name).read_text) == seen
