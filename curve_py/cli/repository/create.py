"""curve repository create NAME URL."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.repository.fields import CREDENTIALS_HELP, StoredKeyOption, report
from curve_py.cli.traits import places
from curve_py.cli.verb import verb
from curve_py.client import Cluster, RepositoryInfo


@verb(repeatable=True)
def run(
    name: str,
    url: str,
    key_file: StoredKeyOption = None,
    pool: Annotated[
        str,
        typer.Option(help="Take only this pool's volumes, and let its keys use the name."),
        Completes.POOL,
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
        if not changed:
            before, found = found, _renew_secrets(cluster, found, key_file)
            changed = found.changed_at_ms != before.changed_at_ms
    report(Output(json), found, changed=changed)


def _renew_secrets(
    cluster: Cluster, found: RepositoryInfo, key_file: Path | None
) -> RepositoryInfo:
    """No answer has the stored secrets, so they are sent again. Equal ones are no change."""
    from curve_py.backup.keys import read_key

    key = read_key(key_file)
    has_earlier_keys = key is not None and len(key.identities) > 1
    renews = found.has_credentials and _has_access_key(found.url)
    if not (renews or has_earlier_keys):
        return found
    return cluster.repositories().update(
        found.name, key_file=key_file if has_earlier_keys else None, credentials=renews or None
    )


def _has_access_key(url: str) -> bool:
    from curve_py.backup.location import parse_location
    from curve_py.backup.s3 import Bucket  # boto3 takes long to import

    return bool(Bucket(parse_location(url)).secrets.access_key_id)
