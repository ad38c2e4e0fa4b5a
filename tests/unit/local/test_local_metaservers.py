"""A `curve up` directory follows its metaservers, which here run in the test's process."""

import asyncio
from dataclasses import replace

import pytest
from harness.models.metaserver_cluster import SECRET

from curve_py.base.types import uuid_text
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import CurveTimeoutError
from curve_py.local.cluster import LocalCluster
from curve_py.local.metaservers import LocalMetaservers
from curve_py.parsing.user_files import read_toml

pytestmark = pytest.mark.virtual_time


@pytest.fixture
async def client(cluster):
    await cluster.ready()
    with Cluster(cluster.addresses, SECRET) as connected:
        yield connected


def described(cluster, count):
    """A directory with `count` metaservers, of which the first are those of the cluster."""
    directory = ClusterDirectory(cluster.directory / "local")
    description = LocalCluster(directory).describe(count, 1, 64 << 20)
    for number, node in enumerate(cluster.group.nodes):
        description.metaservers[number] = replace(
            description.metaservers[number],
            node_id=uuid_text(node.node_id),
            grpc_address=cluster.addresses[number],
        )
    description.formed = True
    directory.save(description)
    return directory


async def test_the_settings_in_use_list_the_metaservers_that_remain(cluster, client):
    directory = described(cluster, 5)
    store, gone = map(directory.config_file, ("chunkserver-1", "metaserver-5"))
    store.write_text(f"# mine\n{store.read_text()}")
    store_before, gone_before = read_toml(store), gone.read_text()

    await asyncio.to_thread(LocalMetaservers(directory, client.membership()).finish)

    description = directory.load()
    assert description.removed == ["metaserver-4", "metaserver-5"]
    assert [each.grpc_address for each in description.metaservers] == cluster.addresses
    for each in description.metaservers:
        settings = read_toml(directory.config_file(each.name))
        assert [member["grpc_address"] for member in settings["members"]] == cluster.addresses
        assert "metaservers" not in settings
    assert read_toml(store) == store_before | {"metaservers": cluster.addresses}
    assert store.read_text().startswith("# mine\n")
    assert gone.read_text() == gone_before


async def test_a_start_names_the_metaserver_that_answers_but_has_not_joined(
    cluster, client, monkeypatch
):
    await cluster.stop(2)
    monkeypatch.setattr(cluster.group.nodes[2], "start", lambda: None)  # it gets no log
    cluster.start_metaserver(2)
    await asyncio.sleep(1)
    local = LocalCluster(directory := described(cluster, 3), step_seconds=0)
    monkeypatch.setattr(local, "ended", dict)  # the directory has no processes
    with pytest.raises(CurveTimeoutError, match=r"metaserver-3 .* no member of the cluster yet"):
        await asyncio.to_thread(
            local._wait_metaservers, client.client, directory.load(), lambda *_: None
        )
