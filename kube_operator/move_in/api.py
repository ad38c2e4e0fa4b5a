"""The Kubernetes API as JSON documents, with the user's credentials.

lightkube authenticates, but its typed client cannot make a deletion depend on a UID. A move needs
that, because it replaces objects under their names. All calls block, and raise CurveError.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from typing import Any

import httpx2
import lightkube
from lightkube.config import client_adapter

from curve_py.errors import ConfigError, CurveError, CurveTimeoutError, UnavailableError

Json = dict[str, Any]
VOLUMES = "/api/v1/persistentvolumes"
REPEAT = "Repeat the command, or give up the move with --abort."
_READ_ATTEMPTS = 6


class RefusedError(CurveError):
    """The API server has answered with an error."""

    def __init__(self, status: int, reason: str) -> None:
        super().__init__(f"Kubernetes refuses: {reason.rstrip('.')}.", REPEAT)
        self.status = status


def connect(context: str | None) -> httpx2.Client:
    try:
        path = os.environ.get("KUBECONFIG")
        found = lightkube.KubeConfig.from_file(path) if path else lightkube.KubeConfig.from_env()
        config = found.get(context)
        assert config is not None
        return client_adapter.Client(config, client_adapter.ConnectionParams(httpx2.Timeout(40)))
    except lightkube.ConfigError as error:
        raise ConfigError(
            f"There is no usable kubeconfig: {error}.", "Set KUBECONFIG to the path of one file."
        ) from None


class Api:
    def __init__(self, http: httpx2.Client, namespace: str, timeout_seconds: float) -> None:
        self._http = http
        self.namespace = namespace
        self.timeout_seconds = timeout_seconds
        self.namespaced = f"/api/v1/namespaces/{namespace}"
        self.pods = f"{self.namespaced}/pods"
        self.claims = f"{self.namespaced}/persistentvolumeclaims"

    def call(self, method: str, path: str, body: Json | None = None, **query: str) -> Json:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        for attempt in range(_READ_ATTEMPTS if method == "GET" else 1):
            time.sleep(attempt)
            try:
                reply = self._http.request(
                    method, path, json=body, params=query, headers={"Content-Type": kind}
                )
            except (httpx2.HTTPError, lightkube.ConfigError) as error:
                problem = str(error)
                continue
            if reply.is_success:
                return dict(reply.json())
            is_json = "json" in reply.headers.get("Content-Type", "")
            problem = reply.json().get("message", "") if is_json else reply.text
            if not reply.is_server_error:
                raise RefusedError(reply.status_code, problem)
        raise UnavailableError(f"A call of the Kubernetes API failed: {problem}.", REPEAT)

    def find(self, path: str) -> Json | None:
        return self._unless((404,), "GET", path)

    def items(self, path: str, **query: str) -> list[Json]:
        return list(self.call("GET", path, None, **query)["items"])

    def ensure(self, path: str, body: Json) -> Json:
        """Creates the object unless one has its name."""
        return self.find(f"{path}/{body['metadata']['name']}") or self.call("POST", path, body)

    def create_within_quota(self, path: str, body: Json) -> None:
        """Like `ensure`, but waits while a quota still counts the object's deleted predecessor."""

        def obstacle() -> str:
            try:
                self.ensure(path, body)
            except RefusedError as error:
                if "quota" not in error.message:
                    raise
                return error.message
            return ""

        self.wait(obstacle)

    def refusal(self, path: str, body: Json) -> RefusedError | None:
        """Why the object could not be created, according to a dry run."""
        try:
            self.call("POST", path, body, dryRun="All")
        except RefusedError as error:
            return error
        return None

    def delete(self, path: str, found: Json | None) -> None:
        """Deletes this very object, and never a successor with its name."""
        if found and "deletionTimestamp" not in (meta := found["metadata"]):
            options = {"preconditions": {"uid": meta["uid"]}}
            self._unless((404, 409), "DELETE", f"{path}/{meta['name']}", options)

    def wait(self, obstacle: Callable[[], str], extra_seconds: float = 0) -> None:
        """Waits until `obstacle`, which describes what is still missing, returns nothing."""
        start = time.monotonic()
        while problem := obstacle():
            waited = time.monotonic() - start
            if waited > self.timeout_seconds + extra_seconds:
                raise CurveTimeoutError(f"After {waited:.0f} s, {problem.rstrip('.')}.", REPEAT)
            time.sleep(min(5, 0.2 + waited / 20))

    def _unless(
        self, statuses: tuple[int, ...], method: str, path: str, body: Json | None = None
    ) -> Json | None:
        try:
            return self.call(method, path, body)
        except RefusedError as error:
            if error.status not in statuses:
                raise
        return None
