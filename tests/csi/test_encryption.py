"""Sizes and refusals of encrypted claims, which need no dm-crypt. tests/vm/luks has the rest."""

from __future__ import annotations

import grpc
from harness.nodes.csi import MIB, Mode, block_capability, mount_capability, refusal, remove

from csi_driver.proto import csi_pb2 as csi
from curve_py.proto import meta_pb2 as pb

INVALID, REFUSED = grpc.StatusCode.INVALID_ARGUMENT, grpc.StatusCode.FAILED_PRECONDITION
BLOCK = block_capability()
ON = {"encrypted": "true"}


def test_kubernetes_sees_no_header_and_copies_keep_their_kind(cluster, node):
    secret, plain = node.create("secret", BLOCK, MIB, **ON), node.create("plain", BLOCK, MIB)
    assert secret.startswith("curve-luks-")
    exactly = {"required_bytes": 4 * MIB, "limit_bytes": 4 * MIB}
    request = csi.ControllerExpandVolumeRequest(volume_id=secret, capacity_range=exactly)
    for _ in range(2):
        assert node.call("ControllerExpandVolume", request).capacity_bytes == 4 * MIB
    with cluster.connect() as library, library.volumes().open("secret", raw=True) as volume:
        assert volume.size == 20 * MIB
        for offset in (0, 17 * MIB):
            volume.write(offset, b"x" * MIB)
    of_secret, of_plain = node.snapshot("of-secret", secret), node.snapshot("of-plain", plain)
    for source in (plain, of_plain):
        assert "is not encrypted" in refusal(INVALID, node.create, "c", BLOCK, MIB, source, **ON)
    assert "is encrypted" in refusal(INVALID, node.create, "c", BLOCK, MIB, secret)

    node.delete(secret)
    assert "is encrypted" in refusal(INVALID, node.create, "c", BLOCK, MIB, of_secret)
    (listed,) = node.snapshots(snapshot_id=of_secret)
    assert (listed.size_bytes, listed.source_volume_id) == (4 * MIB, secret)
    request = csi.GetMetadataAllocatedRequest(snapshot_id=of_secret)
    (ranges,) = node.call("GetMetadataAllocated", request)
    assert [(r.byte_offset, r.size_bytes) for r in ranges.block_metadata] == [(MIB, MIB)]
    copy = node.create("copy", BLOCK, 4 * MIB, of_secret, **ON)
    described = node.call("ControllerGetVolume", csi.ControllerGetVolumeRequest(volume_id=copy))
    assert described.volume.capacity_bytes == ranges.volume_capacity_bytes == 4 * MIB
    for snapshot in (of_secret, of_plain):
        node.delete_snapshot(snapshot)
    remove(node, plain, copy)


def test_what_would_store_plain_text_is_refused(node):
    shared = mount_capability("xfs", Mode.MULTI_NODE_MULTI_WRITER)
    assert "A share cannot" in refusal(INVALID, node.create, "x", shared, **ON)
    image = "http://127.0.0.1/never-fetched"
    assert "as it is" in refusal(INVALID, node.create, "x", BLOCK, sourceImage=image, **ON)
    assert "false or true" in refusal(INVALID, node.create, "x", BLOCK, encrypted="yes")

    secret, plain = node.create("keyless", BLOCK, MIB, **ON), node.create("keyed", BLOCK, MIB)
    assert secret in refusal(INVALID, node.publish, secret.replace("luks-", ""), BLOCK)
    assert "node-stage-secret-name" in refusal(REFUSED, node.use, secret, BLOCK)
    assert "no passphrase" in refusal(REFUSED, node.mount, secret, BLOCK)
    for volume_id, key, text in ((secret, "\n", "is empty"), (plain, "key", "is not encrypted")):
        request = csi.NodeStageVolumeRequest(
            volume_id=volume_id,
            staging_target_path=str(node.staging_path(volume_id)),
            volume_capability=BLOCK,
            secrets={"encryptionPassphrase": key},
        )
        assert text in refusal(INVALID, node.call, "NodeStageVolume", request)
    assert not node.devices()
    remove(node, secret, plain)


def test_a_second_node_waits_until_the_first_has_encrypted_the_volume(cluster, node):
    shared = block_capability(Mode.MULTI_NODE_MULTI_WRITER)
    volume_id = node.create("shared-secret", shared, MIB, **ON)
    node.publish(volume_id, shared)
    request = csi.ControllerPublishVolumeRequest(
        volume_id=volume_id, node_id="second", volume_capability=shared
    )
    with cluster.connect() as library:
        library.client.call("RegisterNode", pb.RegisterNodeRequest(node_id="second", zone="z"))
        said = refusal(grpc.StatusCode.UNAVAILABLE, node.call, "ControllerPublishVolume", request)
        assert "only one of the nodes" in said
        number = library.volumes().get("shared-secret").volume_id
        mark = pb.SetVolumeContentRequest(volume_id=number, content=pb.VOLUME_CONTENT_RAW)
        library.client.call("SetVolumeContent", mark)
    node.call("ControllerPublishVolume", request)
    node.unpublish(volume_id, "second")
    remove(node, volume_id)
