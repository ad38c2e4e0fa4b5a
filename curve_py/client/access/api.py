"""The calls that manage the cluster's security settings and its keys."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from curve_py.client.access import security
from curve_py.client.access.enrolment import wait_until_settled
from curve_py.client.access.keys import KeyInfo, RevokedKey, create_key_file, list_keys, revoke_key
from curve_py.client.access.security import PATIENCE_SECONDS, OnStatus, rotate_authority
from curve_py.client.core.calls import run
from curve_py.proto.access_pb2 import ChangeSecurityRequest
from curve_py.records.security import SecurityStatus
from curve_py.service.meta_client import MetaClient


class Security:
    """Every method blocks and raises CurveError."""

    def __init__(self, client: MetaClient) -> None:
        self._client = client

    def status(self) -> SecurityStatus:
        """Returns the settings, and what remains of a change."""
        return run(self._client, security.status())

    def configure(
        self, *, strict: bool | None = None, data_tls: bool | None = None, force: bool = False
    ) -> SecurityStatus:
        """Begins to change settings. With `force`, clients with the bare secret are shut out."""
        request = ChangeSecurityRequest(strict=strict, data_tls=data_tls, force=force)
        return run(self._client, security.change(request))

    def rotate_secret(self, *, force: bool = False) -> SecurityStatus:
        """Begins to replace the cluster's secret."""
        request = ChangeSecurityRequest(new_secret=True, force=force)
        return run(self._client, security.change(request))

    def rotate_authority(self, certificate: str = "", private_key: str = "") -> SecurityStatus:
        """Begins to replace the CA and all certificates, by the given CA (PEM) or by a new one."""
        return run(
            self._client, rotate_authority(self._client.credential, certificate, private_key)
        )

    def wait(
        self, *, progress: OnStatus | None = None, patience_seconds: float = PATIENCE_SECONDS
    ) -> SecurityStatus:
        """Returns when the change is finished, or raises if a step exceeds the patience. If the
        change ends this client's bare secret, the client trades it for an admin key.
        """
        return run(
            self._client, wait_until_settled(self._client.credential, progress, patience_seconds)
        )


class Keys:
    """The cluster's keys. Every method blocks and raises CurveError."""

    def __init__(self, client: MetaClient) -> None:
        self._client = client

    def create(
        self,
        name: str,
        role: str,
        file: Path | str,
        *,
        pool: str = "",
        subject: str = "",
        project: str = "",
    ) -> KeyInfo:
        """Creates a key, and writes it to the new `file`. `subject` is the node id or gateway name
        for the roles that need one; the default is `name`. `pool` or `project` limits the key.
        """
        return run(self._client, create_key_file(name, role, file, pool, subject, project))

    def list(self) -> Sequence[KeyInfo]:
        """Returns the keys and join tokens by name, also revoked ones."""
        return run(self._client, list_keys())

    def revoke(self, name: str, *, forget: bool = False, adopt: bool = False) -> RevokedKey:
        """Revokes a key, and returns once its attachments are fenced. With `forget`, a service can
        enrol under the name again. The key's backups are paused, unless the caller takes them over
        with `adopt`.
        """
        return run(self._client, revoke_key(name, forget, adopt))
