"""The settings of each service, from the pydantic models that parse them."""

from __future__ import annotations

import re
import socket
from collections.abc import Container, Iterator
from typing import Any, Literal, get_args, get_origin, get_type_hints

from pydantic import AwareDatetime, BaseModel, IPvAnyAddress
from pydantic.fields import FieldInfo

from chunkserver.settings import ChunkserverSettings
from chunkserver.store_options import Count, StoreOptions
from csi_driver.settings import CsiSettings
from csi_driver.share_server.settings import ShareServerSettings
from curve_py.parsing.sizes import format_size
from curve_py.programs.gateway.settings import GatewaySettings
from curve_py.programs.worker.settings import WorkerSettings
from curve_py.service.config import (
    Address,
    Addresses,
    BytesPerSecond,
    NumericAddress,
    OptionalAddress,
    SectorBytes,
    ServiceSettings,
    SizeBytes,
    UserPath,
    Uuid,
)
from metaserver.entrypoints.settings import MemberSettings, MetaserverSettings
from node_agent.settings import AgentSettings, ReadAhead

from doctools.markdown import code, codes, described, table

_TYPE_NAMES: tuple[tuple[object, str], ...] = (
    (Address, "address"),
    (OptionalAddress, "address"),
    (NumericAddress, "address"),
    (Addresses, "list of addresses"),
    (list[MemberSettings], "list of tables"),
    (list[str], "list of texts"),
    (SizeBytes, "size"),
    (ReadAhead | None, "size"),
    (SectorBytes, "size"),
    (BytesPerSecond, "rate"),
    (Uuid, "UUID"),
    (UserPath, "path"),
    (UserPath | None, "path"),
    (AwareDatetime | None, "time with its zone"),
    (IPvAnyAddress | None, "IP address"),
    (bool, "boolean"),
    (int, "integer"),
    (Count, "integer"),
    (float, "number"),
    (str, "text"),
)
_BOUNDS = {
    "ge": "at least {}",
    "gt": "above {}",
    "le": "at most {}",
    "max_length": "at most {} characters",
}

SERVICES: dict[str, type[ServiceSettings]] = {
    "metaserver": MetaserverSettings,
    "chunkserver": ChunkserverSettings,
    "agent": AgentSettings,
    "csi": CsiSettings,
    "share-server": ShareServerSettings,
    "worker": WorkerSettings,
    "gateway": GatewaySettings,
}


def blocks() -> dict[str, str]:
    shared = ServiceSettings.model_fields
    of_servers = set(rows(MetaserverSettings, shared)) & set(rows(ChunkserverSettings, shared))
    server_keys = {key.strip("`") for key, *_ in of_servers}
    left_out = {name: {*shared, "metaservers"} for name in SERVICES}  # The page states that key.
    left_out["metaserver"] |= server_keys
    left_out["chunkserver"] |= server_keys
    return {
        "settings/shared": _table(ServiceSettings, ()),
        "settings/servers": _table(
            MetaserverSettings, MetaserverSettings.model_fields.keys() - server_keys
        ),
        "settings/members": _table(MemberSettings, ()),
        "settings/store-options": _table(StoreOptions, ()),
        **{f"settings/{name}": _table(model, left_out[name]) for name, model in SERVICES.items()},
    }


def _table(model: type[BaseModel], left_out: Container[str]) -> str:
    return table(("key", "type", "default", "meaning"), list(rows(model, left_out)))


def rows(model: type[BaseModel], left_out: Container[str]) -> Iterator[tuple[str, str, str, str]]:
    hints = get_type_hints(model, include_extras=True)
    for key, field in model.model_fields.items():
        if key in left_out:
            continue
        remedy = "Give its Field a description."
        meaning = described(field.description, f"{model.__name__}.{key}", remedy)
        kind, default = _type(hints[key], field), _default(hints[key], field)
        yield code(key), kind, default, meaning


def _type(hint: Any, field: FieldInfo) -> str:
    if get_origin(hint) is Literal:
        return codes(get_args(hint))
    if get_origin(field.annotation) is dict:
        return "table"
    found = next((name for known, name in _TYPE_NAMES if known == hint), None)
    name = described(found, f"The type {hint}", "Add it to tools/doctools/tables/settings.py.")
    bounds = [
        words.format(getattr(constraint, attribute))
        for attribute, words in _BOUNDS.items()
        for constraint in field.metadata
        if hasattr(constraint, attribute)
    ]
    return re.sub(r"at least (\S+), at most ", r"\1 to ", ", ".join([name, *bounds]))


def _default(hint: Any, field: FieldInfo) -> str:
    value = field.default
    if field.is_required():
        return "required"
    if field.default_factory is not None:
        return "the host name" if field.default_factory is socket.gethostname else ""
    if isinstance(value, bool):
        return code(str(value).lower())
    if value in (None, "", b""):
        return ""
    if hint in (SizeBytes, SectorBytes, BytesPerSecond) and value:
        return code(format_size(value).replace(" ", ""))
    return code(f"{value:g}" if isinstance(value, float) else value)
