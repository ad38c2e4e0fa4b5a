"""Keeps the cluster's keyring in a Secret, and takes its steps (curve_py/access/steps.py).

Invariants:

- A step is taken only when the leading metaserver reports the stored generation as in effect.
- Each write names the version of the Secret that was read, so two operators cannot fork it.
- The clients' Secret, which every node can read, holds no secret once the cluster uses keys.
- A keyring that has ever differed from the bare secret is never created again.

Calls block, and raise CurveError and the Kubernetes client's errors.
"""

from __future__ import annotations

import base64
import contextlib
import functools
import hashlib
import logging
from collections.abc import Mapping
from dataclasses import dataclass, replace

from lightkube import ApiError
from lightkube.resources.core_v1 import Secret

from curve_py.access import steps
from curve_py.access.certificates import load_authority
from curve_py.access.encoding import decode, encode
from curve_py.access.keyring import Authority, Keyring
from curve_py.base.command_text import command_text
from curve_py.client.access import security as security_operations
from curve_py.client.core import calls
from curve_py.client.login.pod import SECRET_ITEM, TRUSTED_ITEM
from curve_py.errors import ConfigError, InvalidError
from curve_py.parsing.user_files import decode_text
from curve_py.service.meta_client import MetaClient
from kube_operator.founding import Founding
from kube_operator.host_directories import earlier_volumes, kept_volumes
from kube_operator.keyring_plan import Kept, Wanted, planned
from kube_operator.objects import marks_of, name_of
from kube_operator.release import Release

_HAS_KEYRING = "curve.storage/has-keyring"  # on the founding record
_REFRESHED = "curve.storage/credential"  # on Pods
_RESTORE = "Restore it from your copy, or from /etc/curve/keyring in a running server's Pod."
_CALL_SECONDS = 10.0
_load_authority = functools.lru_cache(maxsize=1)(load_authority)
_log = logging.getLogger(__name__)


@dataclass(slots=True)
class Security:
    release: Release
    founding: Founding
    keyring_secret: str
    clients_secret: str
    wanted: Wanted
    _settled_generation: int = 0  # A server that fails later is no unfinished change.

    def publish(self) -> Keyring:
        """Creates the keyring if the cluster has none, and gives all Pods their part of it."""
        keyring = self._read()[0].keyring
        record = self.founding.record.read()
        if keyring.generation and record:
            self.release.mark(record, _HAS_KEYRING, "true")
        trusted = keyring.trusted
        public = {TRUSTED_ITEM: trusted} if trusted else {SECRET_ITEM: keyring.secret.hex()}
        found = self.release.find(Secret, self.clients_secret)
        if found is None or secret_items(found) != public:
            self._write(self.clients_secret, public, found)
        else:
            self._refresh_pods(keyring)  # The kubelets have had a pass to learn of the change.
        return keyring

    def advance(self, client: MetaClient) -> str:
        """Needs servers of this version. Returns what remains to be done, or "" if nothing does."""
        kept, secret = self._read()
        keyring = kept.keyring
        new = planned(kept, self.wanted, self._users_authority())
        if new == kept:
            if keyring.generation == self._settled_generation:
                return ""
            status = calls.run(client, security_operations.status(_CALL_SECONDS))
            if status.generation != keyring.generation or not status.is_ready_for_step:
                waiting = f"Waiting: Generation {keyring.generation} of the keyring is spreading."
                return " ".join([waiting, *status.waits_for])
            if not keyring.steps:
                self._settled_generation = keyring.generation
                return ""
            new = replace(kept, keyring=steps.advance(keyring))
        self._store(new, secret)
        return f"Changed the keyring. Remaining steps: {', '.join(new.keyring.steps) or 'none'}."

    def _read(self) -> tuple[Kept, Secret]:
        secret = self.release.find(Secret, self.keyring_secret) or self._create()
        items = secret_items(secret)
        with contextlib.suppress(ValueError, KeyError, ConfigError):
            keyring = decode(items["keyring"], "The Secret")
            if isinstance(keyring, Keyring) and keyring.managed:
                return Kept(keyring, int(items["secretRotation"]), int(items["caRotation"])), secret
        raise ConfigError(f"The Secret {self.keyring_secret} is not whole.", _RESTORE)

    def _create(self) -> Secret:
        founding, wanted = self.founding, self.wanted
        if _HAS_KEYRING in marks_of(record := founding.record.read()):
            raise ConfigError(
                f"The Secret {self.keyring_secret} is missing, and the cluster needs its content.",
                _RESTORE,
            )
        is_new = not record and not self.release.find(Secret, founding.secret_name)
        volumes = kept_volumes(self.release) if is_new else {}
        if earlier := earlier_volumes(volumes, self.release.server_claims()):
            names = sorted(map(name_of, earlier.values()))
            raise ConfigError(
                f"The volumes of an earlier installation exist, and its Secret "
                f"{self.keyring_secret} is missing.",
                command_text(
                    "Restore it from your copy. To begin anew instead, run: kubectl delete pv {}",
                    names,
                ),
            )
        if is_new and founding.creates_secret and wanted.strict is not False:
            keyring = steps.new_keyring(
                data_tls=wanted.data_tls is not False, authority=self._users_authority()
            )
            kept = Kept(replace(keyring, managed=True), wanted.secret_rotation, wanted.ca_rotation)
        else:
            kept = Kept(Keyring((founding.secret(),), managed=True))
        _log.info("creating the keyring", extra={"strict": kept.keyring.is_strict})
        return self._store(kept, None)

    def _users_authority(self) -> Authority | None:
        if not (name := self.wanted.ca_secret):
            return None
        secret = self.release.find(Secret, name)
        items = secret_items(secret) if secret else {}
        if not {"tls.crt", "tls.key"} <= items.keys():
            raise ConfigError(
                f"The Secret {name} of security.caSecret is missing, or lacks tls.crt or tls.key.",
                command_text(
                    "Run: kubectl -n {} create secret tls {} --cert ca.crt --key ca.key",
                    self.release.namespace,
                    name,
                ),
            )
        try:
            return _load_authority(items["tls.crt"], items["tls.key"])
        except InvalidError as error:
            message = f"The Secret {name} cannot be used. {error.message}"
            raise ConfigError(message, error.remedy) from None

    def _store(self, kept: Kept, old: Secret | None) -> Secret:
        items = {
            "keyring": encode(kept.keyring),
            "secretRotation": str(kept.secret_rotation),
            "caRotation": str(kept.ca_rotation),
        }
        return self._write(self.keyring_secret, items, old)

    def _write(self, name: str, items: Mapping[str, str], old: Secret | None) -> Secret:
        release = self.release
        data = {key: base64.b64encode(text.encode()).decode() for key, text in items.items()}
        if old is not None:
            return release.api.replace(Secret(metadata=old.metadata, data=data))
        return release.api.create(Secret(metadata=release.metadata(name), data=data))

    def _refresh_pods(self, keyring: Keyring) -> None:
        """The kubelet refreshes a Pod's Secrets once a minute, or when the Pod changes."""
        by_volume = {
            "keyring": str(keyring.generation),
            "login": hashlib.sha256(keyring.trusted.encode()).hexdigest()[:16],
        }
        for pod in self.release.pods():
            assert pod.spec
            for volume in pod.spec.volumes or ():
                if mark := by_volume.get(volume.name):
                    with contextlib.suppress(ApiError):
                        self.release.mark(pod, _REFRESHED, mark)


def secret_items(secret: Secret) -> dict[str, str]:
    data = secret.data or {}
    return {key: _text(base64.b64decode(data[key])) for key in data}


def _text(content: bytes) -> str:
    try:
        return decode_text(content)
    except UnicodeDecodeError:
        return content.decode(errors="replace")
