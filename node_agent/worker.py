"""The agent's worker: serves the devices and the control interface until SIGTERM or SIGINT.

Owns: the order of starting (memory, lock, devices of an earlier worker, socket) and of stopping.
Started by the holder (holder.py), which starts another when this one ends unasked. Thread: the
asyncio loop; the data path has its own, native.
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import logging
import os
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NoReturn

import grpc
from prometheus_client import CollectorRegistry

from curve_py.access.credential import Credential
from curve_py.access.key import Role
from curve_py.base import supervisor
from curve_py.base.host_errors import explain, host_error
from curve_py.client import AsyncCluster
from curve_py.client.login.pod import Login
from curve_py.client.login.renewal import keep_refreshed
from curve_py.errors import ConflictError, CurveError
from curve_py.host.doctor import choose
from curve_py.proto.agent_pb2_grpc import add_NodeAgentServicer_to_server
from curve_py.service import memory
from curve_py.service.config import load_settings
from curve_py.service.instance import Instance, Service, place_of
from curve_py.service.lifecycle import fail, run_service
from curve_py.service.server import GRACE_SECONDS, check_socket_is_free, listen_unix, make_server
from curve_py.service.structured_log import set_up_logging
from node_agent import metrics
from node_agent.descriptors import pin_mount_namespace
from node_agent.devices import Devices
from node_agent.handover import CRASH_RECORD, ENV_EXCUSES, Claim, Holder
from node_agent.host_orders import follow_orders
from node_agent.identity import Identity, load_identity
from node_agent.io_threads import automatic_threads
from node_agent.persistence import Persistence
from node_agent.records import Records
from node_agent.servicer import AgentServicer
from node_agent.settings import AgentSettings
from node_agent.share_routes import ShareRoutes
from node_agent.shutdown import fail_stalled_at_shutdown
from node_agent.trouble_reports import TroubleReports

PROGRAM = "curve-agent"
_THREADS_MAX = 64
_log = logging.getLogger(__name__)
# holder.py acts on these flags before it starts a worker.
_MODES = """in place of running the agent:
  --wait                Wait until the persistent volumes are attached, and
                        under systemd also mounted. Exit with 1 if one fails.
  --keep DIR            Keep the devices of the agent with this directory
                        alive while that agent is replaced."""


def main(arguments: Sequence[str] | None = None) -> int:
    """What the holder starts; returns the exit code."""
    try:
        settings = load_settings(
            AgentSettings, PROGRAM, "The node agent of Curve.", arguments, _MODES
        )
        set_up_logging("agent", settings.log_level)
        settings.directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        pin_mount_namespace()
        for sentence in memory.prepare():
            _log.warning("short of memory the devices may stand still", extra={"why": sentence})
        if login := Login.of_this_pod(settings.secret_file, settings.metaservers):
            login.run(once=True)
        credential = Credential.load(settings.secret_file, f"agent-{settings.node_id}")
        holder = Holder.inherited()
        _claim_directory(settings, holder)
        if settings.socket:  # the lock of the directory protects only the default socket
            check_socket_is_free(settings.control_socket)
        identity = load_identity(settings.directory, settings.node_id)
    except (CurveError, OSError, MemoryError) as error:
        return fail(PROGRAM, error)
    record = settings.directory / CRASH_RECORD if ENV_EXCUSES in os.environ else None
    return run_service(
        PROGRAM,
        lambda stop: serve(settings, credential, identity, holder, stop),
        record,
    )


def _claim_directory(settings: AgentSettings, holder: Holder) -> None:
    """Keeps the lock for as long as this process lives. A running agent is disturbed only now,
    when this one has loaded its code and its settings. Raises ConflictError.
    """
    resends = choose("fuse").replaceable
    directory = str(settings.directory.absolute())
    lock = holder.claim(Claim(directory, settings.take_over_as, settings.stop_seconds, resends))
    if lock < 0:
        raise ConflictError(
            f"Another agent works in {settings.directory}.", "There is one agent on a node."
        )
    pid = f"{os.getpid()}\n".encode()  # read by commands that find no holder
    try:
        os.pwrite(lock, pid, 0)  # in place, which needs no free space
        os.ftruncate(lock, len(pid))
    except OSError as error:  # devices may be waiting for this worker
        error.filename = directory
        _log.warning("the lock file does not name this worker", extra={"why": str(explain(error))})


def _leave_devices(error: Exception) -> NoReturn:
    """Exits as if killed. An orderly end would fail the I/O that the next worker can serve."""
    if isinstance(error, CurveError | OSError):
        fail(PROGRAM, error)
    elif found := host_error(error):
        fail(PROGRAM, found)
    else:
        _log.critical("the agent cannot start", exc_info=error)
    os._exit(1)


async def _report_ready(devices: Devices, path: Path) -> None:
    await devices.taken_up()
    try:
        await asyncio.to_thread(path.touch)
    except OSError as error:
        _log.error("ready_file cannot be created", extra={"error": str(explain(error))})


def _say_unattended() -> None:
    _log.error("the holder was killed: nobody starts another agent when this one ends")


async def serve(
    settings: AgentSettings,
    credential: Credential,
    identity: Identity,
    holder: Holder,
    stop: asyncio.Event,
) -> None:
    """Runs the agent until `stop` is set. Raises CurveError."""
    # A device that waits, for a cluster without a quorum, must not hold up the others.
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(_THREADS_MAX))
    registry = CollectorRegistry()
    http = None
    server = make_server(None, registry)
    cluster = AsyncCluster(settings.metaservers, credential)
    cluster.reports_failed_detach = False
    io_threads = settings.io_threads or automatic_threads(len(os.sched_getaffinity(0)))
    cluster.node().allow_threads(io_threads)
    records = Records(settings.directory)
    place = place_of(settings.directory)
    instance = Instance(
        Service.AGENT, settings.node_id, place, settings.directory, identity.agent_id
    )
    if instance.is_beside_original:
        records.remove_all()  # they name the original's devices, which this kernel has
    holding = instance.attach_to(cluster.client)
    devices = Devices(
        cluster, identity, records, holder, settings.device_type, settings.read_ahead_bytes
    )
    persistence = Persistence(devices, settings, credential)
    reports = TroubleReports(cluster.client, identity, devices, persistence, records)
    shares = ShareRoutes(cluster.client, settings)
    loops = [
        supervisor.keep(reports.run, stop),
        supervisor.keep(follow_orders, cluster.client, settings.node_id),
        supervisor.keep(fail_stalled_at_shutdown, devices, settings.stop_seconds),
        keep_refreshed(cluster.client, Role.NODE, settings.node_id),
    ]
    try:
        await asyncio.to_thread(records.make)
        shares.resume()
        await devices.resume()
        if not instance.is_beside_original:
            persistence.resume()
        metrics.register(registry, devices)
        http_address = ""
        if settings.http_listen:
            # Not before: loading it takes longer than everything else, and I/O waits for us.
            await asyncio.to_thread(importlib.import_module, "curve_py.service.http")
            from curve_py.service.http import Health, HttpPort

            http = HttpPort(registry, lambda: Health(True, "serving"))
            http_address = await http.start_when_free(settings.http_listen)
        servicer = AgentServicer(devices, persistence, shares, settings, holder)
        holder.watch(asyncio.get_running_loop(), _say_unattended)
        add_NodeAgentServicer_to_server(servicer, server)
        listen_unix(server, settings.control_socket)
        await server.start()
        holder.serving()
        _log.info(
            "serving",
            extra={
                "node": settings.node_id,
                "socket": settings.control_socket,
                "http": http_address,
                "io_threads": io_threads,
                "replaceable": holder.is_there,
            },
        )
        if settings.ready_file is not None:
            loops.append(supervisor.start(_report_ready(devices, settings.ready_file)))
        await stop.wait()
        holder.stopping()
        await devices.drain(settings.stop_seconds)  # who unmounts may ask for them meanwhile
    except Exception as error:
        if holder.is_there and not stop.is_set():
            _leave_devices(error)
        raise
    finally:
        await supervisor.cancel(loops)
        await persistence.stop_restoring()
        with contextlib.suppress(grpc.RpcError):
            await server.stop(GRACE_SECONDS)
        await shares.close()
        await devices.close()
        with contextlib.suppress(OSError):
            await persistence.close()
        await reports.withdraw()
        holding.cancel()
        await cluster.close()
        if http is not None:
            await http.close()
        with contextlib.suppress(OSError):
            settings.control_socket.unlink()


if __name__ == "__main__":
    sys.exit(main())
