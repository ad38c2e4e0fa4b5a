"""A strict cluster, and clients with keys of their own."""

from __future__ import annotations

import contextlib
import ssl
import tempfile
import time
from pathlib import Path

import httpx

from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.service.tokens import issue_token
from harness.cluster import RunningCluster


class KeyedCluster(RunningCluster):
    def __init__(self, directory, stack, *options):
        super().__init__(directory)
        self._stack = stack
        stack.callback(self.run, "down")
        self.up("--strict", *options)
        self.root = stack.enter_context(self.connect())
        self.described = ClusterDirectory(directory).load()
        trust = ssl.create_default_context(cadata=self.root.credential.held().trusted)
        self._http = stack.enter_context(httpx.Client(verify=trust, timeout=120, trust_env=False))

    def key_file(self, name):
        return self.directory / f"{name}.key"

    def client(self, name, role, **limits):
        self.root.keys().create(name, role, self.key_file(name), **limits)
        client = Cluster.connect(self.directory, secret=self.key_file(name))
        return self._stack.enter_context(client)

    def metaservers(self):
        """The followers, then the leader."""
        leader = self.root.status().leader_address
        return sorted(self.described.metaservers, key=lambda each: each.grpc_address == leader)

    def api(self, client):
        """Returns a function that sends requests to a follower, with the client's token."""
        root = f"https://{self.metaservers()[0].http_address}/api/v1"
        token = issue_token(client.credential.held(), int(time.time()) + 3600)

        def send(route, body=None):
            method, path = route.split()
            headers = {"Authorization": f"Bearer {token}"}
            return self._http.request(method, root + path, json=body, headers=headers)

        return send


@contextlib.contextmanager
def keyed_cluster(*options):
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="curve-test-"))
        yield KeyedCluster(Path(directory), stack, *options)
