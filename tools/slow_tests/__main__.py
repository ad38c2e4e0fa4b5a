"""The commands behind tools/test, which calls this as RECORDS LOGS COMMAND [WORD...]."""

from __future__ import annotations

import math
import os
import signal
import sys
from collections import Counter
from pathlib import Path

# PYTHONPATH would pass this on to every test.
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from slow_tests import RefusedError, catalog
from slow_tests.checkout import Checkout
from slow_tests.ci_choice import CiChoice
from slow_tests.ledger import Ledger
from slow_tests.runner import NARROWING_VARIABLES, Runner, narrowing_variable, say
from slow_tests.standing import Standing, State, judge, most_urgent_first
from slow_tests.steps import Outcome, Steps

_INTERRUPTED_STATUS = 130


class Commands:
    """Each method returns the exit status."""

    def __init__(self, records: Path, logs: Path) -> None:
        self._checkout = Checkout(Path.cwd())
        self._parts = catalog.parts_of(self._checkout.root)
        self._ledger = Ledger(records)
        self._logs = logs

    def list_parts(self, names: list[str]) -> int:
        standings = self._standings(names)
        for standing in standings:
            say(str(standing))
        say(_summary(self._standings([])))
        return 0

    def check_release(self) -> int:
        standings = self._standings([])
        blocking = [each for each in most_urgent_first(standings) if each.blocks_release]
        for standing in blocking:
            say(str(standing))
        say(_summary(standings))
        return 1 if blocking else 0

    def run_named(self, names: list[str], repeated: list[str]) -> int:
        """Runs in the checkout as it is. A part that has passed runs only if it is `repeated`."""
        queue = []
        for each in self._standings(names):
            is_same = self._checkout.is_committed(each.part.covered) and not narrowing_variable()
            if each.state is State.PASSED and is_same and each.part.name not in repeated:
                say(f"== {each.part.name} has passed on the same code")
            else:
                queue.append(each)
        return self._run(queue, math.inf, failures=(Outcome.FAILED, Outcome.UNAVAILABLE))

    def run_next(self, minutes: int, names: list[str]) -> int:
        for variable in NARROWING_VARIABLES:
            os.environ.pop(variable, None)
        self._ledger.keep_only({part.name for part in self._parts})
        queue = most_urgent_first(self._standings(names))
        say(f"== commit {self._checkout.commit[:8]}; parts that are due: {len(queue)}")
        return self._run(queue, 60 * minutes, failures=(Outcome.FAILED,))

    def _standings(self, names: list[str]) -> list[Standing]:
        results = self._ledger.read()
        parts = catalog.select(self._parts, names) if names else self._parts
        return [judge(part, results.get(part.name), self._checkout) for part in parts]

    def _run(self, queue: list[Standing], seconds: float, failures: tuple[Outcome, ...]) -> int:
        steps = Steps(self._checkout.root, self._logs)
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, lambda *_: steps.interrupt())
        runner = Runner(self._checkout, self._ledger, steps, seconds)
        runner.run(queue)
        if steps.is_interrupted:
            return _INTERRUPTED_STATUS
        failed = [name for name, outcome in runner.outcomes.items() if outcome in failures]
        passed = list(runner.outcomes.values()).count(Outcome.PASSED)
        left = [each for each in queue if each.part.name not in runner.outcomes]
        if left:
            shortest = math.ceil(min(each.expected_seconds for each in left) / 60)
            say(f"Parts left for a longer run: {len(left)}. The shortest takes {shortest} min.")
        say(_summary(self._standings([])))
        if failed:
            say(f"failed parts: {' '.join(failed)}")
        say(f"parts: {passed} passed, {len(failed)} failed")
        return 1 if failed else 0


def _summary(standings: list[Standing]) -> str:
    counts = Counter(each.state for each in standings)
    states = ", ".join(f"{counts[state]} {state.name.lower()}" for state in State if counts[state])
    blocking = [each for each in standings if each.blocks_release]
    hours = sum(each.expected_seconds / each.part.stage.lanes for each in blocking) / 3600
    return f"The ledger has {states}. A release requires {len(blocking)} more, about {hours:.1f} h."


def _run_command(command: str, words: list[str], records: Path, logs: Path) -> int:
    match command, words:
        case "ci-tests", folders:
            say("\n".join(CiChoice(Path.cwd()).longest_first(folders)))
            return 0
        case "record-seconds", [report]:
            CiChoice(Path.cwd()).record_seconds(Path(report))
            return 0
        case "list", names:
            return Commands(records, logs).list_parts(names)
        case "check-release", []:
            return Commands(records, logs).check_release()
        case "run", names:
            return Commands(records, logs).run_named(names, repeated=names)
        case "run-if-due", names:
            return Commands(records, logs).run_named(names, repeated=[])
        case "next", [minutes, *names]:
            return Commands(records, logs).run_next(int(minutes), names)
    raise RefusedError(f"unknown command {command}; see tools/test --help")


def main() -> int:
    records, logs, command, *words = sys.argv[1:]
    try:
        return _run_command(command, words, Path(records), Path(logs))
    except RefusedError as error:
        print(f"test: {error}", file=sys.stderr)
        return 1
    except BrokenPipeError:  # as after `tools/test --list | head`
        os._exit(128 + signal.SIGPIPE)


if __name__ == "__main__":
    sys.exit(main())
