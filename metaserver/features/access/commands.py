"""The commands that create and revoke keys and tokens.

Invariant (R12): no attachment that a revoked key `holds` stays valid. Revoking ends them in the
same step, and a command that the key had under way is refused when it is applied.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace

from curve_py.access.key import Role
from curve_py.base.command_text import command_text
from curve_py.base.types import NODE_CHARACTERS_MAX
from metaserver.domain import fates
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.event_texts import Text, joined
from metaserver.domain.fencing import without_attachments
from metaserver.domain.key_scope import holds
from metaserver.domain.log_version import LOG_0_2, LOG_0_3, LOG_0_6, since
from metaserver.domain.projects import need_project
from metaserver.domain.results import Done, Reason, RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING
from metaserver.features.access.records import EndedToken, JoinTokenRecord, KeyRecord, KeyRevoked
from metaserver.features.backups.commands.owners import disown
from metaserver.features.transfers.records import Owner

KEYS_MAX = 100_000
JOIN_TOKENS_MAX = 10_000
ENDED_TOKENS_MAX = 10_000
PUBLIC_KEYS_MAX = 8
NAME_CHARACTERS_MAX = 320  # a role's prefix and a node id
_PUBLIC_KEY_BYTES = 32
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:@/%-]*")
_BOUND_ROLES = (Role.NODE, Role.SHARE_SERVER, Role.GATEWAY)
# The metaservers assign work of any pool to the other roles.
_POOL_ROLES = (Role.ADMIN, Role.PROVISIONER, Role.VIEWER, Role.NODE)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class CreateKey(Command[Done]):
    request_id: bytes
    key: KeyRecord  # with one public key
    enrol: bool = False  # adds the public key to an equal record, and never revives a revoked one


def _created(_: MetaState, command: CreateKey) -> Text:
    key = command.key
    detail = joined(key.role, key.subject, key.scope.replace("'", ""))
    return Text("key.enrol" if command.enrol else "key.create", key.name, detail)


@handles(CreateKey, NOTHING, fates.KEYS, _created)
def create_key(state: MetaState, command: CreateKey) -> Done:
    key, known = command.key, state.keys.get(command.key.name)
    _check_form(key)
    if key.pool and state.pool_of_name(key.pool) is None:
        message = f"There is no pool {key.pool!r:.80}."
        raise RefusedError(Reason.NOT_FOUND, message, "See: curve pool list")
    if key.project:
        need_project(state, key.project)
    if known is None and len(state.keys) >= KEYS_MAX:
        raise RefusedError(
            Reason.CONFLICT,
            f"A cluster has at most {KEYS_MAX} keys.",
            "Delete some with `curve key revoke NAME --forget`.",
        )
    if known is not None and (command.enrol or known.public_keys):
        key = _enrolled(known, command)
        if key == known:
            return Done(changed=False)
    state.keys[key.name] = key
    state.next_version()
    return Done(changed=True)


def _enrolled(known: KeyRecord, command: CreateKey) -> KeyRecord:
    new = command.key
    if not known.public_keys:
        raise RefusedError(
            Reason.FORBIDDEN,
            f"The key '{known.name}' was revoked.",
            command_text(
                "To let its service enrol again, run: curve key revoke {} --forget", known.name
            ),
        )
    is_alike = (known.role, known.scope, known.subject) == (new.role, new.scope, new.subject)
    if not (command.enrol and is_alike):
        raise RefusedError(
            Reason.EXISTS,
            f"There is a key '{known.name}' already, with the role {known.role}.",
            "Choose another name, or revoke that key first.",
        )
    public_keys = tuple(dict.fromkeys((*known.public_keys, *new.public_keys)))
    return replace(known, public_keys=public_keys[-PUBLIC_KEYS_MAX:])


def _check_form(key: KeyRecord) -> None:
    option = "--gateway NAME" if key.role is Role.GATEWAY else "--node ID"
    if len(key.name) > NAME_CHARACTERS_MAX or not _NAME.fullmatch(key.name):
        message = f"{key.name!r:.80} is not a valid name for a key."
        remedy = (
            f"Use up to {NAME_CHARACTERS_MAX} letters, digits and ._:@/%-, like ada or node:n1."
        )
    elif [len(each) for each in key.public_keys] != [_PUBLIC_KEY_BYTES]:
        message, remedy = f"A public key has {_PUBLIC_KEY_BYTES} bytes.", "Send an Ed25519 key."
    elif key.role in _BOUND_ROLES and not 0 < len(key.subject) <= NODE_CHARACTERS_MAX:
        message = f"A key with the role {key.role} is bound to one {key.role}."
        remedy = f"Give {option}, with at most {NODE_CHARACTERS_MAX} characters."
    elif key.role not in _BOUND_ROLES and key.subject:
        message = f"A key with the role {key.role} is not bound to a node or a gateway."
        remedy = "Leave out --node and --gateway."
    elif key.role not in _POOL_ROLES and key.scope:
        message = f"A {key.role} serves all pools."
        remedy = "Leave out --project." if key.project else "Leave out --pool."
    elif key.pool and key.project:
        message = "A key is limited to a pool or to a project, not to both."
        remedy = "Leave out --pool. The project's own list of pools applies."
    else:
        return
    raise RefusedError(Reason.INVALID, message, remedy)


def need_key(state: MetaState, name: str) -> KeyRecord:
    if name not in state.keys:
        raise RefusedError(
            Reason.NOT_FOUND, f"There is no key {name!r:.80}.", "See: curve key list"
        )
    return state.keys[name]


@since(LOG_0_2)
@since(LOG_0_3, "heir")
@dataclass(frozen=True, slots=True)
class RevokeKey(Command[KeyRevoked]):
    request_id: bytes
    at_ms: int
    name: str
    forget: bool = False
    heir: Owner | None = None  # takes over the key's backups, which are otherwise paused


def _revoked(_: MetaState, command: RevokeKey) -> Text:
    detail = joined(
        "forgotten" if command.forget else "", "backups adopted" if command.heir else ""
    )
    return Text("key.revoke", command.name, detail)


@handles(RevokeKey, NOTHING, fates.KEYS, _revoked)
def revoke_key(state: MetaState, command: RevokeKey) -> KeyRevoked:
    key = need_key(state, command.name)
    disown(state, key, command.heir, command.at_ms)
    fenced = []
    attached = set(state.snapshots.under(By.ATTACHED_TO)) if key.public_keys else ()
    held = (i for i in attached if any(holds(state, key, a) for a in state.volumes[i].attachments))
    for volume in list(state.in_table_order(held)):
        remaining = tuple(a for a in volume.attachments if not holds(state, key, a))
        changed = replace(volume, version=state.next_version())
        state.put_volume(without_attachments(changed, remaining))
        fenced.append(volume.volume_id)
    key = replace(key, public_keys=(), revoked_at_ms=key.revoked_at_ms or command.at_ms)
    state.keys[key.name] = key
    if command.forget:
        del state.keys[key.name]
    state.next_version()
    return KeyRevoked(key, tuple(fenced))


@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class StoreJoinToken(Command[Done]):
    """Also drops the records of expired tokens."""

    token: JoinTokenRecord
    request_id: bytes = b""


@handles(StoreJoinToken, NOTHING, fates.KEYS, QUIET)
def store_join_token(state: MetaState, command: StoreJoinToken) -> Done:
    token = command.token
    if token.name in state.join_tokens:
        return Done(changed=False)
    kept = {n: t for n, t in state.join_tokens.items() if t.expires_at_ms > token.created_at_ms}
    if len(kept) >= JOIN_TOKENS_MAX:
        raise RefusedError(
            Reason.CONFLICT,
            f"A cluster has at most {JOIN_TOKENS_MAX} join tokens that have not expired.",
            "Use one token for several hosts, or wait until some expire.",
        )
    state.join_tokens = kept | {token.name: token}
    state.next_version()
    return Done(changed=True)


@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class RevokeJoinToken(Command[JoinTokenRecord]):
    request_id: bytes
    at_ms: int
    name: str


@handles(RevokeJoinToken, NOTHING, fates.KEYS, lambda _, c: Text("key.revoke", c.name))
def revoke_join_token(state: MetaState, command: RevokeJoinToken) -> JoinTokenRecord:
    if (token := state.join_tokens.get(command.name)) is None:
        raise RefusedError(Reason.NOT_FOUND, "The join token has expired.", "See: curve key list")
    token = replace(token, revoked_at_ms=token.revoked_at_ms or command.at_ms)
    state.join_tokens[token.name] = token
    state.next_version()
    return token


@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class EndToken(Command[Done]):
    """Also drops the records of expired tokens."""

    token: EndedToken
    at_ms: int
    request_id: bytes = b""


@handles(EndToken, NOTHING, fates.KEYS, QUIET)
def end_token(state: MetaState, command: EndToken) -> Done:
    token = command.token
    if token.digest in state.ended_tokens:
        return Done(changed=False)
    kept = {d: t for d, t in state.ended_tokens.items() if t.expires_at_ms > command.at_ms}
    if len(kept) >= ENDED_TOKENS_MAX:
        raise RefusedError(
            Reason.CONFLICT,
            f"A cluster remembers at most {ENDED_TOKENS_MAX} ended tokens that have not expired.",
            "Revoke the token's key instead.",
        )
    state.ended_tokens = kept | {token.digest: token}
    state.next_version()
    return Done(changed=True)
