"""curve up: a cluster of separate processes on this machine, made or started again."""

from __future__ import annotations

import signal
import time
from typing import Annotated

import typer

from curve_py.access.credential import Credential
from curve_py.access.files import write_file
from curve_py.access.steps import new_keyring
from curve_py.base.command_text import command_text
from curve_py.cli.options import JsonOption, LocalDirOption
from curve_py.cli.output import Output
from curve_py.cli.typed_values import ReadAs
from curve_py.client.discovery.directory import ClusterDirectory, Description
from curve_py.errors import ConflictError, CurveError
from curve_py.host.doctor import check_machine
from curve_py.local.agent import LocalAgent
from curve_py.local.cluster import REPLICAS, LocalCluster, service_names
from curve_py.local.elsewhere import check_meant
from curve_py.local.exports.exports import Exports, export_fields
from curve_py.local.exports.vhost_user_exports import VhostUserExports
from curve_py.local.processes import AGENT, SHARE_SERVER
from curve_py.local.relocation import relocate
from curve_py.local.share_server import LocalShareServer
from curve_py.parsing.sizes import parse_size
from curve_py.rules.health.wording import counted


def run(
    dir: LocalDirOption = None,  # noqa: A002
    chunkservers: Annotated[
        int | None, typer.Option(help="How many chunkservers; 3 in a new cluster.")
    ] = None,
    metaservers: Annotated[
        int | None, typer.Option(help="How many metaservers, 1, 3 or 5; 3 in a new cluster.")
    ] = None,
    store_size: Annotated[
        str | None,
        typer.Option(
            metavar="S",
            help="Size of each new chunkserver's store, like 10GiB; by default that of the others, "
            "4GiB in a new cluster.",
        ),
        ReadAs.SIZE,
    ] = None,
    foreground: Annotated[
        bool, typer.Option("--foreground", help="Keep running; Ctrl-C stops the cluster.")
    ] = False,
    moved: Annotated[
        bool,
        typer.Option(
            "--moved",
            help="The directory was moved here, and no copy uses its outside stores or backups.",
        ),
    ] = False,
    strict: Annotated[
        bool, typer.Option("--strict", help="Create a cluster that requires TLS and tickets.")
    ] = False,
    json: JsonOption = False,
) -> None:
    """Start a cluster on this machine, or those of its services that are not running.

    After a crash or a reboot, the services start again with their data. Exports are not restored,
    because an export could take a volume from its present user. The command lists them, each with
    the command that restores it.
    """
    output = Output(json)
    check_meant(dir)
    check_machine(output.note)
    directory = ClusterDirectory(dir)
    directory.make()
    cluster = LocalCluster(directory)
    with cluster.locked():
        is_new = not directory.exists
        store_bytes = None if store_size is None else parse_size(store_size)
        notes = relocate(directory, is_moved=moved)
        for note in notes:
            output.note(note)
        if strict:
            _require_strict(directory)
        description = cluster.describe(metaservers, chunkservers, store_bytes)
        started = cluster.start_missing(description)
        with output.progress() as progress:
            cluster.wait_serving(description, progress)
        started += _start_node_services(directory, output)
    if is_new and len(description.chunkservers) < REPLICAS:
        output.note(_few_replicas(len(description.chunkservers)))
    elif is_new:
        output.note(
            "All replicas are on this machine: the data survives the loss of a chunkserver, but "
            "not of the machine or its disk."
        )
    ended = Exports(directory).ended() + VhostUserExports(directory).stopped()
    for export in ended:
        output.note(f"Not exported any more; to export it again: {export.command}")
    if not foreground:
        cluster.check_running()  # this names the services that failed; the others keep running
    output.result(
        {
            "directory": str(directory.path),
            "cluster_id": description.cluster_id,
            "started": started,
            "services": [
                {"name": name, "pid": cluster.processes.pid(name)}
                for name in service_names(description)
            ],
            "relocation_notes": notes,
            "exports_ended": [export_fields(export) for export in ended],
        },
        _summary(description, started, directory),
    )
    if foreground:
        _stay(cluster, output)


def _require_strict(directory: ClusterDirectory) -> None:
    """Gives a new cluster its keyring. Raises ConflictError for an existing one that is weaker."""
    if not directory.exists:
        write_file(directory.secret_file, new_keyring())
    if not Credential.load_for_server(directory.secret_file).keyring().is_strict:
        raise ConflictError(
            "--strict is for a new cluster, and this one is open.",
            "Leave it out, and run `curve security strict`.",
        )


def _start_node_services(directory: ClusterDirectory, output: Output) -> list[str]:
    """Starts the agent and the share server again, if the directory had them."""
    started = []
    agent, server = LocalAgent(directory), LocalShareServer(directory)
    if agent.start_again():
        started.append(AGENT)
    elif agent.waits_for:
        output.note(f"The node agent needs root and does not run. Start it: {agent.waits_for}")
    try:
        if server.start_again():
            started.append(SHARE_SERVER)
            server.wait_serving()
        elif server.waits_for:
            output.note(
                f"The share server needs root and does not run. Start it: {server.waits_for}"
            )
    except CurveError as error:  # the cluster is of use without its shares
        output.note(str(error))
    return started


def _summary(description: Description, started: list[str], directory: ClusterDirectory) -> str:
    what = (
        f"{counted(len(description.metaservers), 'metaserver')} and "
        f"{counted(len(description.chunkservers), 'chunkserver')} run in {directory.path}"
    )
    return f"{what}; nothing was missing." if not started else f"{what} ({len(started)} started)."


def _few_replicas(count: int) -> str:
    replicas = "1 replica" if count == 1 else f"{count} replicas"
    return (
        f"Everything in the pool `default` has {replicas}, also when chunkservers are added "
        f"later. For {REPLICAS}, add some, and then run: "
        + command_text("curve pool update default --replicas {}", REPLICAS)
    )


def _stay(cluster: LocalCluster, output: Output) -> None:
    stopping = False

    def stop(*_: object) -> None:
        nonlocal stopping
        stopping = True

    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, stop)
    output.note("Interrupt to stop the cluster.")
    known: set[str] = set()
    try:
        while not stopping and cluster.directory.exists:
            ended = cluster.ended()
            for name in ended.keys() - known:
                output.note(f"{ended[name].message} The others go on; `curve up` starts it again.")
            known = set(ended)
            # Count the services again, because another command may have added some.
            if len(ended) == len(service_names(cluster.directory.load())):  # by `curve down`, say
                output.note("No service of the cluster runs any more.")
                return
            time.sleep(0.2)
    finally:
        LocalShareServer(cluster.directory).stop()
        LocalAgent(cluster.directory).stop()
        Exports(cluster.directory).stop_all()
        if cluster.directory.exists:
            cluster.stop(cluster.directory.load())
