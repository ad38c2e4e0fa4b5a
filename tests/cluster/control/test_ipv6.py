"""A cluster that is made by hand and knows only IPv6 addresses, with listeners on [::]."""

from __future__ import annotations

import contextlib
import json
import os
import socket
import subprocess
import sys
import urllib.request
import uuid
from pathlib import Path

import pytest
from harness.wait import eventually

from curve_py.client import Cluster
from curve_py.local.ports import free_addresses
from curve_py.parsing.addresses import split_address
from curve_py.service.secret import create_secret

CLUSTER = uuid.UUID(int=6)


def has_ipv6():
    with contextlib.suppress(OSError), socket.socket(socket.AF_INET6) as probe:
        probe.bind(("::1", 0))
        return True
    return False


def answers(host, port):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{host}:{port}/metrics", timeout=30) as answer:
        return answer.status == 200


@pytest.fixture
def start(tmp_path):
    create_secret(tmp_path / "secret")
    processes = []

    def start(program, tables="", **settings):
        config = tmp_path / f"{len(processes)}.toml"
        settings["secret_file"] = tmp_path / "secret"
        lines = [f"{key} = {json.dumps(value, default=str)}\n" for key, value in settings.items()]
        config.write_text("".join(lines) + tables)
        command = [Path(sys.executable).with_name(program), "--config", config]
        processes.append(subprocess.Popen(command, stdin=subprocess.DEVNULL))

    yield start
    for process in processes:
        process.kill()
        process.wait()


@pytest.mark.skipif(not has_ipv6(), reason="this machine has no ::1")
def test_a_cluster_works_over_ipv6(tmp_path, start):
    ports = [split_address(address)[1] for address in free_addresses(15)]
    grpc, peer, http, data, admin = (ports[at : at + 3] for at in range(0, 15, 3))
    metaservers = [f"[::1]:{port}" for port in grpc]
    members = "".join(
        f'[[members]]\nnode_id = "{uuid.UUID(int=n + 1)}"\ngrpc_address = "{metaservers[n]}"\n'
        f'peer_address = "::1:{peer[n]}"\n'  # as "$POD_IP:PORT" comes out
        for n in range(3)
    )
    for n in range(3):
        start(
            "curve-metaserver",
            members,
            data_dir=tmp_path / f"meta-{n}",
            node_id=uuid.UUID(int=n + 1),
            cluster_id=CLUSTER,
            bootstrap=True,
            wal_bytes="64MiB",
            grpc_listen=f"[::]:{grpc[n]}",
            peer_listen=f"[::]:{peer[n]}",
        )
        start(
            "curve-chunkserver",
            store_path=tmp_path / f"store-{n}",
            cluster_id=CLUSTER,
            format=True,
            data_bytes="64MiB",
            wal_bytes="64MiB",
            metaservers=metaservers,
            data_listen=f"[::]:{data[n]}",
            data_advertise=f"[::1]:{data[n]}",
            admin_listen=f"[::]:{admin[n]}",
            admin_advertise=f"::1:{admin[n]}",
            http_listen=f"[::]:{http[n]}",
        )
    for port in (*grpc, *peer, *data, *admin):
        eventually(
            lambda port=port: not socket.create_connection(("127.0.0.1", port)).close(),
            retry_on=OSError,
        )
    assert answers("[::1]", http[0])
    assert answers("127.0.0.1", http[0])

    with Cluster.connect(metaservers=metaservers, secret=tmp_path / "secret") as cluster:
        eventually(
            lambda: [c.state for c in cluster.chunkservers()] == ["up"] * 3, retry_on=OSError
        )
        cluster.create_pool(copyset_count=2)
        cluster.volumes().create("v", 64 << 20)
        content = os.urandom(1 << 20)
        with cluster.volumes().open("v") as volume:
            volume.write(0, content)
            assert volume.read(0, len(content)) == content
        eventually(
            lambda: not any(c.error or c.differences for c in cluster.volumes().check("v")),
            retry_on=OSError,
        )
        found = {chunkserver.data_address for chunkserver in cluster.chunkservers()}
        assert found == {f"[::1]:{port}" for port in data}
