"""curve repository create NAME URL."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.repository.fields import CREDENTIALS_HELP, StoredKeyOption, report
from curve_py.cli.traits import places
from curve_py.client import Cluster, RepositoryInfo


def run(
    name: str,
    url: str,
    key_file: StoredKeyOption = None,
    pool: Annotated[
        str, typer.Option(help="Take only this pool's volumes, and let its keys use the name.")
    ] = "",
    credentials: Annotated[bool, typer.Option(help=CREDENTIALS_HELP)] = True,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Store a URL with its credentials and key. Every command then takes the name for the URL."""

    def traits(found: RepositoryInfo) -> repeat.Traits:
        from curve_py.backup.keys import read_key

        key = read_key(key_file)
        return {
            "URL": places(cluster, found.url, url),
            "pool": (found.pool, pool or None),
            "key": (found.recipient, key and key.recipient),
            "having the private key": (found.has_private_key, bool(key and key.identities) or None),
            "having credentials": (
                found.has_credentials,
                repeat.given("credentials", credentials and found.url.startswith("s3:")),
            ),
        }

    with Cluster.connect(dir) as cluster:
        calls = cluster.repositories()
        found, changed = repeat.create(
            f"Repository '{name}'",
            partial(calls.create, name, url, key_file=key_file, pool=pool, credentials=credentials),
            partial(calls.get, name),
            traits,
            remedy="See: curve repository update",
        )
    report(Output(json), found, changed=changed)
