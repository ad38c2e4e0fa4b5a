"""A metaserver that has lost its disk is replaced (docs/guides/recovery.md), then the next."""

from __future__ import annotations

import asyncio
import shutil
import urllib.error
import urllib.request
import uuid
from typing import Any

import pytest
from harness.wait import eventually_async

from curve_py.errors import CurveError
from curve_py.proto import meta_pb2 as pb

CALL_SECONDS = 60.0  # bounds only, for a machine that does other things as well


async def page(address: str, path: str) -> str:
    """What the HTTP port says; "" where it does not answer, or not with 200."""

    def get() -> str:
        try:
            with urllib.request.urlopen(f"http://{address}{path}", timeout=5) as answer:
                return str(answer.read(), "utf-8")
        except (urllib.error.URLError, OSError):
            return ""

    return await asyncio.to_thread(get)


async def until_healthy(servers: Any, number: int) -> None:
    await eventually_async(lambda: page(servers.http[number], "/healthz"), pause_seconds=0.1)


def give_new_id(servers: Any, lost: int) -> None:
    """In the files of all: the old one is in the lost one's own file, as its node_id."""
    own = servers.config(lost).read_text()
    old = next(line for line in own.splitlines() if line.startswith("node_id")).split('"')[1]
    new = str(uuid.uuid4())
    for number in range(3):
        path = servers.config(number)
        path.write_text(path.read_text().replace(old, new))


async def replace(servers: Any, lost: int) -> None:
    """The steps of "Replacing a metaserver"."""
    shutil.rmtree(servers.data(lost))
    give_new_id(servers, lost)
    for number in range(3):
        if number != lost:
            servers.kill(number)
            servers.start(number)
            await until_healthy(servers, number)
    servers.start(lost, "--join")
    voters = {"curve_metaserver_voters 3.0", "curve_metaserver_learners 0.0"}
    await eventually_async(
        lambda: page(servers.http[lost], "/metrics"),
        holds=lambda metrics: voters <= set(metrics.splitlines()),
        pause_seconds=0.1,
    )


async def create(servers: Any, name: str) -> None:
    request = pb.CreateVolumeRequest(name=name, size_bytes=1 << 30)
    await servers.client.call("CreateVolume", request, CALL_SECONDS)


@pytest.mark.long
async def test_each_can_lose_its_disk_one_after_the_other(servers: Any) -> None:
    await servers.make_pool()
    names = []
    for lost in (0, 1, 2):
        names.append(f"before-{lost}")
        await create(servers, names[-1])
        servers.kill(lost)
        await replace(servers, lost)
        # The new one counts: without another of the old ones there is still a majority.
        other = (lost + 1) % 3
        servers.kill(other)
        names.append(f"without-{other}")
        await create(servers, names[-1])
        assert sorted(await servers.names()) == sorted(names)
        servers.start(other)
        await until_healthy(servers, other)
    status = await servers.client.ask(
        servers.addresses[await servers.leader()], "GetNodeStatus", pb.GetNodeStatusRequest()
    )
    assert [member.state for member in status.members] == [pb.MEMBER_STATE_VOTER] * 3


async def test_a_new_disk_needs_a_new_id(servers: Any) -> None:
    """R1: and who was replaced is told so."""
    await servers.make_pool()
    servers.kill(0)
    kept = servers.cluster.directory / "kept"
    servers.data(0).rename(kept)
    servers.start(0, "--join")
    assert servers.processes.pop(0).wait(60) == 1
    log = servers.log(0)
    assert b"an emptied disk is a new store" in log.read_bytes()
    old_settings = servers.config(0).read_text()
    await replace(servers, 0)
    servers.kill(0)
    shutil.move(servers.data(0), servers.cluster.directory / "new")
    kept.rename(servers.data(0))
    servers.config(0).write_text(old_settings)
    servers.start(0)
    assert servers.processes.pop(0).wait(60) == 1
    assert b"was removed" in log.read_bytes()
    await create(servers, "v")


async def test_the_leader_says_who_is_joining(servers: Any) -> None:
    """One that is in the list and has not been started yet."""
    await servers.make_pool()
    servers.kill(2)
    give_new_id(servers, 2)
    for number in (0, 1):
        servers.kill(number)
        servers.start(number)
        await until_healthy(servers, number)

    async def status_of_leader() -> pb.NodeStatus:
        address = servers.addresses[await servers.leader()]
        return await servers.client.ask(address, "GetNodeStatus", pb.GetNodeStatusRequest())

    answer = await eventually_async(
        status_of_leader, holds=lambda x: x.role == pb.NODE_ROLE_LEADER, retry_on=CurveError
    )
    states = [member.state for member in answer.members]
    voter = pb.MEMBER_STATE_VOTER
    assert states == [voter, voter, pb.MEMBER_STATE_JOINING, pb.MEMBER_STATE_LEAVING]


async def test_what_one_of_three_has_is_enough_for_all(servers: Any) -> None:
    """The steps of "When most metaservers are lost", in any order."""
    await servers.make_pool()
    await create(servers, "kept")
    await eventually_async(  # the other two can commit it without the survivor
        lambda: page(servers.http[1], "/metrics"),
        holds=lambda metrics: "curve_metaserver_volumes 1.0" in metrics,
        pause_seconds=0.1,
    )
    for number in range(3):
        servers.kill(number)
    for lost in (0, 2):
        shutil.rmtree(servers.data(lost))
        servers.start(lost, "--rescue")
    servers.start(1)
    await create(servers, "new")
    assert sorted(await servers.names()) == ["kept", "new"]
