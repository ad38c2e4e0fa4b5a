"""`curve-chunkserver --config F`: one store, served until SIGTERM or SIGINT.

Owns: the order of starting (format, open, HTTP, registration, data port, admin port, heartbeats)
and of stopping. A store that is reopened passes through the same order, without the formatting.
It starts and serves with no metaserver up. Thread: the asyncio loop; the store has its own.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import logging
from collections.abc import Sequence
from functools import partial

import grpc

from chunkserver.admin_servicer import AdminServicer
from chunkserver.disk_class import detect_disk, detect_disk_class
from chunkserver.heartbeat import Heartbeats
from chunkserver.lost import remember, report_lost
from chunkserver.memory_gauge import MemoryGauge
from chunkserver.metadata_witness import MetadataWitness
from chunkserver.metrics import make_registry
from chunkserver.misses import MissReports
from chunkserver.ports import NativeStore
from chunkserver.reopening import ChunkserverFiles
from chunkserver.scrub_deadline import ScrubDeadline
from chunkserver.settings import ChunkserverSettings
from chunkserver.store import Store, format_store, open_store, was_complete
from chunkserver.ties import TieRequests
from curve_py.access.credential import Credential
from curve_py.base import supervisor
from curve_py.base.types import uuid_text
from curve_py.errors import ConfigError, CorruptError, CurveError, ExistsError, FencedError
from curve_py.linux.copy_on_write import is_copied_by_btrfs
from curve_py.parsing.addresses import numeric_address, split_address
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.access_pb2_grpc import (
    add_KeyringServiceServicer_to_server,
)
from curve_py.proto.chunkserver_pb2_grpc import add_ChunkserverAdminServicer_to_server
from curve_py.service import memory
from curve_py.service.config import load_settings
from curve_py.service.crashes import record_of
from curve_py.service.http import Health, HttpPort
from curve_py.service.instance import Instance, Service, place_of
from curve_py.service.keyring_servicer import KeyringServicer
from curve_py.service.lifecycle import fail, run_service
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.service.reopening import Reopener
from curve_py.service.server import GRACE_SECONDS, listen, make_server
from curve_py.service.structured_log import set_up_logging

PROGRAM = "curve-chunkserver"
_OWN_NAME_LOOPBACK = "127.0.1.1:"  # what /etc/hosts of Debian gives for the machine's own name
_CLOSED = Health(False, "the store is closed; `curve health` and the log say why")
_log = logging.getLogger(__name__)


def main(arguments: Sequence[str] | None = None) -> int:
    """The console script; returns the exit code."""
    try:
        settings = load_settings(
            ChunkserverSettings, PROGRAM, "One chunkserver of a Curve cluster.", arguments
        )
        credential = Credential.load_for_server(settings.secret_file)
        advertised = advertised_address(settings)
        for address in filter(None, (settings.admin_listen, settings.http_listen)):
            numeric_address(address)  # A mistyped name is found before anything is formatted.
        set_up_logging("chunkserver", settings.log_level)
        if advertised.startswith(_OWN_NAME_LOOPBACK):
            _log.warning(
                "other machines cannot reach this address; write an IP address for data_listen",
                extra={"data": advertised},
            )
        if settings.format or (settings.format_once and not was_complete(settings)):
            store_id = format_store(settings)
            _log.info(
                "formatted",
                extra={"store": uuid_text(store_id), "path": str(settings.store_path)},
            )
        if not settings.serve:
            return 0
        for sentence in memory.prepare():  # before the store has threads
            _log.info("short of memory it may wait for its own clients", extra={"why": sentence})
        try:
            native = open_store(settings, credential)
        except CorruptError as error:
            report_lost(settings, credential, error)
            raise
        remember(settings, native)
    except (CurveError, OSError, MemoryError) as error:
        return fail(PROGRAM, error)
    return run_service(
        PROGRAM,
        partial(_run, settings, credential, native, advertised),
        record_of(PROGRAM, native.store_id),
    )


async def _run(
    settings: ChunkserverSettings,
    credential: Credential,
    first: NativeStore,
    data_address: str,
    stop: asyncio.Event,
) -> None:
    files = ChunkserverFiles(settings, credential, first)
    reopener = Reopener(files, settings, stop)
    reopener.on_fault = partial(files.begin_reporting, reopener)
    files.on_renumbered = partial(asyncio.get_running_loop().call_soon_threadsafe, stop.set)
    await reopener.run(
        first,
        lambda native, ending: serve(settings, credential, native, data_address, ending, reopener),
    )
    files.check_not_renumbered()


def advertised_address(settings: ChunkserverSettings) -> str:
    """IP:PORT of the data port for volume maps. Raises ConfigError. Blocks (name service)."""
    given = settings.data_advertise or settings.data_listen
    address = numeric_address(given, prefer_ipv4=not settings.data_listen.startswith("["))
    if ipaddress.ip_address(split_address(address)[0]).is_unspecified:
        raise ConfigError(
            f"{given} is no address that others can use.", "Set data_advertise to IP:PORT."
        )
    return address


def _health(store: Store) -> Health:
    return Health(not store.failure, store.failure or "serving")


def _readiness(store: Store) -> Health:
    """Not while replicas here are filled: if another chunkserver stopped, copysets might be without
    a majority. Where nobody can fill them there is nothing to wait for.
    """
    if not store.is_started:
        return Health(False, "not served yet")
    replicas = [] if store.failure else store.native.look().copysets(None)
    filled = sum(
        replica.get("damaged", False) or replica["role"] in ("syncing", "learner")
        for replica in replicas
        if not replica.get("alone", False)
    )
    return Health(False, f"{filled} replicas are being filled") if filled else _health(store)


async def serve(
    settings: ChunkserverSettings,
    credential: Credential,
    native: NativeStore,
    data_address: str,
    stop: asyncio.Event,
    reopener: Reopener[NativeStore] | None = None,
) -> None:
    """Serves one open store until `stop` is set. Raises CurveError."""

    def is_leaving() -> bool:
        return reopener is not None and reopener.is_leaving

    store = Store(native)
    store.set_keyring(credential.keyring())
    memory_gauge, scrub_deadline = MemoryGauge(settings.options), ScrubDeadline(settings.options)
    registry = make_registry(native, memory_gauge, scrub_deadline, is_leaving)
    heartbeats: Heartbeats | None = None  # needs the address of the HTTP port

    def readiness() -> Health:
        if is_leaving():
            return _CLOSED
        return heartbeats.readiness(_readiness(store)) if heartbeats else Health(False, "starting")

    http = HttpPort(registry, lambda: _CLOSED if is_leaving() else _health(store), readiness)
    server = make_server(credential, registry)
    client = AsyncMetaClient(settings.metaservers, credential)
    place = place_of(settings.store_path, str(settings.wal.resolve()))
    instance = Instance(Service.CHUNKSERVER, uuid_text(native.store_id), place, settings.store_path)
    beating: asyncio.Task[FencedError | ExistsError] | None = None
    misses = MissReports(native, client)
    store.on_misses = misses.add
    ties = TieRequests(native, client)
    store.on_ties = ties.add
    loops = [
        instance.attach_to(client),
        supervisor.keep(credential.follow, store.set_keyring),
        supervisor.keep(misses.run),
        supervisor.keep(ties.run),
    ]
    try:
        http_address = await http.start(settings.http_listen, credential)
        servicer = AdminServicer(store, data_address, http_address)
        add_ChunkserverAdminServicer_to_server(servicer, server)
        keyrings = KeyringServicer(credential, server.plain_callers)
        add_KeyringServiceServicer_to_server(keyrings, server)
        admin_address = listen(server, settings.admin_listen)
        registration = pb.RegisterChunkserverRequest(
            cluster_id=native.cluster_id,
            store_id=native.store_id,
            data_address=data_address,
            admin_address=settings.admin_advertise or admin_address,
            http_address=http_address,
            zone=settings.zone,
            server=settings.server,
            shared_disk=settings.shared_disk,
            disk_class=settings.disk_class or detect_disk_class(settings.data),
            capacity_bytes=int(native.status().get("capacity_bytes", 0)),
        )
        heartbeats = Heartbeats(
            store,
            client,
            registration,
            lambda: servicer.topology_version,
            settings.heartbeat_interval_ms / 1000,
            len(settings.metaservers),
            MetadataWitness(settings.store_path),
            memory_gauge,
            scrub_deadline,
        )
        if reopener:
            heartbeats.blames_disk = reopener.blames_disk
        if is_copied_by_btrfs(settings.data):
            heartbeats.copy_on_write_path = str(settings.data.absolute())
        # A cluster for development pretends that its directories are disks.
        if split_address(data_address)[0] not in ("127.0.0.1", "::1"):
            heartbeats.disk = detect_disk(settings.data)
        servicer.on_formed = heartbeats.hurry
        servicer.on_heartbeat_wanted = heartbeats.add_one
        await heartbeats.enter(stop)
        if stop.is_set():
            return
        store.start()
        await server.start()
        heartbeats.hurry()
        beating = asyncio.create_task(heartbeats.run())
        beating.add_done_callback(lambda _: stop.set())
        _log.info(
            "serving",
            extra={
                "store": uuid_text(native.store_id),
                "data": data_address,
                "admin": admin_address,
                "http": http_address,
            },
        )
        await store.run(stop)
        if beating.done():
            raise beating.result()
    except FencedError:  # the metaservers say that it was removed
        remember(settings, native, removed=True)
        raise
    finally:
        await supervisor.cancel(filter(None, (beating, *loops)))
        with contextlib.suppress(grpc.RpcError):
            await server.stop(GRACE_SECONDS)
        if reopener and reopener.is_leaving:
            await reopener.reopen(store.close)
        await http.close()  # first: it asks the store, which must not stop meanwhile
        await store.close()
        await client.close()
