"""The calls of api.py for asyncio."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from curve_py.client.access import security
from curve_py.client.access.enrolment import wait_until_settled
from curve_py.client.access.keys import KeyInfo, RevokedKey, create_key_file, list_keys, revoke_key
from curve_py.client.access.security import PATIENCE_SECONDS, OnStatus, rotate_authority
from curve_py.client.core.calls import run_async
from curve_py.proto.access_pb2 import ChangeSecurityRequest
from curve_py.records.security import SecurityStatus
from curve_py.service.meta_client import AsyncMetaClient


class AsyncSecurity:
    """`Security` for asyncio. Every method raises CurveError."""

    def __init__(self, client: AsyncMetaClient) -> None:
        self._client = client

    async def status(self) -> SecurityStatus:
        """Returns the settings, and what remains of a change."""
        return await run_async(self._client, security.status())

    async def configure(
        self, *, strict: bool | None = None, data_tls: bool | None = None, force: bool = False
    ) -> SecurityStatus:
        """Begins to change settings. See `Security.configure`."""
        request = ChangeSecurityRequest(strict=strict, data_tls=data_tls, force=force)
        return await run_async(self._client, security.change(request))

    async def rotate_secret(self, *, force: bool = False) -> SecurityStatus:
        """Begins to replace the cluster's secret."""
        request = ChangeSecurityRequest(new_secret=True, force=force)
        return await run_async(self._client, security.change(request))

    async def rotate_authority(
        self, certificate: str = "", private_key: str = ""
    ) -> SecurityStatus:
        """Begins to replace the CA. See `Security.rotate_authority`."""
        operation = rotate_authority(self._client.credential, certificate, private_key)
        return await run_async(self._client, operation)

    async def wait(
        self, *, progress: OnStatus | None = None, patience_seconds: float = PATIENCE_SECONDS
    ) -> SecurityStatus:
        """Returns when the change is finished. See `Security.wait`."""
        operation = wait_until_settled(self._client.credential, progress, patience_seconds)
        return await run_async(self._client, operation)


class AsyncKeys:
    """`Keys` for asyncio. Every method raises CurveError."""

    def __init__(self, client: AsyncMetaClient) -> None:
        self._client = client

    async def create(
        self, name: str, role: str, file: Path | str, *, pool: str = "", subject: str = ""
    ) -> KeyInfo:
        """Creates a key. See `Keys.create`."""
        return await run_async(self._client, create_key_file(name, role, file, pool, subject))

    async def list(self) -> Sequence[KeyInfo]:
        """Returns the keys. See `Keys.list`."""
        return await run_async(self._client, list_keys())

    async def revoke(self, name: str, *, forget: bool = False, adopt: bool = False) -> RevokedKey:
        """Revokes a key. See `Keys.revoke`."""
        return await run_async(self._client, revoke_key(name, forget, adopt))
