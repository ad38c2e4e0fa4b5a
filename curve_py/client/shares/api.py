"""The calls that manage shares. A program reaches a share's files through an NFS mount."""

from __future__ import annotations

import builtins
from collections.abc import Sequence

from curve_py.base.types import CHUNK_BYTES
from curve_py.client.core.calls import run
from curve_py.client.shares import operations
from curve_py.records.shares import ShareInfo, ShareList
from curve_py.service.meta_client import MetaClient


class Shares:
    """The shares of a cluster. Every method blocks and raises CurveError."""

    def __init__(self, client: MetaClient) -> None:
        self._client = client

    def create(
        self,
        name: str,
        size: int | str,
        *,
        stripe_unit_bytes: int = CHUNK_BYTES,
        stripe_count: int = 1,
        pool: str = "",
        floating_address: str = "",
        allow: Sequence[str] = (),
    ) -> ShareInfo:
        """Creates a share on a new thin volume. `allow` lists the IP addresses and networks that
        may mount it. `floating_address` is an IPv4 address that moves with the share.
        """
        operation = operations.create(
            name, size, stripe_unit_bytes, stripe_count, pool, floating_address, allow
        )
        return run(self._client, operation)

    def get(self, name: str) -> ShareInfo:
        """Returns the share with its state, usage, clients and directories."""
        return run(self._client, operations.get(name))

    def list(self) -> ShareList:
        """Returns all shares, without their clients and directories, and the share servers."""
        return run(self._client, operations.list_shares())

    def wait(self, name: str, seconds: float = operations.WAIT_SECONDS) -> ShareInfo:
        """Returns the share once it is being served with its present size and networks. After
        `seconds`, it raises a CurveTimeoutError that names the obstacle.
        """
        return run(self._client, operations.wait(name, seconds))

    def resize(self, name: str, size: int | str) -> ShareInfo:
        """Grows the share, which may be in use. Its server then grows the file system."""
        return run(self._client, operations.resize(name, size))

    def update(
        self,
        name: str,
        *,
        allow: Sequence[str] = (),
        disallow: Sequence[str] = (),
        floating_address: str | None = None,
    ) -> ShareInfo:
        """Adds and removes allowed networks. A `floating_address` replaces the present one and
        restarts the share; an empty one removes it.
        """
        return run(self._client, operations.update(name, allow, disallow, floating_address))

    def unpublish(self, name: str, node_id: str = "", *, force: bool = False) -> builtins.list[str]:
        """Takes the share and its directories away from one Kubernetes node, or from all. Returns
        the nodes that had them. A node that has it mounted needs `force`.
        """
        return run(self._client, operations.unpublish(name, node_id, force))

    def delete(self, name: str, *, force: bool = False, skip_trash: bool = False) -> int | None:
        """Deletes the share and its files. A share that is in use, or has directories, is deleted
        only with `force`. The trash and the result are as for `Volumes.delete`.
        """
        return run(self._client, operations.delete(name, force, skip_trash))
