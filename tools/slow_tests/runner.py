"""Runs parts stage by stage, and records each result as soon as it is known.

A stage is set up once for a batch of its parts, so they share its build or its Kubernetes bed.
A part that has begun is never cut off for the time limit: its time would have been wasted.
"""

from __future__ import annotations

import os
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from itertools import groupby

from slow_tests.catalog import Part, Stage
from slow_tests.checkout import Checkout
from slow_tests.ledger import Ledger, Result
from slow_tests.standing import Standing
from slow_tests.steps import Ending, Outcome, Steps

# A run with one of these tests less or something else than its part's name says.
NARROWING_VARIABLES = (
    *("CURVE_AARCH64_SEEDS", "CURVE_WAL_SEEDS", "FUZZ_SECONDS", "MIRROR_SEEDS", "NODES_PLOT"),
    *("NODES_SEED", "NODES_SEEDS", "OPERATOR_SEEDS", "SEAMS_SEED", "SIM_SEEDS_SANITIZED"),
    *("STORY_SECONDS", "STORY_SEEDS", "UNBOUNDED", "PYTEST_ADDOPTS", "GTEST_FILTER"),
    *("ASAN_OPTIONS", "LSAN_OPTIONS", "TSAN_OPTIONS", "UBSAN_OPTIONS"),
)
# No digest covers the harness and the scripts, but a result must come from the committed ones.
_MACHINERY = ("tests", "tools", ":!tests/records")
_FAILURE_LINES = 40


def say(text: str) -> None:
    print(f"{text}\n", end="", flush=True)  # in one write, because lanes share the output


def narrowing_variable() -> str | None:
    return next((name for name in NARROWING_VARIABLES if os.environ.get(name)), None)


def _why_unrecorded(part: Part, checkout: Checkout) -> str | None:
    """The reason why a run of this part would not show what the commit does, if there is one."""
    if variable := narrowing_variable():
        return f"{variable} is set"
    if not checkout.is_committed((*part.covered, *_MACHINERY)):
        return f"its files or the tests' scripts differ from commit {checkout.commit[:8]}"
    return None


class Runner:
    def __init__(self, checkout: Checkout, ledger: Ledger, steps: Steps, seconds: float) -> None:
        self._checkout, self._ledger, self._steps = checkout, ledger, steps
        self._deadline = time.monotonic() + seconds
        self.outcomes: dict[str, Outcome] = {}  # by part; one that did not fit has none

    def run(self, queue: list[Standing]) -> None:
        """Keeps the order. A batch is a row of consecutive parts of one stage."""
        while not self._steps.is_interrupted:
            queue = [each for each in queue if self._fits(each, self._set_up_seconds(each))]
            if not queue:
                return
            stage, row = next(groupby(queue, lambda each: each.part.stage))
            batch = list(row)
            if self._run_batch(stage, batch):
                queue = queue[len(batch) :]
            else:
                queue = [each for each in queue if each.part.stage != stage]

    def _fits(self, standing: Standing, set_up_seconds: float = 0) -> bool:
        return time.monotonic() + set_up_seconds + standing.expected_seconds <= self._deadline

    def _set_up_seconds(self, standing: Standing) -> float:
        stage = standing.part.stage
        if self._steps.has_run(f"set-up.{stage.name}"):
            return 60 * stage.set_up_minutes
        return 60 * stage.first_set_up_minutes

    def _run_batch(self, stage: Stage, batch: list[Standing]) -> bool:
        """Returns whether the stage could be set up. If not, its first part bears the failure."""
        say(f"== setting up {stage.name}")
        first = batch[0].part
        obstacle = _why_unrecorded(first, self._checkout)  # The set-up builds it into all parts.
        set_up = self._steps.run(f"set-up.{stage.name}", "set_up", stage.name)
        try:
            if set_up.outcome is not Outcome.PASSED:
                self._conclude(first, set_up, obstacle)
                return False
            with ThreadPoolExecutor(stage.lanes) as lanes:
                list(lanes.map(lambda each: self._run_part(each, obstacle), batch))
            return True
        finally:
            if set_up.outcome is not Outcome.UNAVAILABLE:
                self._tear_down(stage)

    def _tear_down(self, stage: Stage) -> None:
        name = f"tear-down.{stage.name}"
        ending = self._steps.run(name, "tear_down", stage.name, may_interrupt=False)
        if ending.outcome is not Outcome.PASSED:
            self._report(name, ending)

    def _run_part(self, standing: Standing, obstacle: str | None) -> None:
        part = standing.part
        if self._steps.is_interrupted or not self._fits(standing):
            return
        say(f"== {part.name}")
        obstacle = obstacle or _why_unrecorded(part, self._checkout)
        function = f"stage_{part.stage.name.replace('-', '_')}"
        ending = self._steps.run(part.name.replace("/", "."), function, *part.arguments)
        self._conclude(part, ending, obstacle)

    def _conclude(self, part: Part, ending: Ending, obstacle: str | None) -> None:
        """`obstacle` is what `_why_unrecorded` said before the run."""
        self._report(part.name, ending)
        if ending.outcome not in (Outcome.PASSED, Outcome.FAILED):
            return
        if obstacle := obstacle or _why_unrecorded(part, self._checkout):
            say(f"   {part.name} is not recorded, because {obstacle}")
            return
        result = Result(
            part=part.name,
            has_passed=ending.outcome is Outcome.PASSED,
            ended=datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),
            version=self._checkout.version,
            commit=self._checkout.commit[:8],
            digest=self._checkout.digest(part.covered),
            seconds=ending.seconds,
        )
        self._ledger.record(result)

    def _report(self, name: str, ending: Ending) -> None:
        self.outcomes[name] = ending.outcome
        match ending.outcome:
            case Outcome.PASSED:
                say(f"== {name}: {ending.seconds} s")
            case Outcome.FAILED:
                say(ending.last_lines(_FAILURE_LINES))
                say(f"== {name}: {ending.seconds} s, FAILED; see {ending.log}")
            case Outcome.UNAVAILABLE:
                say(f"== {name} cannot run here: {ending.last_lines(1)}")
            case Outcome.INTERRUPTED:
                say(f"== {name} was interrupted")
