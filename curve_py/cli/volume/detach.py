"""curve volume detach NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.options import AnyDirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.cli.volume import encryption
from curve_py.client import Cluster
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import NotFoundError
from curve_py.local.agent import LocalAgent
from curve_py.proto import meta_pb2 as pb


@verb(repeatable=True)
def run(
    name: Annotated[str, Completes.VOLUME_OR_SNAPSHOT, repeat.VOLUME_OR_SNAPSHOT],
    force: Annotated[
        bool,
        typer.Option("--force", help="Detach it even while in use. Its users get I/O errors."),
    ] = False,
    attachment: Annotated[
        int,
        typer.Option(
            metavar="ID",
            help="End this attachment instead, on any machine (see `curve volume attachments`).",
        ),
    ] = 0,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Remove a volume's block device from this machine."""
    output, fields = Output(json), {"detached": name}
    if attachment:
        with Cluster.connect(dir) as cluster, repeat.unless_gone(output, fields):
            _end(cluster, name, attachment, force)
            sentence = f"Attachment {attachment} of '{name}' has ended."
            output.result({**fields, "changed": True}, sentence)
        return
    directory = ClusterDirectory(dir)
    directory.load()
    with repeat.unless_gone(output, fields):
        _detach(directory, name, force)
        output.result({**fields, "changed": True}, f"Volume '{name}' is detached.")


def _detach(directory: ClusterDirectory, name: str, force: bool) -> None:
    local = LocalAgent(directory)
    options = ["--force"] if force else []
    if local.is_running:
        local.check_ours(("volume", "detach", name, *options))
        local.check_key(name)
    uuid = encryption.uuid_to_close(directory, name)
    found = not force and encryption.close(uuid, force=False)
    if local.is_running:
        with local.client("volume", "detach", name, *options) as agent:
            found |= agent.detach(volume_name=name, force=force)
    if force:  # after the detach, because closing a mapping may wait for the device's I/O
        found |= encryption.close(uuid, force=True)
    if not found:
        raise NotFoundError(
            f"Volume '{name}' has no device on this machine.",
            command_text(
                "`curve volume attachments` lists its attachments. End an unused one "
                "with: curve volume detach {} --attachment ID",
                name,
            ),
        )


def _end(cluster: Cluster, name: str, attachment: int, force: bool) -> None:
    volume_id = cluster.volumes().get(name).volume_id
    request = pb.DetachVolumeRequest(
        volume_id=volume_id, attachment_id=attachment, wait_fenced=True, unless_in_use=not force
    )
    if not cluster.client.call("DetachVolume", request, FENCE_SECONDS).was_attached:
        raise NotFoundError(
            f"Volume '{name}' has no attachment {attachment}; any client that had it is fenced.",
            "See: curve volume attachments",
        )
