"""A cluster of separate processes on this machine: described, started, waited for, stopped.

Owns: the configuration files below etc/, and the order of starting. Services are started by their
console scripts, as a unit file would do it. Idempotent: what runs is left alone, what is missing is
started with the data that is there. Must not print: progress goes to a callback. May block.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import re
import shutil
import time
from collections.abc import Callable, Iterator, Mapping

from curve_py.access.credential import Credential
from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.base.files import write_durably
from curve_py.base.types import log_bytes, new_uuid, uuid_text
from curve_py.client.discovery.directory import (
    ClusterDirectory,
    Description,
    LocalChunkserver,
    LocalMetaserver,
)
from curve_py.client.discovery.origin import check_not_displaced, place_record
from curve_py.errors import (
    BusyError,
    ConfigError,
    ConflictError,
    CurveError,
    CurveTimeoutError,
    InvalidError,
    NoSpaceError,
    UnavailableError,
)
from curve_py.local.ports import free_addresses
from curve_py.local.processes import AGENT, SHARE_SERVER, Processes, console_script
from curve_py.local.running import listens
from curve_py.local.share_files import remove_share_server_files
from curve_py.parsing.sizes import format_size
from curve_py.proto import meta_pb2 as pb
from curve_py.service.incarnation import INCARNATION_FILE
from curve_py.service.meta_client import MetaClient
from curve_py.service.restore_mark import RESTORE_MARK
from curve_py.service.secret import create_secret

DEFAULT_POOL = "default"
COPYSETS = 64
REPLICAS = 3
METASERVER_WAL_BYTES = 64 * 1024**2
GONE_AFTER_SECONDS = 10  # one machine: what does not come back soon does not come back by itself
SYNC_BYTES_PER_SECOND = 40 * 1024**2  # of each chunkserver: here all of them share one disk
STORE_BYTES = 4 * 1024**3  # of each chunkserver of a new cluster
STORE_BYTES_MIN = 64 * 1024**2
STEP_SECONDS = 120.0
_POLL_SECONDS = 0.05
_WITHOUT_SECONDS = 20.0  # for copysets to find leaders without a chunkserver that has ended
_STORE_FILES = ("wal", "data", "identity.json")
_DATA_FILES = re.compile(
    r"(wal|data|snapshot|state-[0-9]+|(identity|instance|peers|members)\.json)(\.new)?"
    r"|(identity|instance|members)\.new"
    r"|protection\.(json|new)"
    r"|metadata-progress(\.new)?|prewrite"
    f"|{RESTORE_MARK}"
)  # of all services
_CALL_SECONDS = 5.0

Progress = Callable[[str, int, int], None]  # what is waited for, how many are done, of how many


class LocalCluster:
    """One cluster directory and its processes."""

    def __init__(
        self,
        directory: ClusterDirectory,
        copysets: int = COPYSETS,
        step_seconds: float = STEP_SECONDS,
    ) -> None:
        self.directory = directory
        self._step_seconds = step_seconds  # that each step of a start may take
        self._copysets = copysets  # of the pool, should it have to be made
        self.processes = Processes(directory)

    @contextlib.contextmanager
    def locked(self) -> Iterator[None]:
        """One `curve up` or `curve down` at a time. Raises BusyError."""
        descriptor = os.open(self.directory.lock_file, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(descriptor)
            raise BusyError(
                f"Another `curve up` or `curve down` works on {self.directory.path}.",
                "Wait for it to end.",
            ) from None
        try:
            yield
        finally:
            os.close(descriptor)

    # --- Describing -----------------------------------------------------------------------------

    def describe(
        self, metaservers: int | None, chunkservers: int | None, store_bytes: int | None
    ) -> Description:
        """The description, made or extended by chunkservers that are new; without `store_bytes`
        their stores are as large as the last one. Raises CurveError.
        """
        if store_bytes is not None and store_bytes < STORE_BYTES_MIN:
            raise InvalidError("A store has at least 64 MiB.")
        self.directory.make()
        is_new = not self.directory.exists
        if not is_new:
            check_not_displaced(self.directory)
            description = self.directory.load()
            if not self.directory.secret_file.exists():
                raise ConfigError(
                    f"The cluster's secret is gone from {self.directory.secret_file}.",
                    "Put a copy back from a machine that uses the cluster. If there is none, run "
                    "`curve down` and make a new one (docs/guides/several-hosts.md).",
                )
            if metaservers not in (None, len(description.metaservers)):
                raise ConflictError(
                    f"This cluster has {len(description.metaservers)} metaservers, and `curve up` "
                    "does not change their number.",
                    "Leave out --metaservers, and use `curve metaserver add` or `remove`.",
                )
        else:
            with contextlib.suppress(FileExistsError):
                create_secret(self.directory.secret_file)
            description = Description(uuid_text(new_uuid()), "curve")
            count = 3 if metaservers is None else metaservers
            if count not in (1, 3, 5):
                raise InvalidError("There are 1, 3 or 5 metaservers.")
            self.describe_metaservers(description, count)
        servers = description.chunkservers
        known = len(servers)
        wanted = (known or 3) if chunkservers is None else chunkservers
        if wanted < max(known, 1):
            raise InvalidError(
                f"The cluster has {known} chunkservers; `curve up` takes none away."
                if known
                else "A cluster has at least one chunkserver."
            )
        if wanted == known and store_bytes not in (None, *(c.store_bytes for c in servers)):
            raise InvalidError(
                "--store-size is for new chunkservers, and there is none.",
                f"Leave it out, or add one with --chunkservers {known + 1}.",
            )
        if store_bytes is None:
            store_bytes = description.chunkservers[-1].store_bytes if known else STORE_BYTES
        self._add_chunkservers(description, wanted - known, store_bytes)
        if is_new or not self.directory.place_file.exists():
            write_durably(self.directory.place_file, place_record(self.directory))
        self.directory.save(description)
        self.write_configs(description)
        return description

    def describe_metaservers(self, description: Description, count: int) -> None:
        free = iter(free_addresses(3 * count, description.addresses()))
        ever = len(description.metaservers) + _removed_count(description, "metaserver")
        for number in range(ever + 1, ever + count + 1):
            description.metaservers.append(
                LocalMetaserver(
                    f"metaserver-{number}",
                    uuid_text(new_uuid()),
                    next(free),
                    next(free),
                    next(free),
                )
            )

    def _add_chunkservers(self, description: Description, count: int, store_bytes: int) -> None:
        self._check_space(count, store_bytes)
        free = iter(free_addresses(3 * count, description.addresses()))
        for _ in range(count):
            ever = len(description.chunkservers) + _removed_count(description, "chunkserver")
            name = f"chunkserver-{ever + 1}"
            description.chunkservers.append(
                LocalChunkserver(name, next(free), next(free), next(free), store_bytes)
            )

    def _check_space(self, count: int, store_bytes: int) -> None:
        """Stores are preallocated. Raises NoSpaceError."""
        wanted = count * (store_bytes + log_bytes(store_bytes))
        have = shutil.disk_usage(self.directory.path).free
        if wanted > have:
            raise NoSpaceError(
                f"{count} stores of {format_size(store_bytes)} with their logs need "
                f"{format_size(wanted)}; {self.directory.path} has {format_size(have)} free.",
                "Give a smaller --store-size or another --dir.",
            )

    def write_configs(self, description: Description) -> None:
        """Files that are there stay as they are: they may have been edited."""
        secret = _quoted(str(self.directory.secret_file))
        for metaserver in description.metaservers:
            members = "".join(
                f"\n[[members]]\nnode_id = {_quoted(m.node_id)}\n"
                f"grpc_address = {_quoted(m.grpc_address)}\n"
                f"peer_address = {_quoted(m.peer_address)}\n"
                for m in description.metaservers
            )
            self._write_config(
                metaserver.name,
                f"secret_file = {secret}\n"
                f"data_dir = {_quoted(str(self.directory.data_dir(metaserver.name)))}\n"
                f"node_id = {_quoted(metaserver.node_id)}\n"
                f"cluster_id = {_quoted(description.cluster_id)}\n"
                f"cluster_name = {_quoted(description.name)}\n"
                f"grpc_listen = {_quoted(metaserver.grpc_address)}\n"
                f"peer_listen = {_quoted(metaserver.peer_address)}\n"
                f"http_listen = {_quoted(metaserver.http_address)}\n"
                f"gone_after_seconds = {GONE_AFTER_SECONDS}\n"
                f"sync_bytes_per_second = {SYNC_BYTES_PER_SECOND}\n"
                f"wal_bytes = {METASERVER_WAL_BYTES}\n{members}",
            )
        addresses = ", ".join(_quoted(m.grpc_address) for m in description.metaservers)
        for chunkserver in description.chunkservers:
            self._write_config(
                chunkserver.name,
                f"secret_file = {secret}\n"
                f"store_path = {_quoted(str(self.directory.data_dir(chunkserver.name)))}\n"
                f"cluster_id = {_quoted(description.cluster_id)}\n"
                f"data_listen = {_quoted(chunkserver.data_address)}\n"
                f"admin_listen = {_quoted(chunkserver.admin_address)}\n"
                f"http_listen = {_quoted(chunkserver.http_address)}\n"
                f"metaservers = [{addresses}]\n"
                f"data_bytes = {chunkserver.store_bytes}\n"
                'preallocation = "falloc"\n',  # A trial should not write gigabytes of zeros.
            )

    def _write_config(self, name: str, content: str) -> None:
        path = self.directory.config_file(name)
        if not path.exists():
            write_durably(path, content)

    # --- Starting -------------------------------------------------------------------------------

    def has_log(self, metaserver: str) -> bool:
        return (self.directory.data_dir(metaserver) / "wal").exists()

    def awaits_restore(self, metaserver: str) -> bool:
        return (self.directory.data_dir(metaserver) / RESTORE_MARK).exists()

    def start_missing(self, description: Description, *, restore: bool = False) -> list[str]:
        """Starts every service that does not run; returns their names. With `restore`, empty
        metaservers wait for a restore of the metadata. Raises CurveError.
        """
        started = []
        for metaserver in description.metaservers:
            name = metaserver.name
            if self.processes.pid(name) is not None:
                continue
            command = [console_script("curve-metaserver"), "--config"]
            command.append(str(self.directory.config_file(name)))
            # R1: only for a restore or before the cluster was formed, and only where no log is.
            if (restore or not description.formed) and not self.has_log(name):
                command.append("--restore" if restore else "--bootstrap")
            self.processes.start(name, command)
            started.append(name)
        for chunkserver in description.chunkservers:
            name = chunkserver.name
            if self.processes.pid(name) is not None:
                continue
            command = [console_script("curve-chunkserver"), "--config"]
            command.append(str(self.directory.config_file(name)))
            # R1: a store that was ever complete is not made again by itself; one whose formatting
            # was cut off is, with a new id.
            if not chunkserver.formatted:
                command.append("--format-once")
            self.processes.start(name, command)
            started.append(name)
        return started

    def wait_ready(self, description: Description, progress: Progress) -> None:
        """Until the default pool is formed, every service answers and every copyset has a leader.
        Raises CurveError.
        """
        self.wait_serving(description, progress)
        self.check_running()

    def wait_serving(self, description: Description, progress: Progress) -> None:
        """The same, but of a cluster that was formed before without services that have ended, if
        the others can do without them: `ended` says which. Raises CurveError.
        """
        with self.client(description) as client:
            info = self._wait_formed(client, description, progress)
            if info.cluster_id.hex() != description.cluster_id.replace("-", ""):
                raise ConflictError("The metaservers belong to another cluster than cluster.json.")
            self._wait_metaservers(client, description, progress)
            if not description.formed:
                description.formed = True
                self.directory.save(description)
            self._wait_chunkservers(client, description, progress)
            self._ensure_pool(client, description)
            self._wait_copysets(client, description, progress)

    def client(self, description: Description) -> MetaClient:
        addresses = [metaserver.grpc_address for metaserver in description.metaservers]
        return MetaClient(addresses, Credential.load(self.directory.secret_file))

    def _wait_formed(
        self, client: MetaClient, description: Description, progress: Progress
    ) -> pb.ClusterInfo:
        progress("metaservers elect a leader", 0, 1)
        metaservers = {metaserver.name for metaserver in description.metaservers}
        if all(map(self.awaits_restore, metaservers)):
            raise ConflictError(
                "The metaservers wait for a restore of the metadata.",
                "Finish it with: curve metadata restore",
            )
        for _ in self._until("The metaservers have not elected a leader"):
            # gRPC backs off for up to a second after refused connections, so no call is made
            # while all metaservers are still starting.
            if any(listens(metaserver.grpc_address) for metaserver in description.metaservers):
                with contextlib.suppress(UnavailableError):
                    info: pb.ClusterInfo = client.call(
                        "GetClusterInfo", pb.GetClusterInfoRequest(), _CALL_SECONDS
                    )
                    if info.cluster_id:
                        progress("metaservers elect a leader", 1, 1)
                        return info
                    continue
            if 2 * len(metaservers & self.ended().keys()) >= len(metaservers):
                self.check_running()
        raise AssertionError

    def _wait_metaservers(
        self, client: MetaClient, description: Description, progress: Progress
    ) -> None:
        silent = {metaserver.name: "" for metaserver in description.metaservers}
        for _ in self._until(lambda: _first(silent)):
            for metaserver in description.metaservers:
                try:
                    status = client.ask(
                        metaserver.grpc_address, "GetNodeStatus", pb.GetNodeStatusRequest()
                    )
                except CurveError as error:
                    silent[metaserver.name] = error.message
                    continue
                if status.cluster_id:
                    silent.pop(metaserver.name, None)
                else:
                    silent[metaserver.name] = "It is no member of the cluster yet."
            total = len(description.metaservers)
            progress("metaservers join", total - len(silent), total)
            if silent.keys() <= self._done_without(description):
                return

    def _wait_chunkservers(
        self, client: MetaClient, description: Description, progress: Progress
    ) -> None:
        silent = {chunkserver.name for chunkserver in description.chunkservers}
        for _ in self._until(lambda: f"{min(silent)} has not registered"):
            with contextlib.suppress(UnavailableError):
                answer = client.call(
                    "ListChunkservers", pb.ListChunkserversRequest(), _CALL_SECONDS
                )
                # One that has just been killed counts as up for a while: the process that runs is
                # meant.
                up = {
                    (c.data_address, c.pid)
                    for c in answer.chunkservers
                    if c.state == pb.CHUNKSERVER_STATE_UP
                }
                for chunkserver in description.chunkservers:
                    if (chunkserver.data_address, self.processes.pid(chunkserver.name)) in up:
                        silent.discard(chunkserver.name)
                        chunkserver.formatted = True
                total = len(description.chunkservers)
                progress("chunkservers register", total - len(silent), total)
            if silent <= self._done_without(description):
                break
        self.directory.save(description)

    def _done_without(self, description: Description) -> set[str]:
        """Services that have ended, where nothing is being made that needs them."""
        return set(self.ended()) if description.formed else set()

    def _ensure_pool(self, client: MetaClient, description: Description) -> None:
        pools = client.call("ListPools", pb.ListPoolsRequest()).pools
        if any(pool.name == DEFAULT_POOL for pool in pools):
            return
        self.check_running()  # the first pool is placed on all chunkservers
        replicas = min(REPLICAS, len(description.chunkservers))
        client.call(
            "CreatePool",
            pb.CreatePoolRequest(
                name=DEFAULT_POOL,
                copyset_count=self._copysets,
                replica_count=replicas,
                accept_risk=True,  # the user has asked for so few chunkservers
            ),
        )

    def _wait_copysets(
        self, client: MetaClient, description: Description, progress: Progress
    ) -> None:
        patience = time.monotonic() + _WITHOUT_SECONDS
        for _ in self._until("Not every copyset has a leader"):
            with contextlib.suppress(UnavailableError):
                status: pb.ClusterStatus = client.call(
                    "GetClusterStatus", pb.GetClusterStatusRequest(), _CALL_SECONDS
                )
                progress(
                    "copysets elect leaders", status.copysets_with_leader, status.copysets_total
                )
                forming = [p for p in status.pools if p.state != pb.POOL_STATE_READY]
                if not forming and 0 < status.copysets_total == status.copysets_with_leader:
                    return
            if time.monotonic() > patience:
                self.check_running()

    def _until(self, what: str | Callable[[], str]) -> Iterator[None]:
        """Turns of a wait; ends it with an error when time is over, or when a service has ended
        without which the cluster cannot be formed.
        """
        for _ in clock.attempts(self._step_seconds, _POLL_SECONDS):
            yield
            if not self.directory.load().formed:
                self.check_running()
        raise CurveTimeoutError(
            f"{what if isinstance(what, str) else what()} within {self._step_seconds:g} s.",
            f"See the logs in {self.directory.path / 'log'}.",
        )

    def ended(self) -> dict[str, CurveError]:
        """Services that should run and do not, by name: why, and what to do."""
        description = self.directory.load()
        found = {}
        for name in service_names(description):
            words = self.processes.ended_with(name)
            if words is not None:
                found[name] = self._why_ended(description, name, words)
        return found

    def _why_ended(self, description: Description, name: str, words: str) -> CurveError:
        remedy = f"See {self.directory.log_file(name)}."
        stores = [chunkserver.name for chunkserver in description.chunkservers]
        data = self.directory.data_dir(name)
        # Only then: whoever follows the advice for a healthy store gives it up.
        if (
            name in stores
            and description.chunkservers[stores.index(name)].formatted
            and not any((data / file).exists() for file in _STORE_FILES)
        ):
            words = f"its store is gone from {data}."
            steps = [command_text("curve chunkserver remove {} --lost", name)]
            if len(stores) <= REPLICAS:
                steps.insert(0, command_text("curve up --chunkservers {}", len(stores) + 1))
            remedy = f"If its data is lost: {', then '.join(steps)}."
        return UnavailableError(f"{name} has ended: {words}", remedy)

    def check_running(self) -> None:
        """Raises UnavailableError when a service has ended, and says why."""
        for error in self.ended().values():
            raise error

    def forget(self, data_address: str) -> str:
        """A chunkserver was removed from the cluster: stops its process and does not start it
        again. Returns its name, "" when it is none of this directory.
        """
        with self.locked():
            description = self.directory.load()
            for chunkserver in description.chunkservers:
                if chunkserver.data_address == data_address:
                    description.chunkservers.remove(chunkserver)
                    description.removed.append(chunkserver.name)
                    self.directory.save(description)
                    self.processes.stop([chunkserver.name])
                    return chunkserver.name
        return ""

    # --- Stopping -------------------------------------------------------------------------------

    def stop(self, description: Description) -> list[str]:
        """Chunkservers first, then metaservers. Returns who ran."""
        stopped = self.processes.stop([c.name for c in description.chunkservers])
        return stopped + self.processes.stop([m.name for m in description.metaservers])

    def delete(self, description: Description) -> None:
        """What the cluster made, which is stopped; all other files stay, also in its folders.
        Raises OSError; another call goes on.
        """
        directory, path = self.directory, self.directory.path
        names = [*service_names(description), *description.removed]
        remove_share_server_files(directory)
        if directory.config_file(AGENT).exists():
            shutil.rmtree(path / "agent", ignore_errors=True)
        files = [
            file
            for name in names
            for file in directory.data_dir(name).glob("*")
            if _DATA_FILES.fullmatch(file.name) and not file.is_dir()
        ]
        files += [
            file
            for name in (*names, AGENT, SHARE_SERVER)
            for file in (directory.log_file(name), directory.run_dir / f"{name}.pid")
        ]
        files += [*path.glob("log/exporter-*.log"), *path.glob("run/exporter-*.pid")]
        files += [*path.glob("run/exports/exporter-*")]
        files += [directory.config_file(name) for name in (*names, AGENT, SHARE_SERVER)]
        files += [*directory.secret_updates(), directory.staged_secret_file]
        files += [directory.secret_file, directory.relocation_file, directory.place_file]
        files.append(directory.path / INCARNATION_FILE)
        files += [directory.description_file, directory.lock_file]
        for file in files:
            file.unlink(missing_ok=True)
        folders = [directory.data_dir(name) for name in names]
        folders += [path / name for name in ("run/exports", "data", "etc", "log", "run", "")]
        for folder in folders:
            with contextlib.suppress(OSError):  # others' files are there, or it is another disk
                folder.rmdir()


def service_names(description: Description) -> list[str]:
    metaservers = [server.name for server in description.metaservers]
    return metaservers + [server.name for server in description.chunkservers]


def _removed_count(description: Description, service: str) -> int:
    return sum(name.startswith(service) for name in description.removed)


def _quoted(text: str) -> str:
    """A TOML basic string; JSON's escapes are a part of TOML's."""
    return json.dumps(text, ensure_ascii=False)


def _first(silent: Mapping[str, str]) -> str:
    """Names the first server that has not answered, with the reason."""
    name, why = next(iter(silent.items()))
    return f"{name} has not answered ({why.rstrip('.')})"
