"""A share with a real Ganesha is cloned beside its source, and rolled back under its server."""

from __future__ import annotations

import pytest
from harness.nodes.shares import OUTSIDER, share_cluster
from harness.wait import eventually

from curve_py.errors import ConflictError

pytestmark = pytest.mark.long


def test_a_share_is_cloned_and_rolled_back():
    with share_cluster(["node-1"]) as shares, shares.connect() as client:
        shares.nodes["node-1"].settings |= {"lease_seconds": 10, "grace_seconds": 11}
        shares.start_nodes()
        allowed = [shares.address(OUTSIDER)]
        share = shares.create("data", allowed_networks=allowed)
        with shares.mount(share) as mounted:
            mounted.write_file("a", b"old")
            client.snapshots().create("data@s")
            mounted.write_file("a", b"new")
            eventually(lambda: mounted.read_file("a") and shares.show(share).report.mounted_from)
            with pytest.raises(ConflictError, match="is mounted by"):
                client.snapshots().rollback("data@s")
            mounted.unmount()

        clone_id = client.volumes().clone("data@s", "copy").volume_id
        clone = shares.served(shares.call("UpdateShare", volume_id=clone_id, allow=allowed))
        with shares.mount(clone) as mounted:
            assert mounted.read_file("a") == b"old"
        with shares.mount(share) as mounted:
            assert mounted.read_file("a") == b"new"
            mounted.unmount()

        client.snapshots().rollback("data@s")
        share = shares.served(share, after=share.generation)
        with shares.mount(share) as mounted:
            assert mounted.read_file("a") == b"old"
            mounted.write_file("b", b"later")
        for each in (clone, share):
            shares.delete(each)
