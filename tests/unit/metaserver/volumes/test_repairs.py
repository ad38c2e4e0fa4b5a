"""The leader lets a checker run only under an open request, and after a snapshot."""

from __future__ import annotations

from dataclasses import replace

import pytest

from curve_py.base import clock
from curve_py.base.types import LABELS_CHARACTERS_MAX, REPAIR_LABEL
from curve_py.errors import ConflictError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.snapshot_pb2 import ListSnapshotsRequest
from curve_py.rules.repairs import REQUEST_MINUTES, Repair, repair_of, repair_remedy


class Claim:
    def __init__(self, cluster):
        self.cluster, self.id = cluster, 0

    async def create(self, content=pb.VOLUME_CONTENT_EXT4, **labels):
        await self.cluster.ready()
        request = pb.CreateVolumeRequest(name="v", size_bytes=1 << 20, labels=labels)
        self.id = (await self.cluster.call("CreateVolume", request)).id
        await self.call("SetVolumeContent", content=content)
        return self

    async def call(self, method, **fields) -> Repair | None:
        request = getattr(pb, f"{method}Request")(volume_id=self.id, **fields)
        volume = await self.cluster.call(method, request)
        return repair_of(volume.labels, volume.uuid)

    async def snapshots(self):
        listed = await self.cluster.call("ListSnapshots", ListSnapshotsRequest())
        return tuple(each.name.removeprefix("v@") for each in listed.snapshots)


async def test_a_request_expires(cluster):
    claim = await Claim(cluster).create()
    assert await claim.call("BeginRepair") is None
    late = replace(
        await claim.call("RequestRepair"), at_ms=clock.now_ms() - 61_000 * REQUEST_MINUTES
    )
    await claim.call("LabelVolume", labels=dict([late.as_label()]))
    assert "No node has mounted" in (await claim.call("BeginRepair")).failure
    assert not await claim.snapshots()


async def test_no_repair_begins_while_two_nodes_have_the_volume(cluster):
    claim = await Claim(cluster).create()
    for node in "ab":
        await cluster.call("RegisterNode", pb.RegisterNodeRequest(node_id=node, zone="z"))
        publish = {"volume_id": claim.id, "node_id": node, "mode": pb.ATTACH_MODE_SHARED}
        await cluster.call("PublishVolume", pb.PublishVolumeRequest(**publish))
    await claim.call("RequestRepair")
    assert "Another node" in (await claim.call("BeginRepair")).failure


async def test_no_repair_begins_without_a_snapshot(cluster, monkeypatch):
    monkeypatch.setattr("metaserver.features.snapshots.commands.snapshots.VOLUME_SNAPSHOTS_MAX", 0)
    claim = await Claim(cluster).create()
    await claim.call("RequestRepair")
    refused = await claim.call("BeginRepair")
    assert refused.state == "failed"
    assert refused.failure.startswith("No snapshot was taken")


async def test_the_output_gives_way_to_other_labels(cluster):
    claim = await Claim(cluster).create(large="x" * (LABELS_CHARACTERS_MAX - 1000))
    await claim.call("RequestRepair")
    assert (await claim.call("EndRepair", output="." * 10_000 + "end")).output.endswith("..end")


async def test_a_raw_block_device_is_refused(cluster):
    claim = await Claim(cluster).create(pb.VOLUME_CONTENT_RAW)
    with pytest.raises(ConflictError, match="has not mounted a file system"):
        await claim.call("RequestRepair")


def test_a_copied_or_spoiled_label_is_no_consent():
    labels = dict([Repair("one", "requested", 0).as_label()])
    assert repair_of(labels, "one").is_open
    assert repair_of(labels, "other") is None
    for text in ("", "yes", "[]", "{}", "[" * 10_000):
        assert repair_of({REPAIR_LABEL: text}, "one") is None


def test_a_pod_names_the_command_for_kubectl(monkeypatch):
    monkeypatch.setenv("POD_RELEASE", "storage/blue")
    command = "`kubectl -n storage exec service/blue-metaserver -- curve volume repair v`"
    assert command in repair_remedy("v")
