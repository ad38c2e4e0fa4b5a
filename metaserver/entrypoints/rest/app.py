"""Assembles the routes, the OpenAPI document and the dashboard's files into one application."""

from __future__ import annotations

from pathlib import Path

from fastapi import Depends, FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from fastapi.security import HTTPBearer
from starlette.exceptions import HTTPException
from starlette.staticfiles import StaticFiles
from starlette.types import ASGIApp

from curve_py.errors import CurveError
from curve_py.version import VERSION
from metaserver.api.rest.backend import Backend
from metaserver.api.rest.errors import Failure, handle_error
from metaserver.api.rest.permissions import check_route
from metaserver.domain.command import feature_modules
from metaserver.entrypoints.rest.guard import Guard
from metaserver.entrypoints.rest.unread import operations_of, refuse_unread

_DASHBOARD = Path(__file__).parents[1] / "dashboard"
# It only declares the token in the OpenAPI document. Guard checks it, before any body is read.
_BEARER = HTTPBearer(description="`curve dashboard --token` prints one.", auto_error=False)


def build_app(backend: Backend) -> ASGIApp:
    """Blocks for some tenths of a second. Any thread."""
    return Guard(build_api(backend), backend)


def build_api(backend: Backend) -> FastAPI:
    """The application without the check of tokens. The manual reads its OpenAPI document."""
    app = FastAPI(
        title="Curve",
        version=VERSION,
        docs_url=None,  # these two pages would load scripts from another site
        redoc_url=None,
        redirect_slashes=False,
        generate_unique_id_function=lambda route: route.name,
    )
    app.state.backend = backend
    for error_type in (CurveError, RequestValidationError, HTTPException, Exception):
        app.add_exception_handler(error_type, handle_error)
    for module in feature_modules("rest"):
        app.include_router(
            module.router,
            prefix="/api/v1",
            dependencies=[Depends(_BEARER), Depends(check_route), Depends(refuse_unread)],
            responses={"4XX": {"model": Failure}, "5XX": {"model": Failure}},
        )
    files = StaticFiles(directory=_DASHBOARD, check_dir=False)

    async def index(request: Request) -> Response:
        return await files.get_response("index.html", request.scope)

    app.add_route("/", index, include_in_schema=False)
    app.mount("/assets", files)
    # FastAPI keeps the document, and would otherwise compute it on the loop.
    app.state.operations = operations_of(app.openapi())
    return app
