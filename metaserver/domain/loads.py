"""Creates volumes that can be used while a worker loads their content (decision 0025).

Such a volume is a branch above a *base*: a hidden volume with the same placement, which only the
worker writes. Part of the state machine (machine.py); must not know time, randomness, the network
(R16). Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import replace

from curve_py.types import CHUNK_BYTES, SECTOR_BYTES
from metaserver.domain import commands as cmd
from metaserver.domain import transfers
from metaserver.domain.entities import (
    Branch,
    Reason,
    RefusedError,
    Result,
    Share,
    Volume,
    refuse_invalid,
)
from metaserver.domain.limits import check_remote
from metaserver.domain.shares import free_port
from metaserver.domain.state import MetaState
from metaserver.domain.transfer_records import Content, Remote, Transfer, TransferKind
from metaserver.domain.volumes import create_volume, new_relative

LOADS_MAX = 256  # at once; each has threads and connections in a worker
_FORMATS = ("raw", "qcow2", "backup")


def load_volume(state: MetaState, command: cmd.LoadVolume) -> Result:
    refuse_invalid(check_remote(command.remote))
    if command.content.format not in _FORMATS or command.content.size_bytes <= 0:
        refuse_invalid(
            f"A source has a size above 0, and one of the formats {', '.join(_FORMATS)}."
        )
    volume = state.find_volume(command.volume.name, 0)
    load = state.load_of(volume.volume_id) if volume else None
    if volume and load and load.volume_id == volume.volume_id:
        is_same = (load.remote.url, load.content) == (command.remote.url, command.content)
        if is_same and (load.is_local or not load.is_active):
            transfers.restart(state, replace(load, remote=command.remote))
            return volume
    share = Share(0, port=0) if command.share else None
    return begin_load(state, command.volume, command.remote, command.content, share)


def begin_load(
    state: MetaState,
    wanted: cmd.CreateVolume,
    remote: Remote,
    content: Content,
    share: Share | None,
    snapshot_id: int = 0,
) -> Volume:
    size_bytes = content.size_bytes + -content.size_bytes % SECTOR_BYTES
    if 0 < wanted.size_bytes < size_bytes:
        refuse_invalid(
            f"The source has {size_bytes} bytes, which do not fit into {wanted.size_bytes}.",
            "Leave the size out, or give a larger one.",
        )
    if len(state.transfers.loads) >= LOADS_MAX:
        raise RefusedError(
            Reason.FULL,
            f"{LOADS_MAX} volumes are being loaded, which is the most at once.",
            "Wait for some of them (curve task list), or load an image once and clone it.",
        )
    port = free_port(state) if share else 0
    volume = create_volume(state, replace(wanted, size_bytes=wanted.size_bytes or size_bytes))
    assert isinstance(volume, Volume)  # nothing can refuse from here on
    base = new_relative(state, volume, wanted.at_ms)
    base_id = base.volume_id
    # Reads wait in whole rows of chunks, so the worker must be able to write all of the last row.
    size_bytes += -size_bytes % (volume.stripe_count * CHUNK_BYTES)
    state.put_volume(replace(base, name=f".load-{base_id}", size_bytes=size_bytes, hidden=True))
    branch = Branch(state.next_version(), base_id, size_bytes, size_bytes, loads=True)
    volume = replace(volume, branch=branch)
    state.put_volume(volume)
    state.lineage.cut(volume.volume_id, base_id)
    if share:
        state.put_share(replace(share, volume_id=volume.volume_id, port=port))
    state.put_transfer(
        Transfer(
            transfer_id=state.next_version(),
            kind=TransferKind.LOAD,
            name=volume.name,
            remote=remote,
            started_at_ms=wanted.at_ms,
            volume_id=volume.volume_id,
            snapshot_id=snapshot_id,
            base_id=base_id,
            content=content,
        )
    )
    return volume
