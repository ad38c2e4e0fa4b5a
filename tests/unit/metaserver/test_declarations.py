"""What the features declare about their commands, RPCs and routes is complete."""

import re
from dataclasses import fields, is_dataclass
from typing import get_args, get_type_hints

import pytest

from curve_py.proto import access_pb2, join_pb2, keys_pb2, login_pb2, membership_pb2, meta_pb2
from metaserver.api.rest.permissions import RPC_OF_ROUTE
from metaserver.api.rpc import RPCS
from metaserver.domain.command import Command, declarations, feature_modules
from metaserver.domain.touches import TOUCHES
from metaserver.entrypoints import bootstrap  # noqa: F401  (it imports every feature's RPCs)

COMMANDS = sorted(declarations(), key=str)
METHODS = [
    method
    for module in (access_pb2, join_pb2, keys_pb2, login_pb2, membership_pb2, meta_pb2)
    for service in module.DESCRIPTOR.services_by_name.values()
    for method in service.methods
    if service.name != "KeyringService"  # every server has it, and no key may call it
]
REFERENCE = re.compile(
    r"(volume|snapshot|source|base)_(ids?|name)|pool_name|transfer_id|(new_)?name"
)
# These fields look like references to a volume, a pool or a task, and need no check of the pool.
UNCHECKED = {
    # The name of something else, or a filter within the key's pool (ListTrash).
    "name": "InitCluster CreatePool GrowPool UpdatePool DeletePool EnableFeature CreateKey "
    "PutProject DeleteProject "
    "Repository PutRepository DeleteRepository UseRepository UnwrapDataKey ListTrash "
    "RevokeKey RevokeJoinToken RegisterGateway RemoveGateway GatewayHeartbeat CreateShareDirectory",
    "base_id": "CloneVolume",  # the leader chooses it
    # A count, three filters, and the leader's own choice.
    "volume_ids": "CreatePool GetActivity GetVolumeConditions ListVolumes CoverVolumes",
}


def name_of(kind):
    return kind.__name__.removesuffix("Request")


def paths_of(touches):
    single = (touches.trash_name, touches.pool, touches.task, touches.mirror, touches.policy)
    return {*touches.names, *touches.ids, *touches.own_names, touches.project, *single} - {""}


def fields_of(kind):
    """The fields of a command or a request, each with the class of its nested record, if any."""
    if is_dataclass(kind):
        hints = get_type_hints(kind)
        return {f.name: (get_args(hints[f.name]) or [hints[f.name]])[0] for f in fields(kind)}
    nested = {field.name: field.message_type for field in kind.DESCRIPTOR.fields}
    return {name: each and each._concrete_class for name, each in nested.items()}


def test_every_command_has_a_handler():
    subclasses = {each.__name__ for each in Command.__subclasses__()}
    assert subclasses == {each.__name__ for each in COMMANDS}
    assert len(subclasses) == len(COMMANDS), "The log tells commands apart by their names."


@pytest.mark.parametrize("kind", COMMANDS, ids=name_of)
def test_a_handler_takes_its_command_and_returns_the_declared_result(kind):
    hints = get_type_hints(declarations()[kind].handler)
    assert hints["command"] is kind
    assert (hints["return"],) == get_args(kind.__orig_bases__[0])


def test_every_rpc_is_declared():
    assert sorted(RPCS) == sorted(method.name for method in METHODS)


@pytest.mark.parametrize("kind", sorted(TOUCHES, key=str), ids=lambda kind: kind.__name__)
def test_the_pool_check_sees_every_field_that_names_a_volume(kind):
    paths = paths_of(TOUCHES[kind])
    for path in paths:
        inner = kind
        for field in path.split("."):
            inner = fields_of(inner)[field]
    for field, nested in fields_of(kind).items():
        if REFERENCE.fullmatch(field) and name_of(kind) not in UNCHECKED.get(field, "").split():
            assert field in paths
        if nested in TOUCHES:
            assert {f"{field}.{path}" for path in paths_of(TOUCHES[nested])} <= paths


def test_every_route_needs_an_rpc():
    routes = [route for module in feature_modules("rest") for route in module.router.routes]
    assert {route.endpoint for route in routes} == RPC_OF_ROUTE.keys()
    assert set(RPC_OF_ROUTE.values()) - {None} <= RPCS.keys()
