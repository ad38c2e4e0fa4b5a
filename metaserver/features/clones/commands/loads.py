"""Creates volumes that can be used while a worker loads their content (decision 0025).

Such a volume is a branch above a *base*: a hidden volume with the same placement, which only the
worker writes.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace

from curve_py.base.types import CHUNK_BYTES
from metaserver.domain import fates, transfers
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import joined
from metaserver.domain.limits import check_remote
from metaserver.domain.log_version import LOG_0_2, LOG_0_7, since
from metaserver.domain.results import Reason, RefusedError, refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NEW_VOLUME_INSIDE
from metaserver.domain.volume_sizes import fitting_size
from metaserver.features.shares.commands.shares import free_port
from metaserver.features.shares.records import Share
from metaserver.features.transfers.records import Content, Remote, Transfer, TransferKind
from metaserver.features.volumes.commands.lifecycle import (
    CreateVolume,
    create_volume,
    new_relative,
    size_and_pool,
)
from metaserver.features.volumes.records import Branch, Origin, OriginKind, Volume

LOADS_MAX = 256  # at once; each has threads and connections in a worker
_FORMATS = ("raw", "qcow2", "backup")


@since(LOG_0_7, "data_bytes")
@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class LoadVolume(Command[Volume]):
    request_id: bytes
    volume: CreateVolume  # size_bytes 0: that of the content
    remote: Remote
    content: Content
    share: bool = False
    data_bytes: int = 0  # as in Transfer


def _source(command: LoadVolume) -> str:
    return joined(f"from {command.remote.place}", size_and_pool(command.volume))


@handles(LoadVolume, NEW_VOLUME_INSIDE, fates.NAMES, "volume.load", _source)
def load_volume(state: MetaState, command: LoadVolume) -> Volume:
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
        if is_same and (renewed := _renewed(state, volume, load.remote, command)):
            transfers.restart(state, replace(load, remote=renewed))
            return volume
    share = Share(0, port=0) if command.share else None
    origin = _origin(state, command)
    wanted, remote, content = command.volume, command.remote, command.content
    return begin_load(state, wanted, remote, content, share, origin, data_bytes=command.data_bytes)


def _renewed(state: MetaState, volume: Volume, known: Remote, command: LoadVolume) -> Remote | None:
    """The new credentials or rate that a repeated command has for a load that still runs."""
    wanted = command.volume
    if state.log_version < LOG_0_7 or wanted.pool_name != state.pools[volume.pool_id].name:
        return None
    if wanted.size_bytes not in (0, volume.size_bytes):
        return None
    rate = command.remote.bytes_per_second or known.bytes_per_second
    remote = replace(command.remote, bytes_per_second=rate)
    return None if remote == known else remote


def _origin(state: MetaState, command: LoadVolume) -> Origin | None:
    if state.log_version < LOG_0_7:
        return None
    url, content = command.remote.url, command.content
    pool = state.pool_of_name(command.volume.pool_name)
    if named := state.repositories.get(command.remote.repository):
        url, pool = named.url, state.pool_of_name(named.pool)
    if re.match("(?i)https?://", url):  # the library has removed these parts, unlike other callers
        url = re.sub("(?<=://)[^/]*@", "", url.partition("?")[0], count=1)
    pool_id = pool.pool_id if pool else 0
    if content.format == "backup":
        name = command.remote.repository
        return Origin(OriginKind.RESTORE, url, pool_id, version=content.version, repository=name)
    return Origin(OriginKind.IMPORT, url, pool_id, version=content.version, format=content.format)


def begin_load(
    state: MetaState,
    wanted: CreateVolume,
    remote: Remote,
    content: Content,
    share: Share | None,
    origin: Origin | None,
    snapshot_id: int = 0,
    data_bytes: int = 0,
) -> Volume:
    size_bytes = fitting_size(state, content.size_bytes, wanted.sector_bytes)
    if 0 < wanted.size_bytes < size_bytes:
        refuse_invalid(
            f"The source has {size_bytes} bytes, which do not fit into {wanted.size_bytes}.",
            "Leave the size out, or give a larger one.",
        )
    if len(state.transfers.loads) >= LOADS_MAX:
        raise RefusedError(
            Reason.FULL,
            f"{LOADS_MAX} volumes are being loaded, which is the most at once.",
            "Wait for some of them (`curve task list`), or load an image once and clone it.",
        )
    port = free_port(state) if share else 0
    volume = create_volume(state, replace(wanted, size_bytes=wanted.size_bytes or size_bytes))
    base = new_relative(state, volume, wanted.at_ms)  # nothing can refuse from here on
    base_id = base.volume_id
    # Reads wait in whole rows of chunks, so the worker must be able to write all of the last row.
    size_bytes += -size_bytes % (volume.stripe_count * CHUNK_BYTES)
    state.put_volume(replace(base, name=f".load-{base_id}", size_bytes=size_bytes, hidden=True))
    branch = Branch(state.next_version(), base_id, size_bytes, size_bytes, loads=True)
    volume = replace(volume, branch=branch, origin=origin)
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
            data_bytes=data_bytes,
        )
    )
    return volume
