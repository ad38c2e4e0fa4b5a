"""Finds the metaservers and the secret of a cluster, from the arguments of `connect`."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from curve_py.access.credential import Credential
from curve_py.addresses import parse_addresses
from curve_py.discovery.client_settings import ClientSettings, read_client_settings
from curve_py.discovery.directory import ENV_DIRECTORY, ClusterDirectory
from curve_py.discovery.host_layout import Layout
from curve_py.discovery.origin import check_not_displaced
from curve_py.errors import InvalidError


def host_cluster() -> ClientSettings | None:
    """The cluster that this host has joined, unless the caller has one of `curve up`."""
    if os.environ.get(ENV_DIRECTORY) or os.path.exists(ClusterDirectory().description_file):
        return None
    return read_client_settings(Layout())


def resolve(
    dir: Path | str | None,  # noqa: A002
    metaservers: Sequence[str] | None,
    secret: bytes | Path | str | None,
) -> tuple[list[str], Credential]:
    """Returns the metaservers' addresses and the secret. Reads files. Raises CurveError."""
    if dir is not None and metaservers is not None:
        raise InvalidError("`dir` and `metaservers` each name a cluster.", "Give one of them.")
    if dir is None and metaservers is None and (joined := host_cluster()):
        metaservers, secret = joined.metaservers, secret or joined.secret_file
    if metaservers is not None:
        if secret is None:
            raise InvalidError(
                "The secret is needed together with the metaservers.",
                "Pass the bytes or the path of the secret file.",
            )
        key = Credential.of(secret) if isinstance(secret, bytes) else Credential.load(secret)
        return parse_addresses(metaservers), key
    directory = ClusterDirectory(dir)
    check_not_displaced(directory)
    addresses = [metaserver.grpc_address for metaserver in directory.load().metaservers]
    if secret is None:
        return addresses, Credential.load(directory.secret_file)
    return addresses, Credential.of(secret) if isinstance(secret, bytes) else Credential.load(
        secret
    )
