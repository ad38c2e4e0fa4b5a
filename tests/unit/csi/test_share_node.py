"""What the node does with a mounted share while its server is slow, away, or new.

The mount helper is a model here, because these tests must run on kernels without an NFS client.
tools/vm-test --share has real mounts.
"""

from __future__ import annotations

import asyncio
import json
from types import SimpleNamespace
from unittest.mock import AsyncMock

import grpc
import pytest

from csi_driver.failures import CsiError
from csi_driver.mounter.client import MountError
from csi_driver.node.lost_mounts import LostMounts
from csi_driver.node.mount_check import MountCheck
from csi_driver.node.shares import takeover_watch
from csi_driver.node.shares.service import ShareNode
from csi_driver.node.shares.staleness import STALE_SECONDS, Staleness
from csi_driver.node.shares.takeover_watch import TakeoverWatch
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.capabilities import Access
from csi_driver.request.handle import ShareHandle
from curve_py.errors import NotFoundError, UnavailableError
from curve_py.linux.mount_table import Mount
from curve_py.proto import agent_pb2, share_pb2

UUID = "6a1c0f7e-1111-5000-8000-000000000511"
FIRST, SECOND, OTHER = ShareHandle(7, UUID, 1), ShareHandle(7, UUID, 2), ShareHandle(8, UUID)
Mode = csi.VolumeCapability.AccessMode


def mounted(handle, target):
    device = (0, handle.volume_id * 10 + handle.directory_id)
    return Mount(device, "/", target, ("rw",), "nfs4", f"{handle}:/s", ("rw", "vers=4.1"))


class Kernel:
    """`failures` has the kind of MountError with which a command ends."""

    def __init__(self, *mounts, **failures):
        self.table, self.failures, self.done = list(mounts), failures, []

    def _run(self, command, target):
        self.done.append((command, target))
        if command in self.failures:
            raise MountError(self.failures[command], command)

    async def mounts(self, target=None):
        return [each for each in self.table if target in (None, each.target)]

    async def ask_nfs_server(self, target, _):
        self._run("statfs", target)

    async def sync(self, target, _):
        self._run("flush", target)

    async def unmount(self, target, *, lazily, seconds):
        command = "detach" if lazily else "unmount"
        if self.failures.get(command) != "busy":
            self.table = [each for each in self.table if each.target != target]
        self._run(command, target)

    async def remove(self, _): ...

    async def renew_directory(self, _): ...


def node_on(kernel):
    """It has neither an agent nor metaservers."""
    return ShareNode("n", None, None, kernel, TakeoverWatch(None, kernel))


@pytest.mark.parametrize(
    ("failures", "commands", "status"),
    [
        ({}, "statfs flush unmount", None),
        ({"flush": "timeout"}, "statfs flush", grpc.StatusCode.UNAVAILABLE),
        ({"flush": "failed"}, "statfs flush unmount", None),
        ({"statfs": "failed", "flush": "failed"}, "statfs flush unmount", None),
        ({"statfs": "dead", "flush": "failed"}, "statfs flush unmount", None),
        ({"statfs": "timeout", "detach": "timeout"}, "statfs detach", None),
        ({"statfs": "ended"}, "statfs", grpc.StatusCode.UNAVAILABLE),
        ({"unmount": "busy"}, "statfs flush unmount statfs", grpc.StatusCode.FAILED_PRECONDITION),
    ],
)
async def test_unstaging_flushes_unless_the_server_is_away(failures, commands, status, caplog):
    neighbour = mounted(SECOND, "/neighbour")
    kernel = Kernel(mounted(FIRST, "/staged"), neighbour, **failures)
    outcome = None
    try:
        await node_on(kernel).unstage(FIRST, "/staged")
    except CsiError as error:
        outcome = error.status
    assert outcome is status
    assert kernel.done == [(command, "/staged") for command in commands.split()]
    assert (kernel.table == [neighbour]) == (status is None)
    assert bool(caplog.records) == (status is None and bool(failures))  # no loss is silent


@pytest.mark.parametrize(
    ("failures", "commands"),
    [
        ({"statfs": "timeout"}, "unmount"),
        ({"statfs": "timeout", "unmount": "busy"}, "unmount statfs detach"),
    ],
)
async def test_a_pod_leaves_while_the_server_is_away(failures, commands):
    staged = mounted(FIRST, "/staged")
    kernel = Kernel(staged, mounted(FIRST, "/pod"), **failures)
    await node_on(kernel).unpublish(FIRST, "/pod")
    assert kernel.done == [(command, "/pod") for command in commands.split()]
    assert kernel.table == [staged]


async def test_mounts_of_pods_and_of_other_volumes_stay():
    kernel = Kernel(mounted(FIRST, "/staged"), mounted(FIRST, "/pod"))
    node = node_on(kernel)
    with pytest.raises(CsiError, match="still mounted at /pod"):
        await node.unstage(FIRST, "/staged")
    with pytest.raises(CsiError, match="not volume"):
        await node.unpublish(SECOND, "/pod")
    await node.unstage(SECOND, "/staged")
    assert kernel.done == []


def metaservers():
    """They have one share, which is served and published to the node."""
    share = share_pb2.Share(
        name="s",
        uuid=UUID,
        generation=1,
        clients=[{"node_id": "n", "directory_id": 1}],
        directories=[{"id": 1, "name": "d"}],
        report={"serving": True},
    )
    return share, SimpleNamespace(call=AsyncMock(return_value=share))


@pytest.mark.virtual_time
async def test_a_mount_is_stale_only_if_a_settled_server_keeps_saying_so():
    mount, (share, client) = mounted(FIRST, "/pod"), metaservers()
    kernel = Kernel(mount)
    check = MountCheck(None, kernel, Staleness("n", client, kernel))

    async def fault_after(seconds, answer):
        kernel.failures = {"statfs": answer} if answer else {}
        await check.fault_of(FIRST, mount)
        await asyncio.sleep(seconds)
        fault = await check.fault_of(FIRST, mount)
        return fault.reason if fault else ""

    assert not await fault_after(100, "")
    client.call.assert_not_awaited()
    for answer in ("timeout", "failed"):
        assert not await fault_after(100, answer)
        assert not await fault_after(STALE_SECONDS - 1, "dead")
    share.generation += 1
    assert not await fault_after(STALE_SECONDS - 1, "dead")
    share.problem = "Its server is silent."
    assert not await fault_after(100, "dead")
    share.problem = ""
    assert "stale" in await fault_after(STALE_SECONDS + 1, "dead")
    assert not await fault_after(0, "")

    del share.clients[:]
    assert "no longer published" in await fault_after(0, "timeout")
    client.call.side_effect = NotFoundError("No such share.")
    assert "deleted" in await fault_after(0, "dead")
    client.call.side_effect = UnavailableError("No leader.")
    assert not await fault_after(100, "dead")


@pytest.mark.parametrize("place", ["volumes/kubernetes.io~csi/pv/mount", "volume-subpaths/pv/c/0"])
async def test_the_pod_of_a_stale_mount_is_reported(place, tmp_path, monkeypatch):
    monkeypatch.setattr("csi_driver.node.shares.staleness.STALE_SECONDS", 0)
    facts = tmp_path / "pods" / UUID / "volumes/kubernetes.io~csi/pv/vol_data.json"
    facts.parent.mkdir(parents=True)
    facts.write_text(json.dumps({"driverName": "ours", "volumeHandle": str(FIRST)}))
    kernel = Kernel(mounted(FIRST, str(tmp_path / "pods" / UUID / place)), statfs="dead")
    check = MountCheck(None, kernel, Staleness("n", metaservers()[1], kernel))
    lost = LostMounts(SimpleNamespace(driver_name="ours"), None, None, kernel, check, {}, {})
    [trouble] = await lost._troubles()
    assert trouble.kind == trouble.KIND_MOUNT_BROKEN
    assert (trouble.volume_id, trouble.volume_name, *trouble.pod_uids) == (7, "s", UUID)


@pytest.mark.parametrize(("answer", "mounts"), [("dead", 1), ("timeout", 0), ("failed", 0)])
async def test_a_new_pod_does_not_get_a_stale_mount(answer, mounts):
    old = mounted(FIRST, "/old")
    kernel = Kernel(mounted(FIRST, "/staged"), old, statfs=answer)
    kernel.look = AsyncMock(return_value=("directory", (0, 0), 0))
    kernel.make_directory, kernel.bind = AsyncMock(), AsyncMock()
    kernel.mount_nfs = AsyncMock(
        side_effect=lambda *call: kernel.table.append(mounted(FIRST, call[1]))
    )
    agent = AsyncMock()
    agent.list.return_value = agent_pb2.ListDevicesResponse(shares=[{"volume_id": 7}])
    agent.route_share.return_value = agent_pb2.RoutedShare(address="127.0.0.1", port=1)
    node = ShareNode("n", metaservers()[1], agent, kernel, TakeoverWatch(agent, kernel))
    await node.publish(FIRST, Access(Mode.MULTI_NODE_MULTI_WRITER, "xfs"), "/staged", "/new", False)
    assert kernel.mount_nfs.await_count == mounts
    kernel.bind.assert_awaited_once_with("/staged", "/new", read_only=False)
    assert old in kernel.table


async def test_each_nfs_client_is_told_of_each_new_server(monkeypatch):
    monkeypatch.setattr(takeover_watch, "_POLL_SECONDS", 0)
    kernel, routes, polls = Kernel(), {7: ("a", 1), 8: ("a", 1)}, []

    async def list_shares():
        polls.append(None)
        if len(polls) == 1:
            raise UnavailableError("The agent is being replaced.")
        return agent_pb2.ListDevicesResponse(
            shares=[
                {"volume_id": key, "server_address": server, "generation": generation}
                for key, (server, generation) in routes.items()
            ]
        )

    async def asked():
        kernel.done.clear()
        for _ in range(20):
            await asyncio.sleep(0)
        return [target for _, target in kernel.done]

    watch = TakeoverWatch(SimpleNamespace(list=list_shares), kernel)
    running = asyncio.create_task(watch.run())
    assert (await asked(), polls) == ([], [])
    kernel.table = [mounted(FIRST, "/1"), mounted(SECOND, "/2"), mounted(OTHER, "/3")]
    watch.mounts_changed()
    assert await asked() == ["/1", "/3"]
    routes[7] = ("", 2)
    assert await asked() == []
    routes[7] = ("b", 2)
    assert await asked() == ["/1"]
    routes[8], kernel.failures = ("b", 2), {"statfs": "timeout"}
    assert (await asked())[:2] == ["/3", "/3"]
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)
