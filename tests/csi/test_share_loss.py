"""A share whose copysets lose their majority (R21)."""

import pytest
from harness.nodes.shares import OUTSIDER, share_cluster
from harness.wait import eventually


@pytest.mark.long
def test_a_share_is_named_and_mounted_anew_after_an_accepted_loss():
    with share_cluster(["node-1"]) as shares, shares.connect() as cluster:
        shares.start_nodes()
        share = shares.create("files", allowed_networks=[shares.address(OUTSIDER)])
        with shares.mount(share) as client:
            client.write_file("file", b"before")
            client.unmount()
        shares.caught_up()
        lost = ["chunkserver-1", "chunkserver-2"]
        shares.crash(*lost)
        eventually(lambda: sum(each.state == "up" for each in cluster.chunkservers()) == 1)
        for name in lost:
            shares.curve("chunkserver", "remove", name, "--lost", "--accept-loss")
        assert shares.curve("copyset", "recover", "--accept-loss")["shares"] == ["files"]
        with shares.mount(shares.served(share, after=share.generation)) as client:
            assert client.read_file("file") == b"before"
            client.write_file("new", b"after")
            assert client.read_file("new") == b"after"
