"""The labels that snapshots and clones inherit. Pure, any thread.

Curve knows an encrypted volume only by its label, so each copy of its content needs that label
too. All other labels describe one record, and are not inherited.
"""

from __future__ import annotations

from curve_py.base.types import ENCRYPTED_LABEL
from metaserver.domain.log_version import LOG_0_4
from metaserver.domain.state import MetaState
from metaserver.features.volumes.records import Volume

Labels = tuple[tuple[str, str], ...]


def labels_of_copy(state: MetaState, source: Volume, own: Labels = ()) -> Labels:
    """The sorted labels of a snapshot or clone of `source`, for which the user has given `own`.

    Older metaservers inherit nothing, and must reach the same state from the same log (R16).
    """
    if state.log_version < LOG_0_4 or not is_encrypted(state, source):
        return own
    return tuple(sorted(dict([*own, ENCRYPTED_LABEL]).items()))


def is_encrypted(state: MetaState, source: Volume) -> bool:
    """A snapshot from an older version lacks the label, so its volume is asked too."""
    source = state.volumes.get(source.copy_of, source)
    volume = state.volumes.get(source.snapshot.volume_id, source) if source.snapshot else source
    return ENCRYPTED_LABEL in source.labels + volume.labels
