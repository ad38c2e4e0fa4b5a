"""For virtual machines and plain hosts: sector sizes, partitions, lasting names, migration."""

from __future__ import annotations

import contextlib
import json
import os
import re
import signal
import struct
import subprocess
import uuid
from pathlib import Path

import pytest
from harness.clients import nvme_host as nvme
from harness.image_server import ImageServer, qemu_img
from harness.keyed_cluster import keyed_cluster
from harness.nodes.agent import Node, fails, fio, shell
from harness.nodes.gateway import Gateway
from harness.wait import eventually

from curve_py.errors import ConflictError, InvalidError
from curve_py.proto.agent_pb2 import DEVICE_TYPE_FUSE

MIB = 1 << 20
EXACT = 16 * MIB + 512
TWO_PARTITIONS = "printf 'label: gpt\\n,8M\\n,\\n' | sfdisk -q --no-tell-kernel"


@pytest.fixture(scope="module")
def nodes(cluster):
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(contextlib.closing(Node(cluster.directory, n))) for n in "ab"]


@pytest.fixture(scope="module")
def connected(cluster):
    with cluster.connect() as found:
        yield found


@pytest.fixture
def name(cluster, connected, nodes):
    """A free name. Afterwards, all volumes and snapshots that begin with it are deleted."""
    prefix = f"vm-{uuid.uuid4().hex[:8]}"
    yield prefix
    for node in nodes:
        node.clean()
    for volume in list(connected.volumes().list()):
        if volume.name.startswith(prefix):
            connected.volumes().delete(volume.name, force=True)
    for snapshot in list(connected.snapshots().list()):
        if snapshot.name.startswith(prefix):
            connected.snapshots().delete(snapshot.name, force=True)


def attach(cluster, node, *words):
    done = node.curve(cluster, "volume", "attach", *words)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)["device"]


def write(target, pattern):
    shell(f"qemu-io -f raw -t none -c 'write -P {pattern} 512 512' '{target}'")


def reads(target, pattern):
    return not fails(f"qemu-io -f raw -t none -c 'read -P {pattern} 512 512' '{target}'")


# --- Sectors --------------------------------------------------------------------------------------


def test_a_device_with_small_sectors_keeps_each_of_them(cluster, nodes, name):
    cluster.curve("volume", "create", name, "16MiB", "--sector-size", "512B")
    device = attach(cluster, nodes[0], name)
    assert shell(f"blockdev --getss {device['device']}") == f"{device['sector_bytes']}\n" == "512\n"
    shell(
        f"{fio()} --name=v --filename={device['device']} --size=1m --rw=randwrite --bs=512 "
        "--direct=1 --ioengine=io_uring --iodepth=32 --verify=crc32c --verify_state_save=0"
    )
    shell(f"blkdiscard -f -z -o 512 -l 512 {device['device']}")
    shell(f"cmp -i 512:0 -n 512 {device['device']} /dev/zero")
    assert fails(f"cmp -i 1024:0 -n 512 {device['device']} /dev/zero")
    assert "detach" in cluster.run("volume", "sector-size", name, "4096").stderr
    nodes[0].agent.detach(volume_name=name)
    cluster.curve("volume", "sector-size", name, "4K")
    assert shell(f"blockdev --getss {attach(cluster, nodes[0], name)['device']}") == "4096\n"


@pytest.mark.parametrize("size", ["1024", "0", "", "-512", "large"])
def test_other_sector_sizes_are_refused(connected, name, size):
    with pytest.raises(InvalidError, match="512 or 4096"):
        connected.volumes().create(name, MIB, sector_size=size)


@pytest.mark.parametrize(
    ("command", "size", "reason"),
    [
        (TWO_PARTITIONS, 512, "GPT"),
        ("mkfs.xfs -q -s size=512", 512, "XFS"),
        ("mkfs.xfs -q -s size=4096", 4096, "XFS"),
        ("mkfs.ext4 -q -b 1024", 512, "ext4"),
        ("mkfs.ext4 -q -b 4096", 4096, "ext4"),
        ("echo ,,83 | sfdisk -q", 512, "most disk images"),
    ],
)
def test_an_import_detects_the_sector_size(cluster, name, tmp_path, command, size, reason):
    shell(f"truncate -s 300M {tmp_path}/disk && {command} {tmp_path}/disk")
    said = cluster.run("volume", "import", name, f"{tmp_path}/disk", json=False).stdout
    assert re.search(rf"sectors of {size} bytes, .*{reason}", said), said


def test_an_import_takes_the_sectors_of_a_device_unless_it_is_told(cluster, connected, nodes, name):
    volumes = connected.volumes()
    volumes.create(name, "16MiB")
    device = nodes[0].agent.attach(volume_name=name).device
    shell(f"dd if=/dev/urandom of={device} bs=1M count=1 oflag=direct")
    assert volumes.import_image(f"{name}-same", device, image_format="raw").sector_bytes == 4096
    shell(f"{TWO_PARTITIONS} {device}")
    assert volumes.import_image(f"{name}-gpt", device).sector_bytes == 4096
    assert volumes.import_image(f"{name}-told", device, sector_size=512).sector_bytes == 512


def test_snapshots_clones_backups_and_rollbacks_keep_the_size(cluster, connected, name, tmp_path):
    volumes = connected.volumes()
    volumes.create(name, "16MiB", sector_size=512)
    connected.snapshots().create(f"{name}@small")
    assert volumes.clone(name, f"{name}-before").sector_bytes == 512
    volumes.set_sector_size(name, 4096)
    assert volumes.clone(name, f"{name}-after").sector_bytes == 4096
    assert volumes.clone(f"{name}@small", f"{name}-clone").sector_bytes == 512
    with pytest.raises(InvalidError, match="snapshot"):
        volumes.set_sector_size(f"{name}@small", 4096)
    cluster.curve("backup", "create", f"{name}@small", "--to", str(tmp_path))
    words = ("backup", "restore", f"{name}@small", f"{name}-back", "--from", str(tmp_path))
    assert cluster.curve(*words, "--wait")["volume"]["sector_bytes"] == 512
    cluster.curve("snapshot", "rollback", f"{name}@small")
    assert volumes.get(name).sector_bytes == 512


def check_nvme_sectors(address, nqn):
    with nvme.Host(address, nqn) as host:
        page = host.identify(0, 1)
        assert (struct.unpack_from("<Q", page)[0], 1 << page[130]) == (EXACT // 512, 512)
        assert struct.unpack_from("<H", page, 64) == (7,)  # 4096 bytes are preferred
        host.io.call(nvme.WRITE, 1, (3, 0, 0), data=b"x" * 512)
        host.io.call(nvme.WRITE, 1, (EXACT // 512 - 1, 0, 0), data=b"y" * 512)


def test_nvme_exports_and_gateways_show_small_sectors(cluster, connected, name):
    connected.volumes().create(name, EXACT, sector_size=512)
    export = cluster.curve("volume", "export", name, "--nvme", "tcp:127.0.0.1:0")["export"]
    check_nvme_sectors(export["address"], export["nqn"])
    cluster.curve("volume", "unexport", name)
    with connected.volumes().open(name) as volume:
        assert volume.read(0, 4096) == bytes(1536) + b"x" * 512 + bytes(2048)
        assert volume.read(EXACT - 512, 512) == b"y" * 512
    gateway = Gateway(cluster, connected, "small-sectors")
    gateway.start()
    try:
        gateway.wait_ready()
        cluster.curve("gateway", "export", name, "--allow-any-host")
        with pytest.raises(ConflictError):
            connected.volumes().set_sector_size(name, 4096)
        check_nvme_sectors(gateway.address, export["nqn"])
        cluster.curve("gateway", "unexport", name)
    finally:
        gateway.stop()
    eventually(lambda: cluster.run("gateway", "remove", gateway.name).returncode == 0)


def content_of(connected, name):
    with connected.volumes().open(name, "read_only") as volume:
        return volume.read(0, volume.size)


def test_an_imported_disk_keeps_its_exact_size(cluster, connected, nodes, name, tmp_path):
    disk, volumes = tmp_path / "disk", connected.volumes()
    shell(f"truncate -s {EXACT} {disk} && {TWO_PARTITIONS} {disk}")
    assert volumes.import_image(name, str(disk)).size_bytes == EXACT
    uri = cluster.curve("volume", "export", name, "--nbd", f"unix:{tmp_path}/s")["export"]["uri"]
    qemu_img("convert", uri, tmp_path / "back")
    cluster.curve("volume", "unexport", name)
    device = nodes[0].agent.attach(volume_name=name).device
    shell(f"cmp {disk} {tmp_path}/back && cmp {disk} {device}")
    assert volumes.resize(name, "+4608").size_bytes == EXACT + 4608
    nodes[0].agent.refresh(volume_name=name)
    shell(f"dd if=/dev/urandom of={device} seek={EXACT // 512} count=9 oflag=direct")
    shell(f"blkdiscard -f -z -o {EXACT} {device}")
    shell(f"truncate -s +4608 {disk} && cmp {disk} {device}")


def test_copies_of_a_volume_keep_its_exact_size(connected, name, tmp_path):
    volumes, snapshots, backups = connected.volumes(), connected.snapshots(), connected.backups()
    volumes.create(name, MIB, sector_size=512)
    for number, size in enumerate((MIB + 512, MIB + 1024, 2 * MIB + 512)):
        assert volumes.resize(name, size).size_bytes == size
        with volumes.open(name) as volume:
            volume.write(size - 512, os.urandom(512))
        snapshots.create(f"{name}@s{number}")
        connected.transfers().wait(backups.create(f"{name}@s{number}", str(tmp_path)).task_id)
    assert list(snapshots.diff(f"{name}@s0")) == [(MIB, 512)]
    assert list(snapshots.diff(f"{name}@s1", base=f"{name}@s0")) == [(MIB, 1024)]
    assert list(snapshots.diff(f"{name}@s2", base=f"{name}@s1")) == [(MIB, 4096), (2 * MIB, 512)]
    backups.restore(f"{name}@s2", f"{name}-back", str(tmp_path))
    volumes.clone(name, f"{name}-clone", size=size + 512)
    assert content_of(connected, f"{name}-back") == content_of(connected, name)
    assert content_of(connected, f"{name}-clone") == content_of(connected, name) + bytes(512)


def test_a_size_is_rounded_for_large_sectors(connected, name):
    assert connected.volumes().create(name, MIB + 512).size_bytes == MIB + 4096


# --- Busy and lost devices ------------------------------------------------------------------------


@contextlib.contextmanager
def holding(script):
    """Yields the pid of a process that has run the script in a mount namespace of its own."""
    command = ["unshare", "-m", "sh", "-ec", f"{script}; exec cat"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        os.write(process.stdin.fileno(), b"\n")
        assert process.stdout.readline()
        yield process.pid


def test_a_busy_device_names_what_holds_it(connected, nodes, name, tmp_path):
    connected.volumes().create(name, "32MiB", sector_size=512)
    agent, point = nodes[0].agent, tmp_path / "a - b"
    shell(f"{TWO_PARTITIONS} {agent.attach(volume_name=name).device}")
    first, second = agent.attach(volume_name=name, partitions=True).partitions
    shell(f"mkfs.ext4 -q {second} && mkdir '{point}'")
    mount = f"mount {second} '{point}'"
    with contextlib.ExitStack() as stack:
        loop = shell(f"losetup --find --show {first}").strip()
        stack.callback(shell, f"losetup -d {loop}")
        scripts = f"exec 3<{loop}", mount, f"{mount}; cd '{point}'; umount -l .", "true"
        opener, mounter, lazy, idle = (stack.enter_context(holding(each)) for each in scripts)
        with pytest.raises(ConflictError) as refusal:
            agent.detach(volume_name=name)
    refusal.match(f"{loop}, which is stacked on {first}")
    refusal.match(rf"process {opener} \(cat\)[^;]*has {loop} open")
    refusal.match(f"process {mounter} [^;]*namespace has {second} at {point}")
    refusal.match(f"process {lazy} [^;]*uses files on {second}")
    assert f"process {idle} " not in refusal.value.message
    assert agent.detach(volume_name=name)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_forced_device_goes_with_its_last_user(connected, nodes, name, tmp_path, restarts):
    connected.volumes().create(name, "32MiB", sector_size=512)
    node = nodes[0]
    device = node.agent.attach(volume_name=name, device_type=DEVICE_TYPE_FUSE).device
    shell(f"{TWO_PARTITIONS} {device}")
    first, _ = node.agent.attach(volume_name=name, partitions=True).partitions
    shell(f"mkfs.ext4 -q {first}")
    with holding(f"mount {first} {tmp_path}"):
        assert node.agent.detach(volume_name=name, force=True)
        if restarts:
            node.stop()
            node.start()
        assert os.path.exists(first)
    eventually(lambda: not Path("/sys/block", Path(device).name).exists())


def findings_of(connected, name):
    return [each for each in connected.health().findings if each.subject.endswith(f"/{name}")]


def test_a_lost_device_is_a_finding_until_its_remedy_is_followed(cluster, connected, nodes, name):
    connected.volumes().create(name, MIB)
    device = nodes[0].agent.attach(volume_name=name).device
    nodes[1].agent.attach(volume_name=name, steal=True)
    [found] = eventually(lambda: findings_of(connected, name))
    assert (found.code, found.message.split()[0]) == ("device_lost", device)
    [step] = (each for each in found.remedies[0].steps if each.argv)
    assert step.host == nodes[0].agent.list().node_id
    assert nodes[0].curve(cluster, *step.argv[1:]).returncode == 0
    eventually(lambda: not findings_of(connected, name))


# --- Partitions and lasting names -----------------------------------------------------------------


def test_a_partitioned_image_comes_back_under_its_name(cluster, nodes, name, tmp_path):
    node, link = nodes[0], nodes[0].directory / "links" / name
    shell(f"cd {tmp_path} && truncate -s 64M disk && {TWO_PARTITIONS} disk")
    qemu_img("convert", "-O", "qcow2", tmp_path / "disk", tmp_path / "disk.qcow2")
    with ImageServer(tmp_path) as server:
        cluster.curve("volume", "import", name, f"{server.url}/disk.qcow2", "--wait")
    assert attach(cluster, node, name)["partitions"] == []
    device = attach(cluster, node, name, "--partitions", "--persist")
    assert (device["persistent_link"], len(device["partitions"])) == (str(link), 2)
    shell(f"mkfs.ext4 -q {link}-part2")
    point = node.mount(f"{link}-part2")
    (point / "file").write_text("kept")
    assert "is open" in node.curve(cluster, "volume", "detach", name).stderr
    node.kill_worker()
    node.unmount(point)

    node.stop()
    assert not os.listdir(link.parent)
    cluster.curve("volume", "rename", name, f"{name}-renamed")
    node.start()
    assert node.wait_for_volumes().returncode == 0
    point = node.mount(f"{link}-part2")
    assert (point / "file").read_text() == "kept"
    node.unmount(point)
    assert node.curve(cluster, "volume", "detach", f"{name}-renamed").returncode == 0
    assert not os.listdir(link.parent)
    assert not os.listdir(node.directory / "persistent")


@pytest.mark.parametrize("meanwhile", ["attached", "replaced"])
def test_a_start_takes_neither_a_used_volume_nor_a_namesake(
    cluster, connected, nodes, name, meanwhile
):
    first, second = nodes
    connected.volumes().create(name, MIB)
    attach(cluster, first, name, "--persist", "--steal")
    first.stop()
    if meanwhile == "replaced":
        connected.volumes().delete(name)
        connected.volumes().create(name, MIB)
    else:
        device = attach(cluster, second, name)["device"]
    first.start()
    reason = "attached exclusive" if meanwhile == "attached" else "no volume"
    waited = first.wait_for_volumes()
    assert waited.returncode == 1
    assert re.search(f"{name} is not ready: .*{reason}", waited.stderr)
    assert name in first.curve(cluster, "volume", "attachments").stdout
    assert not first.agent.list().devices
    if meanwhile == "attached":
        shell(f"dd if=/dev/zero of={device} bs=4k count=1 oflag=direct")
        [found] = eventually(lambda: findings_of(connected, name))
        assert (found.code, reason in found.message) == ("device_missing", True)
        second.agent.detach(volume_name=name)
        first.holder.send_signal(signal.SIGHUP)
        eventually(lambda: not findings_of(connected, name))
        eventually((first.directory / "links" / name).exists)
    assert first.agent.detach(volume_name=name)
    assert not first.agent.list().missing


def test_two_volumes_never_get_one_link(cluster, connected, nodes, name):
    for each in (name, f"{name}-part1"):
        connected.volumes().create(each, MIB)
    attach(cluster, nodes[0], name, "--persist")
    with pytest.raises(ConflictError, match="another persistent volume"):
        nodes[0].agent.attach(volume_name=f"{name}-part1", persist=True)
    assert len(nodes[0].agent.list().devices) == 1


# --- Live migration -------------------------------------------------------------------------------


def test_a_volume_migrates_between_agents_that_restart(cluster, connected, nodes, name):
    connected.volumes().create(name, "16MiB", sector_size=512)
    old = attach(cluster, nodes[0], name)["device"]
    assert "--migrate" in nodes[1].curve(cluster, "volume", "attach", name).stderr
    new = attach(cluster, nodes[1], name, "--migrate")["device"]
    for pattern, node in enumerate(nodes, 1):
        node.kill_worker()
        write(old, pattern)
        assert reads(new, pattern)
    connected.snapshots().create(f"{name}@during")
    nodes[0].agent.detach(volume_name=name)
    write(new, 9)
    assert reads(new, 9)
    with pytest.raises(ConflictError):
        nodes[0].agent.attach(volume_name=name, shared=True)


def test_a_second_export_never_ends_the_first_by_surprise(cluster, connected, name, tmp_path):
    connected.volumes().create(name, "16MiB")
    words, old, new = (
        ("volume", "export", name, "--nbd"),
        f"unix:{tmp_path}/a",
        f"unix:{tmp_path}/b",
    )
    old_uri = cluster.curve(*words, old)["export"]["uri"]
    assert "--migrate" in cluster.run(*words, new, "--shared").stderr
    second = cluster.curve(*words, new, "--migrate")
    assert second["fenced"] == []
    write(old_uri, 1)
    assert "--address" in cluster.run("volume", "unexport", name).stderr
    cluster.curve("volume", "unexport", name, "--address", old)
    assert reads(second["export"]["uri"], 1)
    assert cluster.curve(*words, old, "--shared", "--steal")["fenced"]
    cluster.curve("volume", "unexport", name)


def test_hosts_with_only_a_key_migrate_and_persist():
    with keyed_cluster("--metaservers", "1") as cluster, contextlib.ExitStack() as stack:
        nodes = []
        for each in "ab":
            cluster.client(each, "node", subject=each)
            nodes.append(Node(cluster.directory, each, cluster.key_file(each)))
            stack.callback(nodes[-1].close)
        cluster.root.volumes().create("disk", "16MiB", sector_size=512)
        old = attach(cluster, nodes[0], "disk")["device"]
        new = attach(cluster, nodes[1], "disk", "--migrate")["device"]
        write(old, 1)
        assert reads(new, 1)
        for node in nodes:
            node.agent.detach(volume_name="disk")

        refused = nodes[0].curve(cluster, "volume", "attach", "disk", "--persist")
        assert "curve volume publish disk --node a" in refused.stderr
        assert not cluster.root.volumes().get("disk").attachments
        cluster.curve("volume", "publish", "disk", "--node", "a")
        link = Path(attach(cluster, nodes[0], "disk", "--persist", "--steal")["persistent_link"])
        nodes[0].stop()
        cluster.signal("metaserver-1", signal.SIGSTOP)
        stack.callback(cluster.signal, "metaserver-1", signal.SIGCONT)
        nodes[0].start()
        cluster.signal("metaserver-1", signal.SIGCONT)
        eventually(link.exists)
        assert reads(link, 1)


def test_hosts_with_only_node_keys_migrate_and_take_over(tmp_path):
    with keyed_cluster() as cluster, contextlib.ExitStack() as stack:
        cluster.root.create_pool("other", copyset_count=2)
        provisioner = cluster.client("provisioner", "provisioner")
        volumes, hosts = provisioner.volumes(), {}
        for host in "ab":
            cluster.client(host, "node", subject=host)
            node = Node(cluster.directory, host, cluster.key_file(host))
            hosts[host] = stack.enter_context(contextlib.closing(node))

        def curve(key, *words, succeeds=True):
            agent = [f"CURVE_AGENT={hosts[key].agent.socket}"] if key in hosts else []
            prefix = ["env", f"CURVE_SECRET_FILE={cluster.key_file(key)}", *agent]
            done = cluster.run("volume", *words, prefix=prefix)
            assert (done.returncode == 0) == succeeds, done.stdout + done.stderr
            return json.loads(done.stdout) if succeeds else done.stdout + done.stderr

        def published():
            return [each.node_id for each in volumes.get("vm").publications]

        volumes.create("vm", "16MiB", sector_size=512)
        volumes.publish("vm", "a")
        old = curve("a", "attach", "vm")["device"]["device"]
        assert curve("provisioner", "publish", "vm", "--node", "b", "--migrate")["changed"]
        new = curve("b", "attach", "vm", "--migrate", "--persist")["device"]["device"]
        write(old, 1)
        assert reads(new, 1)
        hosts["b"].kill_worker()
        volumes.move("vm", "other")
        leader = cluster.described.metaservers.index(cluster.metaservers()[-1])
        cluster.crash(f"metaserver-{leader + 1}")
        write(new, 2)
        assert reads(old, 2)
        assert published() == ["a", "b"]
        curve("a", "detach", "vm")
        assert published() == ["b"]
        curve("a", "attach", "vm", "--steal", succeeds=False)

        # The guest goes back to an export, twice without success.
        for how in (["--nbd", f"unix:{tmp_path}/n"], ["--vhost-user", str(tmp_path / "v")]):
            volumes.publish("vm", "a", migrate=True)
            stack.callback(cluster.run, "volume", "unexport", "vm", "--force")
            export = curve("a", "export", "vm", "--migrate", *how)["export"]
            if how[0] == "--nbd":
                write(export["uri"], 3)
            assert reads(new, 3)
            curve("a", "unexport", "vm")
            assert published() == ["b"]

        takeover = {"node": "a", "steal": True}
        cluster.up()
        assert cluster.api(provisioner)("POST /volumes/vm/publish", takeover).is_success
        assert fails(f"qemu-io -f raw -t none -c 'write -P 4 512 512' '{new}'")
        assert reads(curve("a", "attach", "vm")["device"]["device"], 3)
        curve("b", "detach", "vm", "--force")
        curve("b", "attach", "vm", "--steal", succeeds=False)
