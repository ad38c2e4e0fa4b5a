"""tools/bench/measure prints given measurements with their JSON fields, and checks the limits."""

import json

import pytest
from harness.programs.feature_benchmark import run_benchmark
from typer.testing import CliRunner

from bench.features import backups, mirror, snapshots, terabytes
from bench.features.main import app
from bench.features.targets import Target

JUDGED = "name title unit value must goal kept reached"
COMPARED = "name title unit measured baseline kept runs baseline_runs"
ACCURACY = Target("iops", "writes", "% off", 5)
SAMPLES = backups.Samples(2**30, 1, 100, 110, 50, 50, 1, [2], [1], [30], [1])
# By command: what it measures, the fields of its first figure, and the end of that figure's row.
MISSES = {
    "snapshots --through=nbd": (
        [snapshots.figure(snapshots.WRITES, [(20, 100)])],
        f"{JUDGED} measured baseline runs",
        "20.0 IOPS 100.0 IOPS 0.20 x >= 0.3 x MISSED",
    ),
    "terabytes": (
        [target.judge(300, volume_bytes=2**40) for target in terabytes.TARGETS],
        f"{JUDGED} volume_bytes",
        "300 IOPS -",
    ),
    "qos --through=nbd": (
        [ACCURACY.compare("IOPS", [900], 1000)],
        COMPARED,
        "900.0 IOPS 1000.0 IOPS 10.00 % off <= 5 % off MISSED",
    ),
    "tls --through=nbd": (
        [Target("reads", "reads", must=0.8, at_most=False).compare("MiB/s", [1, 2, 9], [4])],
        COMPARED,
        "2.0 MiB/s 4.0 MiB/s 0.50 x >= 0.8 x MISSED",
    ),
    "backups": ([SAMPLES, SAMPLES], "name title unit value must kept", "30.00 s <= 10 s MISSED"),
    "mirror": (mirror.Samples(1, 9, [10], [9], [7] * 10, {"a": 6}), JUDGED, "1.00 x <= 2 x kept"),
}


@pytest.mark.parametrize("command", MISSES)
def test_a_missed_limit_is_printed_and_fails_only_the_check(command, monkeypatch):
    measured, fields, row = MISSES[command]
    name, *options = command.split()
    package = "features" if name in ("backups", "mirror") else "features.commands"
    monkeypatch.setattr(f"bench.{package}.{name}.measure", lambda *_: measured)
    # Choosing a path would run fio.
    monkeypatch.setattr(f"bench.features.commands.{name}.choose_path", str, raising=False)
    table = CliRunner().invoke(app, [name, *options], catch_exceptions=False)
    assert table.exit_code == 0, table.stderr
    assert row in " ".join(table.stdout.split())
    assert not {"MUST", "GOAL"} & set(table.stdout.upper().split())
    checked = CliRunner().invoke(app, [name, *options, "--check", "--json"])
    assert checked.exit_code == 1
    assert json.loads(checked.stdout)["figures"][0].keys() == set(fields.split())


@pytest.mark.parametrize(("rate", "kept"), [(949, False), (950, True), (1050, True), (1051, False)])
def test_a_rate_may_deviate_to_either_side(rate, kept):
    assert ACCURACY.compare("IOPS", [rate], 1000).verdict.kept is kept


@pytest.mark.parametrize(
    ("target", "pair", "verdict"),
    [
        (snapshots.PAUSE, (60, 10), (50, True, None)),
        (snapshots.PAUSE, (5, 10), (0, True, None)),
        (snapshots.CLONE, (5500, 5400), (5500, False, None)),
        (snapshots.WRITES, (20, 100), (0.2, False, None)),
        (snapshots.READS, (96, 100), (0.96, True, None)),
    ],
)
def test_verdicts_of_the_snapshot_benchmark(target, pair, verdict):
    figure = snapshots.figure(target, [pair]).fields
    assert (figure["value"], figure["kept"], figure["reached"]) == verdict


def test_a_refusal_is_a_sentence_and_the_exit_code_1():
    done = run_benchmark("rebuild", "--round-trip", "1", "--json")
    assert done.returncode == 1
    assert "at most 50ms" in json.loads(done.stdout)["error"]["remedy"]
    assert "Traceback" not in done.stderr
