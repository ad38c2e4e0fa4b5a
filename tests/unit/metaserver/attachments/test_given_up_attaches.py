"""An open that nobody waits for any more leaves no attachment behind."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest
from harness.models.metaserver_cluster import SECRET
from harness.models.metaserver_cluster import Cluster as Metaservers
from harness.models.scheduler import Model
from harness.models.scheduler import cluster as model_cluster
from harness.wait import eventually_async

from curve_py.client import AsyncCluster, AttachMode, Cluster
from curve_py.proto import meta_pb2 as pb
from metaserver.domain import machine
from metaserver.domain.results import Refusal
from metaserver.features.attachments.commands.attaching import AttachVolume, DetachVolume
from metaserver.features.attachments.records import Attached, Detached
from metaserver.features.volumes.commands.lifecycle import CreateVolume


@pytest.fixture
def model() -> Model:
    made = model_cluster(3)
    made.run(CreateVolume(b"v" * 16, 1, "v", "default", 1 << 30, 65536, 1))
    return made


ATTACH = AttachVolume(b"a" * 16, 1, "v", 0, AttachMode.EXCLUSIVE, "me", False)
GIVE_UP = DetachVolume(b"g" * 16, 0, 0, attach_request_id=ATTACH.request_id)


def test_what_it_has_made_ends(model: Model) -> None:
    made = model.run(ATTACH)
    assert isinstance(made, Attached)
    assert model.run(GIVE_UP) == Detached(made.attachment.volume_id, was_attached=True)
    assert model.state.find_volume("v", 0).attachments == ()  # type: ignore[union-attr]


def test_one_that_comes_late_fences_nobody(model: Model) -> None:
    user = model.run(AttachVolume(b"u" * 16, 1, "v", 0, AttachMode.EXCLUSIVE, "user", False))
    assert model.run(GIVE_UP) == Detached(0, was_attached=False)
    assert isinstance(machine.execute(model.state, ATTACH), Refusal)
    volume = model.state.find_volume("v", 0)
    assert volume is not None
    assert volume.attachments == (user.attachment,)


def test_one_that_names_itself_is_forgotten_once(
    model: Model, monkeypatch: pytest.MonkeyPatch
) -> None:
    """R16: a wrong request must not end the metaservers when its id is dropped."""
    monkeypatch.setattr("metaserver.domain.state.REMEMBERED_MAX", 8)
    model.run(DetachVolume(b"x" * 16, 0, 0, attach_request_id=b"x" * 16))
    for number in range(20):
        model.run(DetachVolume(number.to_bytes(16), 0, 0))
    assert len(model.state.remembered) == len(model.state.remembered_order) == 8


async def test_an_open_that_takes_too_long_is_given_up(cluster: Metaservers) -> None:
    await cluster.ready()
    volume = await cluster.create("a")
    for store in cluster.stores:
        store.leads = lambda copyset: False  # no fence is confirmed
    async with AsyncCluster(cluster.addresses, SECRET) as client:
        opening = asyncio.create_task(client.volumes().open("a"))

        async def attachments() -> Any:
            request = pb.GetVolumeRequest(volume_id=volume.id)
            return (await cluster.call("GetVolume", request)).attachments

        await eventually_async(attachments)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(opening, 0.01)
    assert not await attachments()


def test_an_open_that_is_interrupted_is_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    asked = []

    def call(method: str, request: Any, seconds: float) -> Any:
        request.header.request_id = request.header.request_id or b"r" * 16
        asked.append((method, request))
        if method == "AttachVolume":
            raise KeyboardInterrupt
        return pb.DetachVolumeResponse()

    with Cluster(["127.0.0.1:1"], SECRET) as client:
        monkeypatch.setattr(client.client, "call", call)
        with pytest.raises(KeyboardInterrupt):
            client.volumes().open("v")
    assert [method for method, _ in asked] == ["AttachVolume", "DetachVolume"]
    assert asked[1][1].attach_request_id == b"r" * 16
