"""`curve upgrade` on hosts with a real systemd. test_packages.py also replaces the package."""

import json
import re

import pytest
from cluster.hosts.systemd_hosts import REPLACE_LIBRARY, VERIFIED_IO

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]
SERVICES = {"metaserver": "metaserver", "chunkserver-1": "chunkserver@1", "agent": "agent"}


def pids(host):
    units = " ".join(f"curve-{unit}" for unit in SERVICES.values())
    return set(host.run(f"systemctl show --value -p MainPID {units}").split())


def export(host, volume):
    """Creates the volume and a persistent export, and returns the name of that service."""
    host.run(f"curve volume create {volume} 16MiB")
    unit = host.curve(f"volume export {volume} --vhost-user /run/{volume}.sock --persist")["unit"]
    return unit.removeprefix("curve-").removesuffix(".service")


def shown(host, service, name="MainPID"):
    return int(host.run(f"systemctl show --value -p {name} curve-{service}"))


def test_only_the_services_with_a_replaced_library_restart_and_io_goes_on(hosts):
    one, two, three = hosts[:3]
    [token] = re.findall(r"curve1-\S+", one.run(f"curve init --disk {one.disks[0]}"))
    for host in (two, three):
        host.run(f"curve join {token} --disk {host.disks[0]}")
    one.run("curve volume create data 64MiB")
    exported = export(two, "vm")
    before = {host: pids(host) for host in (one, two, three)}
    two.run(REPLACE_LIBRARY)

    with three.spawn(VERIFIED_IO) as load:
        assert load.stdout.readline() == "attached\n", load.stderr.read()
        outcome = one.curve("upgrade --timeout 3m")
        errors = load.communicate()[1]
    assert load.returncode == 0, errors
    restarted = [f"{name} on host2" for name in (*SERVICES, exported)]
    assert outcome == {"restarted": restarted, "left": []}
    assert [len(pids(host) - old) for host, old in before.items()] == [0, 3, 0]
    assert two.curve("upgrade") == {"restarted": [], "left": []}


def test_exports_restart_one_at_a_time_and_only_if_their_guests_keep_their_disks(host):
    host.run("mkdir /var/lib/disk && curve init --disk /var/lib/disk --size 256MiB")
    host.run("curve pool create default --replicas 1 --accept-risk")
    volumes = ("lost", "moving", "stopped", "vm-1", "vm-2")
    lost, moving, stopped, first, second = (export(host, volume) for volume in volumes)
    [taken] = host.curve("volume show lost")["exports"]
    host.run(f"curve volume detach lost --force --attachment {taken['attachment_id']}")
    host.run("curve volume export moving --vhost-user /run/target.sock --migrate")
    host.run(f"systemctl stop curve-{stopped}")
    before = {name: shown(host, name) for name in (lost, moving, stopped, first, second)}
    host.run(REPLACE_LIBRARY)

    def changed():
        return [name for name, pid in before.items() if shown(host, name) != pid]

    host.run("systemctl stop curve-metaserver")
    report = json.loads(host.run(f"curve internal host-services --restart={first}"))
    assert [each["name"] for each in report["services"] if "obstacle" in each] == [first]
    assert changed() == []
    host.run("systemctl start curve-metaserver")

    outcome = json.loads(host.run("curve upgrade --timeout 2m --json; [ $? = 1 ]"))
    assert outcome["restarted"][-2:] == [f"{first} on host1", f"{second} on host1"]
    about_lost, about_moving = outcome["left"]
    assert "has lost volume 'lost'" in about_lost
    assert "'moving' is in a live migration" in about_moving
    assert changed() == [first, second]
    served_again = shown(host, first, "ActiveEnterTimestampMonotonic")
    assert served_again < shown(host, second, "ActiveExitTimestampMonotonic")

    host.run("curve volume unexport moving --address /run/target.sock")
    host.run("curve volume unexport lost")
    assert host.curve("upgrade") == {"restarted": [f"{moving} on host1"], "left": []}


def test_an_agent_without_a_metrics_port_gets_one_unless_the_operator_has_opted_out(host):
    host.run("mkdir /var/lib/disk && curve init --disk /var/lib/disk --size 256MiB")
    settings, metrics = "/etc/curve/agent.toml", "curl -sSf 10.0.0.1:7801/metrics"
    host.run(f"""sed -i 's/^http_listen.*/http_listen = ""/' {settings}""")
    assert host.curve("upgrade") == {"restarted": [], "left": []}

    # This host has skipped 0.6.0, and has rebooted since it got the new package.
    host.run(f"sed -i /^http_listen/d {settings} && systemctl restart curve-agent")
    host.run(metrics, code=7)
    assert host.curve("upgrade") == {"restarted": ["agent on host1"], "left": []}
    assert "curve_agent_devices{" in host.run(metrics)
