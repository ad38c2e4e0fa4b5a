"""Builds the metaservers' state of a cluster with many claims, in seconds.

Each claim is created, published, attached and formatted by the real commands, with the labels and
the hourly schedule that the CSI driver gives it. Its snapshots would take minutes that way, so they
are written as lines in the state format of release 0.3.0, which every later release reads
(docs/formats/metaserver-log.md). This file also runs with the package of 0.3.0.
"""

from __future__ import annotations

import hashlib
import itertools
import re
import time
import uuid
from collections.abc import Iterator
from typing import Any

from csi_driver.proto import csi_pb2 as csi
from curve_py.service.callers import Caller, caller
from metaserver.domain import machine
from metaserver.domain.codec import encode_command
from metaserver.domain.results import Refusal
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture
from metaserver.features.attachments.commands.attaching import AttachVolume, ConfirmFenced
from metaserver.features.attachments.commands.publications import (
    PublishVolume,
    RegisterNode,
    SetVolumeContent,
)
from metaserver.features.attachments.records import AttachMode
from metaserver.features.events.records import EVENTS_PER_KIND_MAX
from metaserver.features.snapshots.records import Schedule
from metaserver.features.volumes.commands.lifecycle import CreateVolume
from metaserver.features.volumes.records import Volume, VolumeContent
from metaserver.service.event_origin import with_event

try:
    from curve_py.base.types import CHUNK_BYTES, REGION_CHUNKS
except ImportError:  # The baseline is release 0.6.0 or older.
    from curve_py.types import CHUNK_BYTES, REGION_CHUNKS

try:
    from csi_driver.request.volume_request import parse_request
except ImportError:  # The baseline is release 0.4.0 or older.
    from csi_driver.volume_request import parse_request

SNAPSHOTS = 24
VOLUMES_PER_NODE = 20
SCHEDULE = "claim-1h"
HOUR_MS = 3_600_000


def volume_name(number: int) -> str:
    return f"pvc-{uuid.UUID(bytes=_digest(f'volume {number}'))}"


def node_name(number: int) -> str:
    return f"node-{number}"


def state_lines(state: MetaState, volumes: int, snapshots: int = SNAPSHOTS) -> Iterator[bytes]:
    """The state file of `state` with so many more claims. It consumes `state`, which needs the pool
    `default`. The schedules are next due in an hour.
    """
    now_ms = time.time_ns() // 1_000_000
    claims = add_claims(state, volumes, snapshots, now_ms)
    first_id, version = state.counters.next_volume_id, state.counters.version
    state.counters.next_volume_id += volumes * snapshots
    state.counters.version += 4 * volumes * snapshots
    *known, _ = b"".join(Capture(state).slices()).splitlines(keepends=True)
    added = _snapshot_lines(claims, snapshots, first_id, version, now_ms)
    count = 0
    for line in itertools.chain(known, (f"{each}\n".encode() for each in added)):
        count += 1
        yield line
    yield b'{"end":%d}\n' % count


def add_claims(state: MetaState, count: int, keep: int, now_ms: int) -> list[Volume]:
    ids = (_digest(f"request {number}") for number in itertools.count())
    schedules = (Schedule(SCHEDULE, HOUR_MS // 1000, keep),) if keep else ()
    mode = AttachMode.EXCLUSIVE
    claims: list[Volume] = []

    def run(command: Any) -> Any:
        if count - len(claims) > EVENTS_PER_KIND_MAX // 2:  # its event would be pushed out
            result = machine.execute(state, command)
        else:
            result = machine.apply(state, encode_command(with_event(state, command, "")))
        if isinstance(result, Refusal):
            raise RuntimeError(result.message)
        return result

    token = caller.set(Caller(actor="curve-csi", address="127.0.0.1"))
    try:
        for number in range(count):
            name, node = volume_name(number), node_name(number // VOLUMES_PER_NODE)
            if node not in state.nodes:
                run(RegisterNode(next(ids), now_ms, node, "zone-a"))
            shape = (10 << 30, CHUNK_BYTES, 1, _labels(number), VolumeContent.NEW, REGION_CHUNKS)
            new = run(CreateVolume(next(ids), now_ms, name, "default", *shape, schedules)).volume_id
            run(PublishVolume(next(ids), now_ms, new, node, mode, True))
            run(AttachVolume(next(ids), now_ms, "", new, mode, f"agent {node}", False, node, True))
            run(ConfirmFenced(new, state.volumes[new].fence_seq))
            run(SetVolumeContent(next(ids), new, VolumeContent.EXT4))
            claims.append(state.volumes[new])
    finally:
        caller.reset(token)
    return claims


def _digest(text: str) -> bytes:
    return hashlib.sha256(text.encode()).digest()[:16]


def _labels(number: int) -> tuple[tuple[str, str], ...]:
    parameters = {
        "csi.storage.k8s.io/pvc/namespace": f"team-{number % 100}",
        "csi.storage.k8s.io/pvc/name": f"data-postgres-{number}",
    }
    request = csi.CreateVolumeRequest(name=volume_name(number), parameters=parameters)
    request.capacity_range.required_bytes = 10 << 30
    capability = request.volume_capabilities.add()
    capability.mount.fs_type = "ext4"
    capability.access_mode.mode = csi.VolumeCapability.AccessMode.SINGLE_NODE_WRITER
    return tuple(sorted(parse_request(request, "zone", re.compile("")).labels().items()))


def _snapshot_lines(
    claims: list[Volume], count: int, first_id: int, version: int, now_ms: int
) -> Iterator[str]:
    """Ids and versions rise hour by hour, as they do when all schedules run."""
    taken = list(itertools.product(range(count), claims))
    for index, (hour, volume) in enumerate(taken):
        at_ms = now_ms - (count - hour) * HOUR_MS + HOUR_MS * (index % len(claims)) // len(claims)
        stamp = time.strftime("%Y%m%d-%H%M%S", time.gmtime(at_ms // 1000))
        serial = version + 4 * index + 2
        yield (
            f'{{"is":"Volume","volume_id":{first_id + index},'
            f'"name":"{volume.name}@{SCHEDULE}-{stamp}","pool_id":{volume.pool_id},'
            f'"size_bytes":{volume.size_bytes},"stripe_unit_bytes":{CHUNK_BYTES},"stripe_count":1,'
            f'"placement_id":{volume.placement_id},"created_at_ms":{at_ms},"version":{serial + 1},'
            '"next_epoch":1,"fence":{"floor":1,"ceiling":0,"revoked":[]},"fence_seq":0,'
            f'"fenced_seq":0,"attachments":[],"content":"ext4","region_chunks":{REGION_CHUNKS},'
            f'"snapshot":{{"is":"Snapshot","volume_id":{volume.volume_id},"serial":{serial},'
            f'"schedule":"{SCHEDULE}"}}}}'
        )
    layer = '{{"is":"Layer","layer_id":{},"volume_id":{},"parent_id":{}}}'.format
    for snapshot_id, (hour, volume) in enumerate(taken, first_id):
        yield layer(snapshot_id, volume.volume_id, snapshot_id - len(claims) if hour else 0)
        if hour == count - 1:
            yield layer(volume.volume_id, volume.volume_id, snapshot_id)
