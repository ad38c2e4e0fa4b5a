"""Gives each node a cgroup of its own, which its kubelet takes for the root of the hierarchy."""

from __future__ import annotations

import os
from pathlib import Path

from harness.kubernetes.bed.commands import run

_ROOT = Path("/sys/fs/cgroup")


def _is_unified() -> bool:
    return (_ROOT / "cgroup.controllers").exists()


def _own_v1_cgroups() -> dict[str, str]:
    """Maps each version 1 hierarchy, such as "cpu,cpuacct", to the cgroup of this process."""
    lines = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    return {controllers: path for _, controllers, path in lines if controllers}


def directories(node: str) -> list[Path]:
    """Returns the cgroups for a node. With version 1 they lie below ours and keep its limits."""
    name = f"curve-kubernetes-{node}"
    if _is_unified():
        return [_ROOT / name]  # a version 2 cgroup with processes cannot delegate controllers
    return [
        _ROOT / controllers.removeprefix("name=") / path.lstrip("/") / name
        for controllers, path in _own_v1_cgroups().items()
    ]


def enter(cgroups: list[Path]) -> None:
    """Creates the cgroups and moves this process into them."""
    for cgroup in cgroups:
        cgroup.mkdir(exist_ok=True)
        if not _is_unified() and (cgroup / "cpuset.cpus").exists():
            for setting in ("cpuset.cpus", "cpuset.mems"):
                (cgroup / setting).write_text((cgroup.parent / setting).read_text())
        (cgroup / "cgroup.procs").write_text(str(os.getpid()))


def mount_own_view() -> None:
    """Mounts /sys anew inside a node, so that it shows the node's cgroups and network devices."""
    unified = _is_unified()
    run("mount", "-t", "sysfs", "sysfs", "/sys")
    if unified:
        run("mount", "-t", "cgroup2", "cgroup2", _ROOT)
        (_ROOT / "init").mkdir()
        (_ROOT / "init/cgroup.procs").write_text(str(os.getpid()))
        controllers = (_ROOT / "cgroup.controllers").read_text().split()
        (_ROOT / "cgroup.subtree_control").write_text(" ".join(f"+{c}" for c in controllers))
        return
    run("mount", "-t", "tmpfs", "tmpfs", _ROOT)
    for controllers in _own_v1_cgroups():
        options = f"none,{controllers}" if controllers.startswith("name=") else controllers
        target = _ROOT / controllers.removeprefix("name=")
        run("mount", "--mkdir", "-t", "cgroup", "-o", options, "cgroup", target)


def remove(cgroup: Path) -> None:
    """Removes a cgroup that has no processes, with all cgroups below it."""
    for directory, _, _ in os.walk(cgroup, topdown=False):
        os.rmdir(directory)
