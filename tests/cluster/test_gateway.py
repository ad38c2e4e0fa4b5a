"""Two `curve-gateway` processes on a real cluster, with the initiator of nvme_host.py."""

from __future__ import annotations

import contextlib
import itertools
import signal

import pytest
from harness.clients import nvme_host as nvme
from harness.clients.nvme_host import BLOCK, HOST_NQN, Host
from harness.nodes.gateway import Gateway
from harness.programs.pauses import paused
from harness.wait import eventually

from curve_py.client import NvmeHost
from curve_py.errors import ConflictError

MIB = 1 << 20
OLD, NEW = b"o" * BLOCK, b"n" * BLOCK
OTHER_NQN = "nqn.2026-01.org.example:other"
_numbers = itertools.count()


@pytest.fixture(scope="module")
def client(cluster):
    with cluster.connect() as connected:
        yield connected


@pytest.fixture(scope="module")
def pair(cluster, client):
    both = [Gateway(cluster, client, name) for name in "ab"]
    yield both
    for gateway in both:
        gateway.stop()
    eventually(
        lambda: all(each.state == "down" for each in client.gateways().list().gateways),
        retry_on=OSError,
    )
    for gateway in both:
        client.gateways().remove(gateway.name)
        assert "Traceback" not in gateway.log.read_text()


class Disk:
    """A volume that is exported on both gateways."""

    def __init__(self, client, pair):
        self.name, self.gateways = f"gateway-disk-{next(_numbers)}", client.gateways()
        self.hosts = contextlib.ExitStack()
        client.volumes().create(self.name, 64 * MIB)
        self.nqn = self.gateways.export(self.name, hosts=[HOST_NQN, OTHER_NQN]).nqn
        self._pair = pair

    def roles(self):
        """The active gateway and the standby."""
        active = self.gateways.wait(self.name).active
        return sorted(self._pair, key=lambda gateway: gateway.name != active)

    def connect(self, gateway, host_nqn=HOST_NQN, **keys):
        return self.hosts.enter_context(Host(gateway.address, self.nqn, host_nqn, **keys))


@pytest.fixture
def disk(client, pair):
    for gateway in pair:
        gateway.start()
    for gateway in pair:
        gateway.wait_ready()
    made = Disk(client, pair)
    with made.hosts:
        yield made
    client.volumes().delete(made.name, force=True)


def optimized(host):
    eventually(lambda: host.ana_state() == nvme.OPTIMIZED, retry_on=OSError)
    return host


def status_of(function, *arguments):
    with pytest.raises(nvme.NvmeError) as caught:
        function(*arguments)
    return caught.value.status


def test_health_names_two_machines_with_one_nqn(disk, client):
    active, _ = disk.roles()
    for source in ("127.0.0.2", "127.0.0.2", "127.0.0.2", "127.0.0.3"):  # the host has moved
        disk.connect(active, OTHER_NQN, source=source)
    for source in ("127.0.0.4", "127.0.0.5", "127.0.0.4"):
        disk.connect(active, source=source)

    [rivals] = eventually(lambda: disk.gateways.wait(disk.name).rival_hosts)
    assert (rivals.nqn, rivals.addresses) == (HOST_NQN, ("127.0.0.4", "127.0.0.5"))
    [found] = eventually(lambda: [f for f in client.health().findings if "nqn" in f.code])
    assert (found.code, found.subject) == ("export_nqn_shared", disk.name)
    assert f"127.0.0.4 and 127.0.0.5 both use '{disk.name}' as host {HOST_NQN}" in found.message
    disk.hosts.close()
    eventually(lambda: not disk.gateways.wait(disk.name).rival_hosts)


def test_health_names_a_host_that_uses_the_standby(disk, client, cluster):
    def found():
        return [each for each in client.health().findings if each.code == "export_standby_used"]

    active, standby = disk.roles()
    for nqn in (OTHER_NQN, HOST_NQN):
        disk.connect(active, nqn).write(0, OLD)
        second = disk.connect(standby, nqn)
    assert status_of(second.write, 0, NEW) == nvme.ANA_INACCESSIBLE
    [finding] = eventually(found)
    assert f"Host {HOST_NQN} sends I/O" in finding.message
    paths = disk.gateways.wait(disk.name).paths
    assert [nqn for path in paths for nqn in path.misdirected_hosts] == [HOST_NQN]

    assert f"curve gateway move {disk.name} --gateway {standby.name}" in finding.remedy
    cluster.curve("gateway", "move", disk.name, "--gateway", standby.name)
    optimized(second).write(0, NEW)
    eventually(lambda: not found())


def test_both_paths_show_one_namespace_and_its_growth(disk, client):
    active, standby = disk.roles()
    first, second = disk.connect(active), disk.connect(standby)
    assert (first.ana_state(), second.ana_state()) == (nvme.OPTIMIZED, nvme.INACCESSIBLE)
    assert first.controller_id != second.controller_id
    assert first.identify(3, 1) == second.identify(3, 1)
    found = {f"{ip}:{port}" for nqn, ip, port in nvme.discover(standby.address) if nqn == disk.nqn}
    assert found == {active.address, standby.address}
    assert status_of(second.write, 0, OLD) == nvme.ANA_INACCESSIBLE

    client.volumes().resize(disk.name, 128 * MIB)
    for host in (first, second):
        assert host.next_event() == nvme.CHANGED_NAMESPACES_LOG
        assert host.size_bytes() == 128 * MIB
    first.write(100 * MIB, NEW)
    assert f'curve_client_writes_total{{volume="{disk.name}"}} 1.0' in active.page("metrics")

    with pytest.raises(ConflictError, match="curve gateway unexport"):
        client.volumes().open(disk.name)
    disk.gateways.unexport(disk.name, force=True)
    with pytest.raises((nvme.NvmeError, ConnectionError)):
        first.write(100 * MIB, OLD)
    with client.volumes().open(disk.name) as volume:
        assert volume.read(100 * MIB, BLOCK) == NEW
        volume.discard(0, MIB)
        assert volume.stats()["completed"] == 2  # the progress that a gateway watches


def test_either_gateway_may_be_killed_and_comes_back_with_the_export(disk):
    active, standby = disk.roles()
    first = disk.connect(active)
    standby.stop(signal.SIGKILL)
    first.write(0, OLD)
    standby.start()
    second = eventually(
        lambda: disk.connect(standby), retry_on=OSError
    )  # an NVMe refusal would fail the test
    first.write(0, NEW)
    active.stop(signal.SIGKILL)
    assert second.next_event() == nvme.ANA_LOG
    assert second.read(0, BLOCK) == NEW

    assert standby.stop() == 0  # with no gateway left to take over
    assert "None of its gateways is up" in disk.gateways.get(disk.name).problem
    active.start()
    assert (
        optimized(eventually(lambda: disk.connect(active), retry_on=OSError)).read(0, BLOCK) == NEW
    )


@pytest.mark.parametrize("misses_the_takeover", [False, True])
def test_a_write_in_the_socket_of_a_paused_gateway_never_lands(disk, misses_the_takeover):
    """R12, R13. A gateway that misses the takeover is active before and after its pause."""
    active, standby = disk.roles()
    first, second = disk.connect(active), disk.connect(standby)
    first.write(BLOCK, OLD)
    with paused(active.process.pid):
        stale = first.start_write(0, OLD)
        optimized(second).write(0, OLD)  # the host's retry
        second.write(0, NEW)
        if misses_the_takeover:
            assert standby.stop() == 0
    with pytest.raises((nvme.NvmeError, ConnectionError)):
        first.io.wait(stale)
    if not misses_the_takeover:
        assert second.read(0, BLOCK) == NEW
        eventually(
            lambda: "standby" in [p.state for p in disk.gateways.get(disk.name).paths],
            retry_on=OSError,
        )
        assert standby.stop() == 0
        assert disk.gateways.get(disk.name).active == active.name  # it has handed over
    assert disk.roles()[0] is active
    with pytest.raises(ConnectionError):  # a copy that the network has delayed until now
        first.write(0, OLD)
    assert disk.connect(active).read(0, BLOCK) == NEW


def test_a_removed_host_cannot_write_through_a_gateway_that_does_not_know(disk, pair):
    active, _ = disk.roles()
    removed = disk.connect(active)
    removed.write(0, NEW)
    with paused(active.process.pid):
        disk.gateways.update(disk.name, disallow=[HOST_NQN])
        late = removed.start_write(0, OLD)
    with pytest.raises((nvme.NvmeError, ConnectionError)):
        removed.io.wait(late)
    assert disk.connect(disk.roles()[0], OTHER_NQN).read(0, BLOCK) == NEW
    eventually(
        lambda: "standby" in [p.state for p in disk.gateways.get(disk.name).paths], retry_on=OSError
    )
    assert [status_of(disk.connect, gateway) for gateway in pair] == [nvme.INVALID_HOST] * 2


def test_the_other_hosts_stay_connected_when_one_is_removed(disk):
    active, _ = disk.roles()
    removed, other = disk.connect(active), disk.connect(active, OTHER_NQN)
    removed.write(0, OLD)
    with paused(active.process.pid):
        late, held = removed.start_write(BLOCK, OLD), other.start_write(0, NEW)
        disk.gateways.update(disk.name, disallow=[HOST_NQN])
    with pytest.raises((nvme.NvmeError, ConnectionError)):
        removed.io.wait(late)
    assert status_of(other.io.wait, held) == nvme.ANA_INACCESSIBLE  # a host then sends it again
    assert disk.roles()[0] is active
    other.write(0, NEW)
    assert other.read(0, 2 * BLOCK) == NEW + bytes(BLOCK)


def test_a_gateway_that_misses_a_removal_drops_the_connection_of_the_readmitted_host(disk):
    active, _ = disk.roles()
    host = disk.connect(active)
    with paused(active.process.pid):
        disk.gateways.update(disk.name, disallow=[OTHER_NQN])  # it may yet receive this version
        disk.gateways.update(disk.name, disallow=[HOST_NQN])
        disk.gateways.update(disk.name, allow=[HOST_NQN])
    disk.roles()
    with pytest.raises(ConnectionError):
        host.write(0, OLD)


@pytest.mark.parametrize("ends_the_export", [False, True])
def test_a_private_host_never_gets_its_old_subsystem_back(disk, pair, ends_the_export):
    """A host that was cut off reconnects to the subsystem that it knows, with its queued writes."""
    private = NvmeHost(HOST_NQN, private=True)

    def subsystem():
        return disk.gateways.wait(disk.name).hosts[0].subsystem_nqn

    def connect(gateway, nqn, host_nqn=HOST_NQN):
        return disk.hosts.enter_context(Host(gateway.address, nqn, host_nqn))

    disk.gateways.update(disk.name, allow=[private])
    old, active = subsystem(), disk.roles()[0]
    first = connect(active, old)
    first.write(0, OLD)
    assert disk.connect(active, OTHER_NQN).read(0, BLOCK) == OLD
    assert status_of(connect, active, old, OTHER_NQN) == nvme.INVALID_HOST
    disk.gateways.update(disk.name, allow=[HOST_NQN])  # a repetition changes nothing
    assert subsystem() == old
    first.write(0, NEW)

    if ends_the_export:
        disk.gateways.unexport(disk.name, force=True)
        for _ in range(2):
            disk.gateways.export(disk.name, hosts=[private])
    else:
        disk.gateways.update(disk.name, disallow=[HOST_NQN])
        disk.gateways.update(disk.name, allow=[private])
    new = subsystem()
    for gateway, nqn in itertools.product(pair, (old, disk.nqn)):
        with pytest.raises(nvme.NvmeError) as refusal:
            connect(gateway, nqn)
        assert refusal.value.do_not_retry
    with pytest.raises(ConnectionError):
        first.write(0, OLD)
    second = connect(disk.roles()[0], new)
    assert second.read(0, BLOCK) == NEW
    eventually(lambda: any(p.connected_hosts for p in disk.gateways.get(disk.name).paths))


def test_a_move_to_another_pool_keeps_the_export_and_its_host(disk, cluster):
    host = disk.connect(disk.roles()[0])
    before = host.identify(3, 1)
    host.write(0, OLD)
    cluster.curve("pool", "create", "other")
    cluster.curve("volume", "move", disk.name, "--pool", "other", "--wait")
    assert disk.gateways.wait(disk.name).nqn == disk.nqn
    assert (host.identify(3, 1), host.read(0, BLOCK)) == (before, OLD)
    host.write(0, NEW)
    assert host.read(0, BLOCK) == NEW


def test_the_provisioner_of_a_project_manages_only_its_exports(disk, cluster, client, tmp_path):
    key = tmp_path / "shop.key"
    cluster.curve("project", "create", "shop")
    cluster.curve(*f"key create shop --role provisioner --project shop --output {key}".split())

    def run(command):
        answer = cluster.curve(*command.split(), "--secret", str(key))
        assert disk.name not in str(answer)
        return answer

    run("volume create shop.db 64MiB")
    export = run(f"gateway export shop.db --allow-host {HOST_NQN} --private")["export"]
    [address] = [path["address"] for path in export["paths"] if path["state"] == "active"]
    with Host(address, export["hosts"][0]["subsystem_nqn"]) as host:
        host.write(0, NEW)
    assert run(f"gateway allow shop.db {OTHER_NQN}")["export"]["ready"]
    assert len(run(f"gateway disallow shop.db {HOST_NQN}")["export"]["hosts"]) == 1
    assert [each["export_count"] for each in run("gateway list")["gateways"]] == [1, 1]
    assert run("gateway unexport shop.db")["was_exported"]
    client.volumes().delete("shop.db")


def test_keys_and_rights_reach_the_gateways_but_no_log(disk, cluster):
    keys = {"key": nvme.new_key(), "controller_key": nvme.new_key()}
    disk.gateways.update(disk.name, allow=[NvmeHost(HOST_NQN, **keys, read_only=True)])
    active, standby = disk.roles()
    assert status_of(disk.connect, standby) == nvme.AUTHENTICATION_REQUIRED
    assert status_of(disk.connect(active, **keys).write, 0, OLD) == nvme.WRITE_PROTECTED
    logs = "".join(log.read_text() for log in cluster.directory.rglob("*.log"))
    assert disk.name in logs
    assert not [key for key in keys.values() if key.split(":")[2] in logs]
    cluster.curve("gateway", "allow", disk.name, HOST_NQN)
    assert status_of(disk.connect, standby) == nvme.AUTHENTICATION_REQUIRED

    disk.gateways.unexport(disk.name, force=True)
    disk.gateways.export(disk.name, any_host=True, read_only=True)
    reader = disk.connect(disk.roles()[0])
    assert reader.read(0, BLOCK) == bytes(BLOCK)
    assert status_of(reader.write, 0, OLD) == nvme.WRITE_PROTECTED


def test_hosts_need_no_metaserver(disk, cluster):
    active, _ = disk.roles()
    seen = len(active.log.read_text())
    with paused(*cluster.pids("meta").values()):
        eventually(lambda: "a heartbeat failed" in active.log.read_text()[seen:], retry_on=OSError)
        host = disk.connect(active)
        host.write(0, NEW)
        assert host.read(0, BLOCK) == NEW


def test_a_second_process_gets_a_name_only_from_a_silent_one(disk, cluster, client):
    active, _ = disk.roles()
    twin = Gateway(cluster, client, active.name)
    twin.start()
    try:
        eventually(lambda: "A second copy of gateway" in twin.log.read_text(), retry_on=OSError)
        with pytest.raises(ConnectionRefusedError):
            disk.connect(twin)
        with paused(active.process.pid):
            twin.wait_ready()
        assert active.process.wait(60) == 1
        assert twin.address in [path.address for path in disk.gateways.wait(disk.name).paths]
    finally:
        twin.stop()


def test_a_gateway_with_an_invalid_name_exits(cluster, client):
    gateway = Gateway(cluster, client, "rack 1")
    gateway.start()
    try:
        assert gateway.process.wait(60) == 1
    finally:
        gateway.stop()
    assert "'rack 1' is no gateway name: letters, digits" in gateway.log.read_text()
