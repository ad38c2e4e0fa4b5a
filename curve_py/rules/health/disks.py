"""The findings about stores that do not serve: failed, down, gone or in maintenance."""

from __future__ import annotations

import time
from collections.abc import Iterator

from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import (
    Finding,
)
from curve_py.rules.health.losses import giving_up
from curve_py.rules.health.remedies import (
    Action,
    do,
    if_running,
    investigate,
    otherwise,
    run,
    step,
    wait,
    when_done,
)
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import (
    about,
    short_id,
    store_id,
)


def disk_findings(survey: Survey) -> Iterator[Finding]:
    for store in survey.stores:
        if store.endangered_count:  # losses.py explains why it does not start
            continue
        if store.maintenance_until_ms:
            yield _in_maintenance(store)
            if store.state == pb.CHUNKSERVER_STATE_DOWN:
                continue
        if store.state != pb.CHUNKSERVER_STATE_UP:
            yield _not_up(store, survey)


def _in_maintenance(store: pb.Chunkserver) -> Finding:
    until = time.strftime("%F %T %Z", time.localtime(store.maintenance_until_ms / 1000))
    is_down = store.state == pb.CHUNKSERVER_STATE_DOWN
    start = [step(Action.START, "it", store_id(store))] if is_down else []
    return about(
        store,
        "chunkserver_maintenance",
        f"is {'down and ' if is_down else ''}in maintenance until {until}",
        when_done(store_id(store), *start, run("chunkserver maintenance off", short_id(store))),
    )


def _not_up(store: pb.Chunkserver, survey: Survey) -> Finding:
    subject = store_id(store)
    when_silent = (
        do(step(Action.START, "it", subject)),
        if_running(subject, step(Action.REPAIR_NETWORK, "to it", subject)),
        otherwise(investigate("check its log and its clock", subject)),
        giving_up(store, survey),
    )
    match store.state:
        case pb.CHUNKSERVER_STATE_FAILED:
            return about(
                store,
                "chunkserver_failed",
                f"is out of service: {store.failure.rstrip('.')}",
                do(
                    step(Action.REPAIR_DISK, "its disk", subject),
                    step(Action.RESTART, "the chunkserver", subject),
                ),
                giving_up(store, survey),
            )
        case pb.CHUNKSERVER_STATE_GONE:
            predicate = "is gone: it has been silent for too long, and counts as lost"
            return about(store, "chunkserver_gone", predicate, *when_silent)
        case pb.CHUNKSERVER_STATE_DOWN:
            return about(store, "chunkserver_down", "is down", *when_silent)
    predicate = "has not reported to the new leader of the metaservers yet"
    return about(store, "chunkserver_unknown", predicate, do(wait("five seconds")))
