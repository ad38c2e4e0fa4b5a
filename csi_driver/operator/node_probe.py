"""Tries on a node what a part of Curve needs there: `curve-operator check-node ROLE`.

It runs in a container with the privileges of that part, which node_checks.py starts. It changes
nothing, and does not use the Kubernetes API. Blocks for a moment.
"""

from __future__ import annotations

import socket
from pathlib import Path

from curve_py.host import doctor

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
        if _exists_below(host_root, Path(directory, "pods", pod_uid)):
            return "" if Path(directory) == Path(kubelet_dir) else f"{wrong} {directory}."
    return f"{wrong} the kubelet's --root-dir."


def _exists_below(root: Path, path: Path, links_max: int = _LINKS_MAX) -> bool:
    """An absolute link on the way starts at `root`, and not at the container's own root."""
    for part in reversed(path.parents[:-1]):
        if (inside := root / part.relative_to("/")).is_symlink():
            followed = part.parent / inside.readlink() / path.relative_to(part)
            return links_max > 0 and _exists_below(root, followed, links_max - 1)
    return (root / path.relative_to("/")).exists()
