"""The calls that set up mirrors and switch them over."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from curve_py.client.core.calls import run
from curve_py.client.mirrors import operations
from curve_py.records.mirrors import MirrorClones, MirrorInfo, OnMirror
from curve_py.service.meta_client import MetaClient


class Mirrors:
    """Standby copies in a second cluster. Every method blocks and raises CurveError."""

    def __init__(self, client: MetaClient) -> None:
        self._client = client

    def enable(
        self,
        volumes: Sequence[str] | str,
        url: str = "",
        *,
        name: str = "",
        every: int | str | None = None,
        key_file: Path | str | None = None,
        rate: int | str | None = None,
        replace: bool = False,
    ) -> MirrorInfo:
        """Mirrors volumes or shares through the repository at `url`, all at one point in time.

        A mirror of one volume has that volume's name by default. For a mirror that exists, it adds
        the volumes and renews the credentials. `key_file` has a private age key. `replace` deletes
        an abandoned mirror of this name from the repository.
        """
        return run(
            self._client, operations.enable(volumes, url, name, every, key_file, rate, replace)
        )

    def follow(
        self,
        name: str,
        url: str = "",
        *,
        pool: str = "",
        key_file: Path | str | None = None,
        rate: int | str | None = None,
        replace: bool = False,
    ) -> MirrorInfo:
        """Makes this cluster the standby of a mirror in the repository at `url`.

        With `replace`, it takes the place of a cluster that is lost. For a mirror that exists, on
        either side, `url` may be a new address of its repository.
        """
        return run(self._client, operations.follow(name, url, pool, key_file, rate, replace))

    def offered(self, url: str) -> list[str]:
        """Returns the names of the mirrors in a repository."""
        return run(self._client, operations.offered(url))

    def get(self, name: str) -> MirrorInfo:
        """Returns the mirror with its lag and its volumes."""
        return run(self._client, operations.get(name))

    def sync(self, name: str, *, progress: OnMirror | None = None) -> MirrorInfo:
        """Has a primary send a round now, or a standby apply the newest one, and waits for that."""
        return run(self._client, operations.sync(name, progress))

    def demote(
        self, name: str, *, wait: bool = True, progress: OnMirror | None = None
    ) -> MirrorInfo:
        """Bars the volumes, which must not be in use, and sends a final round."""
        return run(self._client, operations.demote(name, progress, wait=wait))

    def promote(
        self,
        name: str,
        *,
        force: bool = False,
        within: int | str | None = None,
        progress: OnMirror | None = None,
    ) -> MirrorInfo:
        """Waits for the other cluster's final round, and frees the volumes.

        With `force`, it needs neither the other cluster nor the repository. It takes the newest
        round that it can complete `within` a time, by default 30 s. `round` and `round_at_ms` say
        which, and `peer_round` is the newest one that it has seen.
        """
        return run(self._client, operations.promote(name, progress, force=force, within=within))

    def resync(self, name: str) -> MirrorInfo:
        """Keeps this cluster's diverged data in snapshots, and follows the other cluster."""
        return run(self._client, operations.resync(name))

    def drill(self, name: str, suffix: str = operations.DRILL_SUFFIX) -> MirrorClones:
        """Clones all volumes as of the newest complete round."""
        return run(self._client, operations.drill(name, suffix))

    def disable(self, name: str, volumes: Sequence[str] = (), *, force: bool = False) -> None:
        """Ends this cluster's side, or takes `volumes` out of a primary.

        The volumes stay, as plain ones. With `force`, the repository is left as it is.
        """
        run(self._client, operations.disable(name, volumes, force))

    def list(self) -> list[MirrorInfo]:
        """Returns all mirrors, without their volumes."""
        return run(self._client, operations.list_mirrors())
