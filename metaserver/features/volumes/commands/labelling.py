"""Sets and changes labels, except the reserved ones, on which Curve's own programs rely."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from curve_py.base.types import ENCRYPTED_LABEL
from curve_py.errors import InvalidError
from curve_py.rules.labels import check_keys, digest_name, is_reserved
from metaserver.domain import fates
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import joined, prefixed
from metaserver.domain.limits import check_labels
from metaserver.domain.log_version import LOG_0_4, since
from metaserver.domain.results import refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.domain.touches import VOLUME
from metaserver.features.volumes.records import Volume, check_not_standby

_RESERVED_REMEDY = "Only Curve sets or removes it, so leave it out."


def _reserved(keys: Iterable[str]) -> str | None:
    return next((f"The label {key!r:.80} is reserved." for key in keys if is_reserved(key)), None)


def check_first_labels(
    name: str, given: Mapping[str, str], *, encrypted: bool = False, of_snapshot: bool = False
) -> None:
    """For a new volume or snapshot, before the leader proposes it. Raises InvalidError.

    The CSI driver may set reserved ones. Its key need not differ from a user's, so its request is
    known by labels that describe this very name. That stops mistakes, such as copied labels.
    """
    check_keys(given)
    own_name = given.get("csi.name", "")
    forms = {name, name.partition(".")[2]}  # a StorageClass may put its project first
    is_drivers = own_name and not forms.isdisjoint((own_name, digest_name(own_name)))
    if not (is_drivers and (of_snapshot or "csi.request" in given)):
        keys = (key for key in given if not (encrypted and (key, given[key]) == ENCRYPTED_LABEL))
        if complaint := _reserved(sorted(keys)):
            raise InvalidError(complaint, _RESERVED_REMEDY)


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
    refuse_invalid(_reserved((*dict(command.put), *command.remove)), _RESERVED_REMEDY)
    kept = {key: value for key, value in volume.labels if key not in command.remove}
    labels = tuple(sorted((kept | dict(command.put)).items()))
    refuse_invalid(check_labels(labels))
    volume = replace(volume, labels=labels, version=state.next_version())
    state.put_volume(volume)
    return volume
