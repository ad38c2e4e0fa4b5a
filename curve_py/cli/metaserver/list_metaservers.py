"""curve metaserver list."""

from __future__ import annotations

from curve_py.cli.metaserver.fields import list_fields, name_of, tolerance
from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory


def run(
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the metaservers, with those that are joining or leaving."""
    output = Output(json, wide)
    with Cluster.connect(dir) as cluster:
        listed = cluster.membership().list()
    description = ClusterDirectory(dir).load()
    output.table(
        {"metaservers": list_fields(description, listed), "ignored_edit": listed.ignored_edit},
        ("+node id", "name", "address", "+peer address", "state", "process"),
        [
            (
                member.node_id,
                name_of(description, member.node_id) or member.node_id[:8],
                member.grpc_address or "-",
                member.peer_address or "-",
                member.state + (", leader" if member.is_leader else ""),
                "up" if member.is_up else "down",
            )
            for member in listed.members
        ],
    )
    output.note(tolerance(listed))
    if listed.ignored_edit:
        output.note(f"An edit of `members` is not in effect. {listed.ignored_edit}")
