"""The findings about chunkservers that send heartbeats, but do not keep up with their peers."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.rules.health.findings import LAGGING_SECONDS, Finding
from curve_py.rules.health.remedies import Action, do, otherwise, step, wait
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import about, counted, store_id


def lag_findings(survey: Survey) -> Iterator[Finding]:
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
            )
