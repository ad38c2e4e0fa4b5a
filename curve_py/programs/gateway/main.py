"""`curve-gateway --config F`: serves the exports that it is assigned, until SIGTERM or SIGINT.

Owns: the order of starting and of stopping. The gateway stores nothing, so it may be killed at any
time. Thread: the asyncio loop; all I/O of hosts runs on the native thread.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import socket
from collections.abc import Sequence
from pathlib import Path

from prometheus_client import CollectorRegistry

from curve_py.access.credential import Credential
from curve_py.access.key import Role
from curve_py.client.core.native import start_node
from curve_py.client.core.stalls import StallReporter
from curve_py.client.login.renewal import keep_refreshed
from curve_py.errors import ConfigError, CurveError
from curve_py.parsing.addresses import parse_address, source_address, split_address
from curve_py.programs.gateway.gateway import Gateway
from curve_py.programs.gateway.metrics import TargetMetrics
from curve_py.programs.gateway.settings import ANY_ADDRESS, GatewaySettings
from curve_py.service import memory
from curve_py.service.config import load_settings
from curve_py.service.crashes import record_of
from curve_py.service.http import Health, HttpPort
from curve_py.service.instance import Instance, Service, place_of
from curve_py.service.lifecycle import fail, run_service
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.service.structured_log import set_up_logging

PROGRAM = "curve-gateway"
_log = logging.getLogger(__name__)


def main(arguments: Sequence[str] | None = None) -> int:
    """The console script; returns the exit code."""
    try:
        settings = load_settings(
            GatewaySettings, PROGRAM, "Exports Curve's volumes over NVMe/TCP.", arguments
        )
        credential = Credential.load(settings.secret_file, f"gateway-{settings.name}")
        _check_port(settings.nvme_listen)
        address = _advertised(settings)
    except (CurveError, OSError, MemoryError) as error:
        return fail(PROGRAM, error)
    set_up_logging("gateway", settings.log_level)
    # This machine may be a host of its own gateway, and then needs it to free its dirty pages.
    for missing in memory.prepare():
        _log.info(missing)
    return run_service(
        PROGRAM,
        lambda stop: _serve(settings, credential, address, stop),
        record_of(PROGRAM, settings.name, address),
    )


def _check_port(address: str) -> None:
    """The target listens only after the gateway has registered, which is too late for a typo."""
    host, port = split_address(address)
    try:
        with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((host, port))
    except OSError as error:
        raise ConfigError(
            f"The NVMe/TCP port {address} cannot be used: {error.strerror}.",
            "Is another gateway listening there?"
            if error.errno == errno.EADDRINUSE
            else "Set nvme_listen to an address of this machine and a port above 1023.",
        ) from None


def _advertised(settings: GatewaySettings) -> str:
    host, port = split_address(settings.nvme_listen)
    if settings.nvme_advertise or host not in ANY_ADDRESS:
        return settings.nvme_advertise or settings.nvme_listen
    return parse_address(f"{source_address(settings.metaservers)}:{port}")


async def _serve(
    settings: GatewaySettings, credential: Credential, address: str, stop: asyncio.Event
) -> None:
    node = start_node(credential.secret())
    stalls = StallReporter.of_node(settings.metaservers, credential, node)
    client = AsyncMetaClient(settings.metaservers, credential)
    place = place_of(Path("/proc/self/ns/net"), settings.nvme_listen)
    holding = Instance(Service.GATEWAY, settings.name, place, None).attach_to(client)
    gateway = Gateway(settings, address, node, client)
    registry = CollectorRegistry()
    registry.register(TargetMetrics(node, gateway.exports))
    http = HttpPort(registry, lambda: Health(True, "running"), gateway.readiness)
    refreshing = keep_refreshed(client, Role.GATEWAY, settings.name)
    try:
        http_address = await http.start(settings.http_listen)
        _log.info("starting", extra={"gateway": settings.name, "http": http_address})
        await gateway.run(stop)
    finally:
        refreshing.cancel()
        holding.cancel()
        stalls.close()
        await http.close()  # it asks the node
        await gateway.close()
        await client.close()
