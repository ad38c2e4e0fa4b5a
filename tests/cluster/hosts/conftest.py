"""Loop devices for the tests of `curve init` and `curve join`."""

from __future__ import annotations

import os

import pytest

from curve_py.programs import run_program


@pytest.fixture
def new_disk(tmp_path):
    """Returns a function that creates a blank disk."""
    if os.geteuid() != 0 or not os.path.exists("/dev/loop-control"):
        pytest.skip("loop devices need root")
    devices = []

    def create(*options, mib=640):
        image = tmp_path / f"disk-{len(devices)}.img"
        image.touch()
        os.truncate(image, mib << 20)
        devices.append(run_program("losetup", "-fP", "--show", *options, image).stdout.strip())
        return devices[-1]

    yield create
    for device in devices:
        run_program("losetup", "--detach", device)
