"""curve down: stops shares, devices, exports, chunkservers and metaservers; all data stays."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any

import typer

from curve_py.cli.options import JsonOption, LocalDirOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.local.agent import LocalAgent
from curve_py.local.cluster import LocalCluster
from curve_py.local.elsewhere import check_meant
from curve_py.local.exports.exports import Exports
from curve_py.local.exports.vhost_user_exports import VhostUserExports
from curve_py.local.processes import stop_strays
from curve_py.local.relocation import check_may_stop
from curve_py.local.share_server import LocalShareServer


def _question(values: Mapping[str, Any]) -> str:
    return "Delete the cluster with all its volumes?" if values["delete"] else ""


@verb(question=_question)
def run(
    delete: Annotated[
        bool,
        typer.Option("--delete", help="Also delete the cluster and all volumes, for good."),
    ] = False,
    dir: LocalDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Stop the cluster on this machine; its data stays."""
    output = Output(json)
    check_meant(dir)
    directory = ClusterDirectory(dir)
    exports: list[str] = []
    if not directory.exists and (stopped := stop_strays(directory)):
        what = f"the directory {directory.path} was deleted before."
    else:
        description = directory.load()
        cluster = LocalCluster(directory)
        check_may_stop(directory, delete=delete)
        with cluster.locked():
            stopped = LocalShareServer(directory).stop() + LocalAgent(directory, own=True).stop()
            exports = Exports(directory).stop_all()
            stopped += cluster.stop(description) + stop_strays(directory)
            if delete:
                VhostUserExports(directory).remove_units()
                cluster.delete(description)
        what = f"the data stays in {directory.path}."
        if delete:
            what = f"the cluster in {directory.path} is deleted."
    output.result(
        {
            "directory": str(directory.path),
            "stopped": stopped,
            "exports_stopped": exports,
            "deleted": delete,
        },
        f"Stopped {len(stopped)} services and {len(exports)} export processes; {what}",
    )
