"""The calls of Kubernetes' API that the servers' executor makes, on objects in memory."""

import copy
import itertools
import uuid

import httpx2
from lightkube import ApiError

COMPONENT = "app.kubernetes.io/component"


def refusal(code, message):
    request = httpx2.Request("GET", "http://localhost")
    response = httpx2.Response(code, json={"code": code, "message": message}, request=request)
    return ApiError(request=request, response=response)


def merged(old, patch):
    if not (isinstance(patch, dict) and isinstance(old, dict | None)):
        return patch
    new = {**(old or {}), **{key: merged((old or {}).get(key), v) for key, v in patch.items()}}
    return {key: value for key, value in new.items() if value is not None}


def labels_of(item):
    return item["metadata"].get("labels", {})


class Objects:
    """An object is replaced and never changed, so a reader keeps what it has read."""

    def __init__(self):
        self.kinds, self._numbers = {}, itertools.count(1)

    def __getitem__(self, kind):
        return self.kinds.setdefault(kind, {})

    def add(self, kind, item):
        number = next(self._numbers)
        identity = {"uid": str(uuid.UUID(int=number)), "resourceVersion": str(number)}
        self[kind][item["metadata"]["name"]] = merged(item, {"metadata": identity})

    def change(self, kind, name, patch):
        version = {"metadata": {"resourceVersion": str(next(self._numbers))}}
        self[kind][name] = merged(merged(self[kind][name], patch), version)

    def delete(self, kind, name, grace=None):
        is_bound = self[kind][name].get("spec", {}).get("nodeName")
        if kind == "PersistentVolumeClaim" or (kind == "Pod" and is_bound and grace != 0):
            self.change(kind, name, {"metadata": {"deletionTimestamp": "2030-01-01T00:00:00Z"}})
        else:
            del self[kind][name]


class Api:
    """`before` runs ahead of each call, so the world can move or kill the caller in between."""

    def __init__(self, objects, before=lambda: None, on_deletion=lambda pod: None):
        self._objects, self._before, self._on_deletion = objects, before, on_deletion
        self.writes = []
        self.pod_refusal = ""  # the answer to dry runs

    def _find(self, kind, name):
        self._before()
        if name not in self._objects[kind.__name__]:
            raise refusal(404, f"{name} not found")
        return self._objects[kind.__name__][name]

    def get(self, kind, name, **_):
        return kind.from_dict(self._find(kind, name))

    def list(self, kind, labels=(), **_):
        self._before()
        exact = {(key, value) for key, value in dict(labels).items() if isinstance(value, str)}
        items = self._objects[kind.__name__].values()
        return [kind.from_dict(each) for each in items if exact <= labels_of(each).items()]

    def create(self, item, dry_run=False):
        self._before()
        if dry_run:
            if self.pod_refusal:
                raise refusal(403, self.pod_refusal)
            return item
        kind, made = type(item).__name__, copy.deepcopy(item.to_dict())
        name = made["metadata"]["name"]
        if kind == "Binding":
            self._objects.change("Pod", name, {"spec": {"nodeName": made["target"]["name"]}})
        elif name in self._objects[kind]:
            raise refusal(409, f"{name} already exists")
        else:
            self._objects.add(kind, merged(made, {"status": {"phase": "Pending"}}))
        self.writes.append(("create", kind, name))
        return item

    def patch(self, kind, name, patch, **_):
        uid = self._find(kind, name)["metadata"]["uid"]
        if patch.get("metadata", {}).get("uid", uid) != uid:
            raise refusal(422, "metadata.uid: field is immutable")
        self._objects.change(kind.__name__, name, patch)
        self.writes.append(("patch", kind.__name__, name))

    def replace(self, item):
        found = self._find(type(item), item.metadata.name)
        if found["metadata"]["resourceVersion"] != item.metadata.resourceVersion:
            raise refusal(409, "the object has been modified")
        for spec in (None, item.spec.to_dict()):
            self._objects.change(type(item).__name__, item.metadata.name, {"spec": spec})

    def delete(self, kind, name, grace_period=None, **_):
        found = self._find(kind, name)
        if kind.__name__ == "Pod":
            self._on_deletion(found)
        self._objects.delete(kind.__name__, name, grace_period)
        self.writes.append(("delete", kind.__name__, name))
