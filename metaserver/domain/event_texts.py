"""The words of an event, and phrases that the events of several features share. Pure."""

from __future__ import annotations

from collections.abc import Container, Iterable
from dataclasses import asdict
from typing import Any, NamedTuple

from curve_py.parsing.durations import format_duration
from metaserver.domain.state import MetaState
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import Remote

TIME_WAS_OVER = "Its time was over."


class Text(NamedTuple):
    action: str
    subject: str = ""
    detail: str = ""
    reason: str = ""


def volume_name(state: MetaState, volume_id: int) -> str:
    volume = state.volumes.get(volume_id)
    return volume.name if volume else f"#{volume_id}"


def store_names(state: MetaState, *store_ids: bytes) -> str:
    stores = ((each, state.chunkservers.get(each)) for each in store_ids)
    return joined(*(f"{s.data_address} on {s.server}" if s else each.hex() for each, s in stores))


def joined(*parts: str) -> str:
    return ", ".join(filter(None, parts))


def prefixed(verb: str, items: Iterable[str]) -> str:
    return joined(*(f"{verb} {item}" for item in items))


def changes(record: Any, changed: Container[str]) -> str:
    """A field of a nested record has a name like "max_qos.iops"."""
    values: dict[str, object] = {}
    for name, value in asdict(record).items():
        if isinstance(value, dict):
            values |= {f"{name}.{inner}": each for inner, each in value.items()}
        else:
            values[name] = " ".join(value) if isinstance(value, tuple) else value
    return joined(*(f"{name} {values[name] or 'none'}" for name in values if name in changed))


def schedule_text(schedule: Schedule) -> str:
    every = f"{schedule.name} every {format_duration(schedule.every_seconds)}"
    if schedule.backup is None:
        return every
    return f"{every} {backups_text(schedule.backup, schedule.keep)}"


def backups_text(remote: Remote, snapshots_kept: int) -> str:
    return f"to {remote.place}, keep backups {remote.keep or snapshots_kept}"
