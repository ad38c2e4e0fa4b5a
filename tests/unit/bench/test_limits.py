"""Which limits count for a job, and what becomes of those that nothing was measured for."""

from __future__ import annotations

from dataclasses import replace

import pytest

from curve_py.bench import scenarios
from curve_py.bench.measure import Settings
from curve_py.bench.report import missed
from curve_py.bench.scenarios import SCENARIOS
from curve_py.bench.suites import Limit, check_figure
from curve_py.cli.main import main
from curve_py.cli.output import Output
from curve_py.errors import UnsupportedError


def test_a_limit_that_is_given_takes_the_place_of_the_jobs_own() -> None:
    own = [Limit("iops", "floor", False, 0.4), Limit("max_us", "", True, 5.0)]
    stricter, more = Limit("iops", "floor", False, 0.9), Limit("p50_us", "", True, 1.0)
    settings = Settings(
        limits=[("a", stricter), ("b", Limit("max_us", "", True, 9.0)), ("a", more)]
    )
    assert settings.limits_for("a", own) == [own[1], stricter, more]
    assert Settings().limits_for("a", own) == own


@pytest.mark.parametrize("allowed", [True, False])
def test_a_scenario_that_is_not_measured_keeps_no_limit(
    allowed: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Left out, or not possible on this machine."""

    def impossible(output: Output, settings: Settings) -> list[object]:
        raise UnsupportedError("No cgroups here.")

    one = replace(SCENARIOS[0], run=impossible)  # type: ignore[arg-type]
    monkeypatch.setattr(scenarios, "SCENARIOS", (one,))
    run = scenarios.left_out if allowed else scenarios.measure
    result = run("scenario:idle", Output(True), Settings())
    assert missed([result]) == ["idle:most_cpu_percent (not measured)"]


@pytest.mark.parametrize(
    ("limit", "words"),
    [
        ("gate-randread-4k-32:iops=1.2.3", "is not a limit"),
        ("gate-randread-4k-32:iosp=1", "There is no iosp for a limit."),
        ("gate-randread-4k-32:iops/engine=1", "There is no engine for a limit."),
        ("gate-randread-4k-32:floor=1", "There is no floor for a limit."),
        ("restart:iops=1", "There is no iops for a limit."),
        ("randread-4k-32:iops=1", "There is no job randread-4k-32"),
    ],
)
def test_a_limit_that_nothing_is_measured_for_is_refused_before_anything_starts(
    limit: str, words: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.delattr("curve_py.cli.bench.run.temporary_cluster")
    monkeypatch.setattr(scenarios, "measure", None)
    assert main(["bench", "run", "gate", "scenario:restart", "--limit", limit]) == 1
    assert words in capsys.readouterr().err


def test_the_limits_of_scenarios_are_for_what_they_measure() -> None:
    for scenario in SCENARIOS:
        for limit in scenario.limits:
            check_figure(limit, scenario.measures)
