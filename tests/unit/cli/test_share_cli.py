"""What `curve share` prints and refuses, with real metaservers. The test plays the share servers;
tests/csi/test_share_commands.py runs a real one.
"""

from dataclasses import replace

import pytest

from curve_py.cli.share import create
from curve_py.proto import share_pb2 as pb
from curve_py.records.shares import share_info

pytestmark = pytest.mark.virtual_time


async def test_without_a_share_server(shell, monkeypatch):
    monkeypatch.setattr(create, "_HEARTBEAT_SECONDS", 0)
    said = await shell.run("share create data 1GiB", 1)
    assert "No share server is up, so no share was created." in said
    assert "curve join --share-server" in said
    assert await shell.run("share list") == (
        "There are no shares; create one with `curve share create NAME SIZE`.\n"
        "No share server runs.\n"
    )
    assert "shares " not in await shell.run("status")

    await shell.cluster.call("CreateShare", pb.CreateShareRequest(name="data", size_bytes=1 << 30))
    assert "data: No share server is running." in await shell.run("share list")
    for line in ("resize data 2GiB", "update data --allow 10.0.0.1"):
        assert "takes effect when the share is served again" in await shell.run(f"share {line}")
    assert "mount -t" not in await shell.run("share show data")
    finding = (await shell.json("health", 2))["findings"][0]
    assert (finding["code"], finding["subject"]) == ("share_not_served", "data")


async def test_a_script_runs_twice(shell):
    await shell.start_server(1)
    for line in ("create data 1GiB --allow 10.0.0.1", "create own 1GiB", "delete own"):
        for changed in (True, False):
            assert (await shell.json(f"share {line} --if-needed"))["changed"] is changed
    said = await shell.run("share create data 1GiB --allow none --if-needed", 1)
    assert "networks: 10.0.0.1/32, not none" in said
    assert "being a share: yes" in await shell.run("volume create data 1GiB --if-needed", 1)
    await shell.run("volume create plain 1GiB")
    await shell.run("share create plain 1GiB --if-needed", 1)


async def test_create_says_who_may_mount_and_how(shell):
    await shell.start_server(1)
    said = await shell.run("share create data 1GiB")
    share = (await shell.json("share show data"))["share"]
    options = f"vers=4.1,proto=tcp,port={share['port']},hard,X-mount.mkdir"
    assert said == (
        "Share 'data' of 1 GiB is served by n1.\n"
        "It admits only this machine (127.0.0.1/32). To admit others: "
        "curve share update data --allow NETWORK\n"
        "Mount it as root with:\n"
        f"  mount -t nfs -o {options} 127.0.0.1:/data /mnt/data\n"
    )
    assert share["csi_id"] == f"curve-share-1-{share['uuid']}"
    assert "mount -t" not in await shell.run("share create claims 1GiB --allow none")
    said = await shell.run("share update data --allow 10.0.0.0/24 --disallow 127.0.0.1")
    assert "It admits 10.0.0.0/24.\n" in said
    assert "On another machine, replace 127.0.0.1 with an address of n1." in said

    await shell.start_server(2)
    assert "does not follow a takeover" in await shell.run("share show data")
    said = await shell.run("share update data --address 10.0.0.50")
    assert "10.0.0.50:/data" in said
    assert "takeover" not in said
    assert not (await shell.json("share update data --address none"))["share"]["floating_address"]
    assert (await shell.rows("share list"))[2:] == [
        ["n1", "127.0.0.1", "up", "2", "9.9"],
        ["n2", "127.0.0.2", "up", "0", "9.9"],
    ]
    assert "shares     2, 2 served; 2 of 2 share servers up" in await shell.run("status")


async def test_bad_input_changes_nothing(shell):
    await shell.start_server(1)
    await shell.run("share create data 1GiB")
    await shell.run("volume create disk 1GiB")
    before = await shell.json("volume list"), await shell.json("share show data")
    for line, words in {
        "create new 1MiB": "at least 300 MiB",
        "create new lots": "lots",
        "create new 1GiB --allow host1": "not an IP address or a network",
        "create new 1GiB --address fd00::1": "cannot be a floating address",
        "create new 1GiB --stripe-count 0": "1 or more",
        "create new 1GiB --pool nowhere": "nowhere",
        "create a/b 1GiB": "name",
        "create disk 1GiB": "disk",
        "update data": "There is nothing to change.",
        "update data --disallow 10.9.9.9": "Its entries are: 127.0.0.1/32.",
        "resize data 512MiB": "cannot shrink",
        "resize disk 2GiB": "share",
        "delete disk": "share",
        "show nothing": "nothing",
        "unpublish data": "is not published.",
    }.items():
        assert words in await shell.run(f"share {line}", 1), line
    assert (await shell.json("volume list"), await shell.json("share show data")) == before
    assert [row[0] for row in await shell.rows("volume list")] == ["data (share)", "disk"]
    assert ["share", "see: curve share show data"] in await shell.rows("volume show data")


async def test_only_the_json_list_has_the_request_of_the_csi_driver(shell):
    await shell.run(
        "volume create disk 1GiB --label csi.name=disk,csi.request=raw --label team=web"
    )
    table = await shell.run("volume list --wide")
    assert "team=web" in table
    assert "csi.request" not in table
    assert (await shell.json("volume list"))["volumes"][0]["labels"]["csi.request"] == "raw"


async def test_a_share_that_kubernetes_uses(shell):
    await shell.start_server(1)
    await shell.run("share create data 1GiB")
    for name, node_id in (("a", "k1"), ("b", "k1"), ("c", "k2")):
        await shell.publish_directory(name, node_id)
    assert (await shell.json("share resize data 2GiB"))["share"]["usage"]["total_bytes"] == 2 << 30
    rows = await shell.rows("share show data")
    assert ["client", "node k2, directory c"] in rows
    assert ["a", "web/a", "1 MiB", "-", "no: the server cannot", "delete", "ready"] in rows

    said = await shell.run("share unpublish data --node k1")
    assert said == "Share 'data' is not published to k1 any more.\n"
    assert await shell.json("share unpublish data") == {
        "unpublished": "data",
        "nodes": ["k2"],
        "changed": True,
    }
    assert "--force" in await shell.run("share delete data", 1)
    said = await shell.json("share delete data --force")
    assert said == {"deleted": "data", "snapshots_kept": 0, "changed": True}


async def test_findings(shell):
    await shell.start_server(1)
    await shell.run("share create data 1000MiB")
    assert await shell.codes() == [("shares_cannot_move", "")]
    await shell.start_server(2)
    for reported, code in (
        ({"available_bytes": 151 << 20}, None),
        ({"available_bytes": 150 << 20}, "share_nearly_full"),
        ({"used_inodes": 85}, "share_nearly_full"),
        ({"warning": "A directory cannot be created."}, "share_warning"),
    ):
        shell.reported = reported
        assert await shell.codes() == ([(code, "data")] if code else [])
    await shell.publish_directory("a", "k1")
    shell.reported = {"warning": ""}
    assert await shell.codes() == [("share_sizes_not_enforced", "data")]
    shell.reported = {"enforces_sizes": True}
    assert await shell.codes() == []


def test_the_mount_command_of_an_ipv6_server():
    share = share_info(pb.Share(name="data", port=7, server_address="fd00::1"))
    assert "proto=tcp6,port=7," in share.mount_command
    assert share.mount_command.endswith(" '[fd00::1]:/data' /mnt/data")
    assert replace(share, server_address="").mount_command == ""


async def test_a_lost_host_loses_the_shares_that_it_mounts(shell):
    await shell.start_server(1)
    await shell.run("share create data 1GiB")
    for name, node_id in (("a", "k1"), ("b", "k2")):
        await shell.publish_directory(name, node_id)
    assert "uses the volume 'data'" in await shell.run("host remove k1", 1)
    said = await shell.run("host remove k1 --lost")
    assert said == "The host k1 is removed.\nShare 'data' is served by n1.\n"
    clients = (await shell.json("share show data"))["share"]["clients"]
    assert [each["node_id"] for each in clients] == ["k2"]
