"""`curve upgrade` on hosts with a real systemd. test_packages.py also replaces the package."""

import re

import pytest
from cluster.hosts.systemd_hosts import VERIFIED_IO

pytestmark = pytest.mark.timeout(600)
SERVICES = {"metaserver": "metaserver", "chunkserver-1": "chunkserver@1", "agent": "agent"}


def pids(host):
    units = " ".join(f"curve-{unit}" for unit in SERVICES.values())
    return set(host.run(f"systemctl show --value -p MainPID {units}").split())


def test_only_the_services_with_a_replaced_library_restart_and_io_goes_on(hosts):
    one, two, three = hosts[:3]
    [token] = re.findall(r"curve join (\S+)", one.run(f"curve init --disk {one.disks[0]}"))
    for host in (two, three):
        host.run(f"curve join {token} --disk {host.disks[0]}")
    one.run("curve volume create data 64MiB")
    before = {host: pids(host) for host in (one, two, three)}
    # A security update does the same. The host's root is an overlay, so only it sees the change.
    two.run("f=$(readlink -f /usr/lib/*/liburing.so.2) && cp $f $f.new && mv $f.new $f")

    with three.spawn(VERIFIED_IO) as load:
        assert load.stdout.readline() == "attached\n", load.stderr.read()
        outcome = one.curve("upgrade --timeout 3m")
        errors = load.communicate()[1]
    assert load.returncode == 0, errors
    assert outcome == {"restarted": [f"{name} on host2" for name in SERVICES], "left": []}
    assert [len(pids(host) - old) for host, old in before.items()] == [0, 3, 0]
    assert two.curve("upgrade") == {"restarted": [], "left": []}
