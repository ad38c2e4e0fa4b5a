"""The calls of api.py for asyncio."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from curve_py.client.core.calls import run_async
from curve_py.client.mirrors import operations
from curve_py.records.mirrors import MirrorClones, MirrorInfo, OnMirror
from curve_py.service.meta_client import AsyncMetaClient


class AsyncMirrors:
    """`Mirrors` for asyncio. Every method raises CurveError."""

    def __init__(self, client: AsyncMetaClient) -> None:
        self._client = client

    async def enable(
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
        """Mirrors volumes or shares through the repository at `url`, all at one point in time."""
        return await run_async(
            self._client, operations.enable(volumes, url, name, every, key_file, rate, replace)
        )

    async def follow(
        self,
        name: str,
        url: str = "",
        *,
        pool: str = "",
        key_file: Path | str | None = None,
        rate: int | str | None = None,
        replace: bool = False,
    ) -> MirrorInfo:
        """Makes this cluster the standby of a mirror in the repository at `url`."""
        return await run_async(
            self._client, operations.follow(name, url, pool, key_file, rate, replace)
        )

    async def offered(self, url: str) -> list[str]:
        """Returns the names of the mirrors in a repository."""
        return await run_async(self._client, operations.offered(url))

    async def get(self, name: str) -> MirrorInfo:
        """Returns the mirror with its lag and its volumes."""
        return await run_async(self._client, operations.get(name))

    async def sync(self, name: str, *, progress: OnMirror | None = None) -> MirrorInfo:
        """Has a primary send a round now, or a standby apply the newest one, and waits for that."""
        return await run_async(self._client, operations.sync(name, progress))

    async def demote(
        self, name: str, *, wait: bool = True, progress: OnMirror | None = None
    ) -> MirrorInfo:
        """Bars the volumes, which must not be in use, and sends a final round."""
        return await run_async(self._client, operations.demote(name, progress, wait=wait))

    async def promote(
        self, name: str, *, force: bool = False, progress: OnMirror | None = None
    ) -> MirrorInfo:
        """Waits for the other cluster's final round, and frees the volumes."""
        return await run_async(self._client, operations.promote(name, progress, force=force))

    async def resync(self, name: str) -> MirrorInfo:
        """Keeps this cluster's diverged data in snapshots, and follows the other cluster."""
        return await run_async(self._client, operations.resync(name))

    async def drill(self, name: str, suffix: str = operations.DRILL_SUFFIX) -> MirrorClones:
        """Clones all volumes as of the newest complete round."""
        return await run_async(self._client, operations.drill(name, suffix))

    async def disable(self, name: str, volumes: Sequence[str] = (), *, force: bool = False) -> None:
        """Ends this cluster's side, or takes `volumes` out of a primary."""
        await run_async(self._client, operations.disable(name, volumes, force))

    async def list(self) -> list[MirrorInfo]:
        """Returns all mirrors, without their volumes."""
        return await run_async(self._client, operations.list_mirrors())
