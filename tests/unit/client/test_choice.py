"""Which cluster and which key a command or a program gets (docs/reference/cli.md)."""

import os
import threading

import pytest

from curve_py.access.credential import Credential
from curve_py.cli.main import main
from curve_py.client import AsyncCluster, Cluster
from curve_py.client.discovery.directory import ClusterDirectory, Description, LocalMetaserver
from curve_py.client.discovery.host_layout import Layout
from curve_py.client.discovery.resolve import acting_on, choose, resolve
from curve_py.errors import ConfigError, InvalidError
from curve_py.local import agent
from curve_py.local.elsewhere import directory_for
from curve_py.service.secret import create_secret

HOST, LOCAL, LISTED = "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"


@pytest.fixture(autouse=True)
def _host(tmp_path, monkeypatch):
    """A host that has joined a cluster, the directory `local` of another, and two key files."""
    for name in ("CURVE_DIR", "CURVE_METASERVERS", "CURVE_SECRET_FILE", "CURVE_AGENT"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("CURVE_ROOT", str(tmp_path))
    layout, local = Layout(), ClusterDirectory("local")
    layout.settings_dir.mkdir(parents=True)
    layout.settings_file("client").write_text(
        f'metaservers = ["{HOST}"]\nagent_socket = "{tmp_path}/agent.sock"\n'
    )
    local.make()
    local.save(Description("", "", metaservers=[LocalMetaserver("", "", LOCAL, "", "")]))
    for file in (layout.secret_file, local.secret_file, tmp_path / "a", tmp_path / "b"):
        create_secret(file)


@pytest.mark.parametrize("kind", [Cluster, AsyncCluster])
@pytest.mark.parametrize(
    ("arguments", "variables", "address", "key"),
    [
        ({}, {}, HOST, "etc/curve/secret"),
        ({}, {"SECRET_FILE": "a"}, HOST, "a"),
        ({"secret": "b"}, {"SECRET_FILE": "a"}, HOST, "b"),
        ({}, {"DIR": "local"}, LOCAL, "local/secret"),
        ({}, {"DIR": "local", "SECRET_FILE": "a"}, LOCAL, "a"),
        ({"secret": "b"}, {"DIR": "local", "METASERVERS": LISTED}, LISTED, "b"),
        ({"dir": "local"}, {"METASERVERS": LISTED, "SECRET_FILE": "a"}, LOCAL, "a"),
        ({"metaservers": [LISTED]}, {"METASERVERS": HOST, "SECRET_FILE": "a"}, LISTED, "a"),
    ],
)
async def test_addresses_and_key_are_each_found_in_order(
    kind, arguments, variables, address, key, monkeypatch
):
    for name, value in variables.items():
        monkeypatch.setenv(f"CURVE_{name}", value)
    cluster = kind.connect(**arguments)
    assert list(cluster.metaservers) == [address]
    assert cluster.credential.fingerprint == Credential.load(key).fingerprint


@pytest.mark.parametrize("directory", [None, "local"])
@pytest.mark.parametrize("name", ["", "missing", "empty", "local"])
def test_a_key_that_cannot_be_used_is_never_replaced(name, directory, tmp_path, monkeypatch):
    (tmp_path / "empty").touch(mode=0o600)
    with pytest.raises((ConfigError, InvalidError)):
        resolve(directory, None, name)
    monkeypatch.setenv("CURVE_SECRET_FILE", name)
    with pytest.raises((ConfigError, InvalidError)):
        resolve(directory, None, None)


@pytest.mark.parametrize("name", ["CURVE_DIR", "CURVE_METASERVERS"])
def test_an_empty_variable_does_not_select_the_host(name, monkeypatch):
    monkeypatch.setenv(name, "")
    with pytest.raises(InvalidError, match=f"{name} is set, but empty"):
        resolve(None, None, None)


def test_listed_metaservers_get_no_key_that_lies_around(tmp_path):
    directory = directory_for([HOST])
    directory.secret_file.unlink()
    directory.secret_file.symlink_to(tmp_path / "a")  # as version 0.6.0 leaves it
    for place in ((None, [HOST]), (directory.path, None)):
        with pytest.raises(InvalidError, match="secret is needed"):
            resolve(*place, None)


def test_a_new_directory_has_the_link_that_the_previous_release_reads_and_no_key():
    link = directory_for([HOST]).secret_file
    assert link.readlink()
    assert not link.exists()


def test_commands_that_share_a_directory_keep_their_keys():
    both, found = threading.Barrier(2, timeout=30), {}

    def command(key):
        with acting_on(choose(None, [HOST], key)):
            path = directory_for([HOST]).path
            both.wait()
            found[key] = resolve(path, None, None)[1].path.name

    threads = [threading.Thread(target=command, args=(key,)) for key in "ab"]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert found == {"a": "a", "b": "b"}


@pytest.mark.parametrize("words", [["up"], ["down", "--delete"]])
def test_up_and_down_refuse_another_key(words, monkeypatch, capsys):
    monkeypatch.setenv("CURVE_SECRET_FILE", "a")
    assert main([*words, "--dir", "local"]) == 1
    assert "unset CURVE_SECRET_FILE" in capsys.readouterr().err
    assert os.path.exists("local/secret")


def test_a_host_gets_no_second_agent_for_its_own_cluster(tmp_path, monkeypatch):
    monkeypatch.setattr(agent, "may_make_devices", lambda: True)
    assert agent.LocalAgent(directory_for([LISTED, HOST])).socket == tmp_path / "agent.sock"
    other = directory_for([LISTED])
    assert agent.LocalAgent(other).socket.is_relative_to(other.path)
