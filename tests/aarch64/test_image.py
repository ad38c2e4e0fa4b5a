"""The Dockerfile builds an arm64 image on x86-64, and the image's programs run under qemu-user."""

from __future__ import annotations

import json

import pytest
from harness.kubernetes.bed import buildah, emulation, images, programs

ELF_MACHINE_AARCH64 = 183


@pytest.fixture(scope="module")
def builder(build):
    programs.install_debian_packages()
    with emulation.arm64_namespace(build / "qemu") as enter:
        yield buildah.Builder("arm64", enter)


@pytest.fixture(scope="module")
def image(builder):
    return images.foreign_curve(builder)


def test_the_image_declares_arm64(image):
    config = json.loads(image.blob(json.loads(image.manifest)["config"]).read_bytes())
    assert (config["os"], config["architecture"]) == ("linux", "arm64")


def test_every_library_of_the_package_and_its_dependencies_is_for_aarch64(builder, image):
    script = r"find /opt/curve -name '*.so' -exec od -An -tu2 -j18 -N2 {} \;"
    machines = builder.run_in(image.directory, "sh", "-ec", script).split()
    assert set(machines) == {str(ELF_MACHINE_AARCH64)}


def test_the_native_modules_and_the_operators_dependency_load(builder, image):
    program = (
        "import lightkube, platform\n"
        "from curve_py._native import checksum, metanode, store, volume\n"
        "print(platform.machine(), hex(checksum.crc32c(b'123456789')))"
    )
    assert builder.run_in(image.directory, "python", "-c", program) == "aarch64 0xe3069283"


@pytest.mark.parametrize("command", ["curve --version", "curve-csi --help", "nvme version"])
def test_a_program_starts(command, builder, image):
    words = command.split()
    assert words[0] in builder.run_in(image.directory, *words)
