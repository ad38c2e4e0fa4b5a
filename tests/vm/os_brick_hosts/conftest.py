"""OpenStack's os-brick with the Cinder driver's answers. Run by `tools/vm-test --os-brick`.

The cluster, two gateways and the driver run on the host. The guest has two compute hosts, which
share its kernel but have their own NQNs.
"""

from __future__ import annotations

import os
import uuid
from pathlib import Path

import pytest
from vm.common import programs
from vm.common.guest_bed import GUEST, HOST, PROGRAMS, Host, is_up
from vm.common.remote import PORT, Remote, eventually_in_guest
from vm.nvme import nvme_bed
from vm.nvme.initiator import Initiator
from vm.os_brick_hosts import brick_calls, cinder_calls

if "CURVE_VM" not in os.environ:
    collect_ignore_glob = ["test_*.py"]

TESTS = Path(__file__).resolve().parents[2]
# The guest's /etc is read-only, and each compute host needs an NQN of its own there.
_WITH_OWN_ETC = """
mkdir -p /var/tmp/$0/nvme
cp /etc/passwd /etc/group /etc/hosts /etc/nsswitch.conf /etc/ld.so.cache /var/tmp/$0
echo $0 >/var/tmp/$0/nvme/hostid
echo nqn.2014-08.org.nvmexpress:uuid:$0 >/var/tmp/$0/nvme/hostnqn
mount --bind /var/tmp/$0 /etc
exec "$@"
"""


class Bed(nvme_bed.Bed):
    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.logs = self.logs.with_name("os-brick")

    def serve(self, machine, python: str, remote: Remote, port: int, *prefix: str) -> None:
        """Starts a Python below CURVE_VM that answers calls."""
        name = f"{Path(python).parts[0]}-{port}"
        command = [*prefix, "env", f"PATH={os.environ['PATH']}"]
        command += [f"PYTHONPATH={TESTS}:{TESTS.parent / 'cinder_driver'}", str(self._vm / python)]
        command += ["-m", "vm.common.remote", remote.address, str(port)]
        machine.call(programs.start, name, command, str(self.logs / f"{name}.log"))
        eventually_in_guest(lambda: is_up(machine, name, remote), name)


class ComputeHost(Remote):
    def __init__(self, bed: Bed, port: int) -> None:
        super().__init__(GUEST, port)
        prefix = ("unshare", "--mount", "sh", "-ec", _WITH_OWN_ETC, str(uuid.uuid4()))
        bed.serve(bed.guest, "os-brick/bin/python", self, port, *prefix)
        self.connector = self.call(brick_calls.start, GUEST)


@pytest.fixture(scope="session")
def bed():
    with Bed.running({}) as running:
        for number in (1, 2):
            nvme_bed.Gateway(running, f"gateway{number}")
        yield running


@pytest.fixture
def gateways(bed):
    for gateway in bed.nodes.values():
        gateway.start()
    return list(bed.nodes.values())


@pytest.fixture(scope="session")
def cinder(bed):
    """The process with the driver, which has only the key of a project's provisioner."""
    key, config = bed.directory / "cinder.key", bed.directory / "cinder.conf"
    bed.curve("project create cloud")
    bed.curve(f"key create cinder --role provisioner --project cloud --output {key}")
    config.write_text(
        f"[DEFAULT]\nstate_path = {bed.directory}\n"
        f"[database]\nconnection = sqlite:///{bed.directory}/cinder.db\n"
        f"[curve]\ncurve_metaservers = {','.join(bed.access['metaservers'])}\n"
        f"curve_key_file = {key}\ncurve_command = {PROGRAMS / 'curve'}\n"
    )
    remote = Remote(HOST, PORT)
    bed.serve(Host(), "openstack/python", remote, PORT)
    remote.call(cinder_calls.start, str(config))
    return remote


@pytest.fixture(scope="session")
def first(bed):
    return ComputeHost(bed, PORT + 1)


@pytest.fixture(scope="session")
def second(bed):
    return ComputeHost(bed, PORT + 2)


@pytest.fixture
def volume(cinder, gateways):
    """The id of a new volume of 1 GiB."""
    return cinder.call(cinder_calls.create, 1)


@pytest.fixture
def kernel(bed):
    initiator = Initiator(bed.guest)
    yield initiator
    initiator.disconnect_all()
