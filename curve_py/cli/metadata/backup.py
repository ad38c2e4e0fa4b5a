"""curve metadata backup --to URL."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.backup import metadata
from curve_py.backup.keys import read_key
from curve_py.backup.named import bind
from curve_py.backup.repository import Repository
from curve_py.cli.backup.options import (
    EncryptOption,
    ToOption,
)
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster


def run(
    to: ToOption,
    key_file: EncryptOption = None,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Back up the metadata: pools, volumes, snapshots and attachments, but no data."""
    key = read_key(key_file)
    with Cluster.connect(dir) as cluster:
        repository = Repository(bind(to, cluster.client.call), create=True)
        backup = metadata.store(cluster.client, repository, key.recipient if key else "")
    output = Output(json)
    if not backup.encrypted:
        output.note("The backup is not encrypted, because its repository has no key.")
    output.result(
        {"backup": asdict(backup)}, f"Metadata backup '{backup.name}' is in {repository.url}."
    )
