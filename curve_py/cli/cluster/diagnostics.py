"""curve diagnostics [FILE]."""

from __future__ import annotations

import os
import tarfile
import time
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from curve_py.cli.options import AnyDirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.typed_values import ReadAs
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ExistsError, NotFoundError
from curve_py.parsing.durations import parse_duration
from curve_py.parsing.user_files import expand_home


def run(
    file: Annotated[
        Path | None,
        typer.Argument(help="The archive, or a directory for it. Default: the present directory."),
    ] = None,
    since: Annotated[
        str,
        typer.Option(metavar="T", help="How far back events and the journal go."),
        ReadAs.DURATION,
    ] = "24h",
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Collect versions, settings, health, events, metrics and this host's logs in a .tar.gz.

    The archive holds no secret and no data of volumes. The metaservers need not answer.
    """
    from curve_py.host.diagnostics import of_cluster, of_host  # too slow for a --help
    from curve_py.host.diagnostics.archive import Archive
    from curve_py.host.diagnostics.redaction import Redactor

    since_ms = 1000 * max(0, int(time.time()) - parse_duration(since))
    path, directory = _target(file), ClusterDirectory(dir)
    draft = path.with_name(f".{path.name}.{os.getpid()}")
    try:
        with (
            Cluster.connect(directory.path) as cluster,
            open(draft, "xb", opener=partial(os.open, mode=0o600)) as packed,
            tarfile.open(path.name, "w:gz", packed, compresslevel=6) as tar,
        ):
            archive = Archive(tar, Redactor(cluster.credential.held()))
            addresses = of_host.add_host(archive, directory, since_ms)
            addresses |= of_cluster.add_cluster(archive, cluster, since_ms)
            of_cluster.add_metrics(archive, addresses)
            archive.add("missing.json", lambda: archive.missing)
        draft.replace(path)
    finally:
        draft.unlink(missing_ok=True)
    Output(json).result(
        {"file": str(path), "parts": archive.names, "missing": archive.missing},
        *(f"Left out {name}: {reason}" for name, reason in archive.missing.items()),
        f"{path} has {len(archive.names)} files. For the logs of another host, run this there.",
    )


def _target(given: Path | None) -> Path:
    path = expand_home(given or ".").absolute()
    if path.is_dir():
        path /= time.strftime("curve-diagnostics-%Y%m%d-%H%M%S.tar.gz", time.gmtime())
    if os.path.lexists(path):
        raise ExistsError(f"{path} exists already.", "Name a new file.")
    if not path.parent.is_dir():
        raise NotFoundError(f"There is no directory {path.parent}.", "Create it first.")
    return path
