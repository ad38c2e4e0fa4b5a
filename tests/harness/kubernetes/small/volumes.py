"""Provides the volumes of one Pod as directories, and keeps their files current.

A host path is below its machine's disk. A PersistentVolume that is not tied to a host name is a
network disk, which is the same directory on all machines. Thread: that of the Pod.
"""

from __future__ import annotations

import base64
import re
import time
from pathlib import Path

from harness.kubernetes.bed.commands import BedError
from harness.kubernetes.small.sandbox import DEVICES


def field_of(pod, reference):
    """Evaluates a `fieldRef` of the downward API."""
    section, name, key = re.fullmatch(
        r"(\w+)\.(\w+)(?:\['(.*)'\])?", reference["fieldPath"]
    ).groups()
    return pod[section].get(name, {}).get(key, "") if key else pod[section][name]


def directory_of(volume, machine) -> Path:
    """Where that machine finds the files of a PersistentVolume."""
    spec = volume["spec"]
    source = spec.get("hostPath") or spec.get("local") or spec["csi"]
    is_local = "hostname" in str(spec.get("nodeAffinity"))
    disk = machine.disk if is_local else machine.sandbox.directory / "data/network"
    return disk / (source.get("path") or source["volumeHandle"]).lstrip("/")


class Volumes:
    def __init__(self, machine, namespace, directory):
        self.in_use = set()  # as in a Node's status.volumesInUse
        self.paths = {}
        self._machine, self._api = machine, machine.api
        self._namespace, self._directory = namespace, directory
        self._written, self._tokens = {}, {}

    def set_up(self, pod, *, only_claims):
        """Raises BedError while a volume is not available."""
        for volume in pod["spec"].get("volumes", ()):
            name = volume["name"]
            if only_claims and "persistentVolumeClaim" not in volume:
                continue
            if name not in self.paths:
                self.paths[name] = self._create(volume)
            for source in volume.get("projected", {}).get("sources", [volume]):
                for file, content in self._files(pod, source).items():
                    self._write(self.paths[name] / file, content)

    def content(self, kind, source):
        """The entries of a Secret or ConfigMap, as bytes."""
        name = source.get("name") or source["secretName"]
        data = self._object(kind, name, source.get("optional")).get("data", {})
        decode = base64.b64decode if kind == "secrets" else str.encode
        paths = {each["key"]: each["path"] for each in source.get("items", ())}
        return {paths.get(key, key): decode(data[key]) for key in paths or data if key in data}

    def _object(self, kind, name, is_optional=False):
        found = self._api.seen(kind, name, self._namespace)
        if not found and not is_optional:
            raise BedError(f"{kind}/{name} does not exist")
        return found or {}

    def _create(self, volume):
        path = self._directory / volume["name"]
        if source := volume.get("persistentVolumeClaim"):
            claim = self._object("persistentvolumeclaims", source["claimName"])
            bound = self._object("persistentvolumes", claim["spec"].get("volumeName"))
            if csi := bound["spec"].get("csi"):
                self._use(f"kubernetes.io/csi/{csi['driver']}^{csi['volumeHandle']}")
            path = directory_of(bound, self._machine)
        elif source := volume.get("hostPath"):
            if source["path"] == "/dev":
                return Path(DEVICES)
            path = self._machine.disk / source["path"].lstrip("/")
            if source.get("type") == "Directory" and not path.is_dir():
                raise BedError(f"hostPath type check failed: {source['path']} is not a directory")
        path.mkdir(0o700, parents=True, exist_ok=True)
        return path

    def _use(self, name):
        self.in_use = self.in_use | {name}
        status = self._object("nodes", self._machine.name)["status"]
        attached = [each["name"] for each in status.get("volumesAttached", ())]
        if name not in attached or name not in status.get("volumesInUse", ()):
            raise BedError(f"{name} is not attached")

    def _files(self, pod, source):
        match source:
            case {"configMap": reference}:
                return self.content("configmaps", reference)
            case {"secret": reference}:
                return self.content("secrets", reference)
            case {"downwardAPI": {"items": items}}:
                return {each["path"]: field_of(pod, each["fieldRef"]).encode() for each in items}
            case {"serviceAccountToken": wanted}:
                return {wanted["path"]: self._token(pod, wanted)}
        return {}

    def _token(self, pod, wanted):
        audience, seconds = wanted.get("audience"), wanted["expirationSeconds"]
        token, renew_at = self._tokens.get(audience, (b"", 0))
        if time.monotonic() > renew_at:
            owner = {key: pod["metadata"][key] for key in ("name", "uid")}
            spec = {
                "audiences": [audience] if audience else [],
                "expirationSeconds": seconds,
                "boundObjectRef": {"apiVersion": "v1", "kind": "Pod", **owner},
            }
            name = f"{pod['spec']['serviceAccountName']}/token"
            issued = self._api.create("serviceaccounts", {"spec": spec}, self._namespace, name)
            token = issued["status"]["token"].encode()
            self._tokens[audience] = token, time.monotonic() + 0.8 * seconds
        return token

    def _write(self, path, content):
        if self._written.get(path) != content:
            new = path.with_name("..new")
            new.touch(0o600)
            new.write_bytes(content)
            new.replace(path)
            self._written[path] = content
