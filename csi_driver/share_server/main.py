"""`curve-share-server --config F`: serves the shares that it is assigned, until SIGTERM or SIGINT.

Owns: the order of starting (checks, the directory's lock, the helper, gRPC) and of stopping. It may
be killed at any time: its Ganeshas die with it, and its successor clears the rest. Thread: the
asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import logging
import os
import shutil
from collections.abc import Sequence
from pathlib import Path

from prometheus_client import CollectorRegistry

from csi_driver.in_flight import InFlight
from csi_driver.node.devices import Devices
from csi_driver.node.staging import Staging
from csi_driver.node.upkeep import Upkeep
from csi_driver.share_server.ganesha_config import quoted
from csi_driver.share_server.helper.client import PROGRAM_MODULE, Helper
from csi_driver.share_server.metrics import ServerMetrics
from csi_driver.share_server.parts import Parts
from csi_driver.share_server.settings import ShareServerSettings
from csi_driver.share_server.shares import Shares
from curve_py.access.credential import Credential
from curve_py.access.key import Role
from curve_py.base.supervisor import cancel, first_of
from curve_py.client.agent import AsyncAgentClient
from curve_py.client.login.renewal import keep_refreshed
from curve_py.errors import ConfigError, CurveError, InternalError, UnavailableError
from curve_py.linux.distribution import install_remedy
from curve_py.parsing.addresses import source_address
from curve_py.proto import agent_pb2
from curve_py.service import memory
from curve_py.service.config import load_settings
from curve_py.service.crashes import record_of
from curve_py.service.http import Health, HttpPort
from curve_py.service.instance import Instance, Service, place_of
from curve_py.service.lifecycle import fail, run_service
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.service.structured_log import set_up_logging

PROGRAM = "curve-share-server"
_log = logging.getLogger(__name__)

_PROGRAMS = ("mkfs.xfs", "xfs_quota", "setpriv")
_UPKEEP_SECONDS = 5.0
_LOCK_SECONDS = 0.05
_RETRY_SECONDS = 1.0


def main(arguments: Sequence[str] | None = None) -> int:
    """The console script; returns the exit code."""
    try:
        settings = load_settings(
            ShareServerSettings, PROGRAM, "Serves Curve's shares with NFS-Ganesha.", arguments
        )
        credential = Credential.load(settings.secret_file, "share-server")
        ganesha = _check_host(settings)
        directory = settings.directory.resolve()  # as the mount table will name it
        quoted(str(directory))
        directory.mkdir(0o700, parents=True, exist_ok=True)
        lock = os.open(directory / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        if settings.ready_file is not None:
            settings.ready_file.unlink(missing_ok=True)
    except (CurveError, OSError, MemoryError) as error:
        return fail(PROGRAM, error)
    set_up_logging("share-server", settings.log_level)
    # This node may mount its own share, and then needs Ganesha to free its dirty pages.
    for missing in memory.prepare():
        _log.warning(missing)

    async def service(stop: asyncio.Event) -> None:
        await first_of(stop.wait(), _take_lock(lock, settings))
        if not stop.is_set():
            await _serve(settings, credential, ganesha, directory, stop)

    return run_service(PROGRAM, service, record_of(PROGRAM, str(directory)))


def _check_host(settings: ShareServerSettings) -> str:
    """Returns the path of Ganesha. Raises ConfigError."""
    if not memory.may_make_devices():
        raise ConfigError(
            "The share server mounts file systems, which needs CAP_SYS_ADMIN.",
            "Run it as root, or in a privileged container.",
        )
    ganesha = shutil.which(os.path.expanduser(settings.ganesha))
    if ganesha is None:
        raise ConfigError(
            f"NFS-Ganesha was not found as '{settings.ganesha}'.",
            f"Set `ganesha` to its path, or install it. {install_remedy('ganesha.nfsd')}",
        )
    for program in _PROGRAMS:
        if shutil.which(program) is None:
            raise ConfigError(f"The program {program} is not in PATH.", install_remedy(program))
    if not os.path.exists("/etc/mtab"):
        raise ConfigError(
            "Ganesha finds file systems in /etc/mtab, which does not exist.",
            "Run: ln -s /proc/self/mounts /etc/mtab",
        )
    return os.path.abspath(ganesha)


async def _take_lock(lock: int, settings: ShareServerSettings) -> None:
    """The lock is held until the process exits."""
    is_standing_by = False
    while True:
        with contextlib.suppress(BlockingIOError):
            return fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        if not is_standing_by:
            is_standing_by = True
            _log.info("standing by", extra={"directory": str(settings.directory)})
            _mark_ready(settings)
        await asyncio.sleep(_LOCK_SECONDS)


def _mark_ready(settings: ShareServerSettings) -> None:
    if settings.ready_file is not None:
        settings.ready_file.touch()


async def _serve(
    settings: ShareServerSettings,
    credential: Credential,
    ganesha: str,
    directory: Path,
    stop: asyncio.Event,
) -> None:
    # First of all: nothing is forked once gRPC's threads run.
    helper = await Helper.start(PROGRAM_MODULE, settings.log_level)
    registry = CollectorRegistry()
    metrics = ServerMetrics(registry)
    readiness = Health(False, "waiting for the node agent and the metaservers")
    http = HttpPort(registry, lambda: Health(True, "running"), lambda: readiness)
    client = AsyncMetaClient(settings.metaservers, credential)
    agent = AsyncAgentClient(settings.agent_socket)
    devices = Devices(agent, helper)
    shares: Shares | None = None

    async def work() -> None:
        nonlocal shares
        node_id, address = await _identify(settings, devices)
        instance = Instance(Service.SHARE_SERVER, node_id, place_of(directory), directory)
        staging, in_flight = Staging(client, devices, helper), InFlight()
        parts = Parts(
            settings, node_id, ganesha, client, helper, devices, staging, in_flight, metrics
        )
        shares = Shares(parts, directory, address)
        served = _ServedDevices(agent, helper, shares)
        upkeep = Upkeep(
            client, served, helper, staging.growth, in_flight, _UPKEEP_SECONDS, registry
        )
        _log.info("serving", extra={"node": node_id, "address": address, "http": http_address})
        loops = [keep_refreshed(client, Role.SHARE_SERVER, node_id), instance.attach_to(client)]
        try:
            await first_of(shares.run(), upkeep.run(), become_ready(shares))
        finally:
            await cancel(loops)

    async def become_ready(shares: Shares) -> None:
        nonlocal readiness
        await shares.is_heard.wait()
        readiness = Health(True, "serving")
        _mark_ready(settings)
        await asyncio.Future()

    async def end() -> None:
        await stop.wait()
        if shares is not None:
            await shares.hand_over()

    try:
        http_address = await http.start(settings.http_listen)
        await first_of(work(), end(), helper.ended.wait())
        if not stop.is_set():
            raise InternalError("The helper process has ended.", "Start the share server again.")
    finally:
        await helper.close()
        await agent.close()
        await client.close()
        await http.close()


async def _identify(settings: ShareServerSettings, devices: Devices) -> tuple[str, str]:
    """The node's id and address. The agent and the name service may start after the server."""
    problem = ""
    while True:
        try:
            address = settings.address or await asyncio.to_thread(
                source_address, settings.metaservers
            )
            return await devices.node_id(), address
        except (ConfigError, UnavailableError) as error:
            if not problem:
                _log.warning("waiting to start", extra={"error": str(error)})
            problem = str(error)
        await asyncio.sleep(_RETRY_SECONDS)


class _ServedDevices(Devices):
    """Hides the node's other volumes from Upkeep; the CSI driver tends those."""

    def __init__(self, agent: AsyncAgentClient, helper: Helper, shares: Shares) -> None:
        super().__init__(agent, helper)
        self._shares = shares

    async def all(self) -> list[agent_pb2.Device]:
        served = {handle.uuid for handle in self._shares.serving()}
        return [d for d in await super().all() if d.volume_uuid in served] if served else []
