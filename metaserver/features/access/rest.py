"""The routes that name the signed-in user, and sign that user out. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from fastapi import Request

from curve_py.access.key import Role
from curve_py.proto.keys_pb2 import EndTokenRequest
from curve_py.service.callers import acting_for
from curve_py.service.tokens import digest_of, expiry_of
from metaserver.api.conditions import without_pool
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.permissions import RPC_OF_ROUTE, check_route_role, needs
from metaserver.api.rest.routers import api_router
from metaserver.domain.results import RefusedError
from metaserver.features.access.records import KeyRecord
from metaserver.service.acting_key import acting_key

router = api_router(tag="cluster")
_EXPIRY_MS_MAX = 2**53


@dataclass(frozen=True)
class Session:
    user: str  # who asked for the token
    key_name: str  # empty: the cluster's secret
    role: str
    pool: str  # empty: all
    project: str  # to which the key is limited, if any
    allowed: Sequence[str]  # the operationId of each route that the key may use


@router.get("/session")
@needs("GetOwnKey")
async def get_session() -> Session:
    """The user and the key of the token, and the routes that it may use."""
    key, user = acting_key.get(), acting_for.get().rpartition(" (REST")[0]
    allowed = sorted(route.__name__ for route in RPC_OF_ROUTE if _may(key, route))
    if key is None:
        return Session(user, "", Role.ADMIN, "", "", allowed)
    return Session(user, key.name, key.role, key.pool, key.project, allowed)


@router.delete("/session", status_code=204)
@needs("EndToken")
async def end_session(cluster: Cluster, request: Request) -> None:
    """Ends the token, and with it the dashboard's link."""
    token = request.state.token
    expires_at_ms = min(1000 * expiry_of(token), _EXPIRY_MS_MAX)
    ending = EndTokenRequest(digest=digest_of(token), expires_at_ms=expires_at_ms)
    await cluster.client.call("EndToken", ending)


def _may(key: KeyRecord | None, route: Callable[..., object]) -> bool:
    if key is None:
        return True
    try:
        condition = check_route_role(key, route)
    except RefusedError:
        return False
    spans_pools = condition is without_pool or RPC_OF_ROUTE[route] == "GetProject"
    return not (spans_pools and key.pool)
