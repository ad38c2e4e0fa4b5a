"""The images that the chart needs: Curve, the CSI sidecars, pause and busybox.

The bed reaches no registry, so each image is built here under the name that manifests use for it.
"""

from __future__ import annotations

import re
import shutil
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from harness.kubernetes.bed import buildah, oci, programs
from harness.kubernetes.bed.cache import CHECKOUT, cached, file_digest
from harness.kubernetes.bed.commands import run
from harness.kubernetes.bed.oci import Image
from harness.releases import RELEASES

REPOSITORY = "registry.test/curve"
PAUSE = "registry.test/pause:1"
BUSYBOX = "docker.io/library/busybox:1.37"
CHART = Path("deploy/helm/curve")
STAND_INS = CHECKOUT / "tests/kubernetes/stand_ins"

_DOCKERFILE = Path("deploy/image/Dockerfile")
_SIG_STORAGE = "registry.k8s.io/sig-storage"
_CSI = "github.com/kubernetes-csi"
_PROVISIONER = f"{_CSI}/external-provisioner/v5 v5.3.0"
SNAPSHOT_VERSION = "v8.4.0"
SNAPSHOT_CLIENT = f"{_CSI}/external-snapshotter/client/v8 {SNAPSHOT_VERSION}"  # it has the CRDs
SNAPSHOTTER = f"{_CSI}/external-snapshotter/v8 {SNAPSHOT_VERSION}"
SNAPSHOT_CONTROLLER = f"{_SIG_STORAGE}/snapshot-controller:{SNAPSHOT_VERSION}"
# The chart uses this provisioner and resizer where attributes classes have only their beta API.
_OLDER_SIDECARS = {
    "csi-provisioner:v5.3.0": _PROVISIONER,
    "csi-resizer:v1.14.0": f"{_CSI}/external-resizer v1.14.0",
    f"csi-snapshotter:{SNAPSHOT_VERSION}": SNAPSHOTTER,
    f"snapshot-controller:{SNAPSHOT_VERSION}": SNAPSHOTTER,
}
# The snapshotter asks for newer versions, which do not fit the provisioner's Kubernetes libraries.
_OF_THE_PROVISIONER = {
    "k8s.io/kube-openapi": "v0.0.0-20250318190949-c8a335a9a2ff",
    "github.com/google/gnostic-models": "v0.6.9",
}
_NEWER_PROVISIONER = f"{_CSI}/external-provisioner/v6 v6.4.1"
_ATTACHER, _RELEASED_ATTACHER = "csi-attacher:v4.13.1", "csi-attacher:v4.10.0"
_NEWER_SIDECARS = {
    "csi-provisioner:v6.4.1": _NEWER_PROVISIONER,
    "csi-resizer:v2.3.1": f"{_CSI}/external-resizer/v2 v2.3.1",
    _ATTACHER: f"{_CSI}/external-attacher/v4 v4.13.1",
    # The v2 tags of these two are not valid Go module versions, so commits stand for them.
    "csi-node-driver-registrar:v2.15.0": (
        f"{_CSI}/node-driver-registrar v1.3.1-0.20261123145223-94d9281501c9"
    ),
    "livenessprobe:v2.17.0": f"{_CSI}/livenessprobe v1.1.1-0.20261123145223-11bc0d8e45f8",
}


def for_chart() -> list[Image]:
    """Returns all that the checkout's chart runs, busybox and the snapshot controller."""
    return [curve(), *_sidecars(), pause(), busybox()]


def assembled(
    name: str,
    inputs: object,
    fill: Callable[[Path], object],
    settings: Mapping[str, Any],
    base: Image | None = None,
) -> Image:
    """Returns an image whose top layer is what `fill` puts into an empty directory."""

    def build(directory: Path) -> None:
        with tempfile.TemporaryDirectory() as files:
            fill(Path(files))
            oci.assemble(directory, Path(files), settings, base)

    entry = "images/" + name.rpartition("/")[2].replace(":", "-")
    return Image(name, cached(entry, (inputs, settings, base and base.manifest), build))


def curve() -> Image:
    """Returns the image of the checkout, with uncommitted changes."""
    return _curve("images/curve", CHECKOUT, buildah.Builder())


def foreign_curve(builder: buildah.Builder) -> Image:
    return _curve(f"images/curve-{builder.foreign}", CHECKOUT, builder)


def released_curve(version: str) -> Image:
    source = released_source(version)
    builder = buildah.Builder(base=buildah.base_of(source / _DOCKERFILE))
    return _curve(f"images/curve-{version}", source, builder)


def released_source(version: str) -> Path:
    commit = RELEASES[version]

    def export(directory: Path) -> None:
        with tempfile.NamedTemporaryFile() as archive:
            run("git", "-C", CHECKOUT, "archive", f"--output={archive.name}", commit)
            run("tar", "--extract", "--file", archive.name, "-C", directory)

    return cached(f"released-{version}", commit, export)


def _curve(entry: str, source: Path, builder: buildah.Builder) -> Image:
    files = _copied_files(source)

    def build(directory: Path) -> None:
        with tempfile.TemporaryDirectory() as context:
            for file in files:
                (context / file).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(source / file, context / file)
            builder.build(context / _DOCKERFILE, Path(context), directory)

    chart = (source / CHART / "Chart.yaml").read_text()
    tag = re.findall(r'^appVersion: "?([^"\s]+)', chart, re.MULTILINE)[0]
    inputs = [(str(file), file_digest(source / file)) for file in files]
    return Image(f"{REPOSITORY}:{tag}", cached(entry, inputs, build))


def _copied_files(source: Path) -> list[Path]:
    """Returns the Dockerfile and the files that it copies, without what a local build has left."""
    found = [source / _DOCKERFILE]
    for line in found[0].read_text().splitlines():
        if line.startswith("COPY ") and "--from" not in line:
            for name in line.split()[1:-1]:
                found += [source / name, *(source / name).rglob("*")]
    wanted = (path for path in found if path.is_file() and path.suffix not in (".pyc", ".so"))
    return sorted(path.relative_to(source) for path in wanted)


def busybox() -> Image:
    program = programs.DEBIAN / "bin/busybox"
    if not program.exists():
        program = programs.DEBIAN / "usr/bin/busybox"

    def fill(root: Path) -> None:
        for directory in ("bin", "etc", "root", "tmp"):
            (root / directory).mkdir()
        (root / "tmp").chmod(0o1777)
        (root / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\n")
        (root / "etc/group").write_text("root:x:0:\n")
        shutil.copy(program, root / "bin")
        for applet in set(run(program, "--list").split()) - {"busybox"}:
            (root / "bin" / applet).symlink_to("busybox")

    return assembled(BUSYBOX, file_digest(program), fill, {"Env": ["PATH=/bin"], "Cmd": ["sh"]})


def debian() -> Image:
    """Returns a minimal Debian, the base of images that need GNU tools or the C library."""
    source = buildah.debian_root()
    settings = {"Env": [f"PATH={buildah.BASE_PATH}"], "Cmd": ["bash"]}
    return assembled(buildah.BASE, None, lambda root: run("cp", "-aT", source, root), settings)


def pause() -> Image:
    settings = {"User": "65535", "Entrypoint": ["/bin/sleep", "2147483647"], "Cmd": []}
    return assembled(PAUSE, None, lambda _: None, settings, busybox())


def _sidecars() -> list[Image]:
    newer = _go_images("newer-sidecars", _NEWER_SIDECARS, _NEWER_PROVISIONER)
    # The attacher of the released charts is no Go module, so today's also gets that name.
    [attacher] = (each for each in newer if each.name.endswith(_ATTACHER))
    renamed = attacher.named(f"{_SIG_STORAGE}/{_RELEASED_ATTACHER}")
    return [*newer, renamed, *_go_images("older-sidecars", _OLDER_SIDECARS, _PROVISIONER)]


def _go_images(entry: str, modules: Mapping[str, str], provisioner: str) -> list[Image]:
    """Builds the programs in one Go module, so that they share their compiled dependencies."""
    commands = {name: name.partition(":")[0] for name in modules}

    def build(directory: Path) -> None:
        pinned = programs.go_replacements(provisioner)
        requirements = list(dict.fromkeys(modules.values()))
        if SNAPSHOTTER in requirements:  # its go.mod names an older client than it needs
            requirements.append(SNAPSHOT_CLIENT)
            pinned |= _OF_THE_PROVISIONER
        programs.go_module(directory, requirements, pinned)
        packages = (f"{modules[name].split()[0]}/cmd/{commands[name]}" for name in modules)
        programs.go_build(directory, *packages)

    def image(name: str, program: Path) -> Image:
        settings = {"Entrypoint": [f"/{program.name}"]}
        name = f"{_SIG_STORAGE}/{name}"
        return assembled(name, modules, lambda root: shutil.copy(program, root), settings)

    built = cached(entry, modules, build)
    return [image(name, built / command) for name, command in commands.items()]
