"""Refuses a request of which its route would not read a part, before the route runs.

A route's signature says what it reads, so a new route needs nothing here. `shapes.Body`
refuses unknown fields. Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib
import json
from types import UnionType
from typing import Any, Union, get_args, get_origin

from fastapi import Request, params
from fastapi.dependencies.utils import get_flat_params

from curve_py.errors import InvalidError
from curve_py.parsing.arguments import unique_keys


async def refuse_unread(request: Request) -> None:
    """Raises InvalidError."""
    route = request.scope["route"]
    parameters = get_flat_params(route.dependant)
    known = [each.alias for each in parameters if isinstance(each.field_info, params.Query)]
    for name in request.query_params:
        if name not in known:
            remedy = f"It has: {', '.join(known)}." if known else "Leave the query out."
            raise InvalidError(f"This route has no parameter {name!a:.80}.", remedy)
    for each in parameters:
        place = (
            request.headers if isinstance(each.field_info, params.Header) else request.query_params
        )
        if len(place.getlist(each.alias)) > 1 and not _is_list(each.field_info.annotation):
            raise InvalidError(f"'{each.alias}' takes one value.", "Give it once.")
    body = await request.body()
    if route.body_field is not None:
        with contextlib.suppress(ValueError, RecursionError):  # FastAPI says what is wrong with it
            json.loads(body, object_pairs_hook=unique_keys)
    elif body.strip() not in (b"", b"{}"):
        remedy = f"It has these query parameters: {', '.join(known)}." if known else "Leave it out."
        raise InvalidError("This route reads no body.", remedy)


def _is_list(annotation: Any) -> bool:
    kinds = get_args(annotation) if get_origin(annotation) in (Union, UnionType) else [annotation]
    return any(get_origin(each) in (list, tuple) for each in kinds)
