"""The calls that manage policies, and list the protection of volumes."""

from __future__ import annotations

import builtins
from collections.abc import Iterator
from typing import Unpack

from curve_py.client.core.calls import run
from curve_py.client.policies import operations
from curve_py.client.policies.options import PolicyOptions
from curve_py.records.policies import PolicyInfo, VolumeProtection
from curve_py.service.meta_client import MetaClient


class Policies:
    """The policies of a cluster. Every method blocks and raises CurveError."""

    def __init__(self, client: MetaClient) -> None:
        self._client = client

    def create(self, name: str, **options: Unpack[PolicyOptions]) -> PolicyInfo:
        """Creates a policy. It needs `all_volumes`, or any of `pools`, `namespaces` and `labels`;
        and one of `at`, `cron` and `every`. The other options are `time_zone`, `keep`, `backup_to`,
        `keep_backups`, `key_file`, `rate` and `verify_every`, as for `curve policy create`, and
        `managed_by`, a text by which a program recognizes its own policies.
        """
        return run(self._client, operations.put(name, options, exists=False))

    def update(self, name: str, **options: Unpack[PolicyOptions]) -> PolicyInfo:
        """Changes the given options, and keeps the others. A selector replaces the whole old one.
        `no_backup` ends the backups, and only `no_encryption` lets them become plain.
        """
        return run(self._client, operations.put(name, options, exists=True))

    def put(self, name: str, **options: Unpack[PolicyOptions]) -> PolicyInfo:
        """Creates the policy, or updates it if it exists."""
        return run(self._client, operations.put(name, options))

    def get(self, name: str) -> PolicyInfo:
        """Returns one policy, with its troubles."""
        return run(self._client, operations.get(name))

    def list(self) -> builtins.list[PolicyInfo]:
        """Returns the policies by name."""
        return run(self._client, operations.list_policies())

    def run(self, name: str) -> PolicyInfo:
        """Begins a run now, and does not wait for it."""
        return run(self._client, operations.run_now(name))

    def pause(self, name: str) -> PolicyInfo:
        """The policy then takes and deletes nothing. Its unfinished backups are cancelled."""
        return run(self._client, operations.pause(name))

    def resume(self, name: str) -> PolicyInfo:
        """Ends a pause. If the policy has missed runs, it runs once now."""
        return run(self._client, operations.resume(name))

    def delete(self, name: str) -> None:
        """Deletes the policy. Its snapshots and backups stay."""
        run(self._client, operations.delete(name))

    def protection(
        self, volume: str = "", *, pool: str = "", policy: str = "", state: str = ""
    ) -> Iterator[VolumeProtection]:
        """Yields the newest snapshot, backup and standby of each volume, unprotected ones first."""
        after: int | None = 0
        while after is not None:
            page = run(self._client, operations.protection(volume, pool, policy, state, "", after))
            after = page.next
            yield from page.volumes
