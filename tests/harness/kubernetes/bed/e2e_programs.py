"""Builds Kubernetes' external storage suite from Go modules, and the images that its Pods use."""

from __future__ import annotations

import shutil
from pathlib import Path

from harness.kubernetes.bed import images, programs
from harness.kubernetes.bed.cache import CHECKOUT, cached, file_digest
from harness.kubernetes.bed.oci import Image

_KUBERNETES = f"k8s.io/kubernetes v{programs.KUBERNETES_VERSION}"
_REGISTRY = "registry.k8s.io/e2e-test-images"
_SUITE = CHECKOUT / "tests/kubernetes/e2e/storage_test.go"


def build() -> Path:
    """Returns a directory with the programs e2e.test, ginkgo and agnhost."""

    def compile_into(directory: Path) -> None:
        # The parts of Kubernetes 1.x.y are published as modules with the version 0.x.y.
        version = "v0" + programs.KUBERNETES_VERSION.removeprefix("1")
        parts = dict.fromkeys(programs.go_replacements(_KUBERNETES), version)
        programs.go_module(directory, [_KUBERNETES], parts)
        shutil.copy(_SUITE, directory)
        flags = [*programs.GO_BUILD_FLAGS, "-vet=off"]
        programs.go("test", "-c", *flags, "-o", "e2e.test", directory=directory)
        tools = ["github.com/onsi/ginkgo/v2/ginkgo", "k8s.io/kubernetes/test/images/agnhost"]
        programs.go_build(directory, *tools)

    return cached("e2e", (_KUBERNETES, file_digest(_SUITE)), compile_into)


def pod_images() -> list[Image]:
    """Returns the suite's images under the names that this version of Kubernetes has for them.

    Only agnhost has the original's program. The suite runs nothing but a shell and basic tools in
    the others, so Debian and busybox stand in for them.
    """
    agnhost = build() / "agnhost"
    return [
        images.assembled(
            f"{_REGISTRY}/agnhost:2.56",
            _KUBERNETES,
            lambda root: shutil.copy(agnhost, root),
            {"Entrypoint": ["/agnhost"], "Cmd": ["pause"]},
            images.debian(),
        ),
        images.busybox().named(f"{_REGISTRY}/busybox:1.37.0-1"),
        images.debian().named(f"{_REGISTRY}/jessie-dnsutils:1.7"),
        images.debian().named(f"{_REGISTRY}/nginx:1.14-4"),
        images.pause().named("registry.k8s.io/pause:3.10.1"),
    ]
