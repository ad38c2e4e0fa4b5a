"""A gateway looks at an export's volume only while the native node calls it unsettled."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from unittest.mock import Mock

import pytest

from curve_py.programs.gateway import served_export
from curve_py.programs.gateway.gateway import Gateway
from curve_py.programs.gateway.served_export import LOOK_SECONDS, ServedExport
from curve_py.programs.gateway.stall_watch import STALL_SECONDS

pytestmark = pytest.mark.virtual_time

HANDLE = 16
IDLE_SECONDS = 10 * STALL_SECONDS + LOOK_SECONDS / 2


class Scene:
    """One active export of a gateway, with stand-ins for the node and the map's watch."""

    def __init__(self) -> None:
        self.node = Mock()
        self.node.open_volume.return_value = HANDLE
        self.node.fenced.return_value = False
        self.set_unanswered(0)
        self.lost = asyncio.Event()
        self.export = ServedExport("g", self.node, Mock())
        gateway = Gateway(Mock(), "", self.node, Mock())
        gateway.exports[1] = self.export
        self.waking = asyncio.create_task(gateway._wake_unsettled_exports())
        self.using = self.export._task = asyncio.create_task(self.export._use(Mock()))

    def set_unanswered(self, count: int) -> None:
        self.node.stats.return_value = {"completed": 0, "errors": 0, "unanswered": count}
        self.node.unsettled_volumes.return_value = {HANDLE} if count else set()


@pytest.fixture
async def scene(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Scene]:
    made = Scene()
    monkeypatch.setattr(served_export, "watch_map", lambda *_: made.lost.wait())
    monkeypatch.setattr(served_export, "time", Mock(monotonic=asyncio.get_running_loop().time))
    yield made
    made.waking.cancel()
    made.using.cancel()
    await asyncio.wait([made.waking, made.using])


async def test_an_idle_volume_is_not_asked_again(scene: Scene) -> None:
    await asyncio.sleep(IDLE_SECONDS)
    assert scene.node.stats.call_count == scene.node.fenced.call_count == 1


async def test_a_stall_counts_from_the_end_of_the_idle_time(scene: Scene) -> None:
    await asyncio.sleep(IDLE_SECONDS)
    scene.set_unanswered(1)
    await asyncio.sleep(STALL_SECONDS / 2)
    assert not scene.export.report({}).failure
    await asyncio.sleep(STALL_SECONDS)
    assert "answered none" in scene.export.report({}).failure
    scene.set_unanswered(0)
    await asyncio.sleep(2 * LOOK_SECONDS)
    assert not scene.export.report({}).failure


async def test_an_idle_export_notices_a_fence(scene: Scene) -> None:
    await asyncio.sleep(IDLE_SECONDS)
    scene.node.fenced.return_value = True
    scene.node.unsettled_volumes.return_value = {HANDLE}
    await asyncio.wait_for(scene.using, LOOK_SECONDS)


async def test_an_idle_export_notices_the_loss_of_its_attachment(scene: Scene) -> None:
    await asyncio.sleep(IDLE_SECONDS)
    scene.lost.set()
    await asyncio.wait_for(scene.using, LOOK_SECONDS)
