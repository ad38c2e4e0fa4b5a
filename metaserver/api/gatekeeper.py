"""Admits or refuses each call of a metaserver by its key, and turns refusals into events.

It implements curve_py.service.auth.Gatekeeper. Only the leader judges a call that depends on the
state, and only the leader can commit an event, so a follower passes its refusals on.
Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from google.protobuf.message import DecodeError

from curve_py.access.credential import Credential
from curve_py.access.remedies import remedy_for
from curve_py.errors import (
    CurveError,
    ForbiddenError,
    InvalidError,
    NotFoundError,
    NotLeaderError,
    UnauthenticatedError,
    UnavailableError,
)
from curve_py.proto import event_pb2, keys_pb2, meta_pb2
from curve_py.proto.common_pb2 import STANDING_COPY
from curve_py.service.callers import Caller
from curve_py.service.meta_client import AsyncMetaClient
from metaserver.api import copies
from metaserver.api.rpc import RPCS, SERVERS, UNDECLARED, check_call
from metaserver.domain.event_texts import Text
from metaserver.domain.key_scope import valid_key
from metaserver.domain.projects import without_foreign_names
from metaserver.domain.results import Reason, Refusal, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.touches import named_volumes
from metaserver.features.events.records import Event
from metaserver.service.audit import Refusals
from metaserver.service.clock_skews import ClockSkews
from metaserver.service.data_refusals import describe_refusals
from metaserver.service.event_origin import event_of
from metaserver.service.instances import Instances
from metaserver.service.metaserver import error_of
from metaserver.service.replicator import Replicator

_FORWARD_SECONDS = 5.0


class DeniedError(ForbiddenError):
    """Carries what the event of a refusal needs beyond the caller and the method."""

    key = ""
    subject = ""


@contextlib.contextmanager
def judging(key: str, state: MetaState | None = None, request: Any = None) -> Iterator[None]:
    """Turns the refusal of a key's request into a CurveError, whose remedy fits the key."""
    try:
        with _denying(key, state, request):
            yield
    except CurveError as error:
        if state and (record := state.keys.get(key)):
            if record.project:
                hide = partial(without_foreign_names, state, record.project, asked=str(request))
                error.message, error.remedy = hide(error.message), hide(error.remedy)
            error.remedy = remedy_for(record.role, record.pool, error.remedy, record.project)
        raise


@contextlib.contextmanager
def _denying(key: str, state: MetaState | None, request: Any) -> Iterator[None]:
    try:
        yield
    except RefusedError as refused:
        if refused.refusal.reason is not Reason.FORBIDDEN:
            raise error_of(refused.refusal) from None
        cause: Refusal | ForbiddenError = refused.refusal
    except ForbiddenError as error:
        cause = error
    else:
        return
    denied = DeniedError(cause.message, cause.remedy)
    denied.key, denied.subject = key, _subject(state, request) if state else ""
    raise denied


def _subject(state: MetaState, request: Any) -> str:
    return next((each.name for each in named_volumes(state, request)), getattr(request, "name", ""))


def key_name(caller: Caller, request: Any) -> str:
    """The REST API calls with the cluster's secret, and names the key of its user."""
    return caller.key or (request.header.for_key if hasattr(request, "header") else "")


class RoleGatekeeper:
    def __init__(
        self,
        replicator: Replicator,
        metaservers: Sequence[str],
        credential: Credential,
        instances: Instances,
        clock_skews: ClockSkews,
    ) -> None:
        self._clock_skews = clock_skews
        self._instances = instances
        self.unsigned_methods = {each.unsigned for each in RPCS.values() if each.unsigned}
        self._replicator = replicator
        self._client = AsyncMetaClient(metaservers, credential)
        self._refusals = Refusals(self._record)

    def public_keys(self, name: str) -> Sequence[bytes]:
        key = self._replicator.state.keys.get(name)
        if key is not None and key.public_keys:
            return key.public_keys
        if self._replicator.awaits_restore:
            raise UnavailableError(
                "The metaservers know no key until `curve metadata restore` has run with the "
                "keyring of a server."
            )
        self._replicator.require_leader()
        return ()

    def timed(self, key: str, body: bytes, ahead_ms: int) -> None:
        if not self._clock_skews.wants(ahead_ms):
            return
        with contextlib.suppress(DecodeError, InvalidError):
            # Every request begins with its header, and this one has nothing else.
            instance = meta_pb2.GetNodeStatusRequest.FromString(body).header.instance
            if not copies.name_of(self._replicator.state, Caller("", "", key), instance).key:
                self._clock_skews.note(instance, ahead_ms)

    def admit(self, caller: Caller, method: str, request: Any) -> None:
        self._admit_key(caller, method, request)
        if hasattr(request, "header") and request.header.HasField("instance"):
            self._admit_instance(caller, method.rpartition("/")[2], request)

    def _admit_instance(self, caller: Caller, method: str, request: Any) -> None:
        instance = request.header.instance
        if RPCS.get(method, UNDECLARED).on_followers:
            return
        if self._replicator.awaits_restore and instance.standing != STANDING_COPY:
            return  # the restore needs the registrations of the chunkservers
        self._replicator.require_leader()
        verdict = copies.judge_call(self._instances, self._replicator.state, caller, request)
        if verdict.refusal and method != "HoldName":  # which answers with the verdict
            raise copies.refusal_error(instance, verdict)
        if verdict.is_certain:
            text = Text("service.copy", instance.name, instance.service, verdict.refusal)
            self._note(caller, text)

    def _admit_key(self, caller: Caller, method: str, request: Any) -> None:
        if not (name := key_name(caller, request)):
            has_refusals = isinstance(request, meta_pb2.HeartbeatRequest) and request.refusals.count
            if has_refusals and self._replicator.is_serving:
                self._note(*describe_refusals(self._replicator.state, request))
            return
        method, state = method.rpartition("/")[2], self._replicator.state
        declared = RPCS.get(method, UNDECLARED)
        if declared.grant is not SERVERS and not declared.on_followers:
            self._replicator.require_leader()
        try:
            with judging(name, state, request):
                check_call(state, valid_key(state, name), method, request)
        except NotFoundError as error:  # the volume is hidden from this key
            self._note(caller, Text("access.deny", _subject(state, request), method, error.message))
            raise

    def refused(self, caller: Caller, method: str, error: CurveError) -> None:
        """`method` is the path of an RPC, or the method and the path of an HTTP request."""
        call = method.rpartition("/")[2] if method.startswith("/") else method
        text = Text("access.deny", "", call, error.message)
        if isinstance(error, DeniedError):
            caller, text = replace(caller, key=error.key), text._replace(subject=error.subject)
        elif isinstance(error, UnauthenticatedError):  # a stranger can claim any name
            claim = f" as the key {caller.key}" if caller.key else ""
            caller = replace(caller, key="")
            text = text._replace(action="access.reject", detail=call + claim)
        self._note(caller, text)

    def _note(self, caller: Caller, text: Text) -> None:
        self._refusals.note(event_of(text, caller))

    async def run(self) -> None:
        """Records the refusals until it is cancelled."""
        try:
            await self._refusals.run()
        finally:
            await self._client.close()

    async def _record(self, event: Event) -> None:
        try:
            await self._replicator.record(event)
        except (NotLeaderError, UnavailableError):
            request = keys_pb2.RecordRefusalRequest(event=event_pb2.Event(**event.message_fields()))
            await self._client.call("RecordRefusal", request, _FORWARD_SECONDS)
