"""The commands that give a clone its own copy of what it inherits, and so shorten chains.

They only record the flattening; a duty in features/clones carries it to the copysets.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from metaserver.domain import fates
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.log_version import LOG_0_2, LOG_0_5, LOG_0_7, since
from metaserver.domain.results import Done
from metaserver.domain.state import MetaState
from metaserver.domain.touches import VOLUME, VOLUME_ID
from metaserver.features.transfers.records import Remote, Transfer, TransferKind
from metaserver.features.volumes.records import Volume


@since(LOG_0_7, "at_ms")
@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class FlattenVolume(Command[Volume]):
    request_id: bytes
    name: str  # either
    volume_id: int  # or
    at_ms: int = 0  # not 0: the flattening gets a task


def flattening_of(state: MetaState, volume_id: int, at_ms: int) -> FlattenVolume:
    """The leader's own command, with a task if the cluster's version has those."""
    return FlattenVolume(b"", "", volume_id, at_ms if state.log_version >= LOG_0_7 else 0)


@handles(FlattenVolume, VOLUME, fates.TASKS, "volume.flatten")
def flatten_volume(state: MetaState, command: FlattenVolume) -> Volume:
    """A volume that is no clone is flat already. A clone in the trash still shares layers."""
    if not command.name and command.volume_id in state.trash and state.log_version >= LOG_0_5:
        volume = state.volumes[command.volume_id]
    else:
        volume = state.need_plain_volume(command.name, command.volume_id, "flattened")
    if volume.source_id and not volume.flattening:
        volume = replace(volume, flattening=True, version=state.next_version())
        state.put_volume(volume)
    if command.at_ms and volume.flattening and volume.volume_id not in state.transfers.flattenings:
        number, kind, source = (
            state.next_version(),
            TransferKind.FLATTEN,
            Remote(volume.source_name),
        )
        state.put_transfer(
            Transfer(number, kind, volume.name, source, command.at_ms, volume.volume_id)
        )
    return volume


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ConfirmFlattened(Command[Done]):
    volume_id: int
    request_id: bytes = b""


@handles(ConfirmFlattened, VOLUME_ID, fates.LAYERS_READ, QUIET)
def confirm_flattened(state: MetaState, command: ConfirmFlattened) -> Done:
    volume = state.volumes.get(command.volume_id)
    if volume is None or not volume.flattening:
        return Done(changed=False)
    version = state.next_version()
    state.put_volume(
        replace(volume, flattening=False, source_id=0, source_name="", version=version)
    )
    state.lineage.flatten(volume.volume_id)
    return Done(changed=True)
