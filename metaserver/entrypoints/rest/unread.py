"""Refuses a request of which its route would not read a part, before the route runs.

The OpenAPI document says what each route reads, so a new route needs nothing here. `shapes.Body`
refuses unknown fields. Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib
import json
from typing import Any

from fastapi import Request

from curve_py.arguments import unique_keys
from curve_py.errors import InvalidError


def operations_of(document: dict[str, Any]) -> dict[str, Any]:
    """The operations of the OpenAPI document, by the name of their route."""
    return {
        each["operationId"]: each for path in document["paths"].values() for each in path.values()
    }


async def refuse_unread(request: Request) -> None:
    """Raises InvalidError."""
    operation = request.app.state.operations[request.scope["route"].name]
    parameters = operation.get("parameters", ())
    known = [each["name"] for each in parameters if each["in"] == "query"]
    for name in request.query_params:
        if name not in known:
            remedy = f"It has: {', '.join(known)}." if known else "Leave the query out."
            raise InvalidError(f"This route has no parameter {name!a:.80}.", remedy)
    for each in parameters:
        place = request.headers if each["in"] == "header" else request.query_params
        if len(place.getlist(each["name"])) > 1 and not _is_list(each["schema"]):
            raise InvalidError(f"'{each['name']}' takes one value.", "Give it once.")
    body = await request.body()
    if "requestBody" in operation:
        with contextlib.suppress(ValueError, RecursionError):  # FastAPI says what is wrong with it
            json.loads(body, object_pairs_hook=unique_keys)
    elif body.strip() not in (b"", b"{}"):
        remedy = f"It has these query parameters: {', '.join(known)}." if known else "Leave it out."
        raise InvalidError("This route reads no body.", remedy)


def _is_list(schema: dict[str, Any]) -> bool:
    return any(each.get("type") == "array" for each in schema.get("anyOf", [schema]))
