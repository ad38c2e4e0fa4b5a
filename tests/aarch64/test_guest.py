"""The wheel's client, NVMe target and node agent in the arm64 guest, with a cluster on x86-64.

Data that one architecture writes is read by the other, so an error cannot cancel itself out.
"""

from __future__ import annotations

import json
import os
import platform
import shutil

import pytest
from aarch64.sample_volume import VOLUME_BYTES, sample_writes, wrong_sectors
from aarch64.user_actions import create, curve, read, read_device, write, write_device
from harness.clients import nvme_host
from vm.common.guest_bed import GUEST, HOST
from vm.common.programs import shell
from vm.common.remote import eventually_in_guest

BY_HOST, BY_GUEST = sample_writes(1), sample_writes(2)
MIB = 1 << 20
KEY = nvme_host.new_key()
HOST_ID = "5d1f0c1e-7b0a-4c55-9a43-2f6e8d3b7a64"
HOST_NQN = f"nqn.2014-08.org.nvmexpress:uuid:{HOST_ID}"


@pytest.fixture(scope="module")
def access(guest, shared, scratch):
    home = scratch / "cluster"
    curve("up", "--dir", home, "--metaservers=1", "--store-size=256MiB", address=HOST)
    (metaserver,) = json.loads((home / "cluster.json").read_text())["metaservers"]
    yield {
        "metaservers": metaserver["grpc_address"],
        "secret": shutil.copy(home / "secret", shared),
    }
    curve("down", "--dir", home)


@pytest.fixture
def guest_curve(guest, access):
    options = [f"--{name}={value}" for name, value in access.items()]
    return lambda *words: guest.call(curve, *words, *options)


def create_on_host(access, name):
    create(access, name, VOLUME_BYTES)
    write(access, name, BY_HOST)


def use_device(guest, device):
    assert wrong_sectors(guest.call(read_device, device), BY_HOST) == []
    guest.call(write_device, device, BY_GUEST)


def test_the_guest_is_aarch64_with_16_kib_pages(guest):
    assert guest.call(platform.machine) == "aarch64"
    assert guest.call(os.sysconf, "SC_PAGE_SIZE") == 16384


def test_the_client_reads_and_writes(guest, access):
    create_on_host(access, "client")
    assert wrong_sectors(guest.call(read, access, "client"), BY_HOST) == []
    guest.call(write, access, "client", BY_GUEST)
    assert wrong_sectors(read(access, "client"), BY_HOST + BY_GUEST) == []


@pytest.fixture
def export(request, guest_curve, access, shared):
    """A volume that the guest exports over NVMe/TCP to one host, which needs a key."""
    name, key_file = request.param, shared / "host.key"
    key_file.touch(0o600)
    key_file.write_text(KEY)
    create_on_host(access, name)
    options = [f"--nvme=tcp:{GUEST}:4420", f"--allow-host={HOST_NQN}", f"--host-key={key_file}"]
    return guest_curve("volume", "export", name, *options)["export"]


@pytest.mark.parametrize("export", ["remote"], indirect=True)
def test_the_target_serves_an_initiator_on_x86(export, access):
    with nvme_host.Host(export["address"], export["nqn"], HOST_NQN, key=KEY, group_id=1) as host:
        content = b"".join(host.read(at, MIB) for at in range(0, VOLUME_BYTES, MIB))
        assert wrong_sectors(content, BY_HOST) == []
        for offset_bytes, data in BY_GUEST:
            host.write(offset_bytes, data)
    assert wrong_sectors(read(access, "remote"), BY_HOST + BY_GUEST) == []


@pytest.mark.parametrize("export", ["local"], indirect=True)
def test_the_target_serves_the_guests_kernel(export, guest, access):
    guest.call(
        shell,
        f"nvme connect --transport=tcp --traddr={GUEST} --trsvcid=4420 --nqn={export['nqn']} "
        f"--hostnqn={HOST_NQN} --hostid={HOST_ID} --dhchap-secret={KEY} "
        "--hdr-digest --data-digest --keep-alive-tmo=120",
    )
    eventually_in_guest(lambda: guest.call(os.path.exists, "/dev/nvme0n1"), "the namespace")
    use_device(guest, "/dev/nvme0n1")
    guest.call(shell, f"nvme disconnect --nqn={export['nqn']}")
    assert wrong_sectors(read(access, "local"), BY_HOST + BY_GUEST) == []


@pytest.mark.parametrize("kind", ["fuse", "nbd"])
def test_the_agent_serves_a_device(kind, guest, guest_curve, access):
    create_on_host(access, kind)
    attached = guest_curve("volume", "attach", kind, "--device-type", kind)
    use_device(guest, attached["device"]["device"])
    guest_curve("volume", "detach", kind)
    assert wrong_sectors(read(access, kind), BY_HOST + BY_GUEST) == []
