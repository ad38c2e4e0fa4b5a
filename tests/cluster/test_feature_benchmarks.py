"""The commands of tools/bench/measure from end to end, with their smallest sizes.

No time is asserted. The figures only have to be there, and to fit together.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest
from harness.clients import qemu_io
from harness.paths import BUILD, ROOT
from harness.programs.feature_benchmark import benchmark_report, run_benchmark

FIO = ROOT / "build/fio/fio"
ENGINE = BUILD / "native/fio/fio-curve.so"


@pytest.mark.long
@pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")
def test_locality_saves_bytes_between_zones() -> None:
    words = ("locality", "traffic", "--runs", "1", "--seconds", "1", "--check")
    [figure] = benchmark_report(*words)["figures"]
    # Each write reaches two followers. Without locality, two of three requests also have to travel.
    replicated, far = 0.3 * 2 * 4096, 2 / 3 * 4096
    assert 0.9 * replicated < figure["measured"] < 0.9 * (replicated + far) < figure["baseline"]


def test_the_round_trip_between_zones_is_checked() -> None:
    assert "at most 50ms" in run_benchmark("locality", "read", "--round-trip", "1").stderr


@pytest.mark.long
def test_snapshots_are_measured() -> None:
    options = ("--runs=1", "--seconds=1", "--volume-size=8MiB", "--through=nbd")
    figures = benchmark_report("snapshots", *options)["figures"]
    assert [figure["name"] for figure in figures] == ["pause", "clone", "writes", "reads"]
    assert all(figure["measured"] > 0 < figure["baseline"] for figure in figures)


@pytest.mark.long
@pytest.mark.skipif(not (FIO.exists() and ENGINE.exists()), reason="fio or its engine is not built")
def test_a_full_store_is_measured(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CURVE_FIO", str(FIO))
    monkeypatch.setenv("CURVE_FIO_ENGINE", str(ENGINE))
    options = ("--volume-size=20GiB", "--writes=5000")
    figures = benchmark_report("terabytes", *options)["figures"]
    values = {figure["name"]: figure["value"] for figure in figures}
    assert values["iops"] > 0 < values["ratio"]
    assert 0 < values["map_sectors"] < 0.15
    assert values["discarded_share"] > 0.9


@pytest.mark.long
def test_backups_are_measured(monkeypatch: pytest.MonkeyPatch) -> None:
    from harness.minio_server import PROGRAM

    monkeypatch.setenv("PATH", str(PROGRAM.parent), prepend=os.pathsep)
    options = ("--runs=1", "--small-size=8MiB", "--large-size=16MiB")
    figures = benchmark_report("backups", *options)["figures"]
    values = {figure["name"]: figure["value"] for figure in figures}
    assert len(values) == 6
    assert all(value > 0 for value in values.values())
    assert 1 < values["incremental"] < 2


@pytest.mark.long
def test_limits_are_measured() -> None:
    options = ("--runs=1", "--seconds=1", "--through=nbd")
    figures = benchmark_report("qos", *options)["figures"]
    assert [each["name"] for each in figures] == [
        "iops",
        "bandwidth",
        "cost",
        "noisy",
        "limited",
        "yield",
    ]
    assert all(each["measured"] > 0 < each["baseline"] for each in figures)


@pytest.mark.long
def test_the_cost_of_tls_is_measured() -> None:
    options = ("--runs=1", "--seconds=1", "--through=nbd")
    figures = benchmark_report("tls", *options)["figures"]
    assert [each["name"] for each in figures] == ["writes", "reads", "large_writes", "large_reads"]
    assert all(each["measured"] > 0 < each["baseline"] for each in figures)


@pytest.mark.long
@pytest.mark.skipif(not qemu_io.IS_AVAILABLE, reason="libblkio comes from Debian")
def test_vhost_user_is_compared_with_nbd(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CURVE_QEMU_IMG", str(BUILD / "qemu/qemu-img"))
    report = benchmark_report("vhost-user", "--runs=1", "--seconds=1")
    figures = {each["name"]: each for each in report["figures"]}
    for name in ("reads_to_nbd", "writes_to_nbd"):
        assert min(figures[name]["measured"], figures[name]["baseline"]) > 0


@pytest.mark.long
@pytest.mark.skipif(os.geteuid() != 0, reason="block devices need root")
@pytest.mark.parametrize(
    ("row", "count"),
    [
        ("idle", 4),
        ("fdatasync", 6),
        ("large-reads", 1),
        ("sustained", 2),
        ("catch-up", 2),
        ("snapshots", 1),
        ("new-files", 4),
        ("headline", 16),
        ("ext4", 2),
    ],
)
def test_an_everyday_row_is_measured(row: str, count: int) -> None:
    checkout = Path(sys.prefix).parent  # This version stands in for the release.
    sizes = ("--runs=1", "--seconds=1", "--volume-size=128MiB", "--attachments=20")
    figures = benchmark_report("everyday", row, f"--against={checkout}", *sizes)["figures"]
    assert len({figure["name"] for figure in figures}) == count
    assert all(each["measured"] > 0 < each["baseline"] for each in figures)


def test_an_everyday_row_asks_for_its_release() -> None:
    assert "--against" in run_benchmark("everyday", "sustained").stderr


@pytest.mark.timeout(1800)
def test_an_aged_cluster_is_measured_and_used_again(tmp_path: Path) -> None:
    common = ("year", "--runs=1", "--seconds=1", f"--keep={tmp_path / 'c'}")
    sizes = ("--volumes=8", "--busy=4", "--snapshots=2")
    data = benchmark_report(*common, *sizes, "--only=data", seconds=900)
    assert [figure["name"] for figure in data["figures"]] == [
        f"{phase}_{measure}"
        for phase in ("alone", "backup", "move", "rebuild")
        for measure in ("rate", "p99")
    ]
    control = benchmark_report(*common, "--only=control", seconds=900)
    kinds = {figure["name"].split()[0] for figure in control["figures"]}
    assert kinds == {"idle", "curve", "GET", "CSI"}
    for report in (data, control):
        assert (report["volumes"], report["busy"], report["snapshots"]) == (8, 4, 2)
        assert 0.75 < report["full_share"] < 0.85
        assert all(figure["measured"] > 0 < figure["baseline"] for figure in report["figures"])


@pytest.mark.long
@pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")
def test_two_replicas_are_measured() -> None:
    sizes = ("--runs=1", "--seconds=1", "--copysets=16", "--volume-size=128MiB", "--through=nbd")
    figures = benchmark_report("two-replicas", *sizes, seconds=600)["figures"]
    values = {each["name"]: each["value"] for each in figures}
    assert len(values) == 6
    assert all(value > 0 for value in values.values())
    assert 1 <= values["copied_long"] <= 3
