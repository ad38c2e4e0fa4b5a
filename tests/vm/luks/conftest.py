"""Encrypted volumes with the kernel's dm-crypt. Run by `tools/vm-test --luks`.

The cluster, a gateway and the CSI controller run on the host. The guest has no udev, like the
driver's container, and runs a node agent, a CSI node service and the `curve` command.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from vm.common.guest_bed import Node
from vm.nvme import nvme_bed

if "CURVE_VM" not in os.environ:
    collect_ignore_glob = ["test_*.py"]


class Bed(nvme_bed.Bed):
    suite = "luks"


@pytest.fixture(scope="session")
def bed():
    with Bed.running({}) as running:
        nvme_bed.Gateway(running, "gateway").start()
        Node(running, "guest1", in_guest=True).start_driver()
        yield running


@pytest.fixture
def node(bed):
    """The node in the guest. A test must leave no mapping there."""
    found = bed.nodes["guest1"]
    busybox = Path(os.environ["CURVE_VM"], "busybox")
    found.shell(f"test -d /sys/module/dm_crypt || {busybox} insmod /run/modules/*-dm_crypt.ko")
    before = found.shell("dmsetup ls")
    yield found
    assert found.shell("dmsetup ls") == before
