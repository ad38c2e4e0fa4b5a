"""The NVMe/TCP target with the kernel's initiator. Run by `tools/vm-test --nvme`.

The cluster, the exporters, the gateways and the CSI controller run on the host. The guest runs
nvme-cli, fio and file systems, and a CSI node service for the tests that need one.
"""

from __future__ import annotations

import itertools
import os
from pathlib import Path

import pytest
from vm.common.guest_bed import Node
from vm.nvme.initiator import MOUNT, Initiator
from vm.nvme.nvme_bed import VOLUME_BYTES, Bed, Gateway

if "CURVE_VM" not in os.environ:
    collect_ignore_glob = ["test_*.py"]

TEST_SECONDS_MAX = 1200
_numbers = itertools.count(1)


def pytest_collection_modifyitems(config, items):
    seconds = config.getoption("timeout") or TEST_SECONDS_MAX
    for item in items:
        if Path(__file__).parent in item.path.parents:
            # A signal, unlike the default method, lets the fixtures keep the logs.
            item.add_marker(pytest.mark.timeout(seconds, method="signal"))


@pytest.fixture(scope="session")
def bed():
    with Bed.running({}) as running:
        for number in (1, 2):
            Gateway(running, f"gateway{number}")
            Node(running, f"guest{number}", in_guest=True)
        yield running


@pytest.fixture
def gateways(bed):
    """Two running gateways."""
    found = [bed.nodes["gateway1"], bed.nodes["gateway2"]]
    for gateway in found:
        gateway.start()
    return found


@pytest.fixture
def node(bed):
    """A node in the guest with a CSI node service, and without a node agent."""
    found = bed.nodes["guest1"]
    if not found.runs("csi"):
        found.start_driver(with_agent=False)
    return found


@pytest.fixture
def volume(bed):
    """The name of a new volume."""
    name = f"volume{next(_numbers)}"
    bed.cluster.volumes().create(name, VOLUME_BYTES)
    yield name
    bed.delete_volume(name)


@pytest.fixture
def host(bed, volume):
    """The guest's initiator. The test fails if the kernel has complained.

    It depends on `volume` so that it disconnects before the volume is deleted.
    """
    initiator = Initiator(bed.guest)
    yield initiator
    initiator.shell(f"! mountpoint -q {MOUNT} || umount {MOUNT}")
    initiator.disconnect_all()
    complaints = initiator.complaints()
    assert not complaints, "\n".join(complaints)


@pytest.fixture
def disk(bed, volume, host):
    """The volume in the guest, through a single export."""
    return host.connect(bed.export(volume))
