"""The commands that mark a loss of data on volumes and snapshots, and acknowledge it (R21)."""

from __future__ import annotations

from dataclasses import dataclass, replace

from metaserver.domain import fates
from metaserver.domain.command import Command, handles
from metaserver.domain.data_loss import mark_loss, without_loss
from metaserver.domain.event_texts import Text, joined
from metaserver.domain.log_version import LOG_0_7, since
from metaserver.domain.results import Done, Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.touches import VOLUME, Touches
from metaserver.features.volumes.records import Volume


@since(LOG_0_7)
@dataclass(frozen=True, slots=True)
class MarkDataLoss(Command[Done]):
    """The leader has found that these records may have lost acknowledged writes."""

    volume_ids: tuple[int, ...]
    at_ms: int
    request_id: bytes = b""


def _marked(state: MetaState, command: MarkDataLoss) -> Text | None:
    records = filter(None, map(state.volumes.get, command.volume_ids))
    names = [each.name for each in records if each.is_plain]
    return Text("volume.loss", joined(*names)) if names else None


@handles(MarkDataLoss, Touches(ids=("volume_ids",)), fates.LOSSES, _marked)
def mark_data_loss(state: MetaState, command: MarkDataLoss) -> Done:
    known_ids = [each for each in command.volume_ids if each in state.volumes]
    for volume_id in known_ids:
        mark_loss(state, state.volumes[volume_id], command.at_ms)
    return Done(changed=bool(known_ids))


@since(LOG_0_7)
@dataclass(frozen=True, slots=True)
class AcknowledgeLoss(Command[Volume]):
    request_id: bytes
    name: str  # either
    volume_id: int  # or
    lost_at_ms: int  # the mark that the caller has seen


def check_seen(volume: Volume, lost_at_ms: int) -> None:
    """Raises RefusedError if the volume has another mark than the caller has seen."""
    if volume.loss_mark not in (0, lost_at_ms):
        raise RefusedError(
            Reason.CONFLICT,
            f"The latest loss of '{volume.name}' has the number {volume.loss_mark}, not "
            f"{lost_at_ms}.",
            "Check its data again, and then acknowledge that loss.",
        )


@handles(
    AcknowledgeLoss, VOLUME, fates.LOSSES, "volume.acknowledge", lambda c: f"loss {c.lost_at_ms}"
)
def acknowledge_loss(state: MetaState, command: AcknowledgeLoss) -> Volume:
    """The volume's snapshots and clones keep their own marks."""
    volume = state.need_visible_volume(command.name, command.volume_id)
    check_seen(volume, command.lost_at_ms)
    if volume.loss_mark:
        volume = replace(without_loss(volume), version=state.next_version())
        state.put_volume(volume)
    return volume
