"""How a feature declares an RPC: a method of its `Calls`, with `rpc` above it.

Invariant: no key may make a call that is not declared. The cluster's secret may make every call,
and an admin of all pools every call that is not for SERVERS. An entry for Role.ADMIN in a grant is
therefore about an admin of one pool. A key's pool is checked for each call, besides the condition.
Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple, TypeVar, get_type_hints

from curve_py.access.credential import Credential
from curve_py.access.key import Role
from curve_py.backup.location import is_name
from curve_py.errors import ConflictError
from curve_py.parsing.durations import format_duration
from curve_py.proto import meta_pb2
from curve_py.proto.snapshot_pb2 import SnapshotSchedule
from curve_py.proto.transfer_pb2 import BackupTarget, TransferSecrets
from metaserver.adapters.sealing import seal
from metaserver.api.convert import check_reference, volume_message
from metaserver.domain.command import Command, Condition
from metaserver.domain.key_scope import ANOTHER_KEY, check_scope, forbid
from metaserver.domain.repositories import backup_key, need_repository
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING, TOUCHES, Touches
from metaserver.features.access.records import KeyRecord
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import Remote
from metaserver.features.volumes.records import Volume
from metaserver.service.acting_key import acting_key, acting_owner
from metaserver.service.metaserver import Metaserver
from metaserver.service.replicator import Replicator

Grant = dict[Role, Condition]
_Method = TypeVar("_Method", bound=Callable[..., Any])


def always(_state: MetaState, _key: KeyRecord, _request: Any) -> None:
    """The role is enough."""


def to(*roles: Role, when: Condition = always) -> Grant:
    return dict.fromkeys(roles, when)


SERVERS = None  # only with the cluster's secret
CLUSTER_ADMINS = to()
ADMINS = to(Role.ADMIN)
PROVISIONERS = to(Role.ADMIN, Role.PROVISIONER)
VIEWERS = to(*PROVISIONERS, Role.VIEWER)
ALL = to(*Role)  # for what a client needs to find the leader, or to explain an error
MOUNTERS = (Role.NODE, Role.SHARE_SERVER)
CLIENTS = (Role.PROVISIONER, Role.NODE, Role.GATEWAY, Role.WORKER)


class Rpc(NamedTuple):
    grant: Grant | None
    on_followers: bool = False  # a follower's state may be too old to judge any other call
    unsigned: str = ""  # the call's path, if its handler checks another proof of identity


RPCS: dict[str, Rpc] = {}  # by method, of all gRPC services
UNDECLARED = Rpc(SERVERS)


def rpc(
    grant: Grant | None,
    touches: Touches = NOTHING,
    *,
    on_followers: bool = False,
    unsigned: str = "",
) -> Callable[[_Method], _Method]:
    """Declares the handler of the RPC with the method's name, and who may call it."""

    def declare(method: _Method) -> _Method:
        RPCS[method.__name__] = Rpc(grant, on_followers, unsigned)
        TOUCHES[get_type_hints(method)["request"]] = touches
        return method

    return declare


def check_role(key: KeyRecord, method: str) -> Condition:
    """Returns the condition that is left to check. Raises RefusedError."""
    if (grant := RPCS.get(method, UNDECLARED).grant) is None:
        forbid(key, f"call {method}", "Only servers make this call, with the cluster's keyring.")
    if key.is_unlimited:
        return always
    return grant.get(key.role) or forbid(key, f"call {method}", _weakest_key(grant))


def _weakest_key(grant: Grant) -> str:
    """The remedy for a key whose role the grant lacks."""
    for role in (Role.VIEWER, Role.PROVISIONER):
        if role in grant:
            return f"That takes a {role}'s key. Ask an admin of the cluster for one."
    return ANOTHER_KEY


def check_call(state: MetaState, key: KeyRecord, method: str, request: Any) -> None:
    """Raises RefusedError."""
    check_role(key, method)(state, key, request)
    check_scope(state, key, request)


@dataclass
class Calls:
    """The RPCs of one feature. Each parses its request, does the work and converts the result."""

    _meta: Metaserver
    _credential: Credential = field(repr=False)

    @property
    def _replicator(self) -> Replicator:
        return self._meta.replicator

    @property
    def _state(self) -> MetaState:
        return self._meta.replicator.state

    async def _volume_of(self, request: Any) -> Volume:
        """The volume that a request names with `name` or `volume_id`."""
        check_reference(request.name, request.volume_id)
        return await self._meta.get_volume(request.name, request.volume_id)

    def _volume_message(self, volume: Volume) -> meta_pb2.Volume:
        return volume_message(self._state, volume)

    async def _change_volume(self, command: Command[Volume]) -> meta_pb2.Volume:
        return self._volume_message(await self._meta.change(command))

    def _remote_of(self, target: BackupTarget, *, fixed_key: bool = False) -> Remote:
        """With `fixed_key`, the target's key stays, whichever a named repository has later."""
        owner, rate = acting_owner(), target.bytes_per_second
        remote = Remote(target.url, "", rate, target.recipient, target.keep, owner)
        if not is_name(target.url):
            if not (fixed_key or target.recipient):
                remote = replace(remote, found_key=backup_key(self._state, remote))
            return replace(remote, secrets=seal(self._credential, target.secrets))
        self._replicator.require_leader()
        found = need_repository(self._state, target.url, acting_key.get())
        remote = replace(remote, repository=found.name, fixed_key=fixed_key)
        if fixed_key:
            given = seal(self._credential, TransferSecrets(data_key=target.secrets.data_key))
            return replace(remote, secrets=given or found.private_key(target.recipient))
        if found.recipient and target.recipient not in ("", found.recipient):
            message = f"Repository '{found.name}' encrypts for another key."
            raise ConflictError(message, "Leave the key out.")
        return replace(remote, recipient="") if found.recipient else remote

    def _schedules_of(self, messages: Sequence[SnapshotSchedule]) -> tuple[Schedule, ...]:
        return tuple(
            Schedule(
                each.name or format_duration(each.every_seconds),
                each.every_seconds,
                each.keep,
                backup=self._remote_of(each.backup) if each.HasField("backup") else None,
            )
            for each in messages
        )
