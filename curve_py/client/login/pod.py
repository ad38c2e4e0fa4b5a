"""Keeps the credential file of a service in a Pod of the chart current.

The operator publishes either the bare secret or the CA certificates. With the latter, the Pod
trades its service account token for a key. Invariant: a stored key reaches the service before any
call is made, so a restart needs neither the API server nor a metaserver. The Pods of one node may
share the stored key. Blocks.
"""

from __future__ import annotations

import contextlib
import fcntl
import logging
import os
import secrets
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from curve_py.access.credential import Credential
from curve_py.access.files import read_file, write_file
from curve_py.access.key import PRIVATE_KEY_BYTES, Key
from curve_py.base import clock
from curve_py.base.host_errors import explain
from curve_py.client.access import keys
from curve_py.client.core import calls
from curve_py.errors import ConfigError, CurveError, ForbiddenError, UnauthenticatedError
from curve_py.proto.login_pb2 import LogInRequest
from curve_py.service.meta_client import MetaClient

TRUSTED_ITEM = "ca.crt"
SECRET_ITEM = "secret"
_POLL_SECONDS = 1.0
_CHECK_SECONDS = 30.0
_CALL_SECONDS = 10.0
_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Login:
    directory: Path  # with the token and what the operator publishes
    key_file: Path
    output: Path
    metaservers: Sequence[str]

    @classmethod
    def of_this_pod(cls, output: Path | None, metaservers: Sequence[str]) -> Login | None:
        """None outside the chart's Pods."""
        directory, key_file = (os.environ.get(f"POD_LOGIN_{n}") for n in ("DIRECTORY", "KEY_FILE"))
        if not (directory and key_file and output):
            return None
        return cls(Path(directory), Path(key_file), output, metaservers)

    def run(self, once: bool) -> None:
        """With `once`, returns as soon as the service has a credential."""
        check_due, said = 0.0, ""
        while True:
            try:
                uses_keys = self.pass_on()
                if once and self.output.exists():
                    return
                if uses_keys and clock.monotonic() >= check_due:
                    self.ensure_key()
                    check_due, said = clock.monotonic() + _CHECK_SECONDS, ""
            except (CurveError, OSError) as error:
                # Each refusal is an audit event.
                if isinstance(error, ForbiddenError | UnauthenticatedError):
                    check_due = clock.monotonic() + _CHECK_SECONDS
                if (problem := str(explain(error))) != said:
                    _log.warning(said := problem)
            clock.sleep(_POLL_SECONDS)

    def pass_on(self) -> bool:
        """Gives the service what is at hand. Returns whether the cluster uses keys."""
        if (self.directory / TRUSTED_ITEM).exists():
            if (key := self._stored()) and key != _key_in(self.output):
                write_file(self.output, key)
            return True
        if not self.output.exists():
            fresh = self.output.with_suffix(".new")
            fresh.touch(0o600)
            fresh.write_bytes((self.directory / SECRET_ITEM).read_bytes())
            fresh.replace(self.output)
        return False

    def ensure_key(self) -> None:
        """Logs in unless the cluster knows the stored key. Raises CurveError or OSError."""
        with self.key_file.with_suffix(".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if key := self._stored():
                # A restore of the metadata, or a new installation, does not know the key.
                with (
                    contextlib.suppress(UnauthenticatedError),
                    MetaClient(self.metaservers, Credential(key)) as client,
                ):
                    calls.run(client, keys.own_key())
                    return
            key = Key("login", secrets.token_bytes(PRIVATE_KEY_BYTES), self._read(TRUSTED_ITEM))
            public_key = keys.public_half(key.private_key)
            request = LogInRequest(token=self._read("token").strip(), public_key=public_key)
            with MetaClient(self.metaservers, Credential(key)) as client:
                name = client.call("LogIn", request, _CALL_SECONDS).name
            write_file(self.key_file, replace(key, name=name))
        _log.info("logged in", extra={"key": name})
        self.pass_on()

    def _stored(self) -> Key | None:
        key = _key_in(self.key_file)
        return replace(key, trusted=self._read(TRUSTED_ITEM)) if key else None

    def _read(self, item: str) -> str:
        return (self.directory / item).read_text()


def _key_in(path: Path) -> Key | None:
    with contextlib.suppress(ConfigError):
        if isinstance(held := read_file(path), Key):
            return held
    return None
