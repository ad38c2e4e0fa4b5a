"""The mark of a volume or a snapshot that may have lost acknowledged writes (R21).

The mark is the time at which the loss was accepted. That time also names the loss, so that an
acknowledgement cannot cover a later one. Until the upgrade to 0.7.0 is complete, a record has no
field for it, and a volume keeps it in a label instead. Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import replace

from curve_py.base.types import LOSS_LABEL
from metaserver.domain.limits import check_labels
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.state import MetaState
from metaserver.features.volumes.records import Volume


def has_loss_marks(state: MetaState) -> bool:
    return state.log_version >= LOG_0_7


def may_hold_data(state: MetaState, record: Volume) -> bool:
    """False for a volume that has neither had a client nor a source, and for its snapshots."""
    volume = state.volumes.get(record.snapshot.volume_id) if record.snapshot else record
    return volume is None or bool(volume.was_active or volume.branch or volume.moves)


def inherited_loss(state: MetaState, source: Volume) -> int:
    """The mark of a record that gets the content of `source`."""
    return source.loss_mark if has_loss_marks(state) else 0


def loss_label(volume: Volume, at_ms: int) -> tuple[str, str]:
    """It names the volume, so that a copy of the label marks no other one."""
    return LOSS_LABEL, f"{volume.volume_id}:{max(at_ms, volume.loss_mark + 1)}"


def mark_loss(state: MetaState, record: Volume, at_ms: int) -> None:
    """The new mark differs from the record's present one, whatever the clock says."""
    if has_loss_marks(state):
        marked = replace(record, lost_at_ms=max(at_ms, record.loss_mark + 1))
    else:
        labels = tuple(sorted(dict([*record.labels, loss_label(record, at_ms)]).items()))
        if not record.is_plain or check_labels(labels):
            return
        marked = replace(record, labels=labels)
    state.put_volume(replace(marked, version=state.next_version()))


def without_loss(record: Volume) -> Volume:
    labels = tuple(each for each in record.labels if each[0] != LOSS_LABEL)
    return replace(record, lost_at_ms=0, labels=labels)
