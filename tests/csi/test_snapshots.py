"""Snapshots, groups, clones, schedules and changed blocks through CSI, with real file systems.

Those of shares are in test_share_claims.py.
"""

from __future__ import annotations

import os
import time
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from harness.nodes.csi import (
    GIB,
    MIB,
    Mode,
    block_capability,
    content_source,
    mount_capability,
    refusal,
    remove,
    write_synced,
)
from harness.wait import eventually

from csi_driver.proto import csi_pb2 as csi
from curve_py.client import Cluster

Status = grpc.StatusCode
BLOCK = block_capability()
EXT4 = mount_capability("ext4")
SECTOR = 4096


@pytest.fixture
def library(cluster):
    with Cluster.connect(cluster.directory) as connected:
        yield connected


def file_system_bytes(path):
    found = os.statvfs(path)
    return found.f_blocks * found.f_frsize


@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_copies_of_a_mounted_file_system_are_used_beside_it(node, kind):
    capability = mount_capability(kind)
    source = node.create(f"source-{kind}", capability, 320 * MIB)
    original = node.use(source, capability)
    write_synced(original / "file", b"before")  # so far, only the journal has its name
    snapshot = node.snapshot(f"snapshot-{kind}", source)
    write_synced(original / "file", b"after!")
    restored = node.create(f"restored-{kind}", capability, GIB, snapshot)
    unnamed = mount_capability("")  # the clone has the file system of its source
    cloned = node.create(f"cloned-{kind}", unnamed, MIB, source)

    larger = node.use(restored, capability)
    assert (larger / "file").read_bytes() == b"before"
    assert file_system_bytes(larger) > 900 * MIB > file_system_bytes(original)
    context = node.publish(cloned, unnamed)
    same = node.stage(cloned, unnamed, context)
    assert (same / "file").read_bytes() == b"after!"
    write_synced(same / "file", b"a copy")
    assert (original / "file").read_bytes() == b"after!"

    remove(node, source)
    node.delete_snapshot(snapshot)
    assert node.create(f"restored-{kind}", capability, GIB, snapshot) == restored
    assert node.create(f"cloned-{kind}", unnamed, MIB, source) == cloned
    node.end_use(restored)
    assert (node.use(restored, capability) / "file").read_bytes() == b"before"
    remove(node, restored, cloned)


@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_a_read_only_claim_replays_the_journal_of_its_snapshot(node, make_node, kind):
    writer = mount_capability(kind)
    reader = mount_capability(kind, Mode.MULTI_NODE_READER_ONLY, ("ro",))
    source = node.create(f"written-{kind}", writer, 320 * MIB)
    write_synced(node.use(source, writer) / "file", b"synced")
    snapshot = node.snapshot(f"unclean-{kind}", source)
    copy = node.create(f"read-{kind}", reader, GIB, snapshot)
    other = make_node("node-2")
    other.start()

    context = node.publish(copy, reader)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(other.publish, copy, reader)
        time.sleep(0.5)
        assert not waiting.done()
        node.stage(copy, reader, context)
        other.stage(copy, reader, waiting.result())
    assert node.publish(copy, reader) == context
    node.stage(copy, reader, context)
    for each in (node, other):
        target = each.mount(copy, reader)
        assert (target / "file").read_bytes() == b"synced"
        assert file_system_bytes(target) > 900 * MIB
        (device,) = (d for d in each.devices() if d.volume_uuid in copy)
        assert device.read_only
    other.end_use(copy)
    remove(node, copy, source)
    node.delete_snapshot(snapshot)


def test_a_source_that_does_not_suit_is_refused_with_the_remedy(node, library):
    ext4, raw = node.create("ext4", EXT4, 64 * MIB), node.create("raw", BLOCK, 64 * MIB)
    node.use(ext4, EXT4)
    node.use(raw, BLOCK)
    snapshot = node.snapshot("of-ext4", ext4)
    many = mount_capability("", Mode.MULTI_NODE_MULTI_WRITER)
    for capability, source, parameters, remedy in [
        (mount_capability("xfs"), snapshot, {}, "with the file system ext4"),
        (many, snapshot, {}, "Use ReadWriteOnce"),
        (EXT4, raw, {}, "volumeMode Block"),
        (EXT4, snapshot, {"pool": "fast"}, "no pool 'fast'"),
        (EXT4, ext4, {"stripeCount": "4"}, "stripeCount"),
    ]:
        call = (node.create, "copy", capability, MIB, source)
        assert remedy in refusal(Status.INVALID_ARGUMENT, *call, **parameters)
    small = csi.CreateVolumeRequest(
        name="copy",
        volume_capabilities=[EXT4],
        capacity_range={"limit_bytes": 32 * MIB},
        volume_content_source=content_source(snapshot),
    )
    refusal(Status.OUT_OF_RANGE, node.call, "CreateVolume", small)
    foreign = snapshot[:-1] + ("1" if snapshot.endswith("0") else "0")
    refusal(Status.NOT_FOUND, node.create, "copy", EXT4, MIB, foreign)
    node.delete_snapshot(foreign)
    as_volume = snapshot.replace("snapshot-", "")
    refusal(Status.NOT_FOUND, node.create, "copy", EXT4, MIB, as_volume)
    node.delete(as_volume)

    copy = node.create("copy", BLOCK, 0, snapshot)  # as backup programs read a file system
    found = node.call("ControllerGetVolume", csi.ControllerGetVolumeRequest(volume_id=copy)).volume
    assert (found.capacity_bytes, found.content_source) == (64 * MIB, content_source(snapshot))
    refusal(Status.ALREADY_EXISTS, node.create, "copy", BLOCK, 0)
    refusal(Status.ALREADY_EXISTS, node.create, "copy", BLOCK, 0, raw)
    refusal(Status.ALREADY_EXISTS, node.create, "raw", BLOCK, 64 * MIB, snapshot)
    remove(node, ext4, raw, copy)
    node.delete_snapshot(snapshot)


def test_snapshots_outlive_their_volume_and_are_listed_with_those_taken_by_hand(node, library):
    volume = node.create("listed", BLOCK, 8 * MIB, transport="nvme-tcp")
    owner = {"csi.storage.k8s.io/volumesnapshot/" + key: key for key in ("namespace", "name")}
    odd = node.snapshot("any text / @ é", volume, **owner)
    assert [each.labels["kubernetes.snapshot"] for each in library.snapshots().list("listed")] == [
        "namespace/name"
    ]
    library.snapshots().create("listed@by-hand")
    refusal(Status.ALREADY_EXISTS, node.snapshot, "by-hand", volume)
    refusal(Status.INVALID_ARGUMENT, node.snapshot, "other", volume, typo="1")
    refusal(Status.NOT_FOUND, node.snapshot, "other", "no-such-volume")
    refusal(Status.ABORTED, node.snapshots, starting_token="x")
    first, second = node.snapshots(source_volume_id=volume, max_entries=1)
    assert [first, second] == [s for s in node.snapshots() if s.source_volume_id == volume]
    assert (first.snapshot_id, first.size_bytes) == (odd, 8 * MIB)

    node.delete(volume)
    assert node.snapshot("any text / @ é", volume) == odd
    node.delete(node.create("back", BLOCK, MIB, second.snapshot_id))
    with library.volumes().open("listed@by-hand"):
        refusal(Status.FAILED_PRECONDITION, node.delete_snapshot, second.snapshot_id)
    for snapshot_id in (odd, second.snapshot_id) * 2:
        node.delete_snapshot(snapshot_id)
    assert node.snapshots(source_volume_id=volume) == []


def test_a_group_shows_dependent_writes_at_one_point(node, library):
    volumes = [node.create(name, BLOCK, 8 * MIB) for name in ("wal", "data")]
    devices = [node.use(volume, BLOCK) for volume in volumes]
    request = csi.CreateVolumeGroupSnapshotRequest(name="g" * 128, source_volume_ids=volumes)
    count, taking = 0, None
    with ThreadPoolExecutor() as pool:
        while taking is None or not taking.done():
            count += 1
            for device in devices:
                write_synced(device, b"%4096d" % count)
            taking = taking or pool.submit(node.call, "CreateVolumeGroupSnapshot", request)
    group = taking.result().group_snapshot
    assert group.ready_to_use
    assert len(group.group_snapshot_id) <= 128
    assert [each.source_volume_id for each in group.snapshots] == volumes
    members = [each.snapshot_id for each in group.snapshots]
    copies = [node.create(f"member-{n}", BLOCK, 0, each) for n, each in enumerate(members)]
    wal, data = (int(node.use(copy, BLOCK).read_bytes()[:SECTOR]) for copy in copies)
    assert 1 <= data <= wal <= data + 1

    def about(verb, snapshot_ids):
        kind = getattr(csi, f"{verb}VolumeGroupSnapshotRequest")
        question = kind(group_snapshot_id=group.group_snapshot_id, snapshot_ids=snapshot_ids)
        return node.call(f"{verb}VolumeGroupSnapshot", question)

    assert node.call("CreateVolumeGroupSnapshot", request).group_snapshot == group
    assert about("Get", members).group_snapshot == group
    del request.source_volume_ids[1]
    refusal(Status.ALREADY_EXISTS, node.call, "CreateVolumeGroupSnapshot", request)
    stranger = node.snapshot("stranger", volumes[0])
    for verb in ("Get", "Delete"):
        refusal(Status.INVALID_ARGUMENT, about, verb, members[:1])
        refusal(Status.INVALID_ARGUMENT, about, verb, [*members, stranger])
    refusal(Status.INVALID_ARGUMENT, node.delete_snapshot, members[0])
    (member,) = library.snapshots().list("data")
    library.snapshots().delete(member.name)  # as after a deletion that was interrupted
    for _ in range(2):
        about("Delete", members)
    refusal(Status.NOT_FOUND, about, "Get", members)
    node.delete_snapshot(stranger)
    remove(node, *volumes, *copies)


def test_allocated_and_changed_blocks(node, library):
    def ranges(**fields):
        kind = "Delta" if "base_snapshot_id" in fields else "Allocated"
        request = getattr(csi, f"GetMetadata{kind}Request")(**fields)
        messages = list(node.call(f"GetMetadata{kind}", request))
        assert {(m.block_metadata_type, m.volume_capacity_bytes) for m in messages} == {
            (csi.VARIABLE_LENGTH, 40 * GIB)
        }
        assert all(len(m.block_metadata) <= fields.get("max_results", 99) for m in messages)
        return [(r.byte_offset, r.size_bytes) for m in messages for r in m.block_metadata]

    def snapshot_after(name, writes):
        with library.volumes().open("tracked") as opened:
            for offset, length in writes:
                opened.write(offset, os.urandom(length))
        return node.snapshot(name, volume)

    volume, unrelated = node.create("tracked", BLOCK, 40 * GIB), node.create("unrelated", BLOCK)
    first = [(0, MIB), (20 * MIB, MIB), (17 * GIB, MIB)]
    second = [(0, SECTOR), (40 * GIB - MIB, MIB)]
    empty = snapshot_after("empty", [])
    base, target = snapshot_after("base", first), snapshot_after("target", second)
    other = node.snapshot("unrelated", unrelated)

    assert ranges(snapshot_id=empty) == []
    assert ranges(snapshot_id=base) == ranges(snapshot_id=base, max_results=2) == first
    assert ranges(snapshot_id=target, starting_offset=21 * MIB) == [first[2], second[1]]
    assert ranges(snapshot_id=base, starting_offset=40 * GIB) == []
    assert ranges(base_snapshot_id=base, target_snapshot_id=target, max_results=1) == second
    assert ranges(base_snapshot_id=empty, target_snapshot_id=base) == first
    for status, fields in [
        (Status.OUT_OF_RANGE, {"snapshot_id": base, "starting_offset": -1}),
        (Status.OUT_OF_RANGE, {"snapshot_id": base, "starting_offset": 40 * GIB + 1}),
        (Status.INVALID_ARGUMENT, {"snapshot_id": base, "max_results": -1}),
        (Status.INVALID_ARGUMENT, {"snapshot_id": ""}),
        (Status.NOT_FOUND, {"snapshot_id": "none"}),
        (Status.NOT_FOUND, {"base_snapshot_id": "none", "target_snapshot_id": target}),
        (Status.INVALID_ARGUMENT, {"base_snapshot_id": "", "target_snapshot_id": target}),
        (Status.INVALID_ARGUMENT, {"base_snapshot_id": other, "target_snapshot_id": target}),
    ]:
        refusal(status, ranges, **fields)
    for snapshot_id in (empty, base, target, other):
        node.delete_snapshot(snapshot_id)
    remove(node, volume, unrelated)


def test_a_stream_that_ends_early_does_not_keep_its_snapshot(node, library):
    def begin():
        request = csi.GetMetadataAllocatedRequest(snapshot_id=snapshot, max_results=1)
        stream = node.call("GetMetadataAllocated", request)
        assert next(stream).block_metadata
        return stream

    def attachments():
        return library.snapshots().get("vast@scanned").attachment_count

    volume = node.create("vast", BLOCK, 60_000 * GIB)  # so that a scan is still under way
    with library.volumes().open("vast") as opened:
        for offset in (0, MIB):
            opened.write(offset, b"x" * SECTOR)
    snapshot = node.snapshot("scanned", volume)
    begin().cancel()
    eventually(lambda: attachments() == 0)

    stream = begin()
    node.kill_driver()
    stream.cancel()
    node.start_driver()
    assert attachments() == 1
    node.delete_snapshot(snapshot)
    node.delete(volume)


def test_a_class_gives_schedules_whose_snapshots_go_with_the_volume(node, library):
    every = {"snapshotEvery": "1d, 10s", "snapshotKeep": "7, 2"}
    deleted = node.create("scheduled", BLOCK, MIB, **every)
    kept = node.create("scheduled-copy", BLOCK, MIB, deleted, **every, snapshotOnDelete="keep")
    assert node.create("scheduled", BLOCK, MIB, **every) == deleted
    refusal(Status.ALREADY_EXISTS, node.create, "scheduled", BLOCK, MIB)
    schedules = library.snapshots().schedules("scheduled")
    assert sorted((each.every_seconds, each.keep) for each in schedules) == [(10, 2), (86400, 7)]
    eventually(lambda: all(node.snapshots(source_volume_id=each) for each in (deleted, kept)))
    asked_for = node.snapshot("asked-for", deleted)
    library.policies().create("p", labels="csi.name=scheduled", every="1d")
    library.policies().run("p")
    eventually(lambda: any(e.schedule == "policy:p" for e in library.snapshots().list("scheduled")))
    assert node.create("scheduled", BLOCK, MIB, **every) == deleted
    library.policies().delete("p")

    remove(node, deleted, kept)
    assert [each.snapshot_id for each in node.snapshots(source_volume_id=deleted)] == [asked_for]
    left = [each.snapshot_id for each in node.snapshots(source_volume_id=kept)]
    assert left
    for snapshot_id in (asked_for, *left):
        node.delete_snapshot(snapshot_id)


def test_an_id_of_an_earlier_installation_finds_no_snapshot(node):
    """A chart that is installed again repeats the cluster's id, and so numbers and UUIDs."""
    volume = node.create("reinstalled", BLOCK, MIB)
    snapshot = node.snapshot("later", volume)
    by_hand, _, time_ms = snapshot.rpartition("-")
    earlier = f"{by_hand}-{int(time_ms) - 1}"
    refusal(Status.NOT_FOUND, node.create, "of-the-earlier", BLOCK, MIB, earlier)
    node.delete_snapshot(earlier)
    assert [each.snapshot_id for each in node.snapshots(snapshot_id=by_hand)] == [snapshot]
    node.delete_snapshot(snapshot)
    node.delete(volume)
