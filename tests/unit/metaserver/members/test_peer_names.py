"""A name that is gone or slow stops nothing, and a name that returns is followed."""

import asyncio
import socket
import threading
from dataclasses import replace

import pytest
from harness.wait import eventually_async

from curve_py.parsing import addresses
from metaserver.adapters import peer_names
from metaserver.adapters.peer_names import PeerNames
from metaserver.entrypoints.settings import MetaserverSettings
from metaserver.features.members.commands import next_roster
from metaserver.features.members.member_list import MemberList
from metaserver.features.members.records import Member

pytestmark = pytest.mark.real_time

A, GONE, SLOW = MEMBERS = [
    Member(bytes([n]) * 16, f"{host}:7201", f"{host}:7101")
    for n, host in enumerate(("a", "gone", "slow"), 1)
]


@pytest.fixture
def hosts(monkeypatch):
    """The name service. It answers for "slow" only after the test."""
    known, is_over = {"a": "127.0.0.1"}, threading.Event()

    def getaddrinfo(host, port, **_):
        if host == "slow":
            is_over.wait()
        if host not in known:
            raise socket.gaierror
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (known[host], port))]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    monkeypatch.setattr(peer_names, "_START_SECONDS", 0.05)
    monkeypatch.setattr(peer_names, "_AGAIN_SECONDS", 0.01)
    monkeypatch.setattr(addresses, "_HEAD_START_SECONDS", 0.05)
    yield known
    is_over.set()


@pytest.mark.usefixtures("hosts")
def test_the_settings_may_name_peers_that_do_not_resolve(tmp_path):
    settings = MetaserverSettings(
        secret_file=tmp_path / "secret",
        data_dir=tmp_path,
        node_id=A.node_id.hex(),
        grpc_listen=A.grpc_address,
        peer_listen=A.peer_address,
        members=[
            {"node_id": m.node_id.hex(), "peer_address": m.peer_address, "grpc_address": "h:1"}
            for m in MEMBERS
        ],
    )
    assert settings.members[1].peer_address == "gone:7201"


@pytest.mark.parametrize("has_roster", [False, True])
async def test_a_peer_is_followed_to_each_new_address(hosts, has_roster):
    logged = [A, replace(GONE, peer_address="127.0.0.9:7201"), SLOW]
    names = PeerNames(MEMBERS)
    await names.resolve()
    roster = next_roster(None, logged, logged, 1) if has_roster else None
    listed = MemberList(A.node_id, names.members(), roster)
    assert listed.members[1].peer_address == ("127.0.0.9:7201" if has_roster else "gone:7201")
    following = asyncio.create_task(names.follow(listed.configure))
    for address in ("127.0.0.2", "127.0.0.3"):
        hosts["gone"] = address
        await eventually_async(
            lambda: listed.members[1].peer_address,
            holds=lambda found, address=address: found == f"{address}:7201",
        )
    following.cancel()
    del hosts["gone"]
    await names.resolve()
    assert names.members()[1].peer_address == "127.0.0.3:7201"


@pytest.mark.usefixtures("hosts")
def test_a_service_finds_its_own_address_despite_such_names():
    assert addresses.source_address(["slow:1", "gone:1", "a:1"]) == "127.0.0.1"
