"""curve share show NAME."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated

from curve_py.base.types import CLAIM_LABEL
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.share.fields import access_line, mount_lines, share_fields, state_text
from curve_py.cli.tables import PROPERTIES
from curve_py.client import Cluster, ShareDirectoryInfo, ShareInfo
from curve_py.parsing.sizes import format_size


def run(
    name: Annotated[str, Completes.SHARE],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one share: state, server, usage, clients, directories and the mount command."""
    output = Output(json)
    with Cluster.connect(dir) as cluster:
        share = cluster.shares().get(name)
        servers = cluster.shares().list().servers
    rows = [(key, value) for key, value in _properties(share) if value]
    output.table({"share": share_fields(share)}, PROPERTIES, rows)
    if json:
        return
    if share.directories:
        columns = ("directory", "claim", "#size", "#used", "size enforced", "on delete", "state")
        output.table({}, columns, [_directory_row(share, each) for each in share.directories])
    output.result({}, access_line(share), *mount_lines(share, len(servers)))


def _properties(share: ShareInfo) -> Iterator[tuple[str, object]]:
    yield "name", share.name
    yield "id", share.volume_id
    yield "pool", share.pool
    yield "size", format_size(share.size_bytes)
    if usage := share.usage:
        used, available = format_size(usage.used_bytes), format_size(usage.available_bytes)
        yield "usage", f"{used} used, {available} available, {usage.used_inodes} inodes"
    yield "state", state_text(share)
    yield "problem", share.problem
    yield "warning", share.warning
    yield "server", share.server and f"{share.server} ({share.server_address})"
    yield "floating address", share.floating_address
    yield "port", share.port
    yield "takeovers", str(share.takeovers)
    yield "CSI id", share.csi_id
    yield "mounted from", ", ".join(share.mounted_from)
    yield "must mount again", ", ".join(share.stranded_mounts)
    names = {each.directory_id: each.name for each in share.directories}
    for client in share.clients:
        parts = [f"node {client.node_id}" + (client.address and f" ({client.address})")]
        if client.read_only:
            parts.append("read-only")
        if client.directory_id in names:
            parts.append(f"directory {names[client.directory_id]}")
        yield "client", ", ".join(parts)


def _directory_row(share: ShareInfo, directory: ShareDirectoryInfo) -> tuple[str, ...]:
    enforced = "yes" if directory.enforce_size else "no"
    if directory.enforce_size and share.usage and not share.usage.enforces_sizes:
        enforced = "no: the server cannot"
    return (
        directory.name,
        directory.labels.get(CLAIM_LABEL, "-"),
        format_size(directory.size_bytes),
        "-" if directory.used_bytes is None else format_size(directory.used_bytes),
        enforced,
        "keep" if directory.keep else "delete",
        directory.state,
    )
