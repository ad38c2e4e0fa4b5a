"""What a restore starts from: a backup, the newest copy on the stores, or else an empty state.

Invariants: a copy is used only if no chunkserver that has reported holds a newer readable one. If a
newer one is unreadable, it may have revoked any key, so the restored cluster has none. A backup
gets its keys, permissions and projects from the newest copy for the same reason.
Thread: the asyncio loop, with the parsing in worker threads.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime

import zstandard

from curve_py.access.keyring import Keyring
from curve_py.errors import InvalidError
from metaserver.adapters.sealing import unseal_host_keys
from metaserver.domain.codec import CodecError
from metaserver.domain.ports import UnreachableError
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import restore
from metaserver.domain.survey import CopyGateway, Survey
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.members.records import Cluster
from metaserver.features.restore.copy_format import Stamp, snapshot_of
from metaserver.features.restore.reconciling.keys import take_later_keys, void_keys
from metaserver.features.restore.reconciling.projects import LaterOwners
from metaserver.features.restore.records import Difference
from metaserver.features.restore.surveyor import Surveyor

BACKUP_BYTES_MAX = 2 << 30  # after decompression
_UNREADABLE = (CodecError, zstandard.ZstdError, ValueError, KeyError, TypeError)


def _parse_backup(backup: bytes) -> MetaState:
    """Raises InvalidError."""

    def pieces() -> Iterator[bytes]:
        reader = zstandard.ZstdDecompressor().stream_reader(backup)
        while piece := reader.read(1 << 20):
            if reader.tell() > BACKUP_BYTES_MAX:
                raise CodecError(f"It has more than {BACKUP_BYTES_MAX} bytes.")
            yield piece

    try:
        return _parse(pieces())
    except _UNREADABLE as error:
        raise InvalidError(
            f"The metadata backup cannot be read: {error}",
            "Name another backup, or run the version of the metaserver that wrote this one.",
        ) from None


def _parse(pieces: Iterable[bytes]) -> MetaState:
    state = restore(pieces)
    if state.cluster is None:
        raise CodecError("It holds no cluster.")
    return state


class StoreCopies:
    """One per process."""

    def __init__(
        self,
        surveyor: Surveyor,
        gateway: CopyGateway,
        keyring: Callable[[], Keyring],
        cluster_id: bytes,
        cluster_name: str,
    ) -> None:
        """An empty `cluster_id` stands for that of the chunkservers."""
        self._surveyor, self._gateway, self._keyring = surveyor, gateway, keyring
        self._cluster_id, self._cluster_name = cluster_id, cluster_name

    async def newest(
        self, at_ms: int, *, may_be_empty: bool
    ) -> tuple[MetaState, list[Difference], set[bytes]]:
        """Returns the state, the report's lines about it, and the stores that were asked.

        Raises RefusedError or UnreachableError.
        """
        cluster_id, stores = await self._surveyor.reporting(self._cluster_id)
        held = await self._surveyor.stamps(stores, self._gateway)
        asked = {store.store_id for store, _ in held}
        unreadable: list[Difference] = []
        newest = max((stamp for _, stamp in held), default=b"")
        for store, listed in sorted(held, key=lambda each: each[1], reverse=True):
            if not listed:
                break
            try:
                state, stamp = await self._read(store, listed)
            except _UNREADABLE as error:
                text = f"The copy on the chunkserver {store.data_address} cannot be read: {error}"
                unreadable.append(Difference("copy_unreadable", store.data_address, text))
                continue
            lines = [_copy_used(store, stamp), *unreadable]
            if listed != newest and (state.keys or state.join_tokens):
                void_keys(state, at_ms)
                lines.append(_keys_lost("A newer copy is unreadable, and may have revoked keys."))
            return state, lines, asked
        if not may_be_empty:
            raise RefusedError(Reason.CONFLICT, "No chunkserver has a copy of the metadata yet.")
        state = MetaState()
        state.cluster = Cluster(cluster_id, self._cluster_name, at_ms)
        return state, [_NO_COPY, _keys_lost("No copy has the keys."), *unreadable], asked

    def open_backup(self, backup: bytes) -> MetaState:
        """Blocks, and raises InvalidError."""
        state = _parse_backup(backup)
        for export in list(state.exports.values()):
            state.put_export(unseal_host_keys(self._keyring(), export))
        return state

    async def revise_keys(
        self, backup: MetaState, survey: Survey, at_ms: int
    ) -> tuple[list[Difference], LaterOwners | None]:
        """Applies the revocations that a backup lacks, and returns with the report's lines what
        those keys own. Raises RefusedError or UnreachableError.
        """
        has_keys = bool(backup.keys or backup.join_tokens)
        if not survey.stores:
            return [], None
        stores = [seen.chunkserver for seen in survey.stores.values()]
        held = await self._surveyor.stamps(stores, self._gateway)
        if len(held) < len(stores):
            raise UnreachableError("Not every chunkserver has shown its copy of the metadata.")
        newest = max(stamp for _, stamp in held)
        for store in (store for store, stamp in held if newest and stamp == newest):
            try:
                copy, _ = await self._read(store, newest)
            except _UNREADABLE:
                continue
            later = await asyncio.to_thread(LaterOwners.of, backup, copy)
            await asyncio.to_thread(take_later_keys, backup, copy, at_ms)
            return [], later
        if not has_keys:
            return [], None
        void_keys(backup, at_ms)
        why = "No readable copy on the stores shows which keys were revoked later."
        return [_keys_lost(why)], None

    async def _read(self, store: Chunkserver, listed: bytes) -> tuple[MetaState, Stamp]:
        copy = await self._gateway.read_copy(store, with_content=True)
        if copy.stamp != listed:  # the store has found corruption, so the choice begins again
            raise RefusedError(Reason.CONFLICT, f"The copy on {store.data_address} has changed.")
        stamp, keyring = Stamp.parse(copy.stamp), self._keyring()
        state = await asyncio.to_thread(lambda: _parse([snapshot_of(keyring, stamp, copy.content)]))
        return state, stamp


def forget_guesses(state: MetaState, stated_ids: Iterable[int]) -> None:
    """Drops each stated volume that the last restore has recovered, with its recovered snapshots
    and clones. The copy holds the layout that was guessed then, which the operator now corrects.
    """
    at_ms = state.restoration.at_ms if state.restoration else None
    guessed = [each for each in state.volumes.values() if each.created_at_ms == at_ms]
    ids = set(stated_ids)
    wrong = {(each.pool_id, each.placement_id) for each in guessed if each.volume_id in ids}
    for volume in guessed:
        if (volume.pool_id, volume.placement_id) in wrong:
            state.drop_volume(volume)


def _copy_used(store: Chunkserver, stamp: Stamp) -> Difference:
    when = datetime.fromtimestamp(stamp.at_ms // 1000, UTC)
    return Difference(
        "copy_used",
        store.data_address,
        f"The copy on the chunkserver {store.data_address} serves as the backup. Its last change "
        f"was made at {when:%Y-%m-%d %H:%M:%S} UTC.",
        "Repeat any change that you have made since. `curve metadata restore --json` lists what "
        "to check then.",
    )


def _keys_lost(why: str) -> Difference:
    return Difference(
        "keys_lost",
        "keys",
        f"{why} The cluster therefore accepts no earlier key.",
        "If it had keys, create them again, also those of nodes and services.",
    )


_NO_COPY = Difference(
    "no_copy",
    "metadata",
    "No chunkserver has a readable copy of the metadata, so all pools, volumes and snapshots get "
    "new names, and all settings are lost.",
    "Check that every chunkserver runs. If a repository has a backup, restore with --from instead.",
)
