"""Adds up the space of several replicas by owner, in steps that let I/O and other calls go on.

Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from operator import add

from chunkserver.store import Store
from curve_py.base import clock
from curve_py.proto import chunkserver_pb2 as pb

_SECONDS = 1.0  # after which no further copyset is begun
_FIGURES = ("total_bytes", "head_bytes", "shared_bytes", "live_bytes", "live_unshared_bytes")


async def count_space(store: Store, copyset_ids: Sequence[int]) -> pb.SpaceCount:
    answer = pb.SpaceCount()
    owners: dict[int, tuple[int, ...]] = {}
    ends_at = clock.monotonic() + _SECONDS
    for index, copyset_id in enumerate(copyset_ids):
        if index and clock.monotonic() > ends_at:
            answer.postponed.extend(copyset_ids[index:])
            break
        for result in store.native.count_space(copyset_id):
            if result is None:
                await asyncio.sleep(0)
                continue
            used_bytes, found = result
            answer.counted.append(copyset_id)
            answer.used_bytes += used_bytes
            for owner_id, figures in found.items():
                known = owners.get(owner_id)
                owners[owner_id] = tuple(map(add, known, figures)) if known else figures
    for owner_id, figures in owners.items():
        answer.owners.add(owner_id=owner_id, **dict(zip(_FIGURES, figures, strict=True)))
    return answer
