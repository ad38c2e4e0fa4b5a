"""A share with the image's Ganesha, with the distribution's, and moving between the two."""

from __future__ import annotations

import ipaddress
import os
import signal
import subprocess

import pytest
from harness.clients import nfs_client as nfs
from harness.nodes.shares import GANESHA, OLD_GANESHA, OUTSIDER, SERVERS, share_cluster

from curve_py.base.types import NAME_CHARACTERS_MAX
from curve_py.errors import ConflictError, InvalidError

with_both = pytest.mark.parametrize("program", [OLD_GANESHA, GANESHA], ids=["old", "current"])


@pytest.fixture(scope="module")
def shares():
    with share_cluster(["node"]) as cluster:
        node = cluster.nodes["node"]
        link = node.directory / "ganesha"
        link.symlink_to(GANESHA)
        # These are the largest values. A grace period that does not end early fails the test.
        node.settings |= {"ganesha": str(link), "lease_seconds": 180, "grace_seconds": 270}
        node.start()
        yield cluster


@pytest.fixture
def node(shares):
    return shares.nodes["node"]


@pytest.fixture
def share(shares, node, program):
    install(node, program)
    created = shares.create("n" * NAME_CHARACTERS_MAX, allowed_networks=[shares.address(OUTSIDER)])
    yield created
    shares.delete(created)


def install(node, program):
    """Replaces the node's Ganesha, as a package manager would."""
    os.unlink(node.settings["ganesha"])
    os.symlink(program, node.settings["ganesha"])


def status_of(call, *arguments):
    with pytest.raises(nfs.NfsError) as refusal:
        call(*arguments)
    return refusal.value.status


@with_both
def test_it_declines_directory_delegations_and_opens_no_other_port(shares, node, share):
    with shares.mount(share) as client:
        assert status_of(client.delegate_directory) == nfs.NOTSUPP
        assert client.names() == []
    assert share.report.warning == ""
    listed = subprocess.check_output([*node.prefix, "ss", "-Hlnptux"], text=True).splitlines()
    own = [line.split()[4] for line in listed if f"pid={node.ganesha(share)}," in line]
    assert own == [f"*:{share.port}"]


@pytest.mark.parametrize("program", [OLD_GANESHA], ids=["old"])
def test_clients_keep_files_and_locks_through_an_upgrade_and_back(shares, node, share):
    # A record has an id with a slash in hexadecimal, and a long one in several directories.
    names = ["plain", "unique/host", "long/" * 40]
    clients = [shares.mount(share, name=name) for name in names]
    files = [client.open(str(number), create=True) for number, client in enumerate(clients)]
    for client, file in zip(clients, files, strict=True):
        client.lock(file)
    for offset, following in enumerate([GANESHA, GANESHA, OLD_GANESHA]):
        install(node, following)
        os.kill(node.ganesha(share), signal.SIGKILL)
        share = shares.served(share, after=share.generation)
        running = os.readlink(f"/proc/{node.ganesha(share)}/exe")
        assert running.startswith(f"{following.resolve().parent}/")
        for client, file in zip(clients, files, strict=True):
            client.write(file, offset, b"x")
        with shares.mount(share) as rival:
            for number in range(len(clients)):
                file = rival.open(str(number))
                assert rival.read(file, 0, 10) == b"x" * (offset + 1)
                assert status_of(rival.lock, file) == nfs.DENIED
                rival.close(file)
            rival.unmount()
    for client in clients:
        client.disconnect()


@with_both
def test_no_allowed_network_stops_it(shares, node, share, program):
    def update(**fields):
        changed = shares.served(shares.call("UpdateShare", volume_id=share.volume_id, **fields))
        assert changed.generation == share.generation
        return changed

    networks = ["0.0.0.0/0", "0.0.0.0/1", "127.0.0.1", "::1", "::ffff:127.0.0.1", "::", "ff02::1"]
    networks += ["10.0.0.0/8", "::ffff:10.0.0.0/104", "::ffff:0:0/96", "255.255.255.255"]
    for address in map(ipaddress.ip_address, ["198.51.100.255", "fd00::ffff"]):
        networks += [f"{address}/{length}" for length in range(address.max_prefixlen + 1)]
    with shares.mount(share) as client:
        for start in range(0, len(networks), 60):
            update(allow=networks[start : start + 60])
            client.write_file("file", b"still served")
            assert update(disallow=networks[start : start + 60]).report.warning == ""

    assert node.run("ip", "address", "replace", "fd00::5/128", "dev", "lo", "nodad") == 0
    warning = update(allow=["fd00::/112"]).report.warning
    with shares.mount(share, "node", address="fd00::5") as client:
        if program.samefile(OLD_GANESHA):
            assert "cannot admit fd00::/112" in warning
            assert status_of(client.handle) == nfs.NOENT
            warning = update(allow=["fd00::5"], disallow=["fd00::/112"]).report.warning
        assert (client.names(), warning) == (["file"], "")


@pytest.mark.parametrize("program", [GANESHA], ids=["current"])
def test_a_floating_address_that_would_stop_it_is_refused(shares, node, share):
    subnet = node.address.rpartition(".")[0]
    for address, error, words in [
        ("192.0.2.7", InvalidError, "No interface of node node"),
        (f"{subnet}.255", InvalidError, "or to its subnet"),
        ("127.0.0.1", ConflictError, "the address of node node"),
        (shares.address(SERVERS), ConflictError, "the address of a chunkserver"),
    ]:
        with pytest.raises(error, match=words):
            shares.call("UpdateShare", volume_id=share.volume_id, floating_address=address)
    assert shares.served(share).generation == share.generation


def test_an_old_ganesha_that_cannot_be_corrected_is_reported(shares, node, tmp_path):
    script = tmp_path / "ganesha"
    script.write_text(f'#!/bin/sh\nunset LD_PRELOAD\nexec "{OLD_GANESHA}" "$@"\n')
    script.chmod(0o755)
    install(node, script)
    create = ["share", "create", "told", "300MiB", "--allow", shares.address(OUTSIDER)]
    for words in (create, ["health"]):
        said = " ".join(shares.run(*words, json=False).stdout.split())
        assert "Install Ganesha 9.11 or later" in said
        assert "has not loaded Curve's library" in said
    share = shares.call("GetShare", name="told")
    with shares.mount(share) as client:
        assert status_of(client.delegate_directory) == nfs.OP_ILLEGAL
    shares.delete(share)
