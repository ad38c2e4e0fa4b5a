"""A real cluster with a project, and Proxmox nodes with real agents that call the plug-in.

The calls run under `perl -T` (daemon.pl). PERL5LIB may name a folder with Proxmox's library.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
from pathlib import Path

from curve_py.local.processes import console_script
from harness.keyed_cluster import keyed_cluster
from harness.nodes.agent import Node

HERE = Path(__file__).parent
PLUGIN = HERE.parents[2] / "deploy/proxmox/CurvePlugin.pm"
STORAGE, PROJECT = "fast", "cloud"
# Proxmox always has the storage `local`, and would create its folders on this machine.
_STORAGES = f"""\
dir: local
\tpath /var/lib/vz
\tdisable 1

curve: {STORAGE}
\tcurve-project {PROJECT}

"""


class CallError(Exception):
    """The error that Proxmox would show."""


class KilledError(Exception):
    pass


class ProxmoxNode:
    def __init__(self, site, name, key_file):
        self.site, self.name = site, name
        self.host = Node(site.cluster.directory, name, key_file)
        self.links = self.host.directory / "run"
        self.last = {}  # of the last call: its `seconds`, `library` and `warnings`
        folders = [f"-I{each}" for each in os.environ.get("PERL5LIB", "").split(":") if each]
        variables = {
            "CURVE_DIR": str(site.cluster.directory),
            "CURVE_SECRET_FILE": str(key_file),
            "CURVE_AGENT": str(self.host.agent.socket),
        }
        self._daemon = subprocess.Popen(
            ["perl", "-T", *folders, HERE / "daemon.pl", PLUGIN, HERE, site.pve],
            env=os.environ | variables,
            cwd="/",
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def close(self):
        with self._daemon:
            self._daemon.kill()
        self.host.close()

    def call(self, function, *arguments, **setting):
        """Calls a function of PVE::Storage, or a hook of the plug-in. Returns its results."""
        own = {"node": self.name, "LINK_FOLDER": self.links, "PROGRAM": console_script("curve")}
        request = {"function": function, "arguments": arguments, "setting": own | setting}
        print(json.dumps(request, default=str), file=self._daemon.stdin, flush=True)
        self.last = json.loads(self._daemon.stdout.readline())
        if "wait_status" in self.last:
            assert self.last["wait_status"] == signal.SIGKILL
            raise KilledError
        if self.last["error"]:
            raise CallError(self.last["warnings"] + self.last["error"])
        assert function == "storage_info" or not self.last["warnings"], self.last["warnings"]
        return self.last["results"]

    def allocate(self, vmid, size_kib=16384, name=None):
        return self.call("vdisk_alloc", STORAGE, vmid, "raw", name, size_kib)[0]

    def activate(self, disk, snapshot=None):
        """Returns the path, which Proxmox may ask for before the activation."""
        path = self.call("path", disk, snapshot)[0]
        self.call("activate_volumes", [disk], snapshot)
        return path

    def deactivate(self, disk, snapshot=None):
        self.call("deactivate_volumes", [disk], snapshot)

    def disks(self, vmid=None):
        return {each["volid"]: each for each in self.call("vdisk_list", STORAGE, vmid)[0][STORAGE]}

    def status(self):
        """A busy machine may need longer than the plug-in waits."""
        return self.call("storage_info", STATUS_SECONDS=60)[0][STORAGE]

    def owns(self, vmid, text, kind="qemu-server"):
        """Gives this node the guest's configuration, and takes it from the node that had it."""
        for file in self.site.pve.glob(f"nodes/*/*/{vmid}.conf"):
            file.unlink()
        folder = self.site.pve / "nodes" / self.name / kind
        folder.mkdir(parents=True, exist_ok=True)
        (folder / f"{vmid}.conf").write_text(f"{text}\n")


class Site:
    """Node `a` has only its node key. Node `b` is the host of the disks, and has the secret."""

    def __init__(self, cluster, stack):
        self.cluster, self.root, self._stack = cluster, cluster.root, stack
        self.pve = cluster.directory / "pve"
        self.pve.mkdir()
        (self.pve / "storage.cfg").write_text(_STORAGES)
        self.root.projects().create(PROJECT)
        cluster.client("proxmox", "provisioner", project=PROJECT)
        self.a = self.add_node("pve-a")
        host = cluster.curve("host", "list")["hosts"][0]["name"]
        self.b = self.add_node(host, cluster.directory / "secret")
        self.a.call("on_add_hook", STORAGE, "keyring", cluster.key_file("proxmox").read_text())

    def add_node(self, name, key_file=None):
        if key_file is None:
            self.cluster.client(name, "node", subject=name)
        node = ProxmoxNode(self, name, key_file or self.cluster.key_file(name))
        self._stack.callback(node.close)
        return node


@contextlib.contextmanager
def proxmox_site():
    with keyed_cluster("--metaservers", "1") as cluster, contextlib.ExitStack() as stack:
        yield Site(cluster, stack)
