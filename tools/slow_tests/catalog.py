"""The slow stages and their parts, and what a release requires of each part.

The catalog depends only on the checkout, and never on the machine. A part that cannot run here
therefore stays without a result, and a release cannot pass it by.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

from slow_tests import RefusedError
from slow_tests.ci_choice import CiChoice

NATIVE = ("native", "cmake", "CMakeLists.txt")
# Everything that ships, apart from the manual, and the scripts that package it.
PRODUCT = (
    *NATIVE,
    *(
        "curve_py",
        "metaserver",
        "chunkserver",
        "csi_driver",
        "kube_operator",
        "node_agent",
        "deploy",
    ),
    *("pyproject.toml", "tools/constraints.txt", "tools/package", "tools/packaging"),
    *("tools/lib.sh", "tools/cross.sh", "tools/fetch-ganesha", "tools/doctools/man_pages.py"),
    *("tools/bench/suites", ":!native/sim", ":!native/*_test.cc", ":!native/*/testing/*"),
)


class Requirement(Enum):
    """The code on which a part must have passed before a release."""

    FINAL_NATIVE = "the final native code"
    FINAL_PRODUCT = "the final product"
    ONCE = "any commit since the last release"


@dataclass(frozen=True)
class Stage:
    """The minutes are guesses for two cores. A part's recorded seconds replace its guess."""

    name: str
    part_minutes: float
    first_set_up_minutes: float  # with nothing built
    set_up_minutes: float
    lanes: int = 1  # the number of its parts that run at once


STAGES = {
    stage.name: stage
    for stage in (
        Stage("native", 3, 6, 1),
        Stage("long", 4, 5, 1, lanes=3),  # These tests mostly wait.
        Stage("seeds", 12, 3, 1),
        Stage("sanitize-sim", 2, 6, 1),
        Stage("sanitize", 10, 8, 1),
        Stage("tsan", 12, 8, 1),
        Stage("mutants", 10, 8, 1),
        Stage("vm", 15, 4, 1),
        Stage("kubernetes", 15, 20, 4),
        Stage("newest", 8, 4, 1),
        Stage("models", 10, 0, 0),
        Stage("fuzz", 15, 0, 0),
        Stage("aarch64", 15, 4, 1),
    )
}

# Guesses for the parts that take far longer than others of their stage.
_PART_MINUTES = {
    "long/rolling_upgrade": 15,
    "long/cluster/hosts/packages": 30,
    "long/cluster/seams": 20,
    "long/cluster/stories": 20,
    "long/openstack/tempest": 15,
    "long/openstack/killed_calls": 12,
    "vm/nvme": 25,
    "vm/machines": 40,
    "kubernetes/life_cycle": 25,
    "kubernetes/upgrade_from_release": 30,
    "kubernetes/unattended": 35,
    "aarch64/image": 25,
}

_OPENSTACK = ("cinder_driver", "tools/fetch-openstack", "tests/harness/openstack")
_SEEDS, _SEEDS_PER_PART = 10_000, 1000
_MUTANT_PARTS = 12
_GUESTS = (
    *("nbd", "ublk", "nvme", "agent", "agent-nbd", "agent-limits", "ublk-csi", "ext4-growth"),
    *("luks", "lvm", "vhost-user", "machines", "newest-ublk", "newest-ublk-csi"),
)
_AARCH64_STEPS = ("crc", "sim", "store", "guest", "image")  # `store` builds and uses the wheel
# The text of a test file shows its marks. tests/conftest.py also marks the users of an S3 server.
LONG_MARK = "mark.long"
SYSTEM_MARK = re.compile(r"mark\.system|minio|seaweed")

_REQUIREMENTS = {
    "native": Requirement.FINAL_NATIVE,
    "seeds/1-1000": Requirement.FINAL_NATIVE,
    "seeds/1001-2000": Requirement.FINAL_NATIVE,
    "mutants": Requirement.FINAL_NATIVE,
    "sanitize-sim": Requirement.FINAL_NATIVE,
    "sanitize": Requirement.FINAL_NATIVE,
    "tsan": Requirement.FINAL_NATIVE,
    "long/rolling_upgrade": Requirement.FINAL_PRODUCT,
    "long/cluster/hosts/upgrade": Requirement.FINAL_PRODUCT,
    "long/cluster/hosts/packages": Requirement.FINAL_PRODUCT,
    "kubernetes/life_cycle": Requirement.FINAL_PRODUCT,
    "kubernetes/upgrade_from_release": Requirement.FINAL_PRODUCT,
    "vm/nbd": Requirement.FINAL_PRODUCT,
    "vm/ublk": Requirement.FINAL_PRODUCT,
    "vm/nvme": Requirement.FINAL_PRODUCT,
}


@dataclass(frozen=True)
class Part:
    name: str  # STAGE, or STAGE/ and more
    covered: tuple[str, ...]  # the files of its digest, as git's pathspecs
    arguments: tuple[str, ...] = ()  # those of the stage's function in tools/test-stages.sh

    @property
    def stage(self) -> Stage:
        return STAGES[self.name.partition("/")[0]]

    @property
    def requirement(self) -> Requirement:
        found = (each for name, each in _REQUIREMENTS.items() if self.is_within(name))
        return next(found, Requirement.ONCE)

    @property
    def guessed_seconds(self) -> float:
        return 60 * _PART_MINUTES.get(self.name, self.stage.part_minutes)

    def is_within(self, name: str) -> bool:
        return self.name == name or self.name.startswith(f"{name}/")


def parts_of(root: Path) -> list[Part]:
    """All parts of the checkout, in the order of their stages."""
    parts = [*_pytest_parts(root), *_native_parts(), *_guest_parts(root)]
    for name in _REQUIREMENTS:
        if not any(part.is_within(name) for part in parts):
            raise RefusedError(
                f"a release requires {name}, but there is no such part. "
                "If it has a new name, write that into tools/slow_tests/catalog.py."
            )
    order = list(STAGES)
    return sorted(parts, key=lambda part: order.index(part.stage.name))


def select(parts: list[Part], names: list[str]) -> list[Part]:
    """The parts that are named, or that lie in a stage or folder that is named."""
    for name in names:
        if not any(part.is_within(name) for part in parts):
            raise RefusedError(
                f"there is no stage or part {name}. "
                "tools/test --help names the stages of CI, and --list the slow parts."
            )
    return [part for part in parts if any(map(part.is_within, names))]


def _test_files(root: Path, folder: str) -> Iterator[tuple[str, str]]:
    """Yields each file's path, and its name: below the folder, without `test_` and `.py`."""
    for file in sorted((root / folder).rglob("test_*.py")):
        below = file.relative_to(root / folder)
        yield str(file.relative_to(root)), str(below.with_name(below.stem.removeprefix("test_")))


def _pytest_parts(root: Path) -> Iterator[Part]:
    """A part is one file, so that no other file's coming or going changes what its result means."""
    in_ci = {line.test for line in CiChoice(root).lines}
    for path, name in _test_files(root, "tests"):
        folder = name.partition("/")[0]
        covered = (*PRODUCT, path, *(_OPENSTACK if folder == "openstack" else ()))
        if folder in ("long", "kubernetes"):
            yield Part(name, covered, (path,))
        elif folder not in ("aarch64", "vm"):
            text = (root / path).read_text()
            has_system_tests = folder not in ("basic", "unit") or SYSTEM_MARK.search(text)
            if has_system_tests and path not in in_ci:
                yield Part(f"long/{name}", covered, (path, "-m", "long or system"))
            elif LONG_MARK in text:
                yield Part(f"long/{name}", covered, (path, "-m", "long"))
    yield Part("newest", (*PRODUCT, "tests/basic", "tests/unit"))


def _native_parts() -> Iterator[Part]:
    for first in range(1, _SEEDS, _SEEDS_PER_PART):
        name = f"seeds/{first}-{first + _SEEDS_PER_PART - 1}"
        yield Part(name, NATIVE, (str(first), str(_SEEDS_PER_PART)))
    for number in range(1, _MUTANT_PARTS + 1):
        yield Part(f"mutants/{number}", (*NATIVE, "tools/sim"), (str(number), str(_MUTANT_PARTS)))
    for name in ("native", "sanitize-sim", "sanitize", "tsan"):
        yield Part(name, NATIVE)
    yield Part("fuzz", (*NATIVE, "tests/fuzz", "tools/fuzz"))
    yield Part("models", ("docs/models", "tools/model"))


def _guest_parts(root: Path) -> Iterator[Part]:
    covered = (*PRODUCT, "tests/vm", "tools/vm-test")
    for guest in _GUESTS:
        yield Part(f"vm/{guest}", covered, (guest,))
    yield Part("vm/os-brick", (*covered, "cinder_driver", "tools/fetch-openstack"), ("os-brick",))
    for path, name in _test_files(root, "tests/vm/share"):
        yield Part(f"vm/share/{name}", covered, ("share", "-k", Path(path).name))
    # Only these tests meet what the newest kernel's NFS client adds: directory delegations.
    yield Part("vm/newest-share", covered, ("newest-share", "-k", "test_claims.py"))
    for step in _AARCH64_STEPS:
        yield Part(f"aarch64/{step}", (*PRODUCT, "tests/aarch64", "tools/aarch64"), (step,))
