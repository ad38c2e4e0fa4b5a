"""The RPCs about the cluster's security settings."""

from __future__ import annotations

import asyncio
import socket
from dataclasses import dataclass
from typing import Any

from curve_py.access.keyring import Adoption, Authority
from curve_py.access.proofs import prove
from curve_py.access.steps import Goal, shuts_out_bare_secrets
from curve_py.proto import access_pb2 as pb
from curve_py.service.callers import caller
from metaserver.api.rpc import ALL, CLUSTER_ADMINS, VIEWERS, Calls, rpc
from metaserver.domain.event_texts import Text
from metaserver.features.access.security import Security
from metaserver.service.event_origin import event_of

_OBSTACLES_MAX = 20


@dataclass
class SecurityCalls(Calls):
    _security: Security

    @rpc(ALL, on_followers=True)
    async def GetTrust(self, request: pb.GetTrustRequest, _: Any) -> pb.Trust:
        keyring = self._credential.keyring()
        return pb.Trust(
            trusted=keyring.trusted,
            proof=prove(keyring.secret, "certificate authority", keyring.trusted),
            wants_keys=shuts_out_bare_secrets(keyring) and not keyring.managed,
        )

    @rpc(VIEWERS)
    async def GetSecurity(self, request: pb.GetSecurityRequest, _: Any) -> pb.SecurityStatus:
        self._meta.replicator.require_leader()
        return self._status()

    @rpc(CLUSTER_ADMINS)
    async def ChangeSecurity(self, request: pb.ChangeSecurityRequest, _: Any) -> pb.SecurityStatus:
        goal = Goal(
            request.strict if request.HasField("strict") else None,
            request.data_tls if request.HasField("data_tls") else None,
            request.new_secret,
            _authority_of(request) if request.new_authority else None,
        )
        # If the call times out, the keyring may be written all the same, and needs its event.
        await asyncio.shield(self._change(request, goal))
        return self._status()

    async def _change(self, request: pb.ChangeSecurityRequest, goal: Goal) -> None:
        if await self._security.change(request.header.request_id, goal, force=request.force):
            text = Text("security.change", "", _wording(goal, force=request.force))
            await self._meta.replicator.record(event_of(text, caller.get()))

    def _status(self) -> pb.SecurityStatus:
        progress = self._security.progress()
        keyring = progress.keyring
        return pb.SecurityStatus(
            strict=keyring.is_strict,
            data_tls=keyring.data_tls is Adoption.REQUIRED,
            generation=keyring.generation,
            steps=keyring.steps,
            is_ready_for_step=progress.is_ready,
            waits_for=progress.waits_for[:_OBSTACLES_MAX],
            managed=keyring.managed,
            trusted=keyring.trusted,
            authority_expires_at_ms=_expiry_ms(keyring.authorities[0]) if keyring.access else 0,
            keyring_file=f"{socket.gethostname()}:{self._credential.file_in_use() or ''}",
        )


def _expiry_ms(authority: Authority) -> int:
    from curve_py.access import certificates  # slow, and an open cluster does not need it

    return certificates.expires_at_ms(authority)


def _authority_of(request: pb.ChangeSecurityRequest) -> Authority:
    from curve_py.access import certificates

    if request.authority_certificate or request.authority_key:
        return certificates.load_authority(request.authority_certificate, request.authority_key)
    return certificates.create_authority()


def _wording(goal: Goal, *, force: bool) -> str:
    parts = {
        "strict" if goal.strict else "open": goal.strict is not None,
        f"data TLS {'on' if goal.data_tls else 'off'}": goal.data_tls is not None,
        "new secret": goal.new_secret,
        "new certificate authority": goal.authority is not None,
        "forced": force,
    }
    return ", ".join(part for part, applies in parts.items() if applies) or "ready for keys"
