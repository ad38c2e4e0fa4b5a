"""`curve bench run` from end to end: a tiny suite through the fio engine, beside the floor.

No time is asserted; figures only have to be there and to fit together.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
from harness.cluster import RunningCluster, processes_of
from harness.paths import ROOT
from harness.wait import eventually

from curve_py.bench.suites import MEASURES, Limit, check_figure, suite_directory

BUILD = Path(os.environ.get("CURVE_BUILD", "build"))
FIO = Path("build/fio/fio").absolute()
ENGINE = BUILD.absolute() / "native/fio/fio-curve.so"
FLOOR = BUILD.absolute() / "tools/bench/floor/curve_floor"

BOUND_SECONDS = 100.0

needs_fio = pytest.mark.skipif(
    not (FIO.exists() and ENGINE.exists() and FLOOR.exists()),
    reason="fio, its engine or the floor is not built (tools/test --only native builds them)",
)

SUITE = """
#: title Tiny
#: volume 64MiB
#: runs 1
#: seconds 1
[global]
volume=${CURVE_BENCH_VOLUME}
randrepeat=0
norandommap=1
[tiny]
#: title tiny mixed
#: floor write
#: must iops >= 1
#: must iops/floor >= 0.0000001
rw=randrw
bs=4k
iodepth=8
"""


@pytest.fixture
def programs(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, program in {"FIO": FIO, "FIO_ENGINE": ENGINE, "FLOOR": FLOOR}.items():
        monkeypatch.setenv(f"CURVE_{name}", str(program))


@needs_fio
@pytest.mark.usefixtures("programs")
def test_a_tiny_suite(cluster: RunningCluster, tmp_path: Path) -> None:
    suite, report, page = tmp_path / "tiny.fio", tmp_path / "a.json", tmp_path / "a.html"
    suite.write_text(SUITE)
    command = ["bench", "run", str(suite), "--dir", str(cluster.directory), "--no-drain", "--floor"]
    command += ["--limit", "tiny:max_us=0.001", "--json", str(report), "--html", str(page)]
    done = cluster.run(*command, json=False)
    assert done.returncode == 1, done.stderr  # for the limit that was given
    assert "tiny mixed" in done.stdout
    assert "MISSED" in done.stdout
    assert "not kept: tiny:max_us." in done.stderr
    [result] = json.loads(report.read_text())["results"]
    [run], [floor] = result["runs"], result["beside"]["floor"]
    assert run["measures"]["iops"] > 0
    assert set(run["directions"]) == {"read", "write"}
    assert run["measures"]["chunkserver_cpu_us_per_io"] > 0
    assert run["series"]
    for measure in run["measures"]:
        check_figure(Limit(measure, "", True), MEASURES)
    assert floor["measures"]["iops"] > 0
    assert [verdict["kept"] for verdict in result["verdicts"]] == [True, True, False]
    assert "<svg" in page.read_text()
    assert list(report.parent.glob("curve-bench-work-*")) == []
    assert volumes_left(cluster) == []

    command = ["bench", "run", str(suite), "--dir", str(cluster.directory), "--no-drain", "--check"]
    without = cluster.run(*command, json=False)
    assert without.returncode == 1
    assert "not kept: tiny:iops/floor (not measured)." in without.stderr

    unknown = cluster.run("bench", "run", str(suite), "--limit", "other:iops=1", json=False)
    assert unknown.returncode == 1
    assert "no job other" in unknown.stderr

    same = cluster.curve("bench", "compare", str(report), str(report))
    assert {figure["ratio"] for figure in same["figures"]} == {1.0}


@needs_fio
@pytest.mark.usefixtures("programs")
def test_a_restart_is_measured(cluster: RunningCluster, tmp_path: Path) -> None:
    """So small a volume fills no log: it is killed when the writes end."""
    report = tmp_path / "a.json"
    command = ["bench", "run", "scenario:restart", "--volume-size", "64MiB", "--seconds", "1"]
    done = cluster.run(*command, "--json", str(report), json=False)
    assert done.returncode == 0, done.stderr
    [result] = json.loads(report.read_text())["results"]
    [run] = result["runs"]
    assert run["measures"]["serving_seconds"] > 0
    assert 0 < run["measures"]["wal_used_percent"] < 100


def measured(tmp_path: Path, *words: str) -> tuple[str, list[dict]]:
    """Runs briefly on temporary clusters, and returns the tables and the results."""
    report, page = tmp_path / "a.json", tmp_path / "a.html"
    command = [sys.executable, "-m", "curve_py.cli.main", "bench", "run", "--runs=1"]
    command += ["--seconds=1", "--volume-size=64MiB", f"--json={report}", *words]
    command += ["--no-drain"] * ("--drain" not in words)
    with tempfile.TemporaryDirectory() as short:  # the agent's socket needs a short path
        environment = os.environ | {"TMPDIR": short}
        bench = subprocess.Popen([*command, f"--html={page}"], cwd="/", env=environment)
        try:
            assert bench.wait() == 0
        finally:  # after SIGKILL, its clusters and mounts would stay
            bench.terminate()
            bench.wait()
        assert not list(Path(short).glob("curve-bench-*"))
        assert not processes_of(Path(short))
    return page.read_text(), json.loads(report.read_text())["results"]


@needs_fio
@pytest.mark.long
@pytest.mark.usefixtures("programs")
@pytest.mark.timeout(1800)
def test_each_path_is_compared_with_the_release(tmp_path: Path) -> None:
    subprocess.run(["tools/build-release", "--engine"], check=True)
    jobs = ("--job=device-randread-4k-32", "--job=ext4-*-8", "--job=engine-read-*")
    against = f"--against={Path('build/release').absolute()}"
    page, results = measured(tmp_path, "device", "ext4", "engine", *jobs, against)
    device, ext4, engine = results
    assert [list(result["beside"]) for result in results] == [
        ["release", "engine"],
        ["release", "local"],
        ["release"],
    ]
    assert f"device ({device['runs'][0]['device_type']})" in page
    assert device["median"]["iops"] > 0 < device["beside"]["engine"][0]["measures"]["iops"]
    assert device["beside"]["release"][0]["measures"]["export_cpu_us_per_io"] > 0
    assert ext4["median"]["sync_mean_us"] > 0
    assert engine["beside"]["release"][0]["measures"]["chunkserver_cpu_us_per_io"] > 0


@needs_fio
@pytest.mark.long
@pytest.mark.usefixtures("programs")
@pytest.mark.timeout(600)
def test_scenarios_with_baselines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CURVE_POSTGRES", str(BUILD.absolute() / "bin/postgres"))
    page, (store, database) = measured(tmp_path, "scenario:new-store", "scenario:pgbench")
    assert store["median"]["iops"] > 0 < store["beside"]["used"][0]["measures"]["iops"]
    assert store["median"]["cpu_us_per_mib"] == pytest.approx(store["median"]["cpu_us_per_io"])
    assert database["median"]["tps"] > 0 < database["beside"]["local"][0]["measures"]["tps"]
    assert f"ext4 ({database['runs'][0]['device_type']})" in page


@needs_fio
@pytest.mark.long
@pytest.mark.usefixtures("programs")
def test_stores_in_memory_write_to_no_disk(tmp_path: Path) -> None:
    _, [result] = measured(tmp_path, "memory", "--floor", "--drain")
    assert result["title"].endswith("(in memory)")
    assert result["median"]["iops"] > 0 < result["beside"]["floor"][0]["measures"]["iops"]
    assert "wal_left_bytes" in result["median"]
    assert "disk_bytes_per_byte" not in result["median"]


@needs_fio
@pytest.mark.long
@pytest.mark.skipif(os.geteuid() != 0, reason="loop devices need root")
@pytest.mark.usefixtures("programs")
def test_the_budget_gives_the_time_of_each_stores_thread(tmp_path: Path) -> None:
    _, [result] = measured(tmp_path, "budget", "--job", "*write*")
    assert result["title"].endswith("(in memory, on loop devices)")
    assert len(result["runs"][0]["threads"]["chunkserver"]) >= 3


@needs_fio
@pytest.mark.long
@pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")
@pytest.mark.usefixtures("programs")
def test_a_suite_and_its_floor_run_across_a_network(tmp_path: Path) -> None:
    words = ["network", "--job", "*randwrite-4k-1", "--floor", "--round-trip", "2ms"]
    _, [result] = measured(tmp_path, *words)
    assert result["title"].endswith("(round trip of 2 ms)")
    assert result["median"]["iops"] > 0 < result["beside"]["floor"][0]["measures"]["iops"]


def test_a_scenario_takes_no_round_trip(tmp_path: Path) -> None:
    words = ("bench", "run", "scenario:idle", "--round-trip", "1ms")
    assert "Leave out scenarios" in RunningCluster(tmp_path).run(*words, json=False).stderr


# Below nohup, which these tests may run under, nobody is ended by SIGHUP.
HEARS = ["env", "--default-signal=HUP", sys.executable]


def states(cluster: RunningCluster) -> set[str]:
    stats = [Path(f"/proc/{pid}/stat").read_text() for pid in cluster.pids("chunkserver-").values()]
    return {stat.rpartition(")")[2].split()[0] for stat in stats}


def volumes_left(cluster: RunningCluster) -> list[str]:
    names = [volume["name"] for volume in cluster.curve("volume", "list")["volumes"]]
    return [name for name in names if "bench" in name]


@needs_fio
@pytest.mark.usefixtures("programs")
@pytest.mark.parametrize(
    "number", [signal.SIGTERM, pytest.param(signal.SIGHUP, marks=pytest.mark.long)]
)
def test_a_signal_in_mid_run_leaves_nothing(
    cluster: RunningCluster, tmp_path: Path, number: signal.Signals
) -> None:
    suite = tmp_path / "tiny.fio"
    suite.write_text(SUITE.replace("seconds 1", "seconds 120"))
    command = [*HEARS, "-m", "curve_py.cli.main", "bench", "run", str(suite)]
    command += ["--dir", str(cluster.directory), "--no-drain"]
    running = subprocess.Popen(command, cwd="/", stderr=subprocess.DEVNULL)

    def fio() -> Path | None:
        """Its process, once it runs the job; filling has another name."""
        for pid in Path(f"/proc/{running.pid}/task/{running.pid}/children").read_text().split():
            # Until it has become fio, a child has the words of its parent.
            try:
                words = Path(f"/proc/{pid}/cmdline").read_bytes()
            except (FileNotFoundError, ProcessLookupError):  # an earlier child has just ended
                continue
            if b"--output-format" in words and b"/tiny.fio" in words:
                return Path(f"/proc/{pid}")
        return None

    eventually(fio)
    process = fio()
    assert process is not None
    work = (process / "cwd").readlink()
    running.send_signal(number)
    running.send_signal(number)  # which does not end the cleaning up
    assert running.wait(BOUND_SECONDS) == 128 + number
    assert not process.exists()
    assert not work.exists()
    assert volumes_left(cluster) == []


def test_a_signal_does_not_leave_a_chunkserver_stopped(cluster: RunningCluster) -> None:
    program = (
        "from curve_py.cli.bench import failover as f; from curve_py.cli.main import main;"
        "f.SCENARIOS = f.SCENARIOS[-1:]; raise SystemExit(main())"
    )
    command = [*HEARS, "-c", program, "bench", "failover", "--dir", str(cluster.directory)]
    running = subprocess.Popen(command, cwd="/", stderr=subprocess.DEVNULL)
    eventually(lambda: "T" in states(cluster))
    running.send_signal(signal.SIGHUP)
    assert running.wait(BOUND_SECONDS) == 128 + signal.SIGHUP
    assert "T" not in states(cluster)
    assert volumes_left(cluster) == []


@needs_fio
def test_the_floor_ends_as_a_whole(tmp_path: Path) -> None:
    command = [str(FLOOR), "--dir", str(tmp_path), "--op", "writers", "--depth", "3"]
    with subprocess.Popen([*command, "--seconds", "120", "--working-set-mib", "16"]) as floor:
        eventually(lambda: len(processes_of(tmp_path)) == 4)
        floor.kill()
    eventually(lambda: not processes_of(tmp_path))


@needs_fio
def test_plain_fio_reads_every_suite(tmp_path: Path) -> None:
    variables = {"CURVE_FIO_ENGINE": str(ENGINE), "CURVE_DIR": str(tmp_path)}
    variables |= {"CURVE_BENCH_VOLUME": "v", "CURVE_BENCH_SIZE": "1g", "CURVE_BENCH_SECONDS": "5"}
    suites = sorted(suite_directory().glob("*.fio"))
    assert suites
    for suite in suites:
        done = subprocess.run(
            [FIO, "--parse-only", suite],
            cwd=tmp_path,
            env=os.environ | variables,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, f"{suite.name}: {done.stderr}"


def test_a_metaserver_is_measured_on_a_built_state() -> None:
    tool = [sys.executable, "-B", ROOT / "tools/bench/counts/metaserver"]
    printed = subprocess.check_output([*tool, "--volumes=20", "--idle-seconds=0.5", "--json"])
    figures = json.loads(printed)["20"]
    assert figures["state file, MB"] > 0.2  # the metaserver has written the 480 snapshots back
    assert min(figures.values()) > 0
