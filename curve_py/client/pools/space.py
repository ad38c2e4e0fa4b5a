"""The operation that lists the parts of a pool's used space."""

from __future__ import annotations

from curve_py.base.types import SPACE_PARTS_MAX
from curve_py.client.core.calls import Operation, Rpc
from curve_py.client.core.requests import check_positive
from curve_py.proto import space_pb2 as pb
from curve_py.records.by_name import record_from
from curve_py.records.space import PoolSpace, SpacePart


def pool_space(name: str, limit: int | None, skip: int = 0) -> Operation[PoolSpace]:
    """Without a limit, it returns all parts after the first `skip`."""
    if limit is not None:
        check_positive("The number of parts", limit)
    parts: list[SpacePart] = []
    while True:
        count = SPACE_PARTS_MAX if limit is None else min(limit - len(parts), SPACE_PARTS_MAX)
        request = pb.GetPoolSpaceRequest(pool_name=name, skip=skip + len(parts), limit=count)
        answer = yield Rpc("GetPoolSpace", request)
        for each in answer.parts:
            freed_bytes = each.freed_bytes if each.HasField("freed_bytes") else None
            parts.append(record_from(SpacePart, each, freed_bytes=freed_bytes))
        if len(parts) == limit or skip + len(parts) >= answer.part_count:
            used_bytes = answer.used_bytes if answer.HasField("used_bytes") else None
            return record_from(PoolSpace, answer, used_bytes=used_bytes, parts=tuple(parts))
