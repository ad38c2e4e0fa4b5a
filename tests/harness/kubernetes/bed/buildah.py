"""Builds Dockerfiles with buildah, on a Debian base that debootstrap makes. No registry is used.

Unlike Debian's own image, the base has ccache, and builds see the user's ccache directory. After
the first image, a build compiles only the C++ files that have changed.
"""

from __future__ import annotations

import json
import os
import ssl
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.kubernetes.bed import programs
from harness.kubernetes.bed.cache import CACHE, cached, locked
from harness.kubernetes.bed.commands import Word, run

BASE = "docker.io/library/debian:13-slim"
BASE_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

# The Dockerfile of a release may name an older base.
_SUITES = {BASE: "trixie"}
_BASE_ENVIRONMENT = [
    f"PATH={BASE_PATH}",
    # As in tools/lib.sh. With pip's temporary build directory, ccache would find nothing again.
    "CC=gcc",
    "CXX=g++",
    "SKBUILD_BUILD_DIR=build-package",
    "SKBUILD_CMAKE_DEFINE=CURVE_WERROR=ON",
]


@dataclass(frozen=True)
class Builder:
    """Builds on `base` for this machine or Debian's architecture `foreign`, in a store of its own.

    `enter` is the command prefix under which the foreign programs run (emulation.py).
    """

    foreign: str = ""
    enter: Sequence[str] = ()
    base: str = BASE

    def build(self, dockerfile: Path, context: Path, output: Path) -> None:
        """Builds the image into the directory `output`. Unchanged steps come from the cache."""
        with locked(self._named("build")), tempfile.TemporaryDirectory() as scratch:
            cached(self._named("buildah"), _BASE_ENVIRONMENT, self._create_store)
            options = ["--layers", "--pull-never", "--isolation=chroot", f"--file={dockerfile}"]
            options += [f"--volume={volume}" for volume in _volumes(Path(scratch))]
            if self.foreign:
                options += [
                    f"--platform=linux/{self.foreign}",
                    f"--build-arg=TARGETPLATFORM=linux/{self.foreign}",
                    "--build-arg=BUILDPLATFORM=linux/amd64",
                ]
            # Every stage gets a tag, because pruning would otherwise drop its cached layers.
            for line in dockerfile.read_text().splitlines():
                if line.startswith("FROM ") and " AS " in line:
                    stage = line.split()[-1]
                    tag = f"--tag={output.name}:{stage}"
                    self._buildah("build", *options, f"--target={stage}", tag, context)
            self._buildah("build", *options, f"--tag={output.name}", context)
            self._buildah("push", "--disable-compression", output.name, f"dir:{output}")
            self._buildah("rmi", "--prune")

    def run_in(self, output: Path, *command: Word) -> str:
        """Runs a command in the image that was built into `output`; returns what it prints."""
        container = self._buildah("from", "--pull-never", output.name)
        try:
            return self._buildah("run", "--isolation=chroot", container, "--", *command)
        finally:
            self._buildah("rm", container)

    def _named(self, name: str) -> str:
        return "-".join(filter(None, [name, _SUITES[self.base], self.foreign]))

    def _buildah(self, verb: str, *arguments: Word) -> str:
        store = CACHE / self._named("buildah")
        options = [f"--root={store}/root", f"--runroot={store}/run", "--storage-driver=overlay"]
        if verb in ("build", "commit", "from", "push"):
            arguments = (f"--signature-policy={store}/policy.json", *arguments)
        return _run_unshared("buildah", *options, verb, *arguments, enter=self.enter).strip()

    def _create_store(self, store: Path) -> None:
        # All images are built here, so there is no signature to check.
        policy = {"default": [{"type": "insecureAcceptAnything"}]}
        (store / "policy.json").write_text(json.dumps(policy))
        if not self.foreign:
            self._commit(debian_root(self.base), self.base)
            return
        # As in a registry, the name of the base stands for a list with one image per platform.
        foreign_root = cached(self._named("bootstrap"), None, self._bootstrap_foreign)
        self._commit(debian_root(self.base), "native")
        self._commit(foreign_root, "foreign", f"--arch={self.foreign}")
        members = (f"containers-storage:localhost/{name}" for name in ("native", "foreign"))
        self._buildah("manifest", "create", self.base, *members)

    def _commit(self, root: Path, name: str, *settings: str) -> None:
        container = self._buildah("from", "scratch")
        self._buildah("add", container, root, "/")
        environment = (f"--env={setting}" for setting in _BASE_ENVIRONMENT)
        self._buildah("config", *environment, *settings, container)
        self._buildah("commit", "--rm", container, name)

    def _bootstrap_foreign(self, root: Path) -> None:
        # In a container, debootstrap creates no device nodes, which a user namespace cannot do.
        program = ["env", "container=lxc", "debootstrap", f"--arch={self.foreign}"]
        _run_unshared(*program, "--variant=minbase", _SUITES[self.base], root, enter=self.enter)
        _slim(root)


def base_of(dockerfile: Path) -> str:
    return next(base for base in _SUITES if base in dockerfile.read_text())


def debian_root(base: str = BASE) -> Path:
    """Returns the root file system of a base image."""
    suite = _SUITES[base]
    return cached(f"bootstrap-{suite}", "with ccache", lambda root: _bootstrap(suite, root))


def _volumes(scratch: Path) -> list[str]:
    """Gives a build the user's compiler cache, CA certificates and Python package index."""
    compiler_cache = Path(run("ccache", "--get-config", "cache_dir").strip())
    compiler_cache.mkdir(parents=True, exist_ok=True)
    pip_settings = "[global]\ncert = /etc/pip-ca.crt\n"
    if index := os.environ.get("PIP_INDEX_URL"):
        pip_settings += f"index-url = {index}\n"
    (scratch / "pip.conf").write_text(pip_settings)
    certificates = os.environ.get("PIP_CERT") or ssl.get_default_verify_paths().cafile
    return [
        f"{compiler_cache}:/root/.cache/ccache",
        f"{certificates}:/etc/pip-ca.crt:ro",
        f"{scratch}/pip.conf:/etc/pip.conf:ro",
    ]


def _run_unshared(*command: Word, enter: Sequence[str] = ()) -> str:
    """Runs a command in a mount namespace of its own, so that it cannot leave mounts behind."""
    settings = {
        "DEBOOTSTRAP_DIR": str(programs.DEBIAN / "usr/share/debootstrap"),
        "CONTAINERS_REGISTRIES_CONF": "/dev/null",
    }
    environment = os.environ | programs.environment() | settings
    # buildah runs itself again without LD_LIBRARY_PATH, so its libraries go to the usual place.
    usual = f"/{programs.LIBRARIES}"
    script = f'mount -t overlay -o "lowerdir={usual}:$0{usual}" overlay {usual} && exec "$@"'
    unshare = ["unshare", "--mount", "sh", "-c", script, programs.DEBIAN]
    return run(*enter, *unshare, *command, environment=environment)


def _bootstrap(suite: str, root: Path) -> None:
    _run_unshared("debootstrap", "--variant=minbase", "--include=ccache", suite, root)
    _slim(root)


def _slim(root: Path) -> None:
    """Drops documentation and downloads, and keeps packages from starting services."""
    unwanted = ["usr/share/doc", "usr/share/info", "usr/share/locale", "usr/share/man"]
    for directory in [*unwanted, "var/cache/apt", "var/lib/apt/lists", "dev"]:
        run("find", root / directory, "-xdev", "-not", "-type", "d", "-delete")
    excluded = "".join(f"path-exclude /{directory}/*\n" for directory in unwanted[:3])
    (root / "etc/dpkg/dpkg.cfg.d/slim").write_text("force-unsafe-io\n" + excluded)
    (root / "etc/apt/apt.conf.d/slim").write_text(
        'Dir::Cache::pkgcache ""; Dir::Cache::srcpkgcache ""; Acquire::Languages "none";\n'
        'DPkg::Post-Invoke { "rm -f /var/cache/apt/archives/*.deb"; };\n'
    )
    (root / "usr/sbin/policy-rc.d").write_text("#!/bin/sh\nexit 101\n")
    (root / "usr/sbin/policy-rc.d").chmod(0o755)
