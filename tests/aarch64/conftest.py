"""Tests of the aarch64 build. tools/aarch64 prepares and runs them."""

from __future__ import annotations

import os
import tempfile
from pathlib import Path

import pytest

if "CURVE_AARCH64" not in os.environ:
    collect_ignore_glob = ["test_*.py"]


@pytest.fixture(scope="session")
def build():
    return Path(os.environ["CURVE_AARCH64"])


@pytest.fixture(scope="session")
def scratch():
    """A path at which the host and the guest each have a directory of their own."""
    with tempfile.TemporaryDirectory(prefix="curve-aarch64-", dir="/tmp") as directory:
        yield Path(directory)


@pytest.fixture(scope="session")
def shared(scratch):
    """A directory of the host that the guest has mounted at the same path."""
    (scratch / "shared").mkdir()
    return scratch / "shared"


@pytest.fixture(scope="session")
def guest(build, shared):
    from aarch64.arm64_guest import running_guest

    with running_guest(build, shared) as remote:
        yield remote
