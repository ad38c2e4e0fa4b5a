"""`curve-csi --config F`: the CSI driver's services on one socket, until SIGTERM or SIGINT.

Owns: the order of starting (mount helper, HTTP, gRPC) and of stopping. It keeps no state: it may be
killed and replaced at any time, and touches no I/O. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Sequence

import grpc
from prometheus_client import CollectorRegistry

from csi_driver.controller.service import Controller
from csi_driver.controller.snapshots.groups import GroupController
from csi_driver.controller.snapshots.metadata import SnapshotMetadata
from csi_driver.identity import Identity
from csi_driver.in_flight import InFlight
from csi_driver.mounter.client import Mounter
from csi_driver.node.devices import Devices
from csi_driver.node.lost_mounts import LostMounts
from csi_driver.node.mount_check import MountCheck
from csi_driver.node.nvme.devices import NvmeDevices
from csi_driver.node.nvme.initiator import Initiator
from csi_driver.node.nvme.path_watch import PathWatch
from csi_driver.node.nvme.routes import Routes
from csi_driver.node.service import Node
from csi_driver.node.shares.service import ShareNode
from csi_driver.node.shares.staleness import Staleness
from csi_driver.node.shares.takeover_watch import TakeoverWatch
from csi_driver.node.syncing import follow_sync_orders
from csi_driver.node.upkeep import Upkeep
from csi_driver.node.waits import Waits
from csi_driver.proto.csi_pb2_grpc import (
    add_ControllerServicer_to_server,
    add_GroupControllerServicer_to_server,
    add_IdentityServicer_to_server,
    add_NodeServicer_to_server,
    add_SnapshotMetadataServicer_to_server,
)
from csi_driver.server import Funnel, listen, make_server
from csi_driver.settings import CsiSettings
from curve_py.access.credential import Credential
from curve_py.access.key import Role
from curve_py.base import supervisor
from curve_py.client.agent import AsyncAgentClient
from curve_py.client.async_cluster import AsyncCluster
from curve_py.client.login.renewal import keep_refreshed
from curve_py.errors import CurveError, InternalError
from curve_py.service.config import load_settings
from curve_py.service.http import Health, HttpPort
from curve_py.service.instance import Instance, Service
from curve_py.service.lifecycle import fail, run_service
from curve_py.service.server import GRACE_SECONDS, check_socket_is_free
from curve_py.service.structured_log import set_up_logging

PROGRAM = "curve-csi"
_ROLES = {"controller": Role.PROVISIONER, "node": Role.NODE, "all": Role.ADMIN}
_log = logging.getLogger(__name__)


def main(arguments: Sequence[str] | None = None) -> int:
    """The console script; returns the exit code."""
    try:
        settings = load_settings(CsiSettings, PROGRAM, "The CSI driver of Curve.", arguments)
        credential = Credential.load(
            settings.secret_file, f"csi-{settings.mode}-{settings.node_id}"
        )
        check_socket_is_free(settings.socket)
    except (CurveError, OSError, MemoryError) as error:
        return fail(PROGRAM, error)
    set_up_logging("csi", settings.log_level)
    return run_service(PROGRAM, lambda stop: serve(settings, credential, stop))


async def serve(settings: CsiSettings, credential: Credential, stop: asyncio.Event) -> None:
    """Runs the driver until `stop` is set. Raises CurveError."""
    # First of all: nothing is forked once gRPC's threads run.
    mounter = None if settings.mode == "controller" else await Mounter.start()
    registry = CollectorRegistry()
    http = HttpPort(registry, lambda: Health(True, "serving"))
    cluster = AsyncCluster(settings.metaservers, credential)
    client = cluster.client
    agent = AsyncAgentClient(settings.agent_socket)
    funnel = Funnel(settings.call_seconds, registry)
    server = make_server(funnel)
    controller = Controller(
        client, settings.topology_key, settings.server_claims, settings.backup_key_file
    )
    identity = Identity(settings.driver_name)
    subject = settings.node_id if settings.mode == "node" else ""
    tending = [keep_refreshed(client, _ROLES[settings.mode], subject)]
    try:
        http_address = await http.start(settings.http_listen)
        add_IdentityServicer_to_server(identity, server)
        if settings.mode != "node":
            add_ControllerServicer_to_server(controller, server)
            add_GroupControllerServicer_to_server(GroupController(client), server)
            add_SnapshotMetadataServicer_to_server(SnapshotMetadata(cluster), server)
        if mounter is not None:
            # Its devices and mounts are the kernel's, so the boot alone is its place.
            instance = Instance(Service.CSI_NODE, settings.node_id, "", settings.socket.parent)
            tending.append(instance.attach_to(client))
            routes = Routes(settings.node_id, client)
            initiator = Initiator(settings.node_id, mounter)
            nvme = NvmeDevices(routes, initiator, mounter)
            devices = Devices(agent, mounter, nvme)
            funnel.explain = Waits(agent, nvme).explained
            in_flight = InFlight()
            watch = TakeoverWatch(agent, mounter)
            shares = ShareNode(settings.node_id, client, agent, mounter, watch)
            check = MountCheck(devices, mounter, Staleness(settings.node_id, client, mounter))
            node = Node(settings, client, devices, mounter, in_flight, shares, check)
            add_NodeServicer_to_server(node, server)
            upkeep = Upkeep(
                client, devices, mounter, node.growth, in_flight, settings.watch_seconds, registry
            )
            if not await mounter.may_grow_ext4():
                _log.warning("mounted ext4 does not grow here: CAP_SYS_RESOURCE is missing")
            lost_mounts = LostMounts(
                settings, client, devices, mounter, check, node.unbound, node.damage
            )
            tending += [
                supervisor.keep(lost_mounts.run),
                supervisor.keep(upkeep.run),
                supervisor.keep(node.keep_registered),
                supervisor.keep(watch.run),
                supervisor.keep(PathWatch(routes, initiator, settings.watch_seconds).run),
            ]
            if settings.sync_before_snapshots:
                arguments = client, devices, mounter, settings.node_id
                tending.append(supervisor.keep(follow_sync_orders, *arguments))
        listen(server, settings.socket)
        await server.start()
        _log.info(
            "serving",
            extra={"endpoint": settings.endpoint, "mode": settings.mode, "http": http_address},
        )
        await supervisor.first_of(stop.wait(), (mounter.ended if mounter else stop).wait())
        if not stop.is_set():
            raise InternalError("The mount helper has ended.", "Start the driver again.")
    finally:
        await supervisor.cancel(tending)
        with contextlib.suppress(grpc.RpcError):
            await server.stop(GRACE_SECONDS)
        await funnel.close()
        if mounter is not None:
            await mounter.close()
        await agent.close()
        await cluster.close()
        await http.close()
