"""The calls that manage projects."""

from __future__ import annotations

import builtins
from collections.abc import Sequence
from typing import Unpack

from curve_py.client.core.calls import run
from curve_py.client.projects import operations
from curve_py.records.projects import ProjectInfo
from curve_py.rules.tenant_limits import LimitOptions, limit_fields
from curve_py.service.meta_client import MetaClient


class Projects:
    """The cluster's projects. Every method blocks and raises CurveError."""

    def __init__(self, client: MetaClient) -> None:
        self._client = client

    def create(
        self,
        name: str,
        *,
        pools: Sequence[str] = (),
        adopt: bool = False,
        quota: int | str | None = None,
        **limits: Unpack[LimitOptions],
    ) -> ProjectInfo:
        """Creates a project, which owns every name that begins with `name` and a dot. It needs
        `adopt` if such names exist. It may use the `pools`, or all if none is given. The `limits`
        are `used_quota`, `volume_quota`, `default_iops`, `max_iops`, `default_bandwidth` and
        `max_bandwidth`, which take the values of the command's options.
        """
        settings = operations.settings_message(pools or None, **limit_fields(quota, **limits))
        return run(self._client, operations.create(name, settings, adopt))

    def update(
        self,
        name: str,
        *,
        pools: Sequence[str] | None = None,
        quota: int | str | None = None,
        **limits: Unpack[LimitOptions],
    ) -> ProjectInfo:
        """Changes what is given. 0 or "none" removes a limit, and empty `pools` admit all pools."""
        settings = operations.settings_message(pools, **limit_fields(quota, **limits))
        return run(self._client, operations.update(name, settings))

    def get(self, name: str = "") -> ProjectInfo:
        """Returns a project with its use of each pool; by default that of the caller's key."""
        return run(self._client, operations.get(name) if name else operations.get_own())

    def list(self) -> builtins.list[ProjectInfo]:
        """Returns the projects in order of name."""
        return run(self._client, operations.list_projects())

    def delete(self, name: str) -> None:
        """Deletes a project that owns nothing and has no valid key."""
        run(self._client, operations.delete(name))
