"""Installs the programs of the test bed into the cache, from conda-forge, Debian and Go modules.

Debian's packages are unpacked and not installed, because installing containerd starts a service.
"""

from __future__ import annotations

import json
import os
import shutil
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from harness.kubernetes.bed.cache import CACHE, cached
from harness.kubernetes.bed.commands import BedError, run

KUBERNETES_VERSION = "1.34.3"
ETCD = "etcd=3.4.16"
CONDA = CACHE / "conda"
DEBIAN = CACHE / "debian"
LIBRARIES = "usr/lib/x86_64-linux-gnu"
# Without optimisation and debug information, Go compiles much faster.
GO_BUILD_FLAGS = ["-gcflags=all=-N -l -dwarf=false", "-ldflags=-s -w"]

_CONDA_PACKAGES = [
    *(f"kubernetes-{part}={KUBERNETES_VERSION}" for part in ("server", "node", "client")),
    "kubernetes-helm=3.19.0",
    ETCD,
    "coredns=1.8.4",
    "cni-plugins=1.3.0",
]
_DEBIAN_PACKAGES = ["buildah", "busybox-static", "conntrack", "containerd", "debootstrap", "runc"]


def install() -> None:
    conda_environment("conda", _CONDA_PACKAGES)
    install_debian_packages()


def install_debian_packages() -> None:
    cached("debian", _DEBIAN_PACKAGES, _unpack_debian_packages)


def environment() -> dict[str, str]:
    """The whole environment of the bed's processes: no proxy and no kubeconfig of the user."""
    path = [CONDA / "bin", DEBIAN / "usr/bin", DEBIAN / "usr/sbin"]
    return {
        "PATH": ":".join([*map(str, path), "/usr/sbin:/usr/bin:/sbin:/bin"]),
        "LD_LIBRARY_PATH": str(DEBIAN / LIBRARIES),
    }


def conda_environment(name: str, packages: Sequence[str], *options: str) -> Path:
    """Returns a directory with the packages. The options go to `micromamba create`."""

    def create(prefix: Path) -> None:
        if not shutil.which("micromamba"):
            raise BedError(
                "the test bed takes Kubernetes from conda-forge and needs micromamba in PATH; see "
                "https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html"
            )
        prefix.rmdir()  # micromamba refuses a directory that it did not create
        settings = ["--yes", "--quiet", "--override-channels", "--channel=conda-forge", *options]
        run("micromamba", "create", "--prefix", prefix, *settings, *packages)

    return cached(name, packages, create)


def _unpack_debian_packages(target: Path) -> None:
    run("apt-get", "-qq", "update", check=False)  # an unrelated source may be unreachable
    plan = run("apt-get", "install", "--simulate", "--no-install-recommends", *_DEBIAN_PACKAGES)
    missing = [line.split()[1] for line in plan.splitlines() if line.startswith("Inst ")]
    libraries = [package for package in missing if package.startswith("lib")]
    (target / LIBRARIES).mkdir(parents=True)  # even if the machine has all libraries
    with tempfile.TemporaryDirectory() as downloads:
        run("apt-get", "download", *_DEBIAN_PACKAGES, *libraries, directory=Path(downloads))
        for package in Path(downloads).iterdir():
            run("dpkg", "--extract", package, target)


def go(*arguments: str | Path, directory: Path) -> str:
    """Runs the Go toolchain that tools/kubernetes has found."""
    settings = {"CGO_ENABLED": "0", "GOFLAGS": "-mod=mod -buildvcs=false", "GOTOOLCHAIN": "local"}
    program = os.environ.get("CURVE_GO", "go")
    return run(program, *arguments, directory=directory, environment=os.environ | settings)


def go_build(directory: Path, *packages: str) -> None:
    """Builds programs into `directory`, which has a go.mod."""
    go("build", *GO_BUILD_FLAGS, "-o", f"{directory}/", *packages, directory=directory)


def go_module(directory: Path, requirements: Sequence[str], pinned: Mapping[str, str]) -> None:
    """Writes a go.mod. A requirement is "PATH VERSION"; `pinned` replaces versions by path."""
    lines = ["module bed", "go 1.26"]
    lines += [f"require {requirement}" for requirement in requirements]
    lines += [f"replace {path} => {path} {version}" for path, version in pinned.items()]
    (directory / "go.mod").write_text("\n".join(lines) + "\n")


def go_download(requirement: str) -> dict[str, str]:
    """Fetches a module. In the result, "Dir" has its files and "GoMod" is its go.mod."""
    found = go("mod", "download", "-json", requirement.replace(" ", "@"), directory=Path("/"))
    return dict(json.loads(found))


def go_replacements(requirement: str) -> dict[str, str]:
    """Returns the replace directives of a module, which Go ignores in a dependency.

    Every module that requires k8s.io/kubernetes has them, because that module requires its own
    parts at the version v0.0.0, which does not exist.
    """
    module_file = go_download(requirement)["GoMod"]
    content = json.loads(go("mod", "edit", "-json", module_file, directory=Path("/")))
    return {each["Old"]["Path"]: each["New"].get("Version", "") for each in content["Replace"]}
