"""Growing and trimming by itself, on stand-ins: who waits for whom, and who is looked at when."""

from __future__ import annotations

import asyncio
import contextlib
import json
import math
from dataclasses import replace
from itertools import accumulate
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import grpc
import pytest
from harness.wait import eventually_async
from prometheus_client import CollectorRegistry

from csi_driver.failures import CsiError
from csi_driver.in_flight import InFlight
from csi_driver.mounter.client import MountError
from csi_driver.node.devices import Devices
from csi_driver.node.growth import Growth
from csi_driver.node.service import Node
from csi_driver.node.upkeep import Upkeep
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.volume_request import LABEL_REQUEST
from curve_py.linux.mount_table import Mount
from curve_py.proto import agent_pb2
from curve_py.proto import meta_pb2 as pb

GIB = 1 << 30
UUIDS = {number: f"6a1c0f7e-0000-5000-8000-00000000000{number}" for number in (1, 2)}


class StandIns:
    """Two volumes: the first is trimmed, the second grows. A trim ends when it is let."""

    def __init__(self) -> None:
        self.sizes = {1: 10 * GIB, 2: 10 * GIB}
        self.used = 0
        self.trims: list[tuple[int, int | None]] = []
        self.let = asyncio.Semaphore(0)
        self.trim_fails = False
        self.looked = 0
        self.nodiscard = {"/staging/2"}
        self.lost: set[int] = set()
        self.published = True
        self.detached: list[tuple[int, bool]] = []
        self.mounts_ = [
            Mount((7, n), "/", f"/staging/{n}", ("rw",), "xfs", f"/dev/loop{n}") for n in (1, 2)
        ]

    # The metaservers.
    async def call(self, method: str, request: Any) -> Any:
        if method == "ResizeVolume":
            self.sizes[request.volume_id] = request.size_bytes
        labels = {"autoGrowLimit": "40GiB"} if request.volume_id == 2 else {}
        labels = {LABEL_REQUEST: json.dumps({"parameters": labels})}
        publications = [pb.Publication(node_id="n1")] if self.published else []
        return pb.Volume(id=request.volume_id, labels=labels, publications=publications)

    # The agent.
    def _device(self, number: int) -> agent_pb2.Device:
        return agent_pb2.Device(
            volume_id=number,
            volume_uuid=UUIDS[number],
            device=f"/dev/loop{number}",
            major=7,
            minor=number,
            size_bytes=self.sizes[number],
            state=agent_pb2.DEVICE_STATE_LOST
            if number in self.lost
            else agent_pb2.DEVICE_STATE_SERVING,
        )

    async def list(self, volume_id: int = 0) -> agent_pb2.ListDevicesResponse:
        devices = [self._device(1), self._device(2)]
        return agent_pb2.ListDevicesResponse(node_id="n1", devices=devices)

    async def detach(self, *, volume_id: int, force: bool) -> None:
        self.detached.append((volume_id, force))

    async def refresh(self, *, volume_id: int) -> agent_pb2.Device:
        return self._device(volume_id)

    # The mounter.
    async def luks_mappings(self) -> tuple[()]:
        return ()

    async def mounts(self, target: str | None = None) -> list[Mount]:
        return [each for each in self.mounts_ if target in (None, each.target)]

    async def backing_file(self, number: tuple[int, int]) -> str:
        return f"/curve:{UUIDS[number[1]]}"

    async def usage(self, target: str) -> dict[str, int]:
        self.looked += target == "/staging/2"
        total = self.sizes[int(target[-1])]
        return {
            "total_bytes": total,
            "used_bytes": self.used,
            "available_bytes": total - self.used,
        }

    async def growth_bytes(self, *_: Any) -> int:
        return 0

    async def grow(self, _device: str, _kind: str, _target: str) -> None:
        pass

    async def keeps_free_space(self, target: str) -> bool:
        return target in self.nodiscard

    async def trim_step(self, _target: str, _kind: str) -> int:
        return 4 * GIB

    async def trim(self, target: str, offset: int, length: int | None) -> int:
        assert target == "/staging/1"
        self.trims.append((offset, length))
        await self.let.acquire()
        if self.trim_fails:
            raise MountError("timeout", "fstrim took more than 60 s.")
        return 1


@pytest.fixture
def world() -> StandIns:
    return StandIns()


@pytest.fixture
def in_flight() -> InFlight:
    return InFlight()


@pytest.fixture
def upkeep(world: StandIns, in_flight: InFlight, monkeypatch: pytest.MonkeyPatch) -> Upkeep:
    monkeypatch.setattr("csi_driver.node.trimming._QUICK_SLICE_SECONDS", 0)
    devices, growth = Devices(world, world), Growth(world, world)  # type: ignore[arg-type]
    upkeep = Upkeep(world, devices, world, growth, in_flight, 10.0, CollectorRegistry())  # type: ignore[arg-type]
    upkeep._trimming._seconds = 0  # the first trim is due at once
    return upkeep


async def test_a_trim_holds_up_no_other_volume_and_a_call_for_one_slice(
    world: StandIns, upkeep: Upkeep, in_flight: InFlight
) -> None:
    await upkeep.look()
    await eventually_async(lambda: world.trims)
    world.used = 9 * GIB
    upkeep._cares[2].look_at = 0.0
    await upkeep.look()
    await eventually_async(lambda: world.sizes[2] == 12 * GIB)

    # Between two slices its volume can be had by a call, and the trim waits.
    key = f"curve-1-{UUIDS[1]}"
    assert world.trims == [(0, 4 * GIB)]
    asyncio.get_running_loop().call_soon(world.let.release)
    async with in_flight.holding(key):
        await asyncio.sleep(0.5)
        assert len(world.trims) == 1
    for _ in range(2):
        world.let.release()
    await eventually_async(lambda: not upkeep.tasks())
    assert world.trims == [(0, 4 * GIB), (4 * GIB, 4 * GIB), (8 * GIB, None)]


@pytest.mark.parametrize("work", ["postponed growth", "automatic growth", "trim", "detach"])
async def test_a_call_waits_for_background_work(world, upkeep, work) -> None:
    number, began, may_end = 1 if work == "trim" else 2, asyncio.Event(), asyncio.Event()

    async def slow(*_: Any, **__: Any) -> int:
        began.set()
        await may_end.wait()
        return 0

    setattr(world, work if work in ("trim", "detach") else "grow", slow)
    world.mounts_ = [world.mounts_[number - 1]]
    if work == "postponed growth":
        upkeep._growth.postponed[number] = "The pool is full."
    elif work == "automatic growth":
        world.used = 9 * GIB
    elif work == "detach":
        world.lost, world.published, world.mounts_ = {number}, False, []
    mounter = AsyncMock(**{"mounts.return_value": []})
    node = Node(None, world, upkeep._devices, mounter, upkeep._in_flight, None, None)
    request = csi.NodeUnpublishVolumeRequest(
        volume_id=f"curve-{number}-{UUIDS[number]}", target_path="/target"
    )
    await upkeep.look()
    await asyncio.wait_for(began.wait(), 60)
    call = asyncio.create_task(node.NodeUnpublishVolume(request, None))
    await asyncio.sleep(0)
    assert not call.done(), call.exception()
    with pytest.raises(CsiError) as second:
        await node.NodeUnpublishVolume(request, None)
    assert second.value.status is grpc.StatusCode.ABORTED
    mounter.remove.assert_not_awaited()
    may_end.set()
    await call
    mounter.remove.assert_awaited_once()
    await asyncio.gather(*upkeep.tasks())


async def test_the_wait_for_background_work_has_an_end(in_flight, monkeypatch) -> None:
    monkeypatch.setattr("csi_driver.in_flight._WAIT_SECONDS", 0.01)
    with in_flight.tending("v"), pytest.raises(CsiError) as refused:
        async with in_flight.holding("v"):
            pass
    assert refused.value.status is grpc.StatusCode.UNAVAILABLE
    async with in_flight.holding("v"):
        with pytest.raises(CsiError), in_flight.tending("v"):
            pass


@pytest.mark.parametrize("pools", ["aa", "ab"])
async def test_growths_do_not_count_on_the_same_free_space(world, monkeypatch, pools) -> None:
    async def find(_: Any, name: str) -> Any:
        return SimpleNamespace(name=name, even_free_bytes=2 * GIB)

    async def grows(number: int) -> bool:
        with contextlib.suppress(CsiError):
            await growth.grow(world._device(number), "xfs", "/")
        return number not in growth.postponed

    now, growth = 0, Growth(world, world)
    monkeypatch.setattr("csi_driver.pools.Pools.find", find)
    monkeypatch.setattr("csi_driver.node.growth.time", SimpleNamespace(monotonic=lambda: now))
    world.call = AsyncMock(side_effect=lambda _, r: pb.Volume(pool_name=pools[r.volume_id - 1]))
    world.growth_bytes = AsyncMock(return_value=GIB)
    world.grow = lambda device, *_: asyncio.sleep(0) if device[-1] == "2" else world.let.acquire()
    first = asyncio.create_task(grows(1))
    await asyncio.sleep(0)
    now += 3600
    assert await grows(2) == (pools == "ab")
    world.let.release()
    assert await first
    assert await grows(2) == (pools == "ab")  # the stores have not reported yet
    now += 60
    assert await grows(2)
    assert await grows(2)  # a repeat does not count against itself


async def test_a_slice_waits_for_a_call(
    world: StandIns, upkeep: Upkeep, in_flight: InFlight
) -> None:
    async with in_flight.holding(f"curve-1-{UUIDS[1]}"):
        await upkeep.look()
        await asyncio.sleep(0.3)
        assert world.trims == []
        world.mounts_ = world.mounts_[1:]  # it is unstaged
    await eventually_async(lambda: not upkeep.tasks())
    assert world.trims == []


async def test_a_trim_goes_on_where_it_had_to_end(world: StandIns, upkeep: Upkeep) -> None:
    world.let.release()
    await upkeep.look()
    await eventually_async(lambda: len(world.trims) == 2)
    world.trim_fails = True
    world.let.release()
    await eventually_async(lambda: not upkeep.tasks())
    world.trim_fails = False
    upkeep._trimming._watched[1].trim_at = 0.0
    await upkeep.look()
    for _ in range(2):
        world.let.release()
    await eventually_async(lambda: not upkeep.tasks() and len(world.trims) == 4)
    assert world.trims[2:] == [(4 * GIB, 4 * GIB), (8 * GIB, None)]


async def test_who_may_be_full_soon_is_looked_at_more_often(
    world: StandIns, upkeep: Upkeep
) -> None:
    async def pause(used: int) -> float:
        world.used = used
        for care in upkeep._cares.values():
            care.look_at = 0.0
        await upkeep.look()
        await eventually_async(lambda: not upkeep._tending[2] or upkeep._tending[2].done())
        care = upkeep._cares[2]
        return care.look_at - asyncio.get_running_loop().time()

    assert await pause(1 * GIB) > 5
    assert await pause(6 * GIB) > 5
    assert await pause(int(7.1 * GIB)) < 5
    assert await pause(6 * GIB) > 5
    assert await pause(9 * GIB) < 5  # it grows
    assert world.sizes[2] == 12 * GIB
    assert await pause(1 * GIB) < 5  # it has grown lately
    upkeep._cares[2].look_at = asyncio.get_running_loop().time() + 5
    upkeep._cares[1].look_at = 0.0
    looked = world.looked
    await upkeep.look()
    assert upkeep._pause_seconds() == 1.0
    await asyncio.sleep(0)
    assert world.looked == looked  # it is not due
    for task in upkeep.tasks():
        task.cancel()


async def test_a_lost_device_goes_when_nobody_has_it(world: StandIns, upkeep: Upkeep) -> None:
    """Not while the volume is published: the next pod may be told only where it is staged."""

    async def look() -> list[tuple[int, bool]]:
        await upkeep.look()
        await eventually_async(lambda: not upkeep.tasks())
        return world.detached

    world.lost = {1, 2}
    (mounted, _), world.mounts_ = world.mounts_, []
    assert await look() == []
    world.published, world.mounts_ = False, [mounted]
    assert await look() == [(2, False)]


async def test_a_lost_device_that_was_replaced_meanwhile_stays(
    world: StandIns, upkeep: Upkeep
) -> None:
    world.lost, world.published, world.mounts_ = {1, 2}, False, []
    await upkeep.look()
    assert len(upkeep.tasks()) == 2
    world.lost.remove(1)
    await asyncio.gather(*upkeep.tasks())
    assert world.detached == [(2, False)]


async def test_what_has_ended_is_not_kept(world: StandIns, upkeep: Upkeep) -> None:
    """A node has thousands of volumes in its time."""
    await upkeep.look()
    for _ in range(3):
        world.let.release()
    await eventually_async(lambda: len(world.trims) == 3 and not upkeep.tasks())
    world.list = AsyncMock(return_value=agent_pb2.ListDevicesResponse())
    await upkeep.look()
    assert (upkeep._tending, upkeep._trims, upkeep._trimming._watched) == ({}, {}, {})


@pytest.mark.parametrize(
    ("parameters", "visits"), [({}, [1, 1, 1]), ({"autoGrowLimit": "40GiB"}, [1, 2, 3])]
)
async def test_a_volume_is_visited_only_when_it_may_need_something(
    world, upkeep, monkeypatch, parameters, visits
) -> None:
    labels = {LABEL_REQUEST: json.dumps({"parameters": parameters})}
    world.call = AsyncMock(return_value=pb.Volume(labels=labels))
    world.backing_file = AsyncMock(wraps=world.backing_file)
    world.nodiscard = {"/staging/1"}
    del world.mounts_[1]  # the second is a raw block volume
    monkeypatch.setattr("csi_driver.node.upkeep.time", SimpleNamespace(monotonic=lambda: now))
    for now, expected in zip((1, 60, 3700), visits, strict=True):
        await upkeep.look()
        await eventually_async(lambda: not upkeep.tasks())
        assert world.backing_file.await_count == expected, now


@pytest.mark.parametrize(
    ("case", "trims"),
    [
        ("discard", [0, 1, 1, 1, 1]),
        ("earlier driver", [0, 1, 2, 3, 4]),
        ("earlier driver, slow", [0, 1, 2, 2, 3]),
        ("nodiscard", [0, 0, 0, 0, 0]),
        ("nodiscard, hourly", [0, 0, 0, 0, 1]),
        ("discard, loading", [0, 0, 0, 0, 1]),
        ("discard, mounted anew", [0, 1, 1, 2, 2]),
        ("shutdown", [0, 0, 0, 0, 0]),
        ("ro", [0, 0, 0, 0, 0]),
    ],
)
async def test_when_a_mount_is_trimmed(world, upkeep, monkeypatch, case, trims) -> None:
    async def trim(*_: Any) -> int:
        clock.now += 10 if "slow" in case else 0
        return 0

    clock, words = SimpleNamespace(now=0, monotonic=lambda: clock.now), tuple(case.split(", "))
    monkeypatch.setattr("csi_driver.node.trimming.time", clock)
    monkeypatch.setattr("random.random", lambda: 0.0)
    parameters = {"trimInterval": "1h"} if "hourly" in words else {}
    volume = pb.Volume(labels={LABEL_REQUEST: json.dumps({"parameters": parameters})})
    world.call, world.trim = AsyncMock(return_value=volume), AsyncMock(side_effect=trim)
    world.sizes[1], world.nodiscard = GIB, {"/staging/1"} if "nodiscard" in words else set()
    upkeep._trimming._seconds, first = 10, world.mounts_[0]
    for now, expected in zip((0, 10, 40, 90, 3700), trims, strict=True):
        clock.now, volume.load_id = now, int("loading" in words and now < 3700)
        mount_id = str("mounted anew" in words and now >= 40)
        world.mounts_ = [replace(first, options=words, state=words, mount_id=mount_id)]
        await upkeep.look()
        await asyncio.gather(*upkeep.tasks())
        assert world.trim.await_count == expected, now


@pytest.mark.parametrize(("before", "after", "trims"), [("no", "", 1), ("", "no", 0)])
async def test_a_new_mount_with_the_id_of_the_former(world, upkeep, before, after, trims) -> None:
    """`nodiscard` gives way to the default, or follows a mount of an earlier driver."""
    world.sizes[1], first = GIB, world.mounts_[0]
    for prefix, state in ((before, ()), (after, () if after else ("discard",))):
        world.trim = AsyncMock(return_value=0)
        world.nodiscard = {first.target} if prefix else set()
        world.mounts_ = [replace(first, state=state)]
        for _ in range(2):
            await upkeep.look()
            await asyncio.gather(*upkeep.tasks())
    assert world.trim.await_count == trims


async def test_quick_slices_grow(world, upkeep, monkeypatch) -> None:
    monkeypatch.setattr("csi_driver.node.trimming._QUICK_SLICE_SECONDS", math.inf)
    world.sizes[1], world.let = 1024 * GIB, asyncio.Semaphore(100)
    await upkeep.look()
    await asyncio.gather(*upkeep.tasks())
    offsets, lengths = zip(*world.trims, strict=True)
    assert lengths == (*(size * GIB for size in (4, 8, 16, 32, 64, 128, 256, 256, 256)), None)
    assert offsets == (0, *accumulate(lengths[:-1]))


@pytest.mark.parametrize(
    ("parameters", "behind", "times"),
    [({"readAhead": "1Mi"}, 1, 2), ({"readAhead": "1Mi"}, 2, 0), ({}, 1, 0)],
)
async def test_an_nvme_device_gets_its_read_ahead_again(world, parameters, behind, times):
    device = world._device(1)
    device.device, device.major, device.minor = "/dev/nvme0n1", 259, behind
    nvme = SimpleNamespace(majors=(259,), all=AsyncMock(side_effect=lambda: [device]))
    labels = {LABEL_REQUEST: json.dumps({"parameters": parameters})}
    world.call, world.set_read_ahead = AsyncMock(return_value=pb.Volume(labels=labels)), AsyncMock()
    world.mounts_ = []
    upkeep = Upkeep(
        world,
        Devices(world, world, nvme),
        world,
        Growth(world, world),
        InFlight(),
        10,
        CollectorRegistry(),
    )
    for _ in range(2):
        await upkeep.look()
        await asyncio.gather(*upkeep.tasks())
    calls = [each.args for each in world.set_read_ahead.await_args_list]
    assert calls == [("/dev/nvme0n1", 1 << 20)] * times
    assert world.call.await_count == 1
