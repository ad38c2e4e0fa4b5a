"""A state with many snapshots reaches a new metaserver, and comes back from a metadata backup."""

from __future__ import annotations

import asyncio
import tempfile
from functools import partial
from pathlib import Path

import pytest
from harness.administration import DATA, content, fill
from harness.cluster import RunningCluster
from harness.wait import eventually, eventually_async

from curve_py.access.credential import Credential
from curve_py.backup import metadata
from metaserver.adapters.layer_gateway import GrpcLayerGateway
from metaserver.domain.layer_ports import LayerItem, LayerStep
from metaserver.domain.ports import UnreachableError
from metaserver.domain.reach import home_copyset_id
from metaserver.domain.state_file import restore

from bench.counts.large_cluster import LargeCluster


@pytest.fixture
def large(volumes):
    with tempfile.TemporaryDirectory(prefix="curve-test-") as directory:
        store_bytes = (128 + volumes // 2) << 20  # its space for records follows its size
        made = LargeCluster(Path(directory), 1, store_bytes)
        try:
            yield made
        finally:
            RunningCluster(Path(directory)).stop()
            made.stop()


async def cut_built_snapshots(state, credential, batch):
    """Gives the chunkserver the layers of the snapshots that were written into the state."""
    (store,) = state.chunkservers.values()
    items = [
        LayerItem(home_copyset_id(state.pools[v.pool_id], v), facts.volume_id, i, facts.serial)
        for i, v in state.volumes.items()
        if (facts := v.snapshot) and facts.schedule
    ]
    gateway = GrpcLayerGateway(credential, lambda: state)

    async def cut(part):
        applied = (await gateway.change_layers(store, LayerStep.CUT, part)).applied
        part[:] = [item for item in part if item.copyset_id not in applied]
        return not part

    try:
        for start in range(0, len(items), batch):
            step = partial(cut, items[start : start + batch])
            await eventually_async(step, "the cuts", seconds=120, retry_on=(UnreachableError,))
    finally:
        await gateway.close()


def assert_backs_up_all(site, url, built):
    site.curve("metadata", "backup", "--to", url)
    state = restore(metadata.fetch(url)[1])
    lost = [
        each.name
        for i, each in built.volumes.items()
        if (found := state.find_volume(each.name, 0)) is None
        or (found.volume_id, found.labels, found.snapshot) != (i, each.labels, each.snapshot)
        or state.lineage.parent_of(i) != built.lineage.parent_of(i)
    ]
    assert not lost[:10]


@pytest.mark.parametrize(
    "volumes", [100, pytest.param(10_000, marks=[pytest.mark.long, pytest.mark.timeout(1800)])]
)
def test_a_new_metaserver_catches_up_and_its_backup_restores(large, volumes, tmp_path):
    built, url = restore([large.build(volumes)]), f"file://{tmp_path}"
    site = RunningCluster(large.directory.path)
    site.command_seconds = 900
    site.launch("chunkserver-1")  # alone: once a leader has pruned, it refuses the cuts as late
    credential = Credential.load_for_server(large.directory.secret_file)
    asyncio.run(cut_built_snapshots(built, credential, min(volumes, 2000)))
    large.start()
    with site.connect() as client:
        fill(client, "written")

    site.curve("metaserver", "add")
    log = large.directory.log_file("metaserver-2")
    eventually(lambda: "snapshot installed" in log.read_text(), seconds=300)
    site.curve("metaserver", "remove", site.description.metaservers[0].grpc_address)
    assert_backs_up_all(site, url, built)

    site.lose_metaservers()
    site.curve("metadata", "restore", "--from", url)
    assert_backs_up_all(site, url, built)
    with site.connect() as client:
        assert content(client, "written") == DATA
        client.snapshots().create([f"{built.volumes[built.plain_ids[-1]].name}@afterwards"])
