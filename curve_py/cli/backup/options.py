"""The arguments, options and texts that the verbs about backups and loads share."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated

import typer

from curve_py.backup.location import is_name
from curve_py.backup.named import bind
from curve_py.cli.completion import Completes
from curve_py.cli.typed_values import ReadAs
from curve_py.client import BackupOrders, Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import CurveError, InvalidError
from curve_py.local.running import check_running
from curve_py.proto.meta_pb2 import GetClusterInfoRequest

_URL = "s3://BUCKET/PREFIX[?endpoint=URL&region=R] or file:///DIRECTORY"
_ANSWER_SECONDS = 5.0

KEEPS_VERSIONS = (
    "The bucket keeps versions, so a deletion frees no space until a lifecycle rule expires "
    "noncurrent versions, after any Object Lock has ended."
)
BackupArgument = Annotated[str, typer.Argument(metavar="VOLUME@SNAPSHOT", show_default=False)]
ToOption = Annotated[
    str,
    typer.Option(
        "--to", metavar="URL", help=f"The name of a repository, {_URL}.", show_default=False
    ),
    Completes.REPOSITORY,
]
FromOption = Annotated[
    str,
    typer.Option(
        "--from",
        metavar="URL",
        help="The repository's name or URL; by default that of the cluster's recent backups.",
    ),
    Completes.REPOSITORY,
]
EncryptOption = Annotated[
    Path | None,
    typer.Option(
        "--key-file",
        metavar="FILE",
        help="The repository's age key; the public key is enough.",
        show_default=False,
    ),
]
NoEncryptionOption = Annotated[
    bool,
    typer.Option("--no-encryption", help="Allow a repository without a key."),
]
KeyOption = Annotated[
    Path | None,
    typer.Option(
        "--key-file",
        metavar="FILE",
        help="The private key of an encrypted backup.",
        show_default=False,
    ),
]
RateOption = Annotated[
    str, typer.Option("--rate", metavar="S", help="Rate limit, like 50MiB/s; 0: none."), ReadAs.RATE
]
WaitOption = Annotated[bool, typer.Option(help="Wait until all data is loaded.")]
LargerSizeOption = Annotated[
    str | None,
    typer.Option(metavar="S", help="At least the size of the source.", show_default=False),
    ReadAs.SIZE,
]


def repository_url(given: str, directory: Path | None) -> str:
    """The value of --from, or else the only repository that the cluster has recently written to."""
    if given:
        return given
    urls: list[str] = []
    with contextlib.suppress(CurveError):
        check_running(ClusterDirectory(directory))
        with Cluster.connect(directory) as cluster:
            tasks = cluster.tasks().transfers
            urls = sorted({each.url for each in tasks if each.kind in ("backup", "metadata")})
            urls = urls or [each.name for each in cluster.repositories().list()]
    if len(urls) != 1:
        raise InvalidError(
            "No repository is named.", f"Give --from {' or '.join(urls[:5]) or _URL}"
        )
    return urls[0]


@contextlib.contextmanager
def located(given: str, directory: Path | None) -> Iterator[str]:
    """Like `repository_url`, ready to be opened. Only a name needs the cluster."""
    url = repository_url(given, directory)
    with (
        reachable_cluster(directory)
        if is_name(url.strip())
        else contextlib.nullcontext() as cluster
    ):
        yield bind(url, cluster.client.call if cluster else None)


def needless_key(backup: str) -> str:
    return f"--key-file has no effect on backup '{backup}', which is not encrypted."


def order_lines(found: BackupOrders) -> list[str]:
    lines = []
    for order in found.orders:
        target = f", to {order.url}" if order.url else ""
        lines.append(f"  {order.title}{target}: {'paused' if order.paused else 'goes on'}")
    if found.omitted_count:
        lines.append(f"  and {found.omitted_count} more")
    return lines


@contextlib.contextmanager
def reachable_cluster(directory: Path | None) -> Iterator[Cluster | None]:
    """For the verbs that must also work after the cluster is lost."""
    with contextlib.ExitStack() as stack:
        try:
            check_running(ClusterDirectory(directory))
            cluster = stack.enter_context(Cluster.connect(directory))
            cluster.client.call("GetClusterInfo", GetClusterInfoRequest(), _ANSWER_SECONDS)
        except (CurveError, OSError):
            cluster = None
        yield cluster
