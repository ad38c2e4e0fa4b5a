"""curve bench run SUITE...: fio job files on a cluster, beside the least that is possible."""

from __future__ import annotations

import contextlib
import os
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator
from fnmatch import fnmatchcase
from importlib.metadata import version
from pathlib import Path
from typing import Annotated

import typer

from curve_py.base.signals import ended_in_order
from curve_py.base.types import log_bytes
from curve_py.bench import scenarios
from curve_py.bench.floor import Floor
from curve_py.bench.host import describe
from curve_py.bench.html import write_html
from curve_py.bench.measure import Bench, Settings, without_runs
from curve_py.bench.network import delayed_network
from curve_py.bench.paths import choose_path, find_program
from curve_py.bench.release import check_release, release_cluster
from curve_py.bench.report import (
    BASELINE_COLUMNS,
    BUDGET_COLUMNS,
    LIMIT_COLUMNS,
    RESULT_COLUMNS,
    THREAD_COLUMNS,
    Report,
    Result,
    baseline_rows,
    budget_rows,
    disturbances,
    limit_rows,
    missed,
    path_sentence,
    result_row,
    thread_rows,
    to_json,
)
from curve_py.bench.space import CHUNKSERVERS, disk_bytes, store_bytes, store_remarks
from curve_py.bench.suites import (
    MEASURES,
    RELEASE,
    SCENARIO,
    IoPath,
    Suite,
    check_figure,
    load_suite,
    members,
    parse_given_limit,
    suite_directory,
    suite_names,
)
from curve_py.bench.systems import CurveSystem, OtherSystem, System
from curve_py.bench.temporary import (
    MEMORY_DIRECTORY,
    check_memory,
    check_space,
    sparse_device,
    temporary_cluster,
)
from curve_py.cli.idle_options import Idle, Takes
from curve_py.cli.options import seconds_option
from curve_py.cli.output import Output
from curve_py.cli.typed_values import ReadAs
from curve_py.cli.verb import verb
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.resolve import ENV_SECRET
from curve_py.errors import CurveError, InvalidError
from curve_py.local.cluster import LocalCluster
from curve_py.parsing.sizes import parse_size

RoundTripOption = Annotated[
    float | None,
    seconds_option(
        "--round-trip",
        meaning="Give each chunkserver a host in a private network with this round trip, like 1ms. "
        "It needs root.",
    ),
]


@verb(
    idle=[
        Idle(
            "dir",
            when=lambda values: values["system"],
            why="with --system, which names what is measured",
        ),
        Idle(
            *("dir", "system", "floor", "runs", "seconds", "volume_size", "drain", "budget"),
            *("limit", "check", "html", "through", "only", "against", "round_trip"),
            when=lambda values: values["list_"],
            why="with --list, which measures nothing",
        ),
    ]
)
@ended_in_order()
def run(
    suites: Annotated[
        list[str] | None,
        typer.Argument(metavar="SUITE...", help="Names (see --list), or fio job files."),
    ] = None,
    dir: Annotated[  # noqa: A002
        Path | None,
        typer.Option(
            "--dir",
            metavar="D",
            help="Cluster to use; by default a new one for each suite, removed afterwards.",
            show_default=False,
        ),
    ] = None,
    system: Annotated[
        Path | None,
        typer.Option(
            "--system",
            metavar="FILE",
            help="Another system, described in a file (tools/bench/peers), instead of a cluster.",
            show_default=False,
        ),
    ] = None,
    floor: Annotated[
        bool, typer.Option("--floor", help="Also run a minimal program as a baseline.")
    ] = False,
    runs: Annotated[
        int | None,
        typer.Option(min=1, help="Runs of each job; medians count. By default the suite's, 5."),
    ] = None,
    seconds: Annotated[
        float | None,
        seconds_option(meaning="Length of a run. By default the suite's, 5.", least=1),
    ] = None,
    volume_size: Annotated[
        str | None,
        typer.Option(metavar="S", help="Size of the volume. By default the suite's."),
        ReadAs.SIZE,
    ] = None,
    drain: Annotated[
        bool,
        typer.Option(help="Also measure the flush of the WALs after each run."),
    ] = True,
    budget: Annotated[
        bool,
        typer.Option(
            "--budget",
            help="Profile the CPU time with perf, which costs a little.",
        ),
    ] = False,
    limit: Annotated[
        list[str] | None,
        typer.Option(
            metavar="JOB:MEASURE[/BASE]=VALUE",
            help="A limit instead of the suite's; the exit code is 1 when it is missed, or its "
            "figure was not measured.",
        ),
        Takes.ONE_VALUE_PER_KEY,
    ] = None,
    check: Annotated[
        bool,
        typer.Option(
            "--check", help="Exit with 1 when a limit of a suite is missed or was not measured."
        ),
    ] = False,
    json: Annotated[
        Path | None,
        typer.Option("--json", metavar="FILE", help="Write all figures to this file; - is stdout."),
    ] = None,
    html: Annotated[
        Path | None,
        typer.Option("--html", metavar="FILE", help="Write a report with plots to this file."),
    ] = None,
    list_: Annotated[bool, typer.Option("--list", help="List the suites and exit.")] = False,
    through: Annotated[
        IoPath | None,
        typer.Option(
            metavar="engine|nbd|device|nvme",
            help="The path from fio to the volumes. By default Curve's fio engine where it is "
            "built, else NBD, else a block device, which needs root.",
            show_default=False,
        ),
    ] = None,
    only: Annotated[
        list[str] | None,
        typer.Option(
            "--job", metavar="PATTERN", help="Run only the suites' jobs that match, such as '*-32'."
        ),
    ] = None,
    against: Annotated[
        Path | None,
        typer.Option(
            metavar="CHECKOUT",
            help="A built checkout of another version of Curve. It runs each job of the suites "
            "too, in a cluster of its own and in alternating runs.",
        ),
    ] = None,
    round_trip: RoundTripOption = None,
) -> None:
    """Measure rates, latencies, CPU time and write amplification with fio.

    It fills the volumes first. Do nothing else on the
    machine meanwhile. An installed package measures with the distribution's fio. In the checkout,
    tools/bench/run builds Curve's fio engine and the floor.
    """
    if not dir:  # a new cluster has a secret of its own, also for the child processes
        os.environ.pop(ENV_SECRET, None)
    output = Output(json is not None and str(json) == "-")
    directory = suite_directory()
    if list_:
        _list(output, directory)
        return
    if not suites:
        raise InvalidError("No suite is named.", "See: curve bench run --list")
    settings = Settings(
        runs,
        seconds,
        parse_size(volume_size) if volume_size else None,
        drain,
        budget,
        [parse_given_limit(text) for text in limit or []],
        against=against,
    )
    # Everything is read before anything is started.
    plan: list[Suite | str] = [
        scenarios.checked(name) if name.startswith(SCENARIO) else load_suite(directory, name)
        for name in members(directory, suites)
    ]
    if only:
        plan = _select_jobs(plan, only)
    _check_limits(plan, settings)
    for path in (json, html):
        if path and str(path) != "-":
            _check_writable(path)
    other = OtherSystem(system) if system else None
    own_clusters = not (other or dir)
    if own_clusters:
        _check_space(plan, floor, settings)
        _label_jobs(plan, settings, round_trip)
    if other and through not in (None, IoPath.ENGINE):
        raise InvalidError(
            f"{other.name} is measured with the fio options in its file.", "Leave out --through."
        )
    uses_fio = any(isinstance(s, Suite) or (own_clusters and scenarios.uses_fio(s)) for s in plan)
    if uses_fio and not other:
        jobs = [job for step in plan if isinstance(step, Suite) for job in step.jobs]
        parallel_jobs = any(job.copies > 1 and not job.export for job in jobs)
        settings.path = choose_path(through, parallel_jobs=parallel_jobs)
    if against:
        _check_against(against, plan, own_clusters, settings.path)
    if round_trip is not None:
        _check_round_trip(plan, own_clusters and not against)
    floor_program = _find_floor() if floor else None
    report = _new_report(other, settings.path if uses_fio else "")
    with delayed_network(CHUNKSERVERS, round_trip) as settings.network:
        for step in plan:
            done = len(report.results)
            try:
                if own_clusters:  # others may have filled the disk meanwhile
                    _check_space([step], floor, settings)
                if isinstance(step, str):
                    scenario = scenarios.measure if own_clusters else scenarios.left_out
                    _add(report, scenario(step, output, settings), json)
                else:
                    _measure(step, other, dir, floor_program, settings, report, json, output)
            except (CurveError, OSError) as error:
                if _is_end(error):
                    raise
                name = step if isinstance(step, str) else step.name
                report.errors.append(f"{name}: {error}")
                output.note(f"{name} was ended. {error}")
                for result in _without_runs(step, settings)[len(report.results) - done :]:
                    _add(report, result, json)
    report.host["load_at_end"] = os.getloadavg()[0]
    _print(output, report)
    for sentence in disturbances(report.results):
        output.note(sentence)
    _save(report, json)
    if html:
        write_html(html, [report])
    if report.errors:
        output.note(f"Errors: {' '.join(report.errors)}")
    names = missed(report.results, None if check else settings.limits)
    if names:
        output.note(f"Limits that were not kept: {', '.join(names)}.")
    if report.errors or names:
        raise typer.Exit(1)


def _list(output: Output, directory: Path) -> None:
    rows = []
    for name in suite_names(directory):
        listed = directory / f"{name}.list"
        if listed.exists():
            title = ", ".join(members(directory, [name]))
        else:
            suite = load_suite(directory, name)
            title = f"{suite.title}: {', '.join(job.name for job in suite.jobs)}"
        rows.append((name, title))
    output.table({"suites": dict(rows)}, ("suite", "what"), rows)


def _select_jobs(plan: list[Suite | str], patterns: list[str]) -> list[Suite | str]:
    suites = [step for step in plan if isinstance(step, Suite)]
    names = [job.name for suite in suites for job in suite.jobs]
    for pattern in patterns:
        if not any(fnmatchcase(name, pattern) for name in names):
            raise InvalidError(
                f"No job of the suites matches '{pattern}'.", "See: curve bench run --list"
            )
    for suite in suites:
        suite.jobs = [job for job in suite.jobs if any(fnmatchcase(job.name, p) for p in patterns)]
    return [step for step in plan if isinstance(step, str) or step.jobs]


def _label_jobs(plan: list[Suite | str], settings: Settings, round_trip: float | None) -> None:
    """A figure from stores without default settings says so wherever it appears."""
    distance = [] if round_trip is None else [f"round trip of {1000 * round_trip:g} ms"]
    for suite in (step for step in plan if isinstance(step, Suite)):
        if remarks := [*store_remarks(suite, settings.volume_of(suite)), *distance]:
            for job in suite.jobs:
                job.title += f" ({', '.join(remarks)})"


def _check_round_trip(plan: list[Suite | str], has_one_cluster: bool) -> None:
    if not (has_one_cluster and all(isinstance(step, Suite) for step in plan)):
        raise InvalidError(
            "--round-trip runs the jobs of a suite on a new cluster in a private network.",
            "Leave out scenarios, --dir, --system and --against.",
        )


def _check_against(
    checkout: Path, plan: list[Suite | str], own_clusters: bool, path: IoPath
) -> None:
    suites = [step for step in plan if isinstance(step, Suite)]
    if not (own_clusters and suites):
        raise InvalidError(
            "--against runs the jobs of a suite on two new clusters.",
            "Name a suite, and leave out --dir and --system.",
        )
    for suite in suites:
        check_release(checkout, suite, path)


def _check_limits(plan: list[Suite | str], settings: Settings) -> None:
    """A limit for a job that is not run, or a figure that it does not have, would be kept for
    ever.
    """
    jobs = {job.name: job for suite in plan if isinstance(suite, Suite) for job in suite.jobs}
    steps = {step.removeprefix(SCENARIO): step for step in plan if isinstance(step, str)}
    for name, limit in settings.limits:
        if name in jobs:
            check_figure(
                limit, MEASURES, jobs[name].sides + ([RELEASE] if settings.against else [])
            )
        elif name in steps:
            check_figure(limit, scenarios.measures(steps[name]))
        else:
            raise InvalidError(
                f"There is no job {name} for the limit in what is run.",
                f"There are: {', '.join(sorted(jobs | steps))}.",
            )


def _check_space(plan: list[Suite | str], with_floor: bool, settings: Settings) -> None:
    """Checks the space for the largest suite, because only one cluster exists at a time."""
    suites = [step for step in plan if isinstance(step, Suite)]

    def needs(suite: Suite) -> int:
        size = settings.volume_of(suite)
        release_bytes = disk_bytes(suite, size, False) if settings.against else 0
        return disk_bytes(suite, size, with_floor) + release_bytes

    for suite in sorted(suites, key=needs, reverse=True):
        check = check_memory if suite.in_memory else check_space
        check(needs(suite), f"Suite {suite.name}")


def _check_writable(path: Path) -> None:
    """Refuses a path that cannot be written, before any job has run."""
    try:
        with open(path, "a"):
            pass
    except OSError as error:
        raise InvalidError(
            f"{path} cannot be written: {error.strerror}.", "Name a file in a directory of yours."
        ) from None


def _new_report(other: System | None, path: str) -> Report:
    where = other.directory if other else Path(tempfile.gettempdir())
    return Report(
        system=other.name if other else "curve",
        version="" if other else version("curve"),
        started_at_ms=time.time_ns() // 1_000_000,
        command=sys.argv[1:],
        host=describe(where),
        path=path,
    )


def _measure(
    suite: Suite,
    other: System | None,
    directory: Path | None,
    floor_program: Path | None,
    settings: Settings,
    report: Report,
    json: Path | None,
    output: Output,
) -> None:
    with contextlib.ExitStack() as stack:
        measured = other or stack.enter_context(_cluster(suite, directory, settings, output))
        # Beside the stores: the floor's files are to be on the same disk.
        work = Path(tempfile.mkdtemp(prefix="curve-bench-work-", dir=measured.directory.parent))
        stack.callback(shutil.rmtree, work, ignore_errors=True)
        floor = None
        if floor_program:
            namespaces = settings.network.namespaces(CHUNKSERVERS) if settings.network else None
            floor = Floor(floor_program, work, settings.volume_of(suite), namespaces)
        release = None
        if settings.against:
            size = store_bytes(suite, settings.volume_of(suite))
            cluster = release_cluster(settings.against, size, settings.path, work.parent)
            release = stack.enter_context(cluster)
        with output.progress() as progress:
            bench = Bench(measured, floor, work, settings, output.note, progress, release)
            bench.suite(suite, lambda result: _add(report, result, json))


def _find_floor() -> Path:
    remedy = "Leave out --floor, start with tools/bench/run, which builds it"
    return find_program("CURVE_FLOOR", ("build/tools/bench/floor/curve_floor",), "floor", remedy)


def _is_end(error: BaseException | None) -> bool:
    """An interrupt or a signal ends the benchmark, also when something failed in cleaning up."""
    while error is not None and not isinstance(error, KeyboardInterrupt | SystemExit):
        error = error.__context__
    return error is not None


def _without_runs(step: Suite | str, settings: Settings) -> list[Result]:
    if isinstance(step, str):
        return [scenarios.without_runs(step, settings)]
    return [without_runs(step, job, settings) for job in step.jobs]


@contextlib.contextmanager
def _cluster(
    suite: Suite, directory: Path | None, settings: Settings, output: Output
) -> Iterator[System]:
    if directory:
        yield CurveSystem(LocalCluster(ClusterDirectory(directory)), settings.path)
        return
    size_bytes = store_bytes(suite, settings.volume_of(suite))
    with (
        _devices(suite, size_bytes) as data_devices,
        _devices(suite, suite.wal_bytes or log_bytes(size_bytes)) as wal_devices,
        temporary_cluster(
            output,
            CHUNKSERVERS,
            size_bytes,
            wal_bytes=suite.wal_bytes,
            preallocation=suite.preallocation,
            parent=MEMORY_DIRECTORY if suite.in_memory else None,
            data_devices=data_devices,
            wal_devices=wal_devices,
            place=settings.network.place if settings.network else None,
        ) as local,
    ):
        yield CurveSystem(local, settings.path)


@contextlib.contextmanager
def _devices(suite: Suite, size_bytes: int) -> Iterator[list[Path]]:
    """One loop device over memory for each store, if the suite asks for them."""
    with contextlib.ExitStack() as stack:
        yield [
            stack.enter_context(sparse_device(size_bytes, MEMORY_DIRECTORY))
            for _ in range(CHUNKSERVERS if suite.on_devices else 0)
        ]


def _add(report: Report, result: Result, json: Path | None) -> None:
    """What was measured is kept even if something later fails."""
    report.results.append(result)
    with contextlib.suppress(CurveError):  # The final save reports the error.
        _save(report, json)


def _save(report: Report, json: Path | None) -> None:
    if json and str(json) != "-":
        try:
            json.write_text(to_json(report))
        except OSError as error:
            raise CurveError(f"{json} cannot be written: {error.strerror}.") from None


def _print(output: Output, report: Report) -> None:
    if output.as_json:
        print(to_json(report), end="", flush=True)
        return
    if sentence := path_sentence(report):
        output.result({}, sentence)
    runs = [result for result in report.results if "iops" in result.median]
    if runs:
        output.table({}, RESULT_COLUMNS, [result_row(r) for r in runs], title="Medians")
    if rows := baseline_rows(report.results):
        output.table({}, BASELINE_COLUMNS, rows, title="Beside the baselines")
    for result in report.results:
        if any(sample.budget for sample in result.runs):
            output.table({}, BUDGET_COLUMNS, budget_rows(result), title=result.title)
    if rows := thread_rows(report.results):
        output.table({}, THREAD_COLUMNS, rows, title="Busiest threads")
    if rows := limit_rows(report.results):
        output.table({}, LIMIT_COLUMNS, rows, title="Limits")
