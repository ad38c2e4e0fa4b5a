"""`curve-metaserver --config F`: one metaserver, until SIGTERM or SIGINT.

Owns: the order of starting (native node, gRPC, HTTP) and of stopping. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable, Sequence
from functools import partial

import grpc

from curve_py.access.credential import Credential
from curve_py.access.keyring import Keyring
from curve_py.access.protection import check_protection, record_protection
from curve_py.base import clock, supervisor
from curve_py.base.files import make_private, write_durably
from curve_py.base.types import uuid_text
from curve_py.errors import ConfigError, CurveError, InternalError, UnavailableError
from curve_py.parsing.addresses import split_address
from curve_py.proto.access_pb2_grpc import (
    add_AccessServiceServicer_to_server,
    add_KeyringServiceServicer_to_server,
)
from curve_py.proto.join_pb2_grpc import add_JoinServiceServicer_to_server
from curve_py.proto.keys_pb2_grpc import add_KeyServiceServicer_to_server
from curve_py.proto.login_pb2_grpc import add_LoginServiceServicer_to_server
from curve_py.proto.membership_pb2_grpc import add_MembershipServiceServicer_to_server
from curve_py.proto.meta_pb2_grpc import add_MetaServiceServicer_to_server
from curve_py.service.config import load_settings
from curve_py.service.crashes import record_of
from curve_py.service.http import Health as HttpHealth
from curve_py.service.http import HttpPort
from curve_py.service.instance import INSTANCE_FILE, Instance, Service, place_of
from curve_py.service.keyring_servicer import KeyringServicer
from curve_py.service.lifecycle import fail, run_service
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.service.reopening import Reopener
from curve_py.service.restore_mark import RESTORE_MARK
from curve_py.service.server import GRACE_SECONDS, Server, listen, make_server
from curve_py.service.structured_log import set_up_logging
from metaserver.adapters.discarded_history import discard_log, is_discarded
from metaserver.adapters.free_space import FreeSpace
from metaserver.adapters.log_version import LOG_VERSION
from metaserver.adapters.peer_names import PeerNames
from metaserver.adapters.roster_file import load_roster, save_roster
from metaserver.api.gatekeeper import RoleGatekeeper
from metaserver.api.servicer import Servicer
from metaserver.domain.ports import DAMAGE_REMEDY, RaftNode
from metaserver.entrypoints.bootstrap import Parts, assemble, open_node
from metaserver.entrypoints.metrics import MetaserverHttpPort, make_registry
from metaserver.entrypoints.reopening import MetaserverFiles
from metaserver.entrypoints.rest.on_demand import OnDemandApi
from metaserver.entrypoints.settings import MetaserverSettings
from metaserver.features.access.join_route import JoinRoute
from metaserver.features.members.member_list import MemberList
from metaserver.features.members.records import Member, staying_ids

PROGRAM = "curve-metaserver"
_FIRST_START_SECONDS = 120
_SERVICES: tuple[Callable[[Servicer, Server], None], ...] = (
    add_MetaServiceServicer_to_server,
    add_AccessServiceServicer_to_server,
    add_KeyServiceServicer_to_server,
    add_JoinServiceServicer_to_server,
    add_LoginServiceServicer_to_server,
    add_MembershipServiceServicer_to_server,
)
_log = logging.getLogger(__name__)


def main(arguments: Sequence[str] | None = None) -> int:
    """The console script; returns the exit code."""
    try:
        settings = load_settings(
            MetaserverSettings, PROGRAM, "One metaserver of a Curve cluster.", arguments
        )
        credential = Credential.load_for_server(settings.secret_file)
        _check_directory(settings)
        check_protection(settings.data_dir, credential.keyring(), settings.secret_file)
    except (CurveError, OSError, MemoryError) as error:
        return fail(PROGRAM, error)
    set_up_logging("metaserver", settings.log_level)
    return run_service(
        PROGRAM,
        partial(_serve_unless_copy if settings.serve else _create_log, settings, credential),
        record_of(PROGRAM, settings.node_id, str(settings.data_dir)),
    )


async def _create_log(
    settings: MetaserverSettings, credential: Credential, stop: asyncio.Event
) -> None:
    """The log gets its name only in a running node, which first asks the other metaservers."""
    has_log = (settings.data_dir / "wal").exists

    async def stop_at_log() -> None:
        deadline = clock.monotonic() + _FIRST_START_SECONDS
        while not has_log() and clock.monotonic() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        stop.set()

    watching = supervisor.start(stop_at_log())
    try:
        await _serve_unless_copy(settings, credential, stop)
    finally:
        await supervisor.cancel([watching])
    if not has_log():
        raise UnavailableError(
            "This metaserver has not become a member of the cluster.",
            "Check that the other metaservers list it and reach its peer port, and repeat the "
            "command.",
        )


async def _serve_unless_copy(
    settings: MetaserverSettings, credential: Credential, stop: asyncio.Event
) -> None:
    """A copy would vote a second time (R1), so it does not open its log while the original runs."""
    directory = settings.data_dir
    name = uuid_text(settings.node_id)
    instance = Instance(Service.METASERVER, name, place_of(directory), directory)
    instance.message.log_version = LOG_VERSION
    names = _peer_names(settings)
    await names.resolve()

    def members() -> list[Member]:
        return _member_list(settings, names).members

    addresses = [member.grpc_address for member in members()]
    if not settings.beginning:
        async with AsyncMetaClient(addresses, credential) as client:
            await instance.wait_for_name(client, stop)
    if stop.is_set():
        return
    async with AsyncMetaClient(addresses, credential) as client:
        holding = instance.attach_to(client)
        try:
            files = MetaserverFiles(settings, credential, members)
            reopener = Reopener(files, settings, stop)
            await reopener.run(
                open_node(settings, members(), credential),
                lambda node, ending: serve(settings, credential, ending, node, reopener, names),
            )
        finally:
            holding.cancel()


def _peer_names(settings: MetaserverSettings) -> PeerNames:
    return PeerNames(
        [Member(m.node_id, m.peer_address, m.grpc_address, m.leaving) for m in settings.members]
    )


def _member_list(settings: MetaserverSettings, names: PeerNames) -> MemberList:
    return MemberList(settings.node_id, names.members(), load_roster(settings.data_dir))


def _check_directory(settings: MetaserverSettings) -> None:
    """R1: an empty store starts only by an explicit bootstrap, join, rescue or restore, and a used
    one never so.
    """
    directory = settings.data_dir
    # wal.new is what a first start leaves that was cut off: it was no member yet. lost+found is at
    # the root of every new ext4.
    unused = ("wal.new", "lost+found", RESTORE_MARK, INSTANCE_FILE, "instance.new")
    used = directory.is_dir() and any(entry.name not in unused for entry in directory.iterdir())
    if used and not ((directory / "wal").exists() or is_discarded(directory)):
        found = ", ".join(sorted(entry.name for entry in directory.iterdir())[:5])
        raise ConfigError(
            f"{directory} is not empty ({found}), but the metaserver's log `wal` is missing.",
            f"Check `data_dir`. {DAMAGE_REMEDY}",
        )
    if used and settings.beginning:
        raise ConfigError(
            f"{directory} is not empty: this metaserver was started before.",
            f"Start without {settings.beginning}.",
        )
    if not used and not settings.beginning:
        raise ConfigError(
            f"{directory} is empty: this metaserver has lost its store or was never set up.",
            "Check that the right disk is mounted there. If the store is lost, replace this"
            " metaserver: a new node_id and --join. If all metaservers are lost, the chunkservers"
            " have a copy for `curve metadata restore`. See docs/guides/recovery.md. (Only a new"
            " cluster is formed with --bootstrap, once, on each of its first metaservers.)",
        )
    directory.mkdir(parents=True, exist_ok=True)
    make_private(directory)
    if settings.restore:
        write_durably(directory / RESTORE_MARK, "")
    elif settings.beginning:
        (directory / RESTORE_MARK).unlink(missing_ok=True)


async def serve(
    settings: MetaserverSettings,
    credential: Credential,
    stop: asyncio.Event,
    node: RaftNode,
    reopener: Reopener[RaftNode] | None = None,
    names: PeerNames | None = None,
) -> None:
    """Serves one open node until `stop` is set. Raises CurveError."""
    names = names or _peer_names(settings)
    listed = _member_list(settings, names)
    node.set_keyring(credential.keyring())
    node.set_members(listed.members, applied_term=0)  # the log may hold a newer list

    def reopen(is_emptied: bool) -> None:
        if reopener:
            reopener.request(
                partial(discard_log, settings.data_dir) if is_emptied else lambda: None
            )

    parts = assemble(node, listed, credential, settings, reopen)
    replicator = parts.replicator
    if reopener:
        replicator.disk_fault = lambda: reopener.fault
    if (mark := settings.data_dir / RESTORE_MARK).exists():
        replicator.on_restored = partial(mark.unlink, missing_ok=True)
    registry = make_registry(replicator, node, parts.cluster_metrics)
    for collector in parts.collectors:
        registry.register(collector)
    gatekeeper = RoleGatekeeper(
        replicator,
        listed.staying_addresses,
        credential,
        parts.metaserver.instances,
        parts.metaserver.clock_skews,
    )
    http = MetaserverHttpPort(
        registry,
        parts.cluster_metrics,
        parts.volume_metrics,
        OnDemandApi(replicator, listed.staying_addresses, credential, gatekeeper),
        lambda: HttpHealth(
            bool(replicator.leader_id), "leader known" if replicator.leader_id else "no leader"
        ),
    )
    JoinRoute(credential, settings.advertised, listed.staying_addresses, gatekeeper).add_to(
        http.app
    )
    server = make_server(credential, registry, gatekeeper)
    parts.metaserver.health.attention.echo = server.echo
    parts.status.crowding = server.crowding
    parts.status.space = FreeSpace(settings.data_dir).latest
    auditing = supervisor.keep(gatekeeper.run)
    try:
        replicator.start()
        tls_names = [split_address(settings.advertised)[0], *settings.tls_names]
        http_address = await http.start(settings.http_listen, credential, tls_names)
        parts.status.http_address = http_address
        for add_service in _SERVICES:
            add_service(parts.servicer, server)
        keyrings = KeyringServicer(credential, server.plain_callers)
        add_KeyringServiceServicer_to_server(keyrings, server)
        address = listen(server, settings.grpc_listen)
        await server.start()
        _log.info("serving", extra={"grpc": address, "http": http_address})
        try:
            await _run(parts, listed, names, settings, credential, stop)
        except InternalError:
            if not (reopener and reopener.blames_disk()):
                raise
        if reopener and reopener.is_leaving:
            await reopener.reopen(replicator.close)
    finally:
        auditing.cancel()
        await asyncio.wait([auditing])
        await _close(parts, server, http)


async def _run(
    parts: Parts,
    listed: MemberList,
    names: PeerNames,
    settings: MetaserverSettings,
    credential: Credential,
    stop: asyncio.Event,
) -> None:
    save = partial(save_roster, settings.data_dir)

    def apply(keyring: Keyring) -> None:
        parts.node.set_keyring(keyring)
        parts.replicator.watches.notify_all()  # the watchers of maps need new tickets
        try:
            record_protection(settings.data_dir, keyring)
        except (OSError, ConfigError) as error:  # a full disk must not stop a change of the keyring
            _log.warning("the keyring's protections are not recorded", extra={"error": str(error)})

    def readdress(configured: list[Member]) -> None:
        listed.adopt(parts.replicator.state.roster)  # the list must be that of `applied_term`
        listed.configure(configured)
        parts.node.set_members(listed.members, parts.replicator.applied_term)

    loops = [
        supervisor.keep(names.follow, readdress),
        supervisor.keep(credential.follow, apply),
        supervisor.keep(listed.follow, parts.replicator, parts.node, save),
        supervisor.keep(parts.security.pass_on),
    ]
    try:
        await parts.replicator.run(stop)
    finally:
        await supervisor.cancel(loops)
        if listed.node_id not in staying_ids(listed.members):
            # Clients that know only this metaserver still have to learn the new list from it.
            await supervisor.wait_for(stop, listed.notice_seconds())


async def _close(parts: Parts, server: Server, http: HttpPort) -> None:
    """The node last: metrics and servicers ask it."""
    await http.close()
    with contextlib.suppress(grpc.RpcError):
        await server.stop(GRACE_SECONDS)
    await parts.replicator.close()
    await parts.gateway.close()
    await parts.child_worker.close()
