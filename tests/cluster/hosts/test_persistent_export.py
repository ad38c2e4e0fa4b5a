"""`curve volume export --vhost-user --persist` under a real systemd."""

from __future__ import annotations

import json

import pytest
from harness.wait import eventually

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

SOCKET = "/run/curve-exports/vm.sock"
EXPORT = f"volume export vm --vhost-user {SOCKET}"
CONNECT = f"python -c 'import socket; socket.socket(socket.AF_UNIX).connect(\"{SOCKET}\")'"


def test_systemd_restarts_an_export_which_refuses_its_guest_once_it_is_lost(host):
    host.run("id libvirt-qemu || useradd --system libvirt-qemu")
    host.run("mkdir /var/lib/disk && curve init --disk /var/lib/disk --size 256MiB")
    host.run("curve pool create one --replicas 1 --accept-risk")
    host.run("curve volume create vm 16MiB --pool one")
    host.curve(EXPORT)
    said = host.curve(f"{EXPORT} --persist")
    unit = said["unit"]
    assert "exports 'vm'" in host.run("curve leave --local", code=1)

    def shows(*lines):
        shown = host.run(f"systemctl show -p NRestarts,ActiveState {unit}")
        return set(lines) <= set(shown.split())

    host.run(f"kill -9 {said['export']['pid']}")
    eventually(lambda: shows("NRestarts=1", "ActiveState=active"), pause_seconds=0.5)

    # As at a boot, where /run is empty and the cluster does not answer at first.
    host.run("systemctl stop 'curve-*' && rm -r /run/curve-exports")
    host.run("systemctl restart --no-block multi-user.target")
    host.run("systemctl start curve-volumes.target")
    host.run(f"setpriv --reuid=libvirt-qemu {CONNECT}")
    assert "PermissionError" in host.run(f"setpriv --reuid=nobody {CONNECT}", code=1)

    [export] = host.curve("volume show vm")["exports"]
    host.run(f"curve volume detach vm --force --attachment {export['attachment_id']}")
    host.run(f"systemctl restart {unit} && setpriv --reuid=libvirt-qemu {CONNECT}")
    assert "has lost volume" in host.run(f"systemctl show -p StatusText {unit}")
    assert "has lost volume" in host.run(f"curve {EXPORT}", code=1)
    assert host.curve("volume show vm")["exports"] == []
    services = json.loads(host.run("curve internal host-services"))["services"]
    assert [each["name"] for each in services if each.get("stopped")] == [unit[6:-8]]
    host.run("curve volume unexport vm && curve volume delete vm")
    assert host.run("find /etc/curve /etc/systemd -name '*export*vm*'") == ""
