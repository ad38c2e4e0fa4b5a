"""The operations on keys (docs/security.md). The private half of a key never leaves its creator."""

from __future__ import annotations

import secrets
from dataclasses import asdict, dataclass, field
from functools import partial
from pathlib import Path

from curve_py.access.files import write_file
from curve_py.access.key import PRIVATE_KEY_BYTES, Key, Role
from curve_py.client.access.security import prepare_for_keys
from curve_py.client.core.calls import Blocking, Operation, Rpc
from curve_py.errors import ExistsError, InvalidError
from curve_py.parsing.user_files import expand_home
from curve_py.proto import keys_pb2 as pb
from curve_py.proto.project_pb2 import ProjectRequest
from curve_py.records.by_name import record_from
from curve_py.records.transfers import BackupOrders, backup_orders
from curve_py.service.meta_client import DEFAULT_TIMEOUT_SECONDS


@dataclass(frozen=True, slots=True)
class KeyInfo:
    name: str
    role: str
    pool: str  # empty: all pools
    subject: str  # the node id or the gateway name that the key acts as
    created_at_ms: int
    revoked_at_ms: int  # 0: the key is valid
    expires_at_ms: int  # only of a join token, which has the role join-token
    made_by: str  # a key or a join token; empty: the secret, or unknown
    project: str = field(default="", kw_only=True)  # empty: it is limited to none

    @property
    def scope(self) -> str:
        """Like "project 'shop'"; empty if the key is not limited."""
        if self.project:
            return f"project '{self.project}'"
        return f"pool '{self.pool}'" if self.pool else ""


@dataclass(frozen=True, slots=True)
class RevokedKey(KeyInfo):
    """A key with the backups that are paused now, or that it could have ordered."""

    backups: BackupOrders


def public_half(private_key: bytes) -> bytes:
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

    return Ed25519PrivateKey.from_private_bytes(private_key).public_key().public_bytes_raw()


def register_key(
    name: str,
    role: str,
    public_key: bytes,
    *,
    pool: str = "",
    project: str = "",
    subject: str = "",
    enrol: bool = False,
) -> Operation[KeyInfo]:
    """Registers the public half of a key pair. keys.proto explains `enrol`."""
    if project:
        # A metaserver of 0.6.0 would ignore the field, and register a key without limits. It
        # refuses this call, and it cannot lead a cluster that has a project.
        yield Rpc("GetProject", ProjectRequest(name=project))
    request = pb.CreateKeyRequest(
        name=name,
        role=role,
        pool=pool,
        project=project,
        subject=subject,
        public_key=public_key,
        enrol=enrol,
    )
    return _info((yield Rpc("CreateKey", request)))


def create_key(
    name: str, role: str, trusted: str, *, pool: str = "", subject: str = "", enrol: bool = False
) -> Operation[Key]:
    """Creates a key pair and registers it. `trusted` has the CA certificates of the servers."""
    key = Key(name, secrets.token_bytes(PRIVATE_KEY_BYTES), trusted)
    public_key = public_half(key.private_key)
    yield from register_key(name, role, public_key, pool=pool, subject=subject, enrol=enrol)
    return key


def create_key_file(
    name: str, role: str, file: Path | str, pool: str, subject: str, project: str = ""
) -> Operation[KeyInfo]:
    """Writes the file first, so that no key is registered whose private half is lost."""
    path = expand_home(file)
    if role in (Role.NODE, Role.SHARE_SERVER, Role.GATEWAY):
        subject = subject or name
    yield Blocking(partial(_store, path, None))
    try:
        key = Key(name, secrets.token_bytes(PRIVATE_KEY_BYTES), (yield from prepare_for_keys()))
        yield Blocking(partial(_store, path, key))
        public_key = public_half(key.private_key)
        return (
            yield from register_key(
                name, role, public_key, pool=pool, project=project, subject=subject
            )
        )
    except BaseException:
        path.unlink(missing_ok=True)
        raise


def _store(path: Path, key: Key | None) -> None:
    """Without a key, it only claims the path."""
    try:
        if key is None:
            path.touch(0o600, exist_ok=False)
        else:
            write_file(path, key)
    except FileExistsError:
        raise ExistsError(f"{path} exists, and may hold a key.", "Name a new file.") from None
    except OSError as error:
        message = f"The key file {path} cannot be written: {error.strerror}."
        raise InvalidError(message, "Name a file in a directory of your own.") from None


def list_keys() -> Operation[list[KeyInfo]]:
    keys: list[KeyInfo] = []
    while True:
        request = pb.ListKeysRequest(after_name=keys[-1].name if keys else "")
        page = yield Rpc("ListKeys", request)
        keys += map(_info, page.keys)
        if not page.more:
            return keys


def revoke_key(name: str, forget: bool = False, adopt: bool = False) -> Operation[RevokedKey]:
    request = pb.RevokeKeyRequest(name=name, forget=forget, adopt=adopt)
    answer = yield Rpc("RevokeKey", request)
    return RevokedKey(**asdict(_info(answer)), backups=backup_orders(answer.backups))


def own_key(seconds: float = DEFAULT_TIMEOUT_SECONDS) -> Operation[KeyInfo]:
    return _info((yield Rpc("GetOwnKey", pb.GetOwnKeyRequest(), seconds)))


def own_name(name: str) -> Operation[str]:
    """For a volume that a program names by itself: the name within the caller's project, if any."""
    project = (yield from own_key()).project
    return f"{project}.{name}" if project else name


def _info(message: pb.KeyInfo) -> KeyInfo:
    return record_from(KeyInfo, message)
