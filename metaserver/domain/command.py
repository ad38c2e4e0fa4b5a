"""How a feature declares a command: a frozen record, and `handles` above its handler.

A handler is a part of the replicated state machine, so it must not know time, randomness or the
network (R16). The leader decides those before it proposes a command, and the command carries them.
No command or record holds an unordered map. The names of classes and fields are the log's format
(docs/formats/metaserver-log.md). Handlers run on the asyncio loop.
"""

from __future__ import annotations

import importlib.util
import pkgutil
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from types import ModuleType
from typing import Any, Generic, Self, TypeVar

from metaserver.domain.event_texts import Text, volume_name
from metaserver.domain.fates import Recovered, Undone
from metaserver.domain.state import MetaState
from metaserver.domain.touches import TOUCHES, Touches, values
from metaserver.features.access.records import KeyRecord

Outcome = TypeVar("Outcome", covariant=True)


class Command(Generic[Outcome]):
    """The base of all commands. The parameter is what the handler returns."""

    __slots__ = ()

    # 16 bytes if a client asks. The metaserver's own commands have none, and are idempotent.
    request_id: bytes

    def signed_by(self, key_name: str) -> Self:
        """The command as it is applied if this key has asked for it."""
        return self


_Kind = TypeVar("_Kind", bound=Command[object])
_Handler = TypeVar("_Handler", bound=Callable[[MetaState, Any], object])
Condition = Callable[[MetaState, KeyRecord, Any], None]  # raises RefusedError
QUIET = None  # the event of a step within something that has an event of its own


@dataclass(frozen=True, slots=True)
class Declaration:
    handler: Callable[[MetaState, Any], object]
    fate: Recovered | Undone
    event: Callable[[MetaState, Any], Text | None] | None
    asked: bool
    guard: Condition | None


_DECLARATIONS: dict[type, Declaration] = {}


def handles(
    kind: type[_Kind],
    touches: Touches,
    fate: Recovered | Undone,
    event: str | Callable[[MetaState, _Kind], Text | None] | None,
    detail: Callable[[_Kind], str] = lambda _: "",
    *,
    asked: bool = False,
    guard: Condition | None = None,
) -> Callable[[_Handler], _Handler]:
    """Declares the handler of a command. `since` on the command's class declares its log version.

    `fate` says what a restore of the metadata makes of the command. `event` is an action like
    "volume.rename", whose subject is the touched volume, or a function that words the whole event.
    That function and `detail` get commands that are not validated yet, and must quote no secret.
    `asked` marks a command that a caller asks for although it has no request id. `guard` limits the
    keys of other roles than admin; it runs when the command is applied, like the check of the pool.
    """

    def about_volume(state: MetaState, command: _Kind) -> Text:
        name = next(values(command, *touches.names, touches.trash_name), "")
        ids = (volume_name(state, each) for each in values(command, *touches.ids))
        return Text(str(event), name or next(ids, ""), detail(command))

    def declare(handler: _Handler) -> _Handler:
        describer = about_volume if isinstance(event, str) else event
        _DECLARATIONS[kind] = Declaration(handler, fate, describer, asked, guard)
        TOUCHES[kind] = touches
        return handler

    return declare


@cache
def declarations() -> Mapping[type, Declaration]:
    """Returns the declarations of all commands. It finds their modules itself, so that no forgotten
    entry in a list can break the replay of the log.
    """
    importlib.import_module("metaserver.domain.cluster")
    importlib.import_module("metaserver.domain.old_formats")
    for module in feature_modules("commands"):
        for inner in pkgutil.iter_modules(getattr(module, "__path__", ())):
            importlib.import_module(f"{module.__name__}.{inner.name}")
    return _DECLARATIONS


def feature_modules(name: str) -> Iterator[ModuleType]:
    """Imports the module of this name from each feature that has one."""
    features = importlib.import_module("metaserver.features")
    for feature in pkgutil.iter_modules(features.__path__, f"{features.__name__}."):
        if importlib.util.find_spec(f"{feature.name}.{name}"):
            yield importlib.import_module(f"{feature.name}.{name}")
