"""Creates a feature's router, with the prefix and the checks that every route has.

FastAPI analyses a route again if it gets these from an including router, and that would delay the
first request.
"""

from __future__ import annotations

from fastapi import APIRouter, Depends
from fastapi.security import HTTPBearer

from metaserver.api.rest.identity import assume_nothing
from metaserver.api.rest.permissions import check_route
from metaserver.api.rest.repeats import note_idempotency_key
from metaserver.api.rest.unread import refuse_unread

# It only declares the token in the OpenAPI document. Guard checks it, before any body is read.
_BEARER = HTTPBearer(description="`curve dashboard --token` prints one.", auto_error=False)
CHECKS = [
    Depends(_BEARER),
    Depends(check_route),
    Depends(refuse_unread),
    Depends(assume_nothing),
    Depends(note_idempotency_key),
]


def api_router(prefix: str = "", tag: str = "") -> APIRouter:
    return APIRouter(
        prefix=f"/api/v1{prefix}",
        tags=[tag] if tag else [],
        dependencies=CHECKS,
        generate_unique_id_function=lambda route: route.name,
    )
