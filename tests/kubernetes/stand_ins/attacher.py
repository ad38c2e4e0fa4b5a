"""A STAND-IN for Kubernetes' external-attacher, which the test bed does not build.

Like the real sidecar, it elects a leader with a Lease, turns VolumeAttachments into
ControllerPublishVolume and ControllerUnpublishVolume calls, retries with backoff, and writes errors
into the attachment's status. It puts no finalizer on PersistentVolumes and does not reconcile with
ListVolumes. It runs in Curve's image, with the service account and the arguments of the chart.
"""

from __future__ import annotations

import argparse
import json
import os
import signal
import socket
import ssl
import threading
import time
import urllib.error
import urllib.request
from datetime import UTC, datetime
from http.client import HTTPException
from pathlib import Path
from typing import Any

import grpc

from csi_driver.proto import csi_pb2, csi_pb2_grpc

Object = dict[str, Any]

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
ATTACHMENTS = "/apis/storage.k8s.io/v1/volumeattachments"
NODE_ID = "csi.alpha.kubernetes.io/node-id"
VOLUME_ID = "stand-in.curve.storage/volume-id"
LEASE_SECONDS = 15
BACKOFF_SECONDS_MAX = 30
API_ERRORS = (OSError, HTTPException)


class RefusedError(Exception):
    """The attachment cannot be turned into a CSI call."""


class Api:
    """The Kubernetes API server, as a Pod reaches it."""

    def __init__(self) -> None:
        host = os.environ["KUBERNETES_SERVICE_HOST"]
        self._url = f"https://[{host}]" if ":" in host else f"https://{host}"
        self._tls = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")

    def _open(self, method: str, path: str, body: Object | None, timeout_seconds: int) -> Any:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        token = (ACCOUNT / "token").read_text()
        headers = {"Authorization": f"Bearer {token}", "Content-Type": kind}
        data = json.dumps(body).encode() if body else None
        request = urllib.request.Request(self._url + path, data, headers, method=method)
        return urllib.request.urlopen(request, context=self._tls, timeout=timeout_seconds)

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        with self._open(method, path, body, 10) as response:
            return dict(json.load(response))

    def find(self, path: str) -> Object | None:
        try:
            return self.call("GET", path)
        except urllib.error.HTTPError as error:
            if error.code != 404:
                raise
            return None

    def wait_for_change(self, path: str, version: str) -> None:
        query = f"?watch=true&timeoutSeconds=60&resourceVersion={version}"
        with self._open("GET", path + query, None, 70) as events:
            events.readline()


class Election:
    """Leader election with a Lease. A write with an old resourceVersion fails, so only one wins."""

    def __init__(self, api: Api, name: str) -> None:
        namespace = (ACCOUNT / "namespace").read_text()
        self._api = api
        self._name = name
        self._leases = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases"

    def _try(self) -> bool:
        now = datetime.now(UTC)
        spec = {
            "holderIdentity": socket.gethostname(),
            "leaseDurationSeconds": LEASE_SECONDS,
            "renewTime": now.strftime("%Y-%m-%dT%H:%M:%S.%fZ"),
        }
        try:
            lease = self._api.find(f"{self._leases}/{self._name}")
            if lease is None:
                lease = {"metadata": {"name": self._name}, "spec": spec}
                return bool(self._api.call("POST", self._leases, lease))
            age = now - datetime.fromisoformat(lease["spec"]["renewTime"])
            is_ours = lease["spec"]["holderIdentity"] == spec["holderIdentity"]
            if is_ours or age.total_seconds() > LEASE_SECONDS:
                self._api.call("PUT", f"{self._leases}/{self._name}", lease | {"spec": spec})
                return True
        except API_ERRORS as error:
            print("lease:", error)
        return False

    def win(self) -> None:
        """Returns when this process leads. The process exits if it later loses the lease."""
        while not self._try():
            time.sleep(LEASE_SECONDS / 3)
        threading.Thread(target=self._renew, daemon=True).start()

    def _renew(self) -> None:
        renewed = time.monotonic()
        while time.monotonic() - renewed < LEASE_SECONDS:
            time.sleep(LEASE_SECONDS / 5)
            if self._try():
                renewed = time.monotonic()
        print("lost the lease")
        os._exit(1)


def access_mode(modes: list[str], capabilities: set[str]) -> str:
    """Maps a PersistentVolume's access modes to the one mode of a CSI call."""
    counts_writers = "SINGLE_NODE_MULTI_WRITER" in capabilities
    if "ReadWriteOncePod" in modes:
        if len(set(modes)) > 1:
            raise RefusedError("ReadWriteOncePod cannot be combined with other access modes")
        return "SINGLE_NODE_SINGLE_WRITER" if counts_writers else "SINGLE_NODE_WRITER"
    if "ReadWriteMany" in modes:
        return "MULTI_NODE_MULTI_WRITER"
    if "ReadOnlyMany" in modes:
        if "ReadWriteOnce" in modes:
            raise RefusedError("CSI has no access mode for ReadOnlyMany with ReadWriteOnce")
        return "MULTI_NODE_READER_ONLY"
    return "SINGLE_NODE_MULTI_WRITER" if counts_writers else "SINGLE_NODE_WRITER"


class Attacher:
    """Handles each VolumeAttachment of one driver in a thread of its own."""

    def __init__(self, api: Api, address: str, timeout_seconds: int) -> None:
        channel = grpc.insecure_channel(f"unix://{address}")
        identity = csi_pb2_grpc.IdentityStub(channel)
        info = identity.GetPluginInfo(csi_pb2.GetPluginInfoRequest(), wait_for_ready=True)
        self.driver: str = info.name
        self._api = api
        self._timeout_seconds = timeout_seconds
        self._controller = csi_pb2_grpc.ControllerStub(channel)
        request = csi_pb2.ControllerGetCapabilitiesRequest()
        self._capabilities = {
            each.rpc.Type.Name(each.rpc.type)
            for each in self._controller.ControllerGetCapabilities(request).capabilities
        }
        self._finalizer = "external-attacher/" + self.driver.replace(".", "-")

    def run(self) -> None:
        workers: dict[str, threading.Thread] = {}
        while True:
            try:
                listing = self._api.call("GET", ATTACHMENTS)
                workers = {name: each for name, each in workers.items() if each.is_alive()}
                names = [each["metadata"]["name"] for each in listing["items"] if self._due(each)]
                for name in set(names) - set(workers):
                    workers[name] = threading.Thread(target=self._settle, args=[name], daemon=True)
                    workers[name].start()
                if names:
                    time.sleep(1)  # a worker may be about to exit without seeing the last change
                else:
                    self._api.wait_for_change(ATTACHMENTS, listing["metadata"]["resourceVersion"])
            except API_ERRORS as error:
                print("listing attachments:", error)
                time.sleep(2)

    def _due(self, attachment: Object) -> bool:
        if attachment["spec"]["attacher"] != self.driver:
            return False
        if "deletionTimestamp" in attachment["metadata"]:
            return self._finalizer in attachment["metadata"].get("finalizers", [])
        return not attachment["status"]["attached"]

    def _settle(self, name: str) -> None:
        path = f"{ATTACHMENTS}/{name}"
        backoff_seconds = 1
        while True:
            try:
                attachment = self._api.find(path)
                if not attachment or not self._due(attachment) or self._attempt(path, attachment):
                    return
            except API_ERRORS as error:
                print(name, error)
            time.sleep(backoff_seconds)
            backoff_seconds = min(2 * backoff_seconds, BACKOFF_SECONDS_MAX)

    def _attempt(self, path: str, attachment: Object) -> bool:
        verb = "detach" if "deletionTimestamp" in attachment["metadata"] else "attach"
        try:
            (self._detach if verb == "detach" else self._attach)(path, attachment)
            problem = ""
        except grpc.RpcError as error:
            problem = f"rpc error: code = {error.code().name} desc = {error.details()}"
        except RefusedError as error:
            problem = str(error)
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        print(now, verb, json.dumps(attachment["spec"]), problem or "done")
        if problem:
            status = {f"{verb}Error": {"time": now, "message": problem[:1000]}}
            self._api.call("PATCH", f"{path}/status", {"status": status})
        return not problem

    def _node_id(self, node: str) -> str:
        csi_node = self._api.find(f"/apis/storage.k8s.io/v1/csinodes/{node}")
        for driver in (csi_node and csi_node["spec"].get("drivers")) or []:
            if driver["name"] == self.driver:
                return str(driver["nodeID"])
        raise RefusedError(f"CSINode {node} does not list the driver {self.driver}")

    def _attach(self, path: str, attachment: Object) -> None:
        name = attachment["spec"]["source"]["persistentVolumeName"]
        volume = self._api.find(f"/api/v1/persistentvolumes/{name}")
        if not volume or "deletionTimestamp" in volume["metadata"]:
            raise RefusedError(f"PersistentVolume {name} is deleted")
        spec, source = volume["spec"], volume["spec"]["csi"]
        mount = {"fs_type": source.get("fsType", ""), "mount_flags": spec.get("mountOptions", [])}
        request = csi_pb2.ControllerPublishVolumeRequest(
            volume_id=source["volumeHandle"],
            node_id=self._node_id(attachment["spec"]["nodeName"]),
            readonly=source.get("readOnly", False) and "PUBLISH_READONLY" in self._capabilities,
            volume_context=source.get("volumeAttributes", {}),
            volume_capability={
                "access_mode": {"mode": access_mode(spec["accessModes"], self._capabilities)},
                **({"block": {}} if spec["volumeMode"] == "Block" else {"mount": mount}),
            },
        )
        # Both ids are saved first, because the CSINode or the volume may be gone at the detach.
        ids = {NODE_ID: request.node_id, VOLUME_ID: request.volume_id}
        metadata = {"finalizers": [self._finalizer], "annotations": ids}
        self._api.call("PATCH", path, {"metadata": metadata})
        answer = self._controller.ControllerPublishVolume(request, timeout=self._timeout_seconds)
        context = dict(answer.publish_context)
        status = {"attached": True, "attachmentMetadata": context, "attachError": None}
        self._api.call("PATCH", f"{path}/status", {"status": status})

    def _detach(self, path: str, attachment: Object) -> None:
        ids = attachment["metadata"]["annotations"]
        request = csi_pb2.ControllerUnpublishVolumeRequest(
            volume_id=ids[VOLUME_ID], node_id=ids[NODE_ID]
        )
        self._controller.ControllerUnpublishVolume(request, timeout=self._timeout_seconds)
        self._api.call("PATCH", path, {"metadata": {"finalizers": None}})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--csi-address", required=True)
    parser.add_argument("--leader-election", action="store_true")
    parser.add_argument("--timeout", type=lambda text: int(text.removesuffix("s")), default=15)
    arguments, _ = parser.parse_known_args()
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))  # process 1 has no default action
    print("this is a stand-in for external-attacher")
    api = Api()
    attacher = Attacher(api, arguments.csi_address, arguments.timeout)
    if arguments.leader_election:
        Election(api, "external-attacher-leader-" + attacher.driver.replace(".", "-")).win()
    attacher.run()


if __name__ == "__main__":
    main()
