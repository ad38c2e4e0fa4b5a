"""The native store on the asyncio side: tickets, events, its end.

Owns: the one NativeStore of the process. Nothing here blocks except opening and formatting, which
happen before the loop has anything else to do. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from chunkserver.devices import check_devices, check_empty, device_bytes
from chunkserver.lost import has_used_log, was_served
from chunkserver.native import extension
from chunkserver.ports import (
    AnnexDone,
    CheckDone,
    CopysetsDone,
    FeaturesDone,
    FormDone,
    IdOrder,
    LayerItem,
    MembersDone,
    Miss,
    Missed,
    NativeStore,
    RemoveDone,
    StoreAnswer,
    Tie,
    TiesDone,
    TraceDone,
    TransferDone,
    VolumePart,
    WriteOffDone,
)
from chunkserver.settings import ChunkserverSettings
from curve_py.access.credential import Credential
from curve_py.access.keyring import Keyring
from curve_py.base.files import make_private
from curve_py.base.types import BLOCK_BYTES, LOG_BYTES_MAX, new_uuid
from curve_py.errors import (
    BusyError,
    ConfigError,
    CorruptError,
    CurveError,
    CurveTimeoutError,
    NotFoundError,
    UnavailableError,
)
from curve_py.linux.copy_on_write import copy_on_write_warning
from curve_py.parsing.sizes import format_size
from curve_py.service.native_events import NativeEvents

# The limits of native/chunkstore/layout.cc and native/wal/wal.cc.
_DATA_BYTES_MIN = 16 * 1024**2
_DATA_BYTES_MAX = (2**32 - 2) * BLOCK_BYTES
_WAL_BYTES_MIN = 64 * 1024**2
_EVENTS_PER_TURN = 64
_ORDER_SECONDS = 5.0
_CHECKPOINT_SECONDS = 60.0
_CHECK_SECONDS = 24 * 3600.0
_DAMAGE_REMEDY = (
    "Do not format or delete this store: it may hold the last replica of some data. Check that "
    "the right disks are mounted, and repeat a copy that was cut off. If it cannot be made whole, "
    "keep it until its replicas are rebuilt on other stores (docs/guides/recovery.md, A store that "
    "does not start)."
)
_UNUSED_REMEDY = (
    "Nothing shows that a store was ever used here. Check the paths and the mounted disks. If the "
    "first formatting was interrupted, start with --format-once."
)
_log = logging.getLogger(__name__)


def _native() -> Any:
    return extension().StoreServer


def format_store(settings: ChunkserverSettings) -> bytes:
    """Makes a new store; returns its id. Raises CurveError.

    It takes as long as zeroing its log, and its data where full preallocation is asked for.

    R1: a new store has a new id, always. Cut off before its end it has left no store.
    """
    check_devices(settings.devices)
    if not settings.force:
        for device in settings.devices:
            check_empty(device)
    data_bytes, wal_bytes = settings.sizes(
        device_bytes(settings.data_device) if settings.data_device else 0,
        device_bytes(settings.wal_device) if settings.wal_device else 0,
    )
    _check_size("data_bytes", data_bytes, settings.data_device, _DATA_BYTES_MIN, _DATA_BYTES_MAX)
    _check_size("wal_bytes", wal_bytes, settings.wal_device, _WAL_BYTES_MIN, None)
    if wal_bytes > LOG_BYTES_MAX:
        _log.warning(
            "a WAL above 16 GiB costs memory and start-up time", extra={"bytes": wal_bytes}
        )
    try:
        settings.store_path.mkdir(parents=True, exist_ok=True, mode=0o700)
    except OSError as error:
        raise ConfigError(
            f"The directory {settings.store_path} cannot be made: {error.strerror}."
        ) from None
    if not settings.data_device and (warning := copy_on_write_warning(settings.store_path)):
        _log.warning(warning)
    store_id = new_uuid()
    _native().format(
        str(settings.wal),
        str(settings.data),
        store_id,
        settings.cluster_id,
        data_bytes,
        wal_bytes,
        settings.preallocation == "full",
        settings.force,
    )
    _prewrite_mark(settings).unlink(missing_ok=True)
    if settings.preallocation != "falloc" and not settings.data_device:
        _prewrite_mark(settings).touch(mode=0o600)
    return store_id


def _prewrite_mark(settings: ChunkserverSettings) -> Path:
    """Only a store with this file writes zeros in the background. An upgrade therefore never fills
    the thin disk below an existing store.
    """
    return settings.store_path / "prewrite"


def _check_size(key: str, given: int, device: Path | None, least: int, most: int | None) -> None:
    """The native code finds a wrong size only after it has erased an old store. 0: the device's."""
    size = given
    if device is not None:
        available = device_bytes(device)
        size = given or available
        if size > available:
            raise ConfigError(
                f"{key} is {format_size(size)}, but {device} has only {available} bytes.",
                f"Lower {key}, or leave it out.",
            )
    what = key if given else f"The device {device}"
    if size < least:
        raise ConfigError(
            f"{what} is too small: {format_size(size)}.", f"It needs at least {format_size(least)}."
        )
    if most is not None and size > most:
        raise ConfigError(
            f"{what} is too large: {format_size(size)}.", f"Set {key} to at most {most}."
        )


def was_complete(settings: ChunkserverSettings) -> bool:
    """Whether there ever was a store, however damaged it is (R1). Blocks."""
    if was_served(settings) or has_used_log(settings):
        return True
    try:
        return bool(_native().exists(str(settings.data)))
    except CurveError:  # it cannot be read: open_store says why
        return True


def open_store(
    settings: ChunkserverSettings, credential: Credential, *, may_prewrite: bool = True
) -> NativeStore:
    """Raises CurveError: damage, another process's store, no store."""
    check_devices(settings.devices)
    make_private(settings.wal, settings.data)
    prewrites = settings.preallocation != "falloc" and _prewrite_mark(settings).exists()
    try:
        store: NativeStore = _native()(
            wal=str(settings.wal),
            data=str(settings.data),
            peers=str(settings.store_path / "peers.json"),
            listen=settings.data_listen,
            secret=credential.secret(),
            options={
                **settings.options,
                "prewrite": prewrites and may_prewrite,
                "headroom_percent": settings.headroom_percent,
                "data_bytes": settings.data_bytes,
            },
        )
    except CorruptError as error:
        remedy = _DAMAGE_REMEDY if was_complete(settings) else _UNUSED_REMEDY
        raise CorruptError(error.message, remedy) from None
    except NotFoundError:
        raise _missing(settings) from None
    return store


def _missing(settings: ChunkserverSettings) -> NotFoundError:
    """Names the files that are missing. Only an unused directory gets the advice to format."""
    if not was_complete(settings):
        return NotFoundError(
            f"There is no store in {settings.store_path}.",
            "Check `store_path`; a new store is made by one start with --format.",
        )
    files = [str(file) for file in (settings.data, settings.wal) if not file.exists()]
    return NotFoundError(
        f"The store is incomplete: there is no such file as {' or '.join(files)}.", _DAMAGE_REMEDY
    )


class Store:
    """Turns calls with tickets into awaitables."""

    def __init__(self, native: NativeStore) -> None:
        self.native = native
        self._waiting: dict[int, asyncio.Future[Any]] = {}
        self._events = NativeEvents(native.fileno)
        self.is_started = False
        self.failure = ""  # why it is out of service, in one sentence
        self.on_misses: Callable[[list[Miss]], None] = lambda _: None
        self.on_ties: Callable[[list[Tie]], None] = lambda _: None
        self._peers_thread = ThreadPoolExecutor(1)  # one, so that the tables keep their order

    async def set_peers(self, peers: list[tuple[bytes, str]]) -> None:
        """Answered once durable. A hung disk does not block the loop. Raises OSError."""
        await asyncio.wrap_future(self._peers_thread.submit(self.native.set_peers, peers))

    def set_keyring(self, keyring: Keyring) -> None:
        self.native.set_access(keyring.secrets, keyring.access, keyring.data_tls)

    async def form_copysets(
        self, copysets: list[tuple[int, list[tuple[bytes, str]], bytes, bool]]
    ) -> FormDone:
        """R1: genesis. Answered once durable. Raises CurveError."""
        done: FormDone = await self._ticket(self.native.form_copysets(copysets))
        return done

    async def fence(
        self,
        volume_id: int,
        floor: int,
        ceiling: int,
        revoked: list[int],
        copysets: list[int],
        version: int,
    ) -> CopysetsDone:
        """R12. Answered once applied where this store leads. Raises CurveError."""
        done: CopysetsDone = await self._ticket(
            self.native.fence(volume_id, floor, ceiling, revoked, copysets, version)
        )
        return done

    async def delete_volume(self, volume_id: int, copysets: list[int]) -> CopysetsDone:
        """R12: a fence at infinity, and everything unmapped. Raises CurveError."""
        done: CopysetsDone = await self._ticket(self.native.delete_volume(volume_id, copysets))
        return done

    async def change_ids(self, order: IdOrder) -> CopysetsDone:
        """R12. Answered once applied where this store leads. Raises CurveError."""
        done: CopysetsDone = await self._ticket(self.native.change_ids(*order))
        return done

    async def enable_features(self, features: int) -> None:
        """Answered once durable, which takes a flush cycle. Raises CurveError."""
        done: FeaturesDone = await self._ticket(
            self.native.enable_features(features), _CHECKPOINT_SECONDS
        )
        if not done.enabled:
            raise UnavailableError("The store could not write a checkpoint.", "See its log.")

    async def read_annex(self, slot: int, offset_bytes: int, size_bytes: int) -> AnnexDone:
        """Raises CurveError."""
        ticket = self.native.read_annex(slot, offset_bytes, size_bytes)
        done: AnnexDone = await self._ticket(ticket, None)
        return done

    async def write_annex(self, slot: int, offset_bytes: int, data: bytes) -> AnnexDone:
        """Waits until the write ends or the store fails, so that no later one overtakes it."""
        ticket = self.native.write_annex(slot, offset_bytes, data)
        done: AnnexDone = await self._ticket(ticket, None)
        return done

    async def change_layers(
        self, step: str, items: list[LayerItem], hold_id: int, hold_ms: int, version: int
    ) -> CopysetsDone:
        """R15. Answered once applied where this store leads. Raises CurveError."""
        done: CopysetsDone = await self._ticket(
            self.native.change_layers(step, items, hold_id, hold_ms, version)
        )
        return done

    async def join_copysets(self, copysets: list[int], again: bool) -> FormDone:
        """R1: replicas that become members later. Answered once durable. Raises CurveError."""
        done: FormDone = await self._ticket(self.native.join_copysets(copysets, again))
        return done

    async def change_members(
        self, copyset: int, change: str, store_id: bytes, voters_min: int, config_index: int
    ) -> MembersDone:
        """Answered once committed, or when it is clear why not. Raises CurveError."""
        done: MembersDone = await self._ticket(
            self.native.change_members(copyset, change, store_id, voters_min, config_index)
        )
        return done

    async def break_ties(self, ties: list[Tie]) -> TiesDone:
        """Answered at once. Raises CurveError."""
        done: TiesDone = await self._ticket(self.native.break_ties(ties))
        return done

    async def remove_replica(self, copyset: int, config_index: int, leader_term: int) -> RemoveDone:
        """Answered once durable. Raises CurveError."""
        done: RemoveDone = await self._ticket(
            self.native.remove_replica(copyset, config_index, leader_term)
        )
        return done

    async def write_off(
        self, copyset: int, step: str, lost: list[bytes], term: int
    ) -> WriteOffDone:
        """A majority is gone for good. Answered at once. Raises CurveError."""
        done: WriteOffDone = await self._ticket(self.native.write_off(copyset, step, lost, term))
        return done

    async def transfer(self, copyset: int, store_id: bytes) -> TransferDone:
        """Answered when the hand-over has begun. Raises CurveError."""
        done: TransferDone = await self._ticket(self.native.transfer(copyset, store_id))
        return done

    async def check(self, part: VolumePart) -> CheckDone:
        """Compares the replicas of a copyset's part of a volume. Raises CurveError.

        Ends with whoever asked.
        """
        ticket = self.native.check(
            part.volume_id,
            part.placement_id,
            part.chunks,
            part.stripe_count,
            part.region_chunks,
            part.copysets,
            part.copyset_id,
        )
        done: CheckDone = await self._cancelled_with_caller(ticket, _CHECK_SECONDS)
        return done

    async def trace(self, volume_id: int, duration_ms: int) -> TraceDone:
        """Where the volume's writes spend their time from now on. Raises CurveError.

        Ends with whoever asked.
        """
        ticket = self.native.trace(volume_id, duration_ms)
        seconds = duration_ms / 1000 + _ORDER_SECONDS
        done: TraceDone = await self._cancelled_with_caller(ticket, seconds)
        return done

    async def _cancelled_with_caller(self, ticket: int, seconds: float) -> Any:
        try:
            return await self._ticket(ticket, seconds)
        except BaseException:
            self.native.cancel(ticket)
            raise

    async def _ticket(self, ticket: int, seconds: float | None = _ORDER_SECONDS) -> Any:
        if self.failure:
            raise UnavailableError(f"The chunkserver serves nothing: {self.failure}.")
        future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._waiting[ticket] = future
        try:
            async with asyncio.timeout(seconds):
                return await future
        except TimeoutError:
            raise CurveTimeoutError("The store did not finish the order in time.") from None
        finally:
            self._waiting.pop(ticket, None)

    def start(self) -> None:
        """The native thread begins to serve. Raises CurveError."""
        self.is_started = True
        self.native.start()

    async def close(self) -> None:
        """Waits for the native thread, which finishes what it has taken. Idempotent."""
        started, self.is_started = self.is_started, False
        if started:
            await asyncio.to_thread(self.native.stop)
        await asyncio.to_thread(self._peers_thread.shutdown)

    async def run(self, stop: asyncio.Event) -> None:
        """From `start` until `stop` is set.

        A store that takes itself out of service does not end it: the process goes on reporting why.
        """
        try:
            await self._events.run(stop, self._drain)
        finally:
            for future in self._waiting.values():
                if not future.done():
                    future.set_exception(UnavailableError("The chunkserver is shutting down."))

    async def _drain(self) -> None:
        while not self._events.stopped and (events := self.native.poll(_EVENTS_PER_TURN)):
            for name, *fields in events:
                self._handle(name, fields)
            await asyncio.sleep(0)

    def _handle(self, name: str, fields: list[Any]) -> None:
        match name:
            case "FormDone":
                self._answer(FormDone(*fields))
            case "AnnexDone":
                self._answer(AnnexDone(*fields))
            case "FeaturesDone":
                self._answer(FeaturesDone(*fields))
            case "FenceDone" | "DeleteDone" | "LayersDone":
                self._answer(CopysetsDone(*fields))
            case "MembersDone":
                self._answer(MembersDone(*fields))
            case "RemoveDone":
                self._answer(RemoveDone(*fields))
            case "WriteOffDone":
                self._answer(WriteOffDone(*fields))
            case "TransferDone":
                self._answer(TransferDone(*fields))
            case "CheckDone":
                self._answer(CheckDone(*fields))
            case "TraceDone":
                self._answer(TraceDone(*fields))
            case "Missed":
                self.on_misses(Missed(*fields).misses)
            case "Tied":
                self.on_ties(*fields)
            case "TiesDone":
                self._answer(TiesDone(*fields))
            case "Failed":
                ticket, reason = fields
                future = self._waiting.get(ticket)
                if future is not None and not future.done():
                    future.set_exception(BusyError(f"The store refused the order: {reason}."))
            case "Stopped":
                if fields and fields[0]:
                    self._fail(str(fields[0]))
                else:
                    self._events.stopped = True

    def _fail(self, sentence: str) -> None:
        self.failure = sentence
        _log.error("out of service", extra={"reason": sentence})
        for future in self._waiting.values():
            if not future.done():
                future.set_exception(
                    UnavailableError(f"The chunkserver serves nothing: {sentence}.")
                )

    def _answer(self, done: StoreAnswer) -> None:
        future = self._waiting.get(done.ticket)
        if future is not None and not future.done():
            future.set_result(done)
