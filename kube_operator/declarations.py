"""Keeps the cluster's named repositories and policies as the chart's values declare them.

Invariants: only what the chart manages is changed or deleted, and a declaration that cannot be
applied leaves the cluster's present one in force and becomes a finding. Each pass has a thread of
its own, so that a silent bucket delays no other duty of the operator.
"""

from __future__ import annotations

import contextlib
import logging
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

import httpx2

from curve_py.backup.keys import parse_key
from curve_py.backup.location import parse_location
from curve_py.base.host_errors import explain
from curve_py.client import Cluster, PolicyInfo, RepositoryInfo
from curve_py.client.repositories.operations import put
from curve_py.errors import ConfigError, CurveError
from curve_py.proto.repository_pb2 import PutRepositoryRequest
from curve_py.rules.cron import cron_meaning
from curve_py.rules.health.findings import Finding
from curve_py.rules.health.operator import reported
from curve_py.rules.health.remedies import do, investigate, wait

_log = logging.getLogger(__name__)

MANAGER = "chart"
_PASS_SECONDS = 30.0
_CODE = "declaration_not_applied"

Entry = Mapping[str, Any]  # of the values `repositories` or `policies`
ReadSecret = Callable[[str], Mapping[str, str] | None]


class Declarations:
    def __init__(
        self,
        cluster: Cluster,
        read_secret: ReadSecret,
        repositories: Sequence[Entry],
        policies: Sequence[Entry],
    ) -> None:
        self._cluster, self._read_secret = cluster, read_secret
        self._repositories = {each["name"]: each for each in repositories}
        self._policies = {each["name"]: each for each in policies}
        # What was sent and what came of it, so that a pass without news asks no bucket.
        self._applied: dict[str, tuple[bytes, RepositoryInfo]] = {}
        self._applied_policies: dict[str, PolicyInfo] = {}
        self._thread = threading.Thread()
        self._due = 0.0
        self._findings: list[Finding] = []
        if repositories or policies:
            message = "The operator has not applied the chart's repositories and policies yet."
            self._findings.append(reported(_CODE, "", message, do(wait())))

    def tend(self) -> list[Finding]:
        """Starts a pass if one is due, and returns the findings of the last one."""
        if time.monotonic() >= self._due and not self._thread.is_alive():
            self._due = time.monotonic() + _PASS_SECONDS
            self._thread = threading.Thread(target=self.apply, daemon=True)
            self._thread.start()
        return self._findings

    def apply(self) -> list[Finding]:
        """One pass. Blocks."""
        repositories, policies = self._cluster.repositories(), self._cluster.policies()
        try:
            known = {each.name: each for each in repositories.list()}
            known_policies = {each.name: each for each in policies.list()}
        except CurveError:
            self._due = 0.0
            return self._findings
        found: list[Finding] = []
        for name, entry in self._repositories.items():
            with _reporting(found, "repository", name, "applied"):
                self._put_repository(entry, known.get(name))
        for name, policy in known_policies.items():
            if _is_managed(policy) and name not in self._policies:
                with _reporting(found, "policy", name, "removed"):
                    policies.delete(name)
        for name, entry in self._policies.items():
            with _reporting(found, "policy", name, "applied"):
                self._put_policy(entry, known_policies.get(name))
        for name, repository in known.items():
            if repository.managed_by == MANAGER and name not in self._repositories:
                with _reporting(found, "repository", name, "removed"):
                    repositories.delete(name)
        self._findings = found
        return found

    def _put_repository(self, entry: Entry, known: RepositoryInfo | None) -> None:
        request = self._request(entry)
        wanted = request.SerializeToString()
        if self._applied.get(request.name) == (wanted, known):
            return
        if known and known.pool != request.pool:
            raise ConfigError("The pool of a repository cannot change.", "Choose another name.")
        if known and known.managed_by != MANAGER:
            old, new = (replace(parse_location(e), region="") for e in (known.url, request.url))
            if old != new:
                raise ConfigError(f"A user has created it for {known.url}.", "Choose another name.")
        request.create, stores = known is None, bool(request.secrets.access_key_id)
        result = put(self._cluster.client.call, request, stores_credentials=stores)
        self._applied[request.name] = wanted, result

    def _request(self, entry: Entry) -> PutRepositoryRequest:
        """A key that has vanished from the values or the Secret does not end the encryption."""
        name = entry.get("secret")
        if (items := self._read_secret(name) if name else {}) is None:
            raise ConfigError(f"There is no Secret {name}.", "Create it in Curve's namespace.")
        key_id, secret_key, token, private = (
            items.get(each, "").strip()
            for each in (
                "AWS_ACCESS_KEY_ID",
                "AWS_SECRET_ACCESS_KEY",
                "AWS_SESSION_TOKEN",
                "privateKey",
            )
        )
        if name and (token or bool(key_id) != bool(secret_key) or not (key_id or private)):
            raise ConfigError(
                f"The Secret {name} has no lasting credentials.",
                "Give it AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and no AWS_SESSION_TOKEN.",
            )
        public = entry.get("publicKey", "")
        given = {"publicKey": public, "The Secret's privateKey": private}
        if public and private and len({parse_key(v, k).recipient for k, v in given.items()}) > 1:
            raise ConfigError("publicKey and the Secret's privateKey differ.", "Give one of them.")
        return PutRepositoryRequest(
            name=entry["name"],
            url=entry["url"],
            pool=entry.get("pool", ""),
            secrets={"access_key_id": key_id, "secret_access_key": secret_key},
            key="" if entry.get("noEncryption") else private or public or None,
            managed_by=MANAGER,
        )

    def _put_policy(self, entry: Entry, known: PolicyInfo | None) -> None:
        if known and not _is_managed(known):
            raise ConfigError("A user has created it.", "Delete that one, or choose another name.")
        if known and self._applied_policies.get(known.name) == _settings(known):
            return
        result = self._cluster.policies().put(
            entry["name"],
            all_volumes=entry.get("all", False),
            pools=entry.get("pools"),
            namespaces=entry.get("namespaces"),
            labels=entry.get("labels"),
            at=entry.get("at"),
            cron=entry.get("cron"),
            every=entry.get("every"),
            time_zone=entry.get("timeZone") or "UTC",
            keep=entry.get("keep"),
            backup_to=entry.get("backupTo"),
            no_backup=not entry.get("backupTo"),
            keep_backups=entry.get("keepBackups"),
            rate=entry.get("rate") or 0,
            verify_every=entry.get("verifyEvery") or 0,
            managed_by=MANAGER,
        )
        if meaning := cron_meaning(result.cron):
            about = {"policy": result.name, "read_as": meaning}
            _log.warning("a cron line of the chart has two readings", extra=about)
        if result.deletions:
            about = {"policy": result.name, "warning": result.deletions.warning}
            _log.warning("the chart has changed a retention", extra=about)
        if (paused := entry.get("paused", result.paused_by_user)) != result.paused_by_user:
            policies = self._cluster.policies()
            result = (policies.pause if paused else policies.resume)(result.name)
        self._applied_policies[result.name] = _settings(result)


def _is_managed(policy: PolicyInfo) -> bool:
    """A limited key can write any `managed_by` into its own policies."""
    return policy.managed_by == MANAGER and not policy.key_pool


def _settings(policy: PolicyInfo) -> PolicyInfo:
    return replace(policy, next_at_ms=0, ran_at_ms=0, volume_count=0, troubles=(), deletions=None)


@contextlib.contextmanager
def _reporting(found: list[Finding], noun: str, name: str, verb: str) -> Iterator[None]:
    try:
        yield
    except (CurveError, OSError) as error:
        cause = str(explain(error))
    except httpx2.HTTPError as error:
        cause = f"A call of the Kubernetes API failed: {error}"
    else:
        return
    message = f"The chart's {noun} '{name}' cannot be {verb}. {cause}"
    remedy = investigate("remove that cause, or correct the chart's values")
    found.append(reported(_CODE, f"{noun} {name}", message, do(remedy)))
