"""The order of `curve init` and `curve join`: all checks first, and then the changes.

Invariants: a refused host, address, token or disk leaves everything as it was. A command that was
interrupted anywhere can be repeated. The settings of a finished service change only where an
option asks for it. Blocks.
"""

from __future__ import annotations

import contextlib
import secrets
import socket
import uuid
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from curve_py.access.credential import Credential
from curve_py.access.host_keys import SERVICE_ROLES
from curve_py.access.key import PRIVATE_KEY_BYTES, Key
from curve_py.access.keyring import SECRET_BYTES, Authority, Keyring
from curve_py.access.steps import new_keyring
from curve_py.base.command_text import command_text
from curve_py.base.types import NODE_CHARACTERS_MAX, uuid_text
from curve_py.client import Cluster
from curve_py.client.access.keys import own_key, public_half
from curve_py.client.agent import AgentClient
from curve_py.client.core import calls
from curve_py.client.discovery.client_settings import read_client_settings
from curve_py.client.discovery.host_layout import (
    METASERVER_PORTS,
    SERVICE_PORTS,
    Layout,
    chunkserver_ports,
)
from curve_py.errors import ConflictError, ExistsError, InvalidError, UnsupportedError
from curve_py.host import doctor, metaserver_step, moving, network, reachability, restoring
from curve_py.host.chunkserver_step import set_up_chunkserver
from curve_py.host.disks import plan_disks
from curve_py.host.first_pool import ensure_first_pool
from curve_py.host.host import Host, changed_by_another, locked
from curve_py.host.memory_check import memory_warning
from curve_py.host.metaserver_step import METASERVERS_WANTED
from curve_py.host.record import DiskRecord, HostRecord, MetaserverRecord
from curve_py.host.service_step import ServiceStep
from curve_py.host.services import Services, unit_name
from curve_py.host.standing import DiskUse, Standing, check_not_removed, disk_uses, removed_services
from curve_py.host.taking_back import check_taken_back
from curve_py.parsing.addresses import split_address
from curve_py.proto.meta_pb2 import NODE_ROLE_LEADER, NodeStatus
from curve_py.rules.pool_settings import parse_disk_class
from curve_py.service.joining import NEW_TOKEN, Credentials, JoinToken, NodeClaim, token_remedy

_START_OVER = "To start over, run `curve leave`."


@dataclass(frozen=True, slots=True)
class Options:
    """An empty text stands for the recorded value, or on a new host for the default."""

    disks: Sequence[Path]
    size_bytes: int | None
    disk_class: str
    address: str
    name: str
    zone: str
    start: bool
    stores_per_disk: int | None = None
    services: Sequence[str] = ()  # of SERVICE_ROLES
    nvme_listen: str = ""


@dataclass(frozen=True, slots=True)
class Outcome:
    record: HostRecord
    commands: dict[str, list[str]]  # by service of this host
    is_started: bool
    advice: list[str]
    disks: list[DiskUse] = field(default_factory=list)  # the named ones, if the cluster answers
    stopped: list[str] = field(default_factory=list)  # services that systemd does not run


class Setup:
    """One run of a command. Each method raises CurveError or OSError."""

    def __init__(self, layout: Layout, options: Options, note: Callable[[str], None]) -> None:
        self._layout, self._options, self._note = layout, options, note
        _check_texts(options)
        self._disk_class = options.disk_class and parse_disk_class(options.disk_class)
        self._services = Services(layout, start=options.start)
        self._services.check_host()
        self._optional = ServiceStep(layout, options.services, options.nvme_listen)
        self._found = HostRecord.load(layout.record_file)
        self._has_secret = layout.secret_file.exists()
        if self._found is None and (self._has_secret or any(layout.settings_dir.glob("*.toml"))):
            raise ExistsError(
                f"{layout.settings_dir} has settings that neither `curve init` nor `curve join` "
                "wrote.",
                "Go on managing this host by files, or remove them (docs/guides/by-files.md).",
            )
        if self._found and self._found.has_left:
            raise ConflictError("This host has not finished leaving its cluster.", _START_OVER)
        self._classes: dict[int, str] = {}  # of the stores that are taken back, by disk number

    def init(self, *, strict: bool = True, authority: Authority | None = None) -> Outcome:
        self._check_machine(has_servers=True)
        if self._found and not self._found.is_first:
            raise ExistsError(
                f"This host has already joined the cluster {self._found.cluster_id}.",
                f"`curve join --disk PATH` adds a disk. {_START_OVER}",
            )
        record = self._record(str(uuid.uuid4()), [])
        if self._has_secret or record.metaserver is not None:
            keyring = Credential.load_for_server(self._layout.secret_file).keyring()
            _check_unchanged(keyring, strict, authority)
        elif strict:
            keyring = new_keyring(authority=authority)
        else:
            keyring = Keyring((secrets.token_bytes(SECRET_BYTES),))
        listen = network.listen_addresses(record.address, METASERVER_PORTS)
        with Cluster([listen["grpc_listen"]], Credential(keyring)) as cluster:
            host = Host(self._layout, self._services, record, cluster, self._note)
            disks = self._plan_disks(record)
            own = record.metaserver
            if own is None and not record.finished:
                metaserver_step.check_place(host)
                own = MetaserverRecord(node_id=str(uuid.uuid4()), founds_cluster=True)
            elif own is None or (
                own.initialized and not (self._layout.metaserver_dir / "wal").exists()
            ):
                raise ConflictError(
                    f"{self._layout.metaserver_dir} has lost the log of this host's metaserver.",
                    "Check that the right disk is mounted, or see docs/guides/recovery.md.",
                )
            is_served = record.finished and any(
                node.role == NODE_ROLE_LEADER
                for node in restoring.answering(cluster.metaservers, Credential(keyring))
            )
            if is_served:
                check_not_removed(host, disks, adds_metaserver=False)
            reachability.warn_of_firewall(host, reachability.server_ports(disks, True))
            with self._changing(host, keyring):
                if not own.started:
                    metaserver_step.set_up_metaserver(host, own)
                self._set_up_disks_and_agent(host, disks)
            known = (
                self._standing(host, disks)
                if is_served and not self._services.uses_systemd
                else None
            )
            return self._outcome(host, disks, may_create_pool=True, known=known)

    def init_for_restore(self, secret_file: Path | None) -> Outcome:
        """Sets up the first new metaserver of a cluster that has lost all of them."""
        self._check_machine(has_servers=True)
        if not (secret_file or self._has_secret):
            raise InvalidError(
                "This host has no keyring, without which the stores cannot be used.",
                "Give --secret-file with a copy of /etc/curve/secret from a host with servers.",
            )
        credential = Credential.load_for_server(secret_file or self._layout.secret_file)
        found, client = self._found, read_client_settings(self._layout)
        cluster_id = found.cluster_id if found else restoring.cluster_of(self._options.disks)
        record = self._record(cluster_id, [])
        address = network.listen_addresses(record.address, METASERVER_PORTS)["grpc_listen"]
        known = list(dict.fromkeys([address, *(client.metaservers if client else ())]))
        nodes = restoring.answering(known, credential)
        own = restoring.plan_first_metaserver(self._layout, record.metaserver, nodes)
        with Cluster([address], credential) as cluster:
            host = Host(self._layout, self._services, record, cluster, self._note, True)
            disks = self._plan_disks(record)
            if own is not record.metaserver:
                metaserver_step.check_place(host)
            reachability.warn_of_firewall(host, reachability.server_ports(disks, True))
            with self._changing(host, credential.keyring()):
                moving.add_metaserver(self._layout, self._services, address, self._note)
                metaserver_step.set_up_metaserver(host, own)
                self._set_up_disks_and_agent(host, disks)
            return self._outcome(host, disks, may_create_pool=False)

    def join(
        self, token: JoinToken | None, *, metaserver: bool | None, replaces: str, pool: bool
    ) -> Outcome:
        """`metaserver` None: a new host with disks gets one while the cluster has too few."""
        held = Credential.load(self._layout.secret_file).held() if self._has_secret else None
        found, client = self._found, read_client_settings(self._layout)
        has_servers = bool(
            self._options.disks
            or metaserver
            or replaces
            or (found and (found.disks or found.metaserver))
        )
        self._check_machine(has_servers=has_servers)
        if client and isinstance(held, Keyring) and (token is None or token.belongs_to(held)):
            self._resume_metaserver()
            return self._join_with_keyring(
                Credentials(held, client.metaservers), metaserver, replaces, pool, token
            )
        if token is None:
            if not (client and found and found.finished and isinstance(held, Key)):
                services = () if has_servers else self._options.services
                raise InvalidError(
                    "This host is in no cluster yet, so it needs a token.",
                    token_remedy(services) if services else NEW_TOKEN,
                )
            if has_servers:
                raise InvalidError(
                    "This host has only a node's key, so it needs a token to run servers.",
                    NEW_TOKEN,
                )
            if lacking := self._optional.new_public_keys():
                raise InvalidError(
                    "This host has only a node's key, so it needs a token for a service's key.",
                    token_remedy(lacking),
                )
            return self._join_as_node(found.cluster_id, client.metaservers, held, None)
        private_key = (
            held.private_key if isinstance(held, Key) else secrets.token_bytes(PRIVATE_KEY_BYTES)
        )
        name = found.name if found else self._options.name or socket.gethostname()
        claim = None if has_servers else self._claim(name, private_key, check_only=True)
        if suspicion := reachability.mtu_suspicion(token.http_addresses):
            self._note(f"Warning: {' '.join(suspicion)}")
        answer = network.fetch_credentials(token, claim)
        if isinstance(answer, Credentials):
            return self._join_with_keyring(answer, metaserver, replaces, pool)
        key = Key(answer.key_name, private_key, answer.trusted)
        return self._join_as_node(answer.cluster_id, answer.metaservers, key, token)

    def _check_machine(self, *, has_servers: bool) -> None:
        try:
            doctor.check_machine(self._note)
            if has_servers or {"gateway", "worker"}.intersection(self._options.services):
                self._services.check_io_uring()
        except UnsupportedError as error:
            if has_servers or self._services.uses_systemd:
                raise
            # Nothing is started, so this may be the build of an image that runs elsewhere.
            self._note(f"Warning: {error.message} {error.remedy}")

    def _claim(self, name: str, private_key: bytes, *, check_only: bool) -> NodeClaim:
        service_keys = self._optional.new_public_keys()
        return NodeClaim(name, public_half(private_key), check_only, service_keys)

    def _join_as_node(
        self, cluster_id: str, metaservers: Sequence[str], key: Key, token: JoinToken | None
    ) -> Outcome:
        record = self._record(cluster_id, metaservers)
        if record.cluster_id != cluster_id:
            raise self._other_cluster()
        with Cluster(metaservers, Credential(key)) as cluster:
            host = Host(self._layout, self._services, record, cluster, self._note)
            self._optional.check(host)
            reachability.check_reaches(host, "metaserver", metaservers)
            with self._changing(host, key):
                self._optional.store_keys(host, key.trusted)
                if token:  # only now that the key is durable, so that a repetition has the same one
                    claim = self._claim(record.name, key.private_key, check_only=False)
                    network.fetch_credentials(token, claim)
                calls.run(cluster.client, own_key())  # fails if the key does not work from here
                stores = reachability.data_addresses(host)
                reachability.check_reaches(host, "chunkserver", stores, may_refuse=False)
                self._set_up_disks_and_agent(host, [])
                self._optional.start(host)
        advice = f"This host has the key {key.name}, and can use the volumes published to it."
        return self._read_back(record, self._commands(record), [advice])

    def _join_with_keyring(
        self,
        credentials: Credentials,
        metaserver: bool | None,
        replaces: str,
        pool: bool,
        token: JoinToken | None = None,
    ) -> Outcome:
        credential = Credential(credentials.keyring)
        asked = dict.fromkeys([*credentials.metaservers, *restoring.issuers_of(token)])
        for node in restoring.answering(list(asked), credential):
            if node.awaits_restore:
                return self._join_for_restore(credential, node, True if replaces else metaserver)
        with Cluster(credentials.metaservers, credential) as cluster:
            status = cluster.status()
        if self._found and self._found.cluster_id != status.cluster_id:
            raise self._other_cluster()
        addresses = [each.grpc_address for each in status.metaservers if each.grpc_address]
        record = self._record(status.cluster_id, addresses)
        with Cluster(addresses, credential) as cluster:
            host = Host(self._layout, self._services, record, cluster, self._note)
            disks = self._plan_disks(record)
            self._check_identity(host, disks)
            self._optional.check(host)
            if metaserver is None and (record.finished or not disks):
                metaserver = False
            if metaserver is not False:
                replaces = replaces or metaserver_step.lost_here(host)
            own = metaserver_step.plan_metaserver(host, metaserver, replaces)
            check_not_removed(host, disks, adds_metaserver=bool(own))
            new_disks = [disk for disk in disks if not disk.initialized]
            reachability.check_new_servers(host, new_disks, bool(own and not own.initialized))
            with self._changing(host, credentials.keyring):
                self._set_up_disks_and_agent(host, disks)
                self._optional.create_keys(host)
                self._optional.start(host)
                # The cluster may not answer while it waits for a metaserver to be started.
                known = None if self._services.uses_systemd else self._standing(host, disks)
                if own and known:
                    known.removed.pop("metaserver", None)
                if own:  # last, so that no quorum depends on a host whose setup has failed
                    metaserver_step.set_up_metaserver(
                        host, own, is_optional=not (metaserver or replaces), replaces=replaces
                    )
            return self._outcome(host, disks, may_create_pool=pool and bool(disks), known=known)

    def _join_for_restore(
        self, credential: Credential, leader: NodeStatus, metaserver: bool | None
    ) -> Outcome:
        """The restore needs this host's stores, so the checks that need a cluster are left out."""
        if self._options.services:
            raise ConflictError(
                "The metaservers wait for a restore, so no service can get a key.",
                "Leave out that option now, and repeat the command with it after the restore.",
            )
        cluster_id, address = uuid_text(leader.configured_cluster_id), leader.grpc_address
        if self._found and cluster_id not in ("", self._found.cluster_id):
            raise self._other_cluster()
        if not (self._found or cluster_id):
            cluster_id = restoring.cluster_of(self._options.disks)
        record = self._record(cluster_id, [address])
        with Cluster([address], credential) as cluster:
            host = Host(self._layout, self._services, record, cluster, self._note, True)
            disks = self._plan_disks(record)
            if metaserver is None and not (record.metaserver or (disks and not record.finished)):
                metaserver = False
            own = metaserver_step.plan_metaserver(host, metaserver, "")
            with self._changing(host, credential.keyring()):
                moving.add_metaserver(self._layout, self._services, address, self._note)
                self._set_up_disks_and_agent(host, disks)
                if own:
                    metaserver_step.set_up_metaserver(host, own, is_optional=not metaserver)
            return self._outcome(host, disks, may_create_pool=False)

    def _check_identity(self, host: Host, disks: Sequence[DiskRecord]) -> None:
        """A new host that brings stores gets their name and zone, so that placement stays valid."""
        brought = check_taken_back(host.cluster, disks)
        self._classes = {number: store.disk_class for number, store in brought.items()}
        if self._found is not None:
            return
        for store in brought.values():
            host.record.name = self._options.name or store.server
            host.record.zone = self._options.zone or store.zone
        if all(store.server != host.record.name for store in brought.values()):
            _check_name_is_free(host)

    def _resume_metaserver(self) -> None:
        """After an interruption, the cluster may need this metaserver's vote to answer at all."""
        own = self._found.metaserver if self._found else None
        if own and not own.started and (self._layout.metaserver_dir / "wal").exists():
            self._services.start("metaserver")

    def _other_cluster(self) -> ConflictError:
        return ConflictError("This host belongs to another cluster than the token.", _START_OVER)

    def _record(self, cluster_id: str, metaservers: Sequence[str]) -> HostRecord:
        options = self._options
        given = {"name": options.name, "zone": options.zone}
        if options.address or self._found is None:
            given["address"] = network.choose_address(options.address, metaservers)
        if self._found is None:
            return HostRecord(
                cluster_id=cluster_id,
                is_first=not metaservers,
                name=options.name or socket.gethostname(),
                address=given["address"],
                zone=options.zone or "default",
            )
        for key, value in given.items():
            if value and value != getattr(self._found, key):
                raise ConflictError(
                    f"This host was set up with --{key} {getattr(self._found, key)}.",
                    "Leave the option out. "
                    + ("`curve host move` changes it." if key == "address" else _START_OVER),
                )
        return self._found.model_copy(deep=True)

    def _plan_disks(self, record: HostRecord) -> list[DiskRecord]:
        options = self._options
        disks = plan_disks(
            self._layout,
            record.disks,
            options.disks,
            options.size_bytes,
            record.cluster_id,
            options.stores_per_disk,
        )
        for disk in disks:
            if not disk.initialized:
                network.check_ports(record.address, chunkserver_ports(disk.number).values())
                if disk.kind == "directory":
                    self._services.check_reachable(disk.path)
        return disks

    @contextlib.contextmanager
    def _changing(self, host: Host, held: Keyring | Key) -> Iterator[None]:
        """Locks the host, and writes what all services need."""
        layout = self._layout
        with locked(layout):
            if HostRecord.load(layout.record_file) != self._found:
                raise changed_by_another()
            self._note(f"Setting up {host.record.name} at {host.record.address}.")
            host.save()
            self._services.create_user()
            layout.data_dir.mkdir(parents=True, exist_ok=True)
            self._services.own_directory(layout.state_dir)
            self._services.write_credential(held)
            self._services.write_units()
            self._write_once(host, "client", agent_socket=layout.agent_dir / "agent.sock")
            yield
            host.record.finished = True
            host.save()

    def _write_once(self, host: Host, service: str, **keys: object) -> None:
        if not self._layout.settings_file(service).exists():
            keys = {"metaservers": host.cluster.metaservers, **keys}
            self._services.write_settings(service, keys)

    def _set_up_disks_and_agent(self, host: Host, disks: Sequence[DiskRecord]) -> None:
        def agent_answers() -> bool:
            with AgentClient(self._layout.agent_dir / "agent.sock") as agent:
                agent.list(seconds=2)
            return True

        for disk in disks:
            set_up_chunkserver(host, disk, self._disk_class or self._classes.get(disk.number, ""))
        listen = network.listen_addresses(host.record.address, SERVICE_PORTS["agent"])
        if not self._layout.settings_file("agent").exists():
            reachability.warn_of_taken_metrics_port(host)
        self._write_once(
            host, "agent", directory=self._layout.agent_dir, node_id=host.record.name, **listen
        )
        host.start("agent", agent_answers)

    def _commands(self, record: HostRecord) -> dict[str, list[str]]:
        names = ["metaserver", *(d.service for d in record.disks if d.initialized), "agent"]
        return {
            name: self._services.command(name)
            for name in (*names, *map(str, SERVICE_ROLES))
            if self._layout.settings_file(name).exists()
        }

    def _standing(self, host: Host, named: Sequence[DiskRecord]) -> Standing:
        uses, sentences = disk_uses(host, named)
        return Standing(removed_services(host), uses, sentences, bool(host.cluster.pools()))

    def _outcome(
        self,
        host: Host,
        named: Sequence[DiskRecord],
        *,
        may_create_pool: bool,
        known: Standing | None = None,
    ) -> Outcome:
        """Without systemd the cluster is not asked, so only what is `known` is said of it."""
        uses_systemd, pool_advice = self._services.uses_systemd, ""
        if uses_systemd and not host.awaits_restore:
            pool_advice = ensure_first_pool(host.cluster, may_create=may_create_pool)
            known = self._standing(host, named)
        known = known or Standing({}, [], [], has_pool=False)
        removed = known.removed
        commands = {k: v for k, v in self._commands(host.record).items() if k not in removed}
        advice = [f"The cluster has removed the {k} of this host. {v}" for k, v in removed.items()]
        if host.awaits_restore:
            advice.append(restoring.NEXT_STEP)
        elif uses_systemd:
            advice.append(pool_advice)
            if (count := len(host.cluster.status().metaservers)) < METASERVERS_WANTED:
                advice.append(
                    f"The cluster has {count} of the {METASERVERS_WANTED} metaservers "
                    "that it needs to survive the loss of a host."
                )
        elif not known.has_pool:
            advice.append("When all hosts run, a new cluster needs a pool: curve pool create")
        disks = [disk for disk in host.record.disks if disk.service in commands]
        warning = memory_warning(disks, self._layout, uses_systemd=uses_systemd)
        advice = list(filter(None, [*advice, *known.sentences, warning]))
        if host.awaits_restore:
            return Outcome(host.record, commands, uses_systemd, advice)
        return replace(self._read_back(host.record, commands, advice), disks=known.disks)

    def _read_back(
        self, record: HostRecord, commands: dict[str, list[str]], advice: list[str]
    ) -> Outcome:
        """Services of an earlier command may have exited, and this one has not waited for them."""
        is_started = self._services.uses_systemd
        stopped = [name for name in commands if is_started and not self._services.is_active(name)]
        told = [
            (f"The {name} does not run. " + command_text("See: journalctl -u {}", unit_name(name)))
            for name in stopped
        ]
        return Outcome(record, commands, is_started, [*told, *advice], stopped=stopped)


def _check_texts(options: Options) -> None:
    for key, value in {"name": options.name, "zone": options.zone}.items():
        if len(value) > NODE_CHARACTERS_MAX or not value.isprintable():
            raise InvalidError(
                f"The --{key} cannot be used.",
                f"Give at most {NODE_CHARACTERS_MAX} printable characters.",
            )


def _check_unchanged(keyring: Keyring, strict: bool, authority: Authority | None) -> None:
    """A repeated `curve init` must not seem to apply an option that it cannot apply."""
    for option, differs, verb in (
        ("--open", not strict and keyring.is_strict, "open"),
        ("this CA", authority and authority.certificate not in keyring.trusted, "rotate-ca"),
    ):
        if differs:
            raise ConflictError(
                f"The cluster exists already, without {option}.",
                command_text("Leave the option out, and use `curve security {}`.", verb),
            )


def _check_name_is_free(host: Host) -> None:
    """Cloned machines often share a name. Placement and attachments would take them for one."""
    for store in host.cluster.chunkservers():
        address = split_address(store.data_address)[0]
        is_other = store.life != "removed" and address != host.record.address
        if is_other and store.server == host.record.name:
            raise ExistsError(
                f"The host at {address} already has the name '{store.server}'.",
                "Give this one another with --name.",
            )
