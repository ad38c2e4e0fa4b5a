"""curve chunkserver remove ID: takes an empty chunkserver out of the cluster, for good."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.chunkserver.find import HELP, find_chunkserver
from curve_py.cli.chunkserver.names import Names
from curve_py.cli.completion import Completes
from curve_py.cli.copyset.losses import note_loss
from curve_py.cli.options import DirOption, JsonOption, YesOption, giving_up
from curve_py.cli.output import Output
from curve_py.client import Cluster, Loss
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.local.cluster import LocalCluster


def run(
    chunkserver: Annotated[str, typer.Argument(metavar="ID", help=HELP), Completes.CHUNKSERVER],
    lost: Annotated[
        bool, typer.Option("--lost", help="Its data is gone: remove it even if it holds replicas.")
    ] = False,
    accept_loss: Annotated[
        bool,
        typer.Option(
            "--accept-loss", help="Remove it even if it may have the only copy of some writes."
        ),
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
    yes: YesOption = False,
) -> None:
    """Remove an empty chunkserver for good; one of this machine's cluster is stopped."""
    output = Output(json)
    directory = ClusterDirectory(dir)
    names = Names(directory)
    with Cluster.connect(directory.path) as cluster:
        found = find_chunkserver(cluster, directory, chunkserver)
        output.confirm(giving_up(f"chunkserver {chunkserver}"), yes=yes or not lost)
        loss = cluster.assess_loss(store_ids=[found.store_id]) if accept_loss else Loss(0)
        note_loss(output, loss)
        removed = cluster.remove_chunkserver(found.store_id, lost=lost, accept_loss=accept_loss)
        name = next(iter(forget_removed(cluster, directory, [removed.store_id])), "")
    local = f"; {name} was stopped, and {directory.data_dir(name)} can be deleted" if name else ""
    output.result(
        {"chunkserver": names.fields(removed), "stopped": [name] if name else [], **asdict(loss)},
        names.told(f"Chunkserver {removed.data_address} is removed") + f"{local}.",
    )
    if loss.copyset_count:
        output.note("`curve copyset recover` lists the copysets that now wait for you.")


def forget_removed(
    cluster: Cluster, directory: ClusterDirectory, store_ids: Collection[str]
) -> list[str]:
    """Stops the removed chunkservers that `curve up` runs, for good, and returns their names."""
    stores = cluster.chunkservers() if directory.exists else []
    # After a change of disks a new store is at that address, and its process goes on.
    addresses = {each.data_address for each in stores if each.store_id in store_ids}
    addresses -= {each.data_address for each in stores if each.life != "removed"}
    return [name for each in sorted(addresses) if (name := LocalCluster(directory).forget(each))]
