"""The findings about the area of a checkpoint that holds fences, tombstones and layers (R8)."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import NEARLY_FULL_PERCENT, Draft
from curve_py.rules.health.remedies import Action, Advice, do, if_decided, investigate, step
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import about, disk_growth, store_id

# A store refuses an order that would pass the limit, so it stays a little below.
_FULL_PERCENT = 99
_RECORD_BYTES_MAX = 384 << 20  # of a store of 64 GiB or more


def checkpoint_findings(survey: Survey) -> Iterator[Draft]:
    for store in survey.stores_up:
        if not store.usage.record_bytes_max:
            continue
        percent = 100 * store.usage.record_bytes // store.usage.record_bytes_max
        if percent >= _FULL_PERCENT:
            predicate = (
                "has used up its space for records of volumes and snapshots, so its copysets "
                "refuse first attaches, snapshots and clones"
            )
            yield about(store, "checkpoint_full", predicate, *_remedies(store))
        elif percent >= NEARLY_FULL_PERCENT:
            predicate = f"has used {percent} % of its space for records of volumes and snapshots"
            yield about(store, "checkpoint_nearly_full", predicate, *_remedies(store))


def _remedies(store: pb.Chunkserver) -> Iterator[Advice]:
    if store.usage.record_bytes_max < _RECORD_BYTES_MAX:
        yield do(investigate("enlarge its disk"), disk_growth(store))
    delete = step(Action.DELETE_DATA, "(snapshots or whole volumes)", store_id(store))
    yield if_decided("some data is not needed", delete)
