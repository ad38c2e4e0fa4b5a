"""With 500 projects and 10,000 volumes, a project's listings read only its own volumes."""

import asyncio
from dataclasses import replace

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from harness.models.bystanders import metered_cluster
from harness.virtual import network

from curve_py.access.key import Key
from curve_py.service.tokens import issue_token
from metaserver.domain.machine import execute
from metaserver.features.projects.commands import PutProject
from metaserver.features.projects.records import ProjectSettings
from metaserver.features.volumes.commands.lifecycle import CreateVolume
from metaserver.features.volumes.records import Trashed, Volume

KEY = Key("k", bytes(range(32)), "")
RPCS = "ListVolumes ListSnapshots ListTrash ListShares ListExports ListProtection ListProjects"
ROUTES = "volumes volumes?search=v volumes?sort=name snapshots trash shares protection projects"


@pytest.fixture
async def meter(tmp_path, monkeypatch):
    async with metered_cluster(tmp_path, monkeypatch) as running:
        state = running.parts.replicator.state
        for project in (f"p{number}" for number in range(500)):
            execute(state, PutProject(b"", 1, project, ProjectSettings(), (), create=True))
            for name in (f"{project}.v{number}" for number in range(21)):
                made = execute(state, CreateVolume(b"", 1, name, "default", 1 << 20, 1 << 24, 1))
            state.put_volume(replace(made, trashed=Trashed(1, 2**60)))
        public = Ed25519PrivateKey.from_private_bytes(KEY.private_key).public_key()
        limits = {"role": "viewer", "project": "p7", "public_key": public.public_bytes_raw()}
        await running.rpc("CreateKey", name=KEY.name, **limits)
        yield running


async def test_a_projects_listings_read_no_other_volume(meter, monkeypatch):
    read, limited = set(), {"header": {"for_key": KEY.name}}
    headers = {"Authorization": f"Bearer {issue_token(KEY, 2**32)}"}
    await asyncio.sleep(1)

    def noting(record, field):
        if meter.is_in_call:
            read.add(object.__getattribute__(record, "name").partition(".")[0])
        return object.__getattribute__(record, field)

    monkeypatch.setattr(Volume, "__getattribute__", noting)
    for call in RPCS.split():
        await meter.rpc(call, **limited)
        assert read <= {"p7"}, call
    for path in ROUTES.split():
        address = meter.cluster.http[0]
        answer = await network.current.request("GET", address, f"/api/v1/{path}", headers=headers)
        assert (answer.status_code, read) == (200, {"p7"}), path
    assert len((await meter.rpc("ListVolumes", **limited)).volumes) == 20
    assert len((await meter.rpc("ListNames", kind="volume", **limited)).names) == 20
    assert (read, meter.refused) == ({"p7"}, set())
