"""Lets a request say which object it means, because a name can pass to another one.

A dashboard shows an object long before its user acts on it. With the parameter, a route refuses to
act on any other object of that name. Further parameters state what else the user was told, and
become premises of the change. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass, fields
from typing import Annotated, Any

from fastapi import Depends, Query, Request

from curve_py.client.core.calls import Operation, Result, Rpc, Step
from curve_py.client.snapshots.operations import offer_for
from curve_py.errors import ConflictError, CurveError
from curve_py.proto.meta_pb2 import GetVolumeRequest
from curve_py.service.premises import assumed, assuming, loses_only, premise
from metaserver.api.rest.backend import Backend, Cluster
from metaserver.api.rest.shapes import ID_END, PathName
from metaserver.domain.premises import LOOK_AGAIN, REPLACED

# The fields of requests that refer to a volume or a snapshot either by its name or by its id.
# A message's first pair counts, because its `name` may be that of a new snapshot or clone.
_REFERENCES = (
    ("volume_name", "volume_id"),
    ("source_name", "source_id"),
    ("name", "volume_id"),
    ("name", "snapshot_id"),
)
_FACT_CHARACTERS_MAX = 4096


def _names_in(step: Step) -> Iterator[tuple[Any, str, str]]:
    request = step.request if isinstance(step, Rpc) else None
    for message in getattr(request, "snapshots", [request]):
        for name_field, id_field in _REFERENCES:
            if hasattr(message, name_field) and hasattr(message, id_field):
                if getattr(message, name_field):
                    yield message, name_field, id_field
                break


def _present_id(message: Any, name_field: str) -> Operation[int]:
    name = getattr(message, name_field)
    if name_field == "source_name" and (offer := (yield from offer_for(name, message.name))):
        return offer.snapshot_id
    return int((yield Rpc("GetVolume", GetVolumeRequest(name=name))).id)


def _by_id(operation: Operation[Result], volume_id: int) -> Operation[Result]:
    """Each RPC gets the id in place of the name, so the name may also pass on after the check."""
    try:
        step = next(operation)
        while True:
            for message, name_field, id_field in _names_in(step):
                name = getattr(message, name_field)
                if (yield from _present_id(message, name_field)) != volume_id:
                    other = "snapshot" if "@" in name else "volume"
                    raise ConflictError(f"Another {other} has taken the name '{name}'.", LOOK_AGAIN)
                message.ClearField(name_field)
                setattr(message, id_field, volume_id)
            try:
                answer = yield step
            except CurveError as error:
                step = operation.throw(error)
            else:
                step = operation.send(answer)
    except StopIteration as end:
        result: Result = end.value
        return result


@dataclass(frozen=True, slots=True, repr=False)
class _BackendById(Backend):
    volume_id: int

    async def run(self, operation: Operation[Result]) -> Result:
        return await Backend.run(self, _by_id(operation, self.volume_id))


async def _backend_by_id(
    cluster: Cluster,
    volume_id: Annotated[
        int | None,
        Query(
            alias="id",
            ge=1,
            lt=ID_END,
            description="Act only on the volume or snapshot with this id.",
        ),
    ] = None,
) -> Backend:
    if volume_id is None:
        return cluster
    shared = {field.name: getattr(cluster, field.name) for field in fields(cluster)}
    return _BackendById(**shared, volume_id=volume_id)


# For a list. Unlike a name, an id outlasts a rename and never passes to another volume.
OfVolume = Annotated[
    int, Query(ge=0, lt=ID_END, description="Only those of the volume with this id.")
]

# For a route whose operations name one volume, share or snapshot.
ClusterById = Annotated[Backend, Depends(_backend_by_id)]


def only_same(noun: str, field: str, get: Callable[[str], Operation[Any]]) -> list[Any]:
    """The dependencies of a route whose RPC takes only a name. Its parameter is called like the
    `field` of the record that `get` returns; None leaves it to the route to say that there is none.
    """

    async def check(cluster: Cluster, name: PathName, request: Request) -> None:
        """Comes before the premise, because a route may change a repository before the cluster."""
        seen = request.query_params.get(field)
        found = None if seen is None else await cluster.run(get(name))
        if found is not None and str(getattr(found, field)) != seen:
            raise ConflictError(REPLACED.format(kind=noun, name=name), LOOK_AGAIN)

    return [*only_if(noun, field), Depends(check)]


def only_if(kind: str, *facts: str) -> list[Any]:
    """The dependencies that give a route a parameter for each of these facts about the record in
    its path (domain/premises.py). Each given one becomes a premise of the route's change.
    """
    return [Depends(_assumer(kind, fact)) for fact in facts]


def _assumer(kind: str, fact: str) -> Callable[..., Awaitable[None]]:
    about = f"Act only if the {kind} still has this value."
    parameter = Query(None, alias=fact, max_length=_FACT_CHARACTERS_MAX, description=about)

    async def assume(request: Request, seen: str | None = parameter) -> None:
        if seen is not None:
            (name,) = request.path_params.values()
            facts = {fact: seen}
            if volume_id := request.query_params.get("id"):  # the facts are those of this volume
                facts["id"] = volume_id
            assumed.set((*assumed.get(), premise(kind, name, **facts)))

    return assume


# For the deletion of a volume or a share.
SAME_FATE = only_if("volume", "trash_seconds", "snapshot_count", "claim")


async def assume_nothing() -> None:
    """Precedes every route. A request may inherit the context of its connection's last one."""
    assumed.set(())


def accepting(loss: str | None) -> AbstractContextManager[None]:
    """Surrounds the change of a route whose body has `accepted_loss`."""
    return assuming() if loss is None else assuming(loses_only(loss))
