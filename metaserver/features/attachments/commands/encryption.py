"""The command that marks a volume as encrypted. No command takes that mark away."""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve_py.base.types import ENCRYPTED_LABEL
from metaserver.domain import fates
from metaserver.domain.command import Command, handles
from metaserver.domain.key_scope import check_writer
from metaserver.domain.limits import check_labels
from metaserver.domain.log_version import LOG_0_6, since
from metaserver.domain.results import refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.domain.touches import VOLUME_ID
from metaserver.features.volumes.records import Volume, check_not_standby


@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class MarkEncrypted(Command[Volume]):
    request_id: bytes
    volume_id: int


def _label(_: MarkEncrypted) -> str:
    return "=".join(ENCRYPTED_LABEL)


@handles(MarkEncrypted, VOLUME_ID, fates.POLICIES, "volume.label", _label, guard=check_writer)
def mark_encrypted(state: MetaState, command: MarkEncrypted) -> Volume:
    volume = state.need_plain_volume("", command.volume_id, "labelled")
    check_not_standby(volume, "labelled")
    if volume.volume_id in state.shares:
        refuse_invalid(f"'{volume.name}' is a share, which is never encrypted.")
    labels = tuple(sorted(dict([*volume.labels, ENCRYPTED_LABEL]).items()))
    refuse_invalid(check_labels(labels))
    volume = replace(volume, labels=labels, version=state.next_version())
    state.put_volume(volume)
    return volume
