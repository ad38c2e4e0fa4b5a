"""Configures a node: its file systems, containerd, the Pod network, the kubelet and kube-proxy.

This runs inside the node's namespaces, with the machine's directory as working directory. A node
has its own /etc, /run, /srv, /var/lib and /var/log. It shares the rest with the host, including
/dev, where the kernel creates loop devices.
"""

from __future__ import annotations

import json
from pathlib import Path

from harness.kubernetes.bed import cgroups
from harness.kubernetes.bed.commands import Word, run
from harness.kubernetes.bed.control_plane import PKI
from harness.kubernetes.bed.images import PAUSE
from harness.kubernetes.bed.machine import KUBECONFIG, Machine
from harness.kubernetes.bed.network import Family
from harness.kubernetes.bed.programs import CONDA

PRIVATE_DIRECTORIES = {"/var/lib": "lib", "/var/log": "log", "/srv": "srv"}

# A store takes half of this. The e2e suite formats 128 volumes at once, whose journals need 4 GiB.
_CURVE_DISK_BYTES = 12 << 30

# The kubelet sets these for the whole machine unless they have these values, so it is shown files.
_KUBELET_SYSCTLS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1_000_000,
    "kernel/keys/root_maxbytes": 25_000_000,
}

_CONTAINERD = """\
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]

[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
restrict_oom_score_adj = true  # lowering it needs CAP_SYS_RESOURCE
disable_apparmor = true        # profiles are loaded for the whole machine
cni = {{ bin_dir = "{plugins}", conf_dir = "{networks}" }}
"""


def set_up(machine: Machine, families: list[Family]) -> dict[str, list[Word]]:
    """Mounts the file systems, writes the configuration and returns the command of each daemon."""
    _mount_file_systems()
    address = families[0].address(machine.number)
    _replace("/etc/resolv.conf", f"nameserver {families[0].address(0)}\n")
    _replace("/etc/hosts", f"127.0.0.1 localhost\n::1 localhost\n{address} {machine.name}\n")
    _replace("/etc/machine-id", f"{machine.number:032}\n")
    networks = machine.directory / "cni"
    networks.mkdir()
    (networks / "pods.conflist").write_text(json.dumps(_pod_network(machine, families)))
    Path("containerd.toml").write_text(
        _CONTAINERD.format(pause=PAUSE, plugins=CONDA / "lib/cni", networks=networks)
    )
    Path("kubelet.json").write_text(json.dumps(_kubelet_settings(machine, families)))
    return {
        "containerd": ["containerd", "--config=containerd.toml"],
        "kubelet": [
            "kubelet",
            "--config=kubelet.json",
            f"--kubeconfig={KUBECONFIG}",
            "--node-ip=" + ",".join(family.address(machine.number) for family in families),
            "--housekeeping-interval=60s",
        ],
        "proxy": [
            "kube-proxy",
            f"--kubeconfig={KUBECONFIG}",
            f"--bind-address={address}",
            "--proxy-mode=nftables",
            "--cluster-cidr=" + ",".join(family.pods for family in families),
            "--oom-score-adj=0",
            # Zero leaves the machine's connection tracking as it is.
            "--conntrack-max-per-core=0",
            "--conntrack-tcp-timeout-established=0",
            "--conntrack-tcp-timeout-close-wait=0",
        ],
    }


def _replace(path: str, content: str) -> None:
    """Writes a file in the node's /etc. A symbolic link might lead to a file of the host."""
    Path(path).unlink(missing_ok=True)
    Path(path).write_text(content)


def _mount_file_systems() -> None:
    cgroups.mount_own_view()
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    for directory in (*PRIVATE_DIRECTORIES.values(), "etc", "etc.work"):
        Path(directory).mkdir()
    for target, directory in PRIVATE_DIRECTORIES.items():
        run("mount", "--bind", directory, target)
    layers = "lowerdir=/etc,upperdir=etc,workdir=etc.work"
    run("mount", "-t", "overlay", "-o", layers, "overlay", "/etc")
    with Path("curve.disk").open("wb") as disk:
        disk.truncate(_CURVE_DISK_BYTES)
    run("mkfs.ext4", "-q", "-m0", "-E", "lazy_itable_init,lazy_journal_init", "curve.disk")
    run("mount", "--mkdir", "-o", "loop,noinit_itable", "curve.disk", "/var/lib/curve")
    for name, value in _KUBELET_SYSCTLS.items():
        stand_in = Path("/run", name.replace("/", "."))
        stand_in.write_text(f"{value}\n")
        run("mount", "--bind", stand_in, f"/proc/sys/{name}")
    run("mount", "--make-rshared", "/")  # CSI drivers need mount propagation


def _pod_network(machine: Machine, families: list[Family]) -> dict[str, object]:
    addresses = {
        "type": "host-local",
        "dataDir": "/run/pod-addresses",
        "ranges": [[{"subnet": family.node_pods(machine.number)}] for family in families],
        "routes": [{"dst": family.everything} for family in families],
    }
    return {"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp", "ipam": addresses}]}


def _kubelet_settings(machine: Machine, families: list[Family]) -> dict[str, object]:
    return {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {
            "x509": {"clientCAFile": str(PKI / "ca.crt")},
            "webhook": {"enabled": False},
            "anonymous": {"enabled": False},
        },
        "authorization": {"mode": "AlwaysAllow"},
        "cgroupDriver": "cgroupfs",
        "clusterDNS": [families[0].address(0)],
        "clusterDomain": "cluster.local",
        "evictionHard": {"nodefs.available": "1Gi"},
        "failSwapOn": False,
        "imageGCHighThresholdPercent": 100,  # an image that is collected cannot be pulled again
        "makeIPTablesUtilChains": False,
        "nodeLeaseDurationSeconds": 20,  # renewed every 5 s
        "oomScoreAdj": 0,
        "volumePluginDir": str(machine.directory / "flex"),
    }
