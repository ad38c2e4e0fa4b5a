"""The findings about copysets that lack replicas, and about their recovery."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.rules.health.findings import (
    Finding,
    finding,
)
from curve_py.rules.health.remedies import (
    do,
    investigate,
    wait,
)
from curve_py.rules.health.survey import Survey
from curve_py.rules.health.wording import (
    copysets_of,
    some,
)
from curve_py.types import copyset_text

_STALLED_SECONDS = 300


def copyset_findings(survey: Survey) -> Iterator[Finding]:
    for pool, condition in survey.pool_conditions():
        if count := condition.copysets_at_risk:
            yield finding(
                "copysets_at_risk",
                pool.name,
                f"{copysets_of(count, pool)} are at risk: they cannot bear another failure.",
                do(wait("for the missing replicas before you stop another chunkserver")),
            )
        if count := condition.copysets_degraded:
            yield finding(
                "copysets_degraded",
                pool.name,
                f"{copysets_of(count, pool)} are degraded.",
                do(wait("until their replicas are back or rebuilt, which `curve task list` shows")),
            )
    yield from _recovery(survey)


def _recovery(survey: Survey) -> Iterator[Finding]:
    for note in survey.status.recovery.notes:
        yield finding(
            "recovery_stalled",
            "",
            note[:1].upper() + note[1:],
            do(investigate("remove that obstacle"), wait("for the recovery")),
        )
    started_before_ms = survey.now_ms - 1000 * _STALLED_SECONDS
    stalled = [task for task in survey.idle_tasks if task.started_at_ms < started_before_ms]
    if stalled:
        names = some([copyset_text(task.copyset_id) for task in stalled])
        yield finding(
            "recovery_stalled",
            "",
            f"The moves of these copysets began more than {_STALLED_SECONDS // 60} minutes ago, "
            f"and copy nothing: {names}.",
            do(investigate("see in `curve task list` what each move waits for")),
        )
