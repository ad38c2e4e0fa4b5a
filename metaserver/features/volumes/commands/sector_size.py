"""Changes the sector size that a volume's devices show. No stored byte changes.

Invariant: all devices of a volume have the same sector size, so it changes only without one.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve_py.base.command_text import command_text
from curve_py.base.types import ENCRYPTED_LABEL
from curve_py.parsing.sizes import is_exact_size, round_to_sectors
from metaserver.domain import fates
from metaserver.domain.command import Command, handles
from metaserver.domain.log_version import LOG_0_3, since
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.touches import VOLUME
from metaserver.features.volumes.records import Volume, VolumeContent, check_not_standby, freeing


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class SetSectorSize(Command[Volume]):
    request_id: bytes
    name: str  # either
    volume_id: int  # or
    sector_bytes: int


def _to_size(command: SetSectorSize) -> str:
    return f"to {command.sector_bytes}"


@handles(SetSectorSize, VOLUME, fates.SECTORS, "volume.sector-size", _to_size)
def set_sector_size(state: MetaState, command: SetSectorSize) -> Volume:
    volume = state.need_plain_volume(command.name, command.volume_id, "given another sector size")
    if volume.sector_bytes == command.sector_bytes:
        return volume
    check_not_standby(volume, "given another sector size")
    state.check_not_exported(volume)
    if volume.volume_id in state.shares:
        _refuse(volume, "a share", "NFS clients do not see its sectors.")
    if ENCRYPTED_LABEL in volume.labels and volume.content is not VolumeContent.NEW:
        remedy = "Copy its data into a new encrypted volume with that --sector-size."
        _refuse(volume, "encrypted, and its LUKS2 header has the sector size", remedy)
    if volume.attachments or volume.publications:
        _refuse(
            volume,
            "in use",
            f"{freeing(state.nodes, volume, next(iter(volume.attachments), None))}.",
        )
    if is_exact_size(volume.size_bytes):
        grow = command_text(
            "curve volume resize {} {}", volume.name, round_to_sectors(volume.size_bytes)
        )
        _refuse(volume, "not a multiple of 4096 bytes long", f"Grow it first: {grow}")
    state.postpone_if_busy(volume)
    volume = replace(volume, sector_bytes=command.sector_bytes, version=state.next_version())
    state.put_volume(volume)
    return volume


def _refuse(volume: Volume, what: str, remedy: str) -> None:
    message = f"The sector size of volume '{volume.name}' cannot change, because it is {what}."
    raise RefusedError(Reason.CONFLICT, message, remedy)
