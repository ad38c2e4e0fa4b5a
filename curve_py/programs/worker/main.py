"""`curve-worker --config F`: carries out backups and loads, until SIGTERM or SIGINT."""

from __future__ import annotations

import asyncio
import logging
import os
import socket
import threading
from collections.abc import Sequence

from prometheus_client import CollectorRegistry, ProcessCollector

from curve_py.access.credential import Credential
from curve_py.access.key import Role
from curve_py.client import Cluster
from curve_py.client.login.renewal import keep_refreshed
from curve_py.errors import CurveError
from curve_py.programs.worker.process import prepare
from curve_py.programs.worker.settings import WorkerSettings
from curve_py.programs.worker.worker import Worker
from curve_py.service.config import load_settings
from curve_py.service.crashes import record_of
from curve_py.service.http import Health, HttpPort
from curve_py.service.instance import Instance, Service
from curve_py.service.lifecycle import fail, run_service
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.service.structured_log import set_up_logging

PROGRAM = "curve-worker"
_log = logging.getLogger(__name__)


def main(arguments: Sequence[str] | None = None) -> int:
    """The console script; returns the exit code."""
    prepare()
    try:
        about = "Carries out the backups, restores and imports of a Curve cluster."
        settings = load_settings(WorkerSettings, PROGRAM, about, arguments)
        cluster = Cluster(settings.metaservers, Credential.load(settings.secret_file, "worker"))
        cluster.reports_failed_detach = False
        cluster.node()  # a host that cannot do I/O must take no work
    except (CurveError, OSError, MemoryError) as error:
        return fail(PROGRAM, error)
    set_up_logging("worker", settings.log_level)
    code = run_service(
        PROGRAM,
        lambda stop: _serve(settings, cluster, stop),
        record_of(PROGRAM, settings.metaservers, settings.http_listen),
    )
    logging.shutdown()
    os._exit(code)  # threads of jobs may wait for a server that is away


async def _serve(settings: WorkerSettings, cluster: Cluster, stop: asyncio.Event) -> None:
    worker, stopping = Worker(cluster, settings.backups_max), threading.Event()
    registry = CollectorRegistry()
    ProcessCollector(registry=registry)
    http = HttpPort(
        registry,
        lambda: Health(True, "running"),
        lambda: Health(not worker.problem, worker.problem or "connected"),
    )
    signalled = asyncio.create_task(stop.wait())
    signalled.add_done_callback(lambda _: stopping.set())
    client = AsyncMetaClient(settings.metaservers, cluster.credential)
    refreshing = keep_refreshed(client, Role.WORKER)
    instance = Instance(Service.WORKER, socket.gethostname(), "", None, worker.name)
    holding = instance.attach_to(client)  # for its crashes
    try:
        address = await http.start(settings.http_listen)
        _log.info("starting", extra={"worker": worker.name, "http": address})
        await asyncio.to_thread(worker.run, stopping)
    finally:
        signalled.cancel()
        refreshing.cancel()
        holding.cancel()
        await client.close()
        await http.close()
