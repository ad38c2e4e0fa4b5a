"""Tries on a node what a part of Curve needs there: `curve-operator check-node ROLE`.

It runs in a container with the privileges of that part, which node_checks.py starts. It changes
nothing, and does not use the Kubernetes API. Blocks for a moment.
"""

from __future__ import annotations

import os
import socket
from pathlib import Path

from curve_py.host import doctor
from curve_py.linux.mount_table import parse_mount_table

SERVERS, AGENT, PLUGIN = ROLES = ("servers", "agent", "plugin")
UNFIT = 4  # the exit code; the container's termination message then has cause and remedy
# These come before the configured directory, to which a distribution may have put a link. A link
# is of no use, because the kubelet names its own directory in its calls.
_KUBELET_DIRS_OF_DISTRIBUTIONS = (
    "/var/snap/microk8s/common/var/lib/kubelet",
    "/var/lib/k0s/kubelet",
)
_LINKS_MAX = 40


def problem_of(finding: doctor.Finding) -> str:
    """Cause and remedy, or "" if there is no problem."""
    text = f"{finding.detail.rstrip('.')}. {finding.remedy}".strip()
    # The host name is that of the Pod, and would keep equal problems from being listed as one.
    return "" if finding.ok else text.replace(f"Host {socket.gethostname()}", "The node")


def io_problem() -> str:
    return problem_of(doctor.probe_kernel()) or problem_of(doctor.probe_io_uring())


def kubelet_problem(host_root: Path, kubelet_dir: str, pod_uid: str) -> str:
    """The kubelet's directory is the one that has the files of this Pod."""
    wrong = f"The kubelet's directory is not {kubelet_dir}. Set the value csi.kubeletDir to"
    for directory in (*_KUBELET_DIRS_OF_DISTRIBUTIONS, kubelet_dir, "/var/lib/kubelet"):
        files = _resolved(host_root, Path(directory, "pods", pod_uid))
        if os.path.exists(host_root / files.relative_to("/")):
            return "" if Path(directory) == Path(kubelet_dir) else f"{wrong} {directory}."
    return f"{wrong} the kubelet's --root-dir."


def directory_problem(host_root: Path, directory: str) -> str:
    """Asks the host's mount table, because this container sees the host's files only read-only."""
    try:
        table = (host_root / "proc/1/mountinfo").read_text(errors="surrogateescape")
        path = _resolved(host_root, Path(directory))
    except OSError:  # A node that hides these may well be fit.
        return ""
    above = [each for each in parse_mount_table(table) if path.is_relative_to(each.target)]
    mount = max(reversed(above), key=lambda each: len(each.target), default=None)
    if not mount or "ro" not in (*mount.options, *mount.state):
        return ""
    return (
        f"{directory} is on a read-only file system. Mount a writable disk there, or set the value "
        "hostDirectory to a writable place; on Talos, that is a user volume below /var/mnt."
    )


def _resolved(root: Path, path: Path, links_max: int = _LINKS_MAX) -> Path:
    """An absolute link on the way starts at `root`, and not at the container's own root."""
    for part in (*reversed(path.parents[:-1]), path):
        if links_max and (inside := root / part.relative_to("/")).is_symlink():
            followed = part.parent / inside.readlink() / path.relative_to(part)
            return _resolved(root, Path(os.path.normpath(followed)), links_max - 1)
    return path
