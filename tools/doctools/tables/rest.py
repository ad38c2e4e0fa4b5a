"""The routes of the REST API, from the OpenAPI document that the metaservers serve."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from metaserver.entrypoints.rest.app import openapi_document

from doctools.markdown import code, codes, prose, table

_PAGING = ("after", "limit")  # The page explains these once.


def blocks() -> dict[str, str]:
    document = openapi_document()
    rows = (
        (
            code(f"{method.upper()} {path.removeprefix('/api/v1')}"),
            codes(_query(operation)),
            codes(_required(operation, document["components"]["schemas"])),
            prose(operation.get("description", "")),
        )
        for path, operations in sorted(document["paths"].items())
        for method, operation in operations.items()
    )
    return {"rest/routes": table(("route", "query", "required in the body", "notes"), rows)}


def _query(operation: dict[str, Any]) -> Iterator[str]:
    for parameter in operation.get("parameters", ()):
        if parameter["in"] == "query" and parameter["name"] not in _PAGING:
            yield parameter["name"]


def _required(operation: dict[str, Any], schemas: dict[str, Any]) -> list[str]:
    body = operation.get("requestBody", {})
    if not body.get("required"):
        return []
    name = body["content"]["application/json"]["schema"]["$ref"].rpartition("/")[2]
    return list(schemas[name].get("required", ()))
