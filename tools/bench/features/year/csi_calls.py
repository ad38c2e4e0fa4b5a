"""Times the CSI calls in the life of a raw block volume, and the driver's lists. May block.

The driver uses the agent that serves the busy volumes. The volume gets no file system, because
`mkfs` and `mount` cost the same in every cluster.
"""

from __future__ import annotations

import json
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import grpc

from csi_driver.proto import csi_pb2 as csi
from csi_driver.proto.csi_pb2_grpc import ControllerStub, NodeStub
from curve_py.base.types import new_uuid
from curve_py.errors import UnavailableError
from curve_py.local.agent import LocalAgent
from curve_py.local.processes import console_script

from bench.features.year.clusters import Subject
from bench.features.year.stopwatch import Stopwatch

_GIB = 1024**3
_CALL_SECONDS = 120.0
_DRIVER = "csi"
_BLOCK = csi.VolumeCapability(block={}, access_mode={"mode": "SINGLE_NODE_WRITER"})

Call = Callable[..., Any]  # takes the name of a method, and the fields of its request


def time_csi_calls(subject: Subject, watch: Stopwatch, runs: int) -> None:
    with (
        tempfile.TemporaryDirectory(prefix="curve-bench-") as folder,
        _driver(subject, Path(folder), watch) as call,
    ):
        for _ in range(runs):
            _one_life(call, Path(folder))


@contextmanager
def _driver(subject: Subject, folder: Path, watch: Stopwatch) -> Iterator[Call]:
    local = subject.system.local
    agent = LocalAgent(local.directory, own=True)
    with agent.client() as client:
        node_id = client.list().node_id
    endpoint = f"unix://{folder}/csi.sock"
    settings = {
        "endpoint": endpoint,
        "secret_file": str(local.directory.secret_file),
        "metaservers": [each.grpc_address for each in local.directory.load().metaservers],
        "node_id": node_id,
        "agent_socket": str(agent.socket),
    }
    config = folder / "csi.toml"
    config.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items()))
    pid = local.processes.start(_DRIVER, [console_script("curve-csi"), "--config", str(config)])
    watch.pids.append(pid)
    try:
        with grpc.insecure_channel(endpoint, [("grpc.enable_http_proxy", 0)]) as channel:
            controller, node = ControllerStub(channel), NodeStub(channel)

            def call(method: str, title: str = "", **fields: object) -> Any:
                send = getattr(node if method.startswith("Node") else controller, method)
                request = getattr(csi, f"{method}Request")(**fields)
                with watch.timing(f"CSI {title or method}"):
                    return send(request, timeout=_CALL_SECONDS)

            node.NodeGetInfo(csi.NodeGetInfoRequest(), timeout=_CALL_SECONDS, wait_for_ready=True)
            yield call
    except grpc.RpcError as error:
        raise UnavailableError(f"A CSI call failed: {error.details()}") from None
    finally:
        watch.pids.remove(pid)
        local.processes.stop([_DRIVER])


def _one_life(call: Call, folder: Path) -> None:
    name = f"pvc-{new_uuid().hex()}"
    node_id = call("NodeGetInfo").node_id
    new = {"volume_capabilities": [_BLOCK], "capacity_range": {"required_bytes": _GIB}}
    with ExitStack() as undo:
        volume = {"volume_id": call("CreateVolume", name=name, **new).volume.volume_id}
        undo.callback(call, "DeleteVolume", **volume)
        used = {**volume, "volume_capability": _BLOCK}
        published = call("ControllerPublishVolume", node_id=node_id, **used)
        undo.callback(call, "ControllerUnpublishVolume", node_id=node_id, **volume)

        staging, target = folder / name, str(folder / f"{name}-device")
        staging.mkdir()
        staged = {**used, "staging_target_path": str(staging)}
        call("NodeStageVolume", publish_context=published.publish_context, **staged)
        undo.callback(call, "NodeUnstageVolume", staging_target_path=str(staging), **volume)
        call("NodePublishVolume", target_path=target, **staged)
        undo.callback(call, "NodeUnpublishVolume", target_path=target, **volume)
        call("NodeGetVolumeStats", volume_path=target, **volume)

        taken = call(
            "CreateSnapshot", name=f"snapshot-{name}", source_volume_id=volume["volume_id"]
        )
        snapshot = {"snapshot_id": taken.snapshot.snapshot_id}
        undo.callback(call, "DeleteSnapshot", **snapshot)
        from_snapshot = {**new, "volume_content_source": {"snapshot": snapshot}}
        clone = call("CreateVolume", "CreateVolume, clone", name=f"{name}-clone", **from_snapshot)
        undo.callback(call, "DeleteVolume", "DeleteVolume, clone", volume_id=clone.volume.volume_id)

        larger = {**used, "capacity_range": {"required_bytes": 2 * _GIB}}
        call("ControllerExpandVolume", **larger)
        call("NodeExpandVolume", volume_path=target, **larger)
        call("ControllerGetVolume", **volume)
        call("ListSnapshots", "ListSnapshots, one", **snapshot)
        for method in ("ListVolumes", "ListSnapshots", "GetCapacity"):
            call(method)
