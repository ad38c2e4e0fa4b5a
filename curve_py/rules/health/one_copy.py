"""The findings about copysets in which one of two replicas has gone on alone (R28)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from curve_py.proto import meta_pb2 as pb
from curve_py.proto.health_pb2 import OneCopy
from curve_py.rules.data_loss import one_copy_since
from curve_py.rules.health.findings import ABSENT, Draft, finding
from curve_py.rules.health.remedies import (
    Action,
    do,
    if_lost,
    investigate,
    otherwise,
    run,
    step,
    wait,
)
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import about, copysets_of, counted, short_id, store_id


def one_copy_findings(survey: Survey) -> Iterator[Draft]:
    """A removed survivor has left no current copy, which `copysets_lost` reports."""
    pools = {each.id: each for each in survey.status.pools}
    stores = {each.store_id: each for each in survey.stores}
    by_store: defaultdict[bytes, list[OneCopy.Survivor]] = defaultdict(list)
    for found in survey.status.one_copies:
        survivors = [each for each in found.survivors if each.store_id in stores]
        if survivors and found.pool_id in pools:
            yield _one_copy(pools[found.pool_id], found, survivors, survey)
        for each in survivors:
            by_store[each.store_id].append(each)
    for key, parts in by_store.items():
        store = stores[key]
        may_serve = store.state in (pb.CHUNKSERVER_STATE_UP, pb.CHUNKSERVER_STATE_UNSPECIFIED)
        if not (may_serve or store.heard_on_servers or store.endangered_count):
            yield _only_copy_down(store, parts, survey.now_ms)


def _one_copy(
    pool: pb.Pool, found: OneCopy, survivors: Sequence[OneCopy.Survivor], survey: Survey
) -> Draft:
    count = sum(each.copyset_count for each in survivors)
    since = one_copy_since(min(each.since_ms for each in survivors), survey.now_ms)
    message = (
        f"{copysets_of(count, pool)} have had one current copy {since}. Their new writes are on "
        "one disk, and would be lost with it."
    )
    if found.volume_names:
        more = (
            " and more, which `curve volume list` shows as at risk"
            if found.has_more_volumes
            else ""
        )
        message += f" Their volumes: {', '.join(found.volume_names)}{more}."
    away = [each for each in survey.stores_of(pool) if each.state != pb.CHUNKSERVER_STATE_UP]
    remedies = [
        do(wait("until the second replicas have caught up")),
        otherwise(investigate("see in `curve task list` what they wait for")),
    ]
    add = step(Action.ADD_CHUNKSERVER, "that can take the second replicas", pool.name)
    if away:
        back = "until the chunkservers that other findings name are back, and have caught up"
        remedies = [do(wait(back)), otherwise(add)]
    elif len(pool.store_ids) < pool.replica_count:  # the other one was removed
        remedies[0] = do(add)
    return finding("one_copy", pool.name, message, *remedies).due_to(ABSENT, *map(store_id, away))


def _only_copy_down(store: pb.Chunkserver, parts: Sequence[OneCopy.Survivor], now_ms: int) -> Draft:
    copysets = counted(sum(each.copyset_count for each in parts), "copyset")
    since = one_copy_since(min(each.since_ms for each in parts), now_ms)
    return about(
        store,
        "only_copy_down",
        f"does not serve, and has the only current copy of {copysets}. Their I/O waits until it "
        f"runs again, because their other replicas lack the writes {since}. Nothing is lost if it "
        "returns with its disk",
        do(step(Action.START, "it", store_id(store))),
        if_lost(
            [store_id(store)],
            run("chunkserver remove --lost --accept-loss", short_id(store)),
            run("copyset recover --accept-loss", note=f"this gives up the writes {since}"),
        ),
    )
