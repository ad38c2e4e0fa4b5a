"""Volume maps: what a change of the copysets costs where many volumes are open."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest
from harness.models.scheduler import cluster

from curve_py.records import volume_map
from metaserver.features.attachments.attaching import Attachments
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.records import Attached, AttachMode
from metaserver.features.replicas.commands import PreferLeader
from metaserver.features.volumes.commands.lifecycle import CreateVolume
from metaserver.service.health import Health
from metaserver.service.metaserver import Metaserver
from metaserver.service.watches import Watches

WATCHERS = 300
COPYSETS = 64


async def test_a_change_of_the_table_is_encoded_once_and_holds_nobody_up(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    model = cluster(4, copysets=COPYSETS)
    state, watches = model.state, Watches()

    async def read_barrier() -> Any:
        return state

    replicator: Any = SimpleNamespace(
        state=state, watches=watches, read_barrier=read_barrier, require_leader=lambda: None
    )
    metaserver = Metaserver(replicator, Health(), SimpleNamespace(), None, b"c" * 16, "c")  # type: ignore[arg-type]
    attachments = Attachments(metaserver)
    encoded_copysets = 0
    encode_copyset = volume_map._encode_copyset

    def counted(*arguments: Any) -> bytes:
        nonlocal encoded_copysets
        encoded_copysets += 1
        return encode_copyset(*arguments)

    monkeypatch.setattr(volume_map, "_encode_copyset", counted)
    got: dict[int, volume_map.VolumeMap] = {}

    async def watch(attached: Attached) -> None:
        attachment = attached.attachment
        known = state.map_version(state.volumes[attachment.volume_id])
        async for made in attachments.watch_map(
            attachment.volume_id, attachment.attachment_id, attachment.epoch, known
        ):
            got[made.volume_id] = volume_map.decode(made.encoded)

    tasks = []
    for number in range(WATCHERS):
        name = f"v{number}"
        model.run(CreateVolume(b"", 1, name, "default", 1 << 40, 1 << 24, 1))
        attach = AttachVolume(b"", 1, name, 0, AttachMode.EXCLUSIVE, "me", False)
        tasks.append(asyncio.create_task(watch(model.run(attach))))
    for _ in range(3):
        await asyncio.sleep(0)
    assert not got

    copyset = next(iter(state.copysets.values()))
    heir = next(store for store in copyset.replicas if store != copyset.preferred_leader)
    model.run(PreferLeader(copyset.copyset_id, heir))
    watches.notify(state.changes.take())
    most_in_a_turn = 0
    while len(got) < WATCHERS:
        before = len(got)
        await asyncio.sleep(0)  # as whoever answers heartbeats
        most_in_a_turn = max(most_in_a_turn, len(got) - before)
    assert encoded_copysets == COPYSETS
    assert most_in_a_turn <= 2
    stores, copysets = got[1].stores, got[1].copysets
    first = copysets[copyset.copyset_id & 0xFFFFFFFF]
    assert stores[first.stores[first.preferred_position]].store_id == heir
    assert {made.volume_id for made in got.values()} == set(state.volumes)
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
