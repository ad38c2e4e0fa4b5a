"""Which key may use which route: a route needs the role that its main RPC needs.

Invariant: no key may use a route without `needs`. This check precedes the route, which may read the
state or open a repository by itself. The leader then checks each RPC in full.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from fastapi import Request

from metaserver.api.gatekeeper import judging
from metaserver.api.rpc import VIEWERS, check_role
from metaserver.domain.key_scope import forbid
from metaserver.service.acting_key import acting_key

_Route = TypeVar("_Route", bound=Callable[..., Any])
RPC_OF_ROUTE: dict[Callable[..., Any], str] = {}


def needs(method: str) -> Callable[[_Route], _Route]:
    """Declares the main RPC of a route."""

    def declare(route: _Route) -> _Route:
        RPC_OF_ROUTE[route] = method
        return route

    return declare


async def check_route(request: Request) -> None:
    """Raises ForbiddenError."""
    if (key := acting_key.get()) is None:
        return
    route = request.scope["endpoint"]
    with judging(key.name):
        if key.role not in VIEWERS:
            forbid(key, "use the REST API")
        check_role(key, RPC_OF_ROUTE.get(route, route.__name__))
