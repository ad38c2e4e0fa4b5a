"""Which key may use which route: a route needs the role that its main RPC needs.

Invariant: no key may use a route that declares no need. This check precedes the route, which may
read the state or open a repository by itself. The leader then checks each RPC in full.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from fastapi import Request

from metaserver.api.gatekeeper import judging
from metaserver.api.rpc import VIEWERS, always, check_role
from metaserver.domain.command import Condition
from metaserver.domain.key_scope import forbid
from metaserver.features.access.records import KeyRecord
from metaserver.service.acting_key import acting_key

_Route = TypeVar("_Route", bound=Callable[..., Any])
RPC_OF_ROUTE: dict[Callable[..., Any], str | None] = {}  # None: `needs_cluster_admin`


def needs(method: str) -> Callable[[_Route], _Route]:
    """Declares the main RPC of a route."""

    def declare(route: _Route) -> _Route:
        RPC_OF_ROUTE[route] = method
        return route

    return declare


def needs_cluster_admin(route: _Route) -> _Route:
    """Declares a route that only admins of all pools may use, whichever RPCs it calls."""
    RPC_OF_ROUTE[route] = None
    return route


def check_route_role(key: KeyRecord, route: Callable[..., Any]) -> Condition:
    """Returns the condition that the leader checks. Raises RefusedError."""
    if method := RPC_OF_ROUTE.get(route, route.__name__):
        return check_role(key, method)
    if not key.is_unlimited:
        forbid(key, "use this route, which is for admins of all pools")
    return always


async def check_route(request: Request) -> None:
    """Raises ForbiddenError."""
    if (key := acting_key.get()) is None:
        return
    route = request.scope["endpoint"]
    with judging(key.name):
        if key.role not in VIEWERS:
            forbid(key, "use the REST API")
        check_route_role(key, route)
