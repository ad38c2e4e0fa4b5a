"""An administrator's client of the bed's API server. Objects are plain JSON. Any thread."""

from __future__ import annotations

import contextlib
import http.client
import json
import ssl
import threading
from datetime import UTC, datetime

from harness.kubernetes.bed.commands import BedError
from harness.kubernetes.small.sandbox import ROUTER

PORT = 6443
TOKEN = "admin"
NAMESPACE = "storage"

_GROUPS = {
    "apps": "daemonsets deployments replicasets statefulsets",
    "batch": "jobs",
    "coordination.k8s.io": "leases",
    "policy": "poddisruptionbudgets",
    "storage.k8s.io": "csidrivers csinodes storageclasses volumeattachments",
}
_GLOBAL = {"namespaces", "nodes", "persistentvolumes", *_GROUPS["storage.k8s.io"].split()}
_BROKEN = (OSError, http.client.HTTPException)


class ApiError(BedError):
    def __init__(self, status, message):
        super().__init__(message)
        self.status = status  # 0 if there was no answer


def timestamp(precision="seconds"):
    return datetime.now(UTC).isoformat(timespec=precision).replace("+00:00", "Z")


def is_ready(pod_or_node):
    conditions = pod_or_node["status"].get("conditions", ())
    return any((each["type"], each["status"]) == ("Ready", "True") for each in conditions)


def _path(kind, name, namespace):
    groups = (f"apis/{group}" for group, kinds in _GROUPS.items() if kind in kinds.split())
    scope = f"/namespaces/{namespace}" if namespace and kind not in _GLOBAL else ""
    return f"/{next(groups, 'api')}/v1{scope}/{kind}/{name}".rstrip("/")


class Api:
    """A kind is a plural such as "pods". A name may end in a subresource, as in "a/status"."""

    def __init__(self, sandbox, certificate):
        self.certificate = certificate.read_text()
        self.closed = threading.Event()
        self._sandbox = sandbox
        self._tls = ssl.create_default_context(cadata=self.certificate)
        self._idle = []
        self._watched = {}

    def get(self, kind, name, namespace=NAMESPACE):
        """None if it does not exist."""
        return self.call("GET", _path(kind, name, namespace), tolerated=[404])

    def list(self, kind, namespace=None):
        return self.call("GET", _path(kind, "", namespace))["items"]

    def create(self, kind, body, namespace=NAMESPACE, name="", tolerated=()):
        return self.call("POST", _path(kind, name, namespace), body, tolerated)

    def patch(self, kind, name, body, namespace=NAMESPACE):
        return self.call("PATCH", _path(kind, name, namespace), body)

    def delete(self, kind, name, namespace=NAMESPACE, **options):
        return self.call("DELETE", _path(kind, name, namespace), options, [404])

    def call(self, method, path, body=None, tolerated=()):
        """Returns None for a status in `tolerated`, and raises ApiError for other failures."""
        try:
            connection, is_reused = self._idle.pop(), True
        except IndexError:
            connection, is_reused = self._connection(60), False
        try:
            response = _request(connection, method, path, body)
            text = response.read().decode()
        except _BROKEN as error:
            connection.close()
            if is_reused:  # the server closes idle connections
                return self.call(method, path, body, tolerated)
            raise ApiError(0, f"{method} {path}: {error!r}") from None
        self._idle.append(connection)
        if response.status in tolerated:
            return None
        if response.status >= 400:
            raise ApiError(response.status, f"{method} {path}: {text}")
        return json.loads(text) if text.startswith("{") else text

    def watch(self, kind):
        """Keeps a copy of all such objects, which `seen` and `all_seen` read at no cost."""
        self._watched[kind] = {}
        threading.Thread(target=self._follow, args=[kind], daemon=True).start()

    def seen(self, kind, name, namespace=NAMESPACE):
        return self._watched[kind].get((None if kind in _GLOBAL else namespace, name))

    def all_seen(self, kind):
        return list(self._watched[kind].values())

    def close(self):
        self.closed.set()
        for connection in self._idle:
            connection.close()

    def _follow(self, kind):
        def key(each):
            return each["metadata"].get("namespace"), each["metadata"]["name"]

        path = _path(kind, "", None)
        while not self.closed.wait(0.3):
            with (
                contextlib.suppress(ApiError, ValueError, *_BROKEN),
                contextlib.closing(self._connection(None)) as connection,
            ):
                listed = self.call("GET", path)
                objects = self._watched[kind] = {key(each): each for each in listed["items"]}
                query = f"?watch=1&resourceVersion={listed['metadata']['resourceVersion']}"
                for event in map(json.loads, _request(connection, "GET", path + query, None)):
                    if event.get("type") in ("ADDED", "MODIFIED"):
                        objects[key(event["object"])] = event["object"]
                    elif event.get("type") == "DELETED":
                        objects.pop(key(event["object"]), None)

    def _connection(self, seconds):
        connection = http.client.HTTPSConnection(ROUTER, PORT, timeout=seconds, context=self._tls)
        connection._create_connection = self._sandbox.connect
        return connection


def _request(connection, method, path, body):
    form = "strategic-merge-patch+json" if method == "PATCH" else "json"
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": f"application/{form}"}
    connection.request(method, path, json.dumps(body).encode() if body else None, headers)
    return connection.getresponse()
