"""Assembles the routes, the OpenAPI document and the dashboard's files into one application."""

from __future__ import annotations

import asyncio
from functools import cache
from typing import Any

from fastapi import FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from starlette.exceptions import HTTPException
from starlette.responses import JSONResponse
from starlette.types import ASGIApp

from curve_py.base.version import VERSION
from curve_py.errors import CurveError
from metaserver.api.rest.backend import Backend
from metaserver.api.rest.errors import Failure, handle_error
from metaserver.api.rest.routers import CHECKS
from metaserver.domain.command import feature_modules
from metaserver.entrypoints.rest.files import DashboardFiles
from metaserver.entrypoints.rest.guard import Guard


def build_app(backend: Backend) -> ASGIApp:
    """Blocks for some tenths of a second. Any thread."""
    app = FastAPI(openapi_url=None, redirect_slashes=False)  # its pages load another site's scripts
    app.state.backend = backend
    for error_type in (CurveError, RequestValidationError, HTTPException, Exception):
        app.add_exception_handler(error_type, handle_error)
    for module in feature_modules("rest"):
        assert module.router.dependencies == CHECKS, "a router must come from api_router"
        app.router.routes += module.router.routes
    describing = asyncio.Lock()

    async def describe(_: Request) -> Response:
        async with describing:
            return JSONResponse(await asyncio.to_thread(openapi_document))

    app.add_route("/openapi.json", describe)
    return Guard(DashboardFiles(app), backend)


@cache
def openapi_document() -> dict[str, Any]:
    """The first call takes longer than `build_app`. Any thread."""
    app = FastAPI(title="Curve", version=VERSION)
    for module in feature_modules("rest"):
        failures: dict[int | str, Any] = {"4XX": {"model": Failure}, "5XX": {"model": Failure}}
        app.include_router(module.router, responses=failures)
    return app.openapi()
