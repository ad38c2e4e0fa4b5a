"""The calls that give repositories their names."""

from __future__ import annotations

import builtins
from pathlib import Path

from curve_py.client.core.calls import run
from curve_py.client.repositories import operations
from curve_py.records.repositories import RepositoryInfo
from curve_py.service.meta_client import MetaClient


class Repositories:
    """Named repositories. Every method blocks and raises CurveError."""

    def __init__(self, client: MetaClient) -> None:
        self._client = client

    def create(
        self,
        name: str,
        url: str,
        *,
        key_file: Path | str | None = None,
        pool: str = "",
        credentials: bool | tuple[str, str] = True,
    ) -> RepositoryInfo:
        """Tries the URL, and stores it under a name that every call accepts in place of a URL.
        `credentials` is an access key id with its secret key, True for those of the usual AWS
        settings, or False for none. With `pool`, the repository belongs to that pool and its keys.
        """
        return run(self._client, operations.create(name, url, key_file, pool, credentials))

    def update(
        self,
        name: str,
        *,
        url: str = "",
        key_file: Path | str | None = None,
        no_encryption: bool = False,
        credentials: bool | tuple[str, str] | None = None,
    ) -> RepositoryInfo:
        """Changes what is given, and resumes the repository's tasks with it. A new URL also takes
        the credentials anew.
        """
        return run(self._client, operations.update(name, url, key_file, no_encryption, credentials))

    def get(self, name: str) -> RepositoryInfo:
        """Returns the repository with its users."""
        return run(self._client, operations.get(name))

    def list(self) -> builtins.list[RepositoryInfo]:
        """Returns the repositories in order of name."""
        return run(self._client, operations.list_repositories())

    def delete(self, name: str) -> None:
        """Forgets a name that is not in use, with its credentials and keys. The backups stay."""
        run(self._client, operations.delete(name))
