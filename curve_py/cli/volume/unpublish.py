"""curve volume unpublish NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.errors import NotFoundError
from curve_py.proto import meta_pb2 as pb


def run(
    name: str,
    node: Annotated[
        str, typer.Option(metavar="N", help="Only from this node; by default from all.")
    ] = "",
    force: Annotated[
        bool, typer.Option("--force", help="Take it even while in use. Its users get I/O errors.")
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Take a volume away from the Kubernetes nodes that it is published to.

    Kubernetes normally does this. Use it for a node that Kubernetes has forgotten.
    """
    with Cluster.connect(dir) as cluster:
        volume = cluster.volumes().get(name)
        nodes = [p.node_id for p in volume.publications if node in ("", p.node_id)]
        attached = [a for a in volume.attachments if node and a.node_id == node]
        if not nodes and attached:
            raise NotFoundError(
                f"Volume '{name}' is not published to node '{node}', but attached there by "
                f"{attached[0].holder}.",
                f"To end that: curve volume detach {name} --attachment {attached[0].attachment_id}",
            )
        request = pb.UnpublishVolumeRequest(
            volume_id=volume.volume_id, node_id=node, unless_in_use=not force
        )
        # Also when it is published no more: an earlier command may have given up waiting for that.
        answer = cluster.client.call("UnpublishVolume", request, FENCE_SECONDS)
    if not answer.was_published:
        raise NotFoundError(
            f"Volume '{name}' is not published" + (f" to node '{node}'." if node else "."),
            f"See: curve volume show {name}",
        )
    Output(json).result(
        {"unpublished": name, "nodes": nodes},
        f"Volume '{name}' is not published to {', '.join(nodes)} any more.",
    )
