"""Transfers for people: as rows and sentences, and as a bar while a verb waits for one."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from curve_py.base.command_text import command_text
from curve_py.cli.output import Output
from curve_py.cli.volume.fields import volume_fields
from curve_py.client import Cluster, TransferInfo, VolumeInfo
from curve_py.parsing.sizes import format_size
from curve_py.records.transfers import OnProgress

COLUMNS = ("#task", "kind", "of", "state", "#done", "#in all", "to or from")
_WORDS = {"load": ("load", "from"), "move": ("move", "to"), "flatten": ("flattening", "from")}


def transfer_row(task: TransferInfo) -> tuple[object, ...]:
    why = f"{task.error} {task.throttling}".strip()
    state = f"{task.state}: {why}" if why else task.state
    sizes = map(format_size, (task.done_bytes, task.size_bytes))
    return task.task_id, task.kind, task.name, state, *sizes, task.url


def transfer_sentence(task: TransferInfo) -> str:
    noun, preposition = _WORDS.get(task.kind, ("backup", "to"))
    what = f"{noun} of {task.name} {preposition}"
    why = f"{task.error} {task.throttling}".strip()
    return f"task {task.task_id}, {what} {task.url}: {task.state}. {why}".rstrip(". ")


@contextlib.contextmanager
def following(output: Output) -> Iterator[OnProgress]:
    """Shows a bar, and says once why the transfer waits or throttles."""
    told: set[str] = set()
    with output.progress(of_bytes=True) as show:

        def update(task: TransferInfo) -> None:
            if task.size_bytes:
                show(task.name, task.done_bytes, task.size_bytes)
            if task.state == "waiting" and task.error not in told:
                told.add(task.error)
                who = f"Task {task.task_id}" if task.task_id else "The download"
                output.note(f"{who} waits. {task.error}")
            if task.throttling and task.throttling not in told:
                told.add(task.throttling)
                output.note(task.throttling)

        yield update


def wait_for(cluster: Cluster, task_id: int, output: Output) -> TransferInfo:
    try:
        with following(output) as progress:
            return cluster.transfers().wait(task_id, progress=progress)
    except KeyboardInterrupt:
        output.note(f"The cluster goes on with task {task_id}. See: curve task list")
        raise


def report_load(
    cluster: Cluster, volume: VolumeInfo, output: Output, *remarks: str, wait: bool, changed: bool
) -> None:
    """Prints the result of a verb that has created a volume from a source."""
    if wait and volume.load_id:
        wait_for(cluster, volume.load_id, output)
        volume = cluster.volumes().get(volume.name)
    called = f"{'Share' if volume.is_share else 'Volume'} '{volume.name}'"
    lines = [f"{called} of {format_size(volume.size_bytes)} is ready for use."]
    lines += remarks if changed else ["It existed already. Nothing was changed."]
    if volume.load_id and (task := cluster.transfers().get(volume.load_id)).state != "done":
        lines.append(
            command_text("It needs its source until it is loaded: curve task wait {}", task.task_id)
        )
        if task.error:
            lines.append(f"It cannot be read at present. {task.error} {task.remedy}")
    output.result({"volume": volume_fields(volume), "changed": changed}, *lines)
