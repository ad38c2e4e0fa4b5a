"""The findings about chunkservers that have no fault, but lag, rest or are not heard yet."""

from __future__ import annotations

import time
from collections.abc import Iterator

from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import ABSENT, LAGGING_SECONDS, Draft
from curve_py.rules.health.remedies import (
    Action,
    after_return,
    do,
    investigate,
    otherwise,
    placed,
    run,
    step,
    wait,
    when_done,
)
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import NEW_STORE, about, counted, short_id, store_id


def store_findings(survey: Survey) -> Iterator[Draft]:
    for store in survey.stores:
        if store.endangered_count:  # losses.py explains why it does not start
            continue
        if store.maintenance_until_ms:
            yield _in_maintenance(store, survey)
        if store.copy_on_write_path:
            rewrite = "rewrite that file as in 'A store on Btrfs' in docs/guides/failures.md"
            yield about(
                store,
                "store_copy_on_write",
                f"has {store.copy_on_write_path} on Btrfs with copy-on-write. Overwrites can fill "
                "that file system and stop the store",
                do(placed(investigate(rewrite, store_id(store)), NEW_STORE)),
            )
        if store.state == pb.CHUNKSERVER_STATE_UNSPECIFIED and not store.HasField("disk_fault"):
            why = "has not been heard yet by the leading metaserver, which is new or overloaded"
            yield about(store, "chunkserver_unknown", why, do(wait("five seconds")))
    yield from (each.causing(ABSENT) for each in _lags(survey))


def _in_maintenance(store: pb.Chunkserver, survey: Survey) -> Draft:
    until = time.strftime("%F %T %Z", time.localtime(store.maintenance_until_ms / 1000))
    is_down = store.state == pb.CHUNKSERVER_STATE_DOWN and not store.heard_on_servers
    start = [step(Action.START, "it", store_id(store))] if is_down else []
    end = when_done(store_id(store), *start, run("chunkserver maintenance off", short_id(store)))
    return about(
        store,
        "chunkserver_maintenance",
        f"is {'down and ' if is_down else ''}in maintenance until {until}",
        *after_return(survey.pod_of(store.store_id), end),
    ).causing(ABSENT if is_down else "")


def _lags(survey: Survey) -> Iterator[Draft]:
    lags = {each.store_id: each for each in survey.status.store_lags}
    for store in survey.stores_up:
        if (lag := lags.get(store.store_id)) is None:
            continue
        subject = store_id(store)
        restart = otherwise(step(Action.RESTART, "it", subject))
        callers = {}  # by the address that they call
        if lag.unreached_count:
            callers[store.data_address] = f"the leaders of {lag.unreached_count} of its copysets"
        if lag.takes_no_orders:
            callers[store.admin_address] = "the metaservers"
        if callers:
            # A broken link gives both of its ends this finding, so the remedy blames neither.
            link = f"between it ({' and '.join(callers)}) and them, where either end may be faulty"
            yield about(
                store,
                "chunkserver_cut_off",
                f"sends heartbeats, but {' and '.join(callers.values())} get no answer from it",
                do(step(Action.REPAIR_NETWORK, link, subject)),
                restart,
            )
        if lag.behind_count:
            yield about(
                store,
                "replicas_lagging",
                f"has {counted(lag.behind_count, 'replica')} more than {LAGGING_SECONDS} s behind "
                "the leader",
                do(wait("until it has caught up, for which it needs free space")),
                otherwise(
                    step(Action.REPAIR_DISK, "its disk if that is slow", subject),
                    step(Action.REPAIR_NETWORK, "to it if that loses packets", subject),
                ),
                restart,
            ).due_to("store_full", subject)
