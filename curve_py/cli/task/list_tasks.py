"""curve task list: backups, loads, moving replicas, and what the scheduler decided and why."""

from __future__ import annotations

import contextlib
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from datetime import datetime
from typing import Annotated

import typer

from curve_py.cli.chunkserver.names import Names
from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.task.transfers import COLUMNS, transfer_row, transfer_sentence
from curve_py.cli.task.words import format_seconds, progress_sentence, task_sentence
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import UnavailableError
from curve_py.parsing.sizes import format_size
from curve_py.records.replicas import TaskInfo, TaskList

_SHOWN_MAX = 10  # The text lists so many decisions and ended moves. JSON has all.
_FOLLOW_SECONDS = 1.0
_ENDED = ("done", "cancelled")


def run(
    follow: Annotated[
        bool,
        typer.Option("--follow", help="Keep printing changes until Ctrl-C."),
    ] = False,
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List backups, loads, moves and flattenings, and what the scheduler decided and why."""
    output = Output(json, wide)
    names = Names(ClusterDirectory(dir))
    with Cluster.connect(dir) as cluster:
        if follow:
            with contextlib.suppress(KeyboardInterrupt):
                _follow(cluster, output, names)
            return
        tasks = cluster.tasks()
    if tasks.running or json:
        output.table(
            asdict(tasks),
            ("copyset", "+from", "to", "step", "#filled", "#of", "#left", "why"),
            [[names.told(cell) for cell in row] for row in _rows(tasks.running)],
        )
    if not json:
        if unfinished := [t for t in tasks.transfers if t.state not in _ENDED]:
            output.table({}, COLUMNS, [transfer_row(each) for each in unfinished])
        output.result({}, *map(names.told, _lines(tasks)))


def _rows(tasks: Sequence[TaskInfo]) -> Iterator[tuple[str, ...]]:
    """A chunkserver can have a thousand demoted replicas, so those in one state share a row."""
    returns: defaultdict[tuple[str, str, str], list[TaskInfo]] = defaultdict(list)
    for task in tasks:
        if task.reason == "return":
            why = task.cancelled or task.why
            why += f" (waits: {task.waits_for})" if task.waits_for else ""
            returns[task.target_address, task.step, why].append(task)
        else:
            yield _row(task)
    for (target, step, why), alike in returns.items():
        name = alike[0].copyset + (f" and {len(alike) - 1} more" if alike[1:] else "")
        yield name, "-", target, step, format_size(sum(t.done_bytes for t in alike)), "-", "", why


def _row(task: TaskInfo) -> tuple[str, ...]:
    left = format_seconds(task.seconds_left) if task.step == "fill" else ""
    return (
        task.copyset,
        task.source_address or "-",
        task.target_address or "-",
        task.step,
        format_size(task.done_bytes),
        format_size(task.size_bytes),
        left,
        _why(task),
    )


def _why(task: TaskInfo) -> str:
    why = task.cancelled or task.why
    held_up = task.waits_for and task.step != "fill"  # a backfill always waits
    return f"{why} (waits: {task.waits_for})" if held_up else why


def _lines(tasks: TaskList) -> Iterator[str]:
    yield f"now        {progress_sentence(tasks.progress)}"
    for note in tasks.progress.notes:
        yield f"waits      {note}"
    for task in tasks.ended[-_SHOWN_MAX:]:
        yield f"{_clock(task.ended_at_ms)}   {task_sentence(task)}"
    for transfer in [t for t in tasks.transfers if t.state in _ENDED][-_SHOWN_MAX:]:
        yield f"{_clock(transfer.ended_at_ms)}   {transfer_sentence(transfer)}"
    decisions = [(p.at_ms, decision) for p in tasks.passes for decision in p.decisions]
    for at_ms, decision in decisions[-_SHOWN_MAX:]:
        yield f"{_clock(at_ms)}   decided: {decision}"


def _clock(at_ms: int) -> str:
    return datetime.fromtimestamp(at_ms / 1000).strftime("%H:%M:%S")


def _follow(cluster: Cluster, output: Output, names: Names) -> None:
    """Prints each change of the tasks. With --json, each line is one object with all of them."""
    before: TaskList | None = None
    while True:
        try:
            tasks = cluster.tasks()
        except UnavailableError as error:  # the metaservers may be electing a leader
            output.note(str(error))
            output.pause(_FOLLOW_SECONDS)
            continue
        if tasks != before:
            lines = map(names.told, _news(before, tasks))
            output.result(asdict(tasks), *lines)
            before = tasks
        output.pause(_FOLLOW_SECONDS)


def _news(before: TaskList | None, tasks: TaskList) -> Iterator[str]:
    """A line for each change between `before` and `tasks`, oldest first."""
    known_ended = {task.task_id for task in before.ended} if before else set()
    known_passes = {record.at_ms for record in before.passes} if before else set()
    lines = [
        (task.ended_at_ms, task_sentence(task))
        for task in tasks.ended
        if task.task_id not in known_ended
    ]
    earlier = before.transfers if before else ()
    known_states = {(each.task_id, each.state, each.throttling) for each in earlier}
    lines += [
        (each.ended_at_ms or int(1000 * time.time()), transfer_sentence(each))
        for each in tasks.transfers
        if (each.task_id, each.state, each.throttling) not in known_states
    ]
    for record in tasks.passes:
        if record.at_ms not in known_passes:
            lines += [(record.at_ms, f"decided: {decision}") for decision in record.decisions]
            lines += [(record.at_ms, f"waits: {note}") for note in record.notes]
    for at_ms, line in sorted(lines, key=lambda each: each[0]):
        yield f"{_clock(at_ms)}   {line}"
    if before is None or tasks.progress != before.progress:
        yield f"now        {progress_sentence(tasks.progress)}"
