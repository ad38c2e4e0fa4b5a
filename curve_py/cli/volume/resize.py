"""curve volume resize NAME SIZE."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.typed_values import ReadAs
from curve_py.cli.volume import encryption
from curve_py.cli.volume.fields import volume_fields
from curve_py.cli.volume.size import HEADER_LINE, rounding_lines, size_text
from curve_py.client import Cluster, VolumeInfo
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import CurveError
from curve_py.linux.luks.header import HEADER_BYTES, LABEL, LABEL_VALUE
from curve_py.linux.luks.mappings import find_mappings
from curve_py.local.agent import LocalAgent
from curve_py.parsing.sizes import grown_size, is_increment

_ELSEWHERE = "Repeat this command on each machine that has attached it with --key-file."
_AGENT_SECONDS = 2.0


def run(
    name: Annotated[str, Completes.VOLUME],
    size: Annotated[
        str, typer.Argument(help="The new size, like 20GiB, or what to add: +5GiB."), ReadAs.SIZE
    ],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Grow a volume; it may be in use."""
    with Cluster.connect(dir) as cluster:
        volume = cluster.volumes().get(name)
        is_open = bool(find_mappings(volume.uuid))
        is_encrypted = is_open or volume.labels.get(LABEL) == LABEL_VALUE
        header_bytes = HEADER_BYTES if is_encrypted else 0
        size_bytes = grown_size(max(0, volume.size_bytes - header_bytes), size)
        before_bytes = volume.size_bytes - header_bytes
        volume = cluster.volumes().resize(name, size_bytes + header_bytes)
    problem = ""
    if not is_open:
        problem = _grow_device(ClusterDirectory(dir), volume)
    else:
        encryption.grow(
            ClusterDirectory(dir), name, str(size_bytes) if is_increment(size) else size
        )
    lines = [f"Volume '{volume.name}' has {size_text(volume.size_bytes)} now."]
    if is_encrypted:
        lines.append(HEADER_LINE)
        attachments_here = 1 if is_open else 0
        if len(volume.attachments) > attachments_here:
            lines.append(_ELSEWHERE)
    usable_bytes = volume.size_bytes - header_bytes
    lines += rounding_lines(size, usable_bytes, volume.sector_bytes, before_bytes)
    output = Output(json)
    output.result({"volume": volume_fields(volume), "device_problem": problem}, *lines)
    if problem:
        output.note(problem)


def _grow_device(directory: ClusterDirectory, volume: VolumeInfo) -> str:
    """Waits until this machine's device, if any, has the new size. Returns why it has not."""
    if not any(each.node_id for each in volume.attachments):
        return ""
    devices = None
    try:
        with LocalAgent(directory).client("volume", "resize", volume.name) as agent:
            devices = agent.list(_AGENT_SECONDS, volume_id=volume.volume_id).devices
            ids = {each.attachment_id for each in volume.attachments}
            if any(d.volume_uuid == volume.uuid and d.attachment_id in ids for d in devices):
                agent.refresh(volume_id=volume.volume_id)
    except CurveError as error:
        # A machine needs no agent for a resize, and its user may have no access to the agent.
        return f"{error.message} {error.remedy}".strip() if devices else ""
    return ""
