"""Changes the labels of a volume, except those on which Curve's own programs rely."""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve_py.types import CLAIM_LABEL, ENCRYPTED_LABEL
from metaserver.domain import fates
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import joined, prefixed
from metaserver.domain.limits import check_labels
from metaserver.domain.log_version import LOG_0_4, since
from metaserver.domain.results import refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.domain.touches import VOLUME
from metaserver.features.volumes.records import Volume, check_not_standby


@since(LOG_0_4)
@dataclass(frozen=True, slots=True)
class LabelVolume(Command[Volume]):
    request_id: bytes
    name: str  # either
    volume_id: int  # or
    put: tuple[tuple[str, str], ...] = ()
    remove: tuple[str, ...] = ()


def _changes(command: LabelVolume) -> str:
    return joined(*map("=".join, command.put), prefixed("remove", command.remove))


@handles(LabelVolume, VOLUME, fates.POLICIES, "volume.label", _changes)
def label_volume(state: MetaState, command: LabelVolume) -> Volume:
    volume = state.need_plain_volume(command.name, command.volume_id, "labelled")
    check_not_standby(volume, "labelled")
    for key in (*dict(command.put), *command.remove):
        if key in ("", CLAIM_LABEL, ENCRYPTED_LABEL[0]) or key.startswith("csi."):
            refuse_invalid(f"The label {key!r:.80} is reserved.", "Choose another key.")
    kept = {key: value for key, value in volume.labels if key not in command.remove}
    labels = tuple(sorted((kept | dict(command.put)).items()))
    refuse_invalid(check_labels(labels))
    volume = replace(volume, labels=labels, version=state.next_version())
    state.put_volume(volume)
    return volume
