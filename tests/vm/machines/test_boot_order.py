"""docs/guides/volumes.md on a Debian 13 host with the package, libvirt, Docker and Podman.

Emulation is slow, so the cluster runs outside, and the host is set up before its first boot.
"""

from __future__ import annotations

import contextlib
import json
import re
import shutil
from pathlib import Path

import pytest
from harness.cluster import RunningCluster
from harness.image_server import qemu_img
from harness.nodes.agent import Node, shell
from harness.paths import ROOT
from harness.wait import eventually
from vm.machines.machine import SECONDS

pytestmark = pytest.mark.timeout(3000, method="signal")

# With random addresses, QEMU would translate the libraries anew for each process.
KERNEL = (
    "norandmaps init_on_alloc=0 cryptomgr.notests lsm=capability SYSTEMD_SECCOMP=0 net.ifnames=0 "
    "systemd.service_watchdogs=0 systemd.default_timeout_start_sec=600"
)
UNUSED = (
    "e2scrub_reap grub-common netavark-dhcp-proxy getty.target ldconfig systemd-udev-trigger "
    "systemd-journal-catalog-update systemd-hwdb-update systemd-binfmt timers.target"
)
# The host's only route leads to the cluster, on the loopback address outside. containerd still
# binds to that address.
NETWORK = """[Unit]
Before=network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -ec 'modprobe -a virtio_net loop fuse; ip -4 address flush lo; \\
  echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet; ip link set eth0 up; \\
  echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind; \\
  ip address add 10.0.2.15/24 dev eth0; ip route add 127.0.0.1 via 10.0.2.2'
[Install]
WantedBy=network-online.target"""
LIMIT = "etc/systemd/system/curve-volumes-wait.service.d/override.conf"
MOUNT = "srv-db.mount"
USERS = ("libvirt-guests.service", "libvirtd.service", "docker.service", "containerd.service")
# With live-restore, Docker itself stops no container at shutdown.
DOCKER = '{"bridge": "none", "iptables": false, "ip6tables": false, "live-restore": true}'
DOMAIN = """<domain type='qemu'>
<name>vm{number}</name><uuid>5b1f0c52-7d0e-4c61-9a55-0e3f6a1d2b4{number}</uuid>
<memory unit='MiB'>16</memory>{memory}
<os><type arch='x86_64' machine='pc'>hvm</type></os><features><acpi/></features>
<devices><emulator>/usr/bin/qemu-system-x86_64</emulator>
{disk}<controller type='usb' model='none'/><memballoon model='none'/></devices>
</domain>"""
# It would start on an empty directory too, and needs its volume for a while after SIGTERM.
DATABASE = """#!/busybox sh
log=/data/${container:-docker}
trap '/busybox sleep 3; echo stopped >>$log; exit' TERM
echo started >>$log
/busybox sleep 1d & wait"""
IMAGE = "localhost/database"
IMPORT = f"""import -c 'CMD ["/database"]' /root/image.tar {IMAGE}"""
GUEST_PID = "cat /run/libvirt/qemu/vm1.pid"
SECTOR_IS_WRITTEN = "dd if=/dev/curve/vm1 iflag=direct skip={} count=1 | cmp - /root/guest"


def from_guide(name, pattern):
    text = (ROOT / "docs/guides" / name).read_text()
    return re.search(pattern, text, re.DOTALL)[1].replace("IMAGE", IMAGE)


def wait(host, condition):
    host.run(f"for _ in $(seq 100); do ({condition}) >/dev/null 2>&1 && exit; sleep 4; done; false")


def check_log(host, engine, *lines):
    wait(host, f"[ $(wc -l </srv/db/data/{engine}) -ge {len(lines)} ]")
    assert tuple(host.run(f"cat /srv/db/data/{engine}").split()) == lines


def check_order(log, *steps):
    """Each line of a step comes before each line of the next one."""
    places = [sorted(log.rindex(line) for line in step) for step in steps]
    flat = [place for step in places for place in step]
    assert flat == sorted(flat), places


@pytest.fixture
def cluster(prepared, stack, tmp_path):
    cluster = RunningCluster(tmp_path / "c", "1GiB")
    stack.callback(cluster.remove)
    cluster.up("--metaservers", "1")
    stack.callback(cluster.run, "down")
    return cluster


@pytest.fixture
def files(cluster, tmp_path):
    """What the host has beside its packages, with the agent's records of two volumes."""
    servers = json.loads((cluster.directory / "cluster.json").read_text())["metaservers"]
    texts = {
        # Only the order protects the guests, and not the agent's patience.
        "etc/curve/agent.toml": 'stop_seconds = 0\ndirectory = "/var/lib/curve-agent"\n'
        f'secret_file = "/etc/curve/secret"\nmetaservers = ["{servers[0]["grpc_address"]}"]',
        "etc/curve/client.toml": f'metaservers = ["{servers[0]["grpc_address"]}"]',
        "etc/systemd/system/test-network.service": NETWORK,
        LIMIT: "[Service]\nTimeoutStartSec=10min",
        "etc/docker/daemon.json": DOCKER,
        "etc/containers/containers.conf": '[containers]\nnetns = "none"',
        "etc/libvirt/qemu/vm1.xml": DOMAIN.format(
            number=1,
            memory="",
            disk=from_guide("virtual-machines.md", "(<disk type='block'.*?</disk>)"),
        ),
        "root/db.container": from_guide("volumes.md", "```ini\n(.*?)```"),
        "root/database": DATABASE,
        "root/set-up": f"""cd /root
            apt-get -qq install -y --no-install-recommends ./curve*.deb
            systemctl -q enable curve-agent test-network
            systemctl -q mask {UNUSED}
            sed -i '/^linux/s/$/ {KERNEL}/' /boot/grub/grub.cfg
            rm /usr/bin/qemu-system-i386 # libvirt would probe it
            mkdir -p /etc/libvirt/qemu/autostart
            ln -s ../vm1.xml /etc/libvirt/qemu/autostart/
            tar cf image.tar --mode=755 database -C /bin busybox
            {from_guide("volumes.md", "(mkdir /srv/db .*?/etc/fstab)")}""",
    }
    root = tmp_path / "files"
    for name, text in texts.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(f"{text}\n")
    shutil.copy(cluster.directory / "secret", root / "etc/curve")
    with cluster.connect() as connected, contextlib.closing(Node(cluster.directory, "a")) as node:
        for name in ("vm1", "db"):
            connected.volumes().create(name, 16 << 20, sector_size=512)
            node.agent.attach(volume_name=name, persist=True)
        shell(
            f"""cd {tmp_path}
            as -o guest.o {Path(__file__).with_name("slow_guest.s")}
            objcopy -O binary -j .text guest.o files/root/guest
            dd if=files/root/guest of={node.directory}/links/vm1 conv=fsync
            mkdir -p db/data && mkfs.ext4 -q -d db {node.directory}/links/db"""
        )
        shutil.copytree(node.directory / "persistent", root / "var/lib/curve-agent/persistent")
        for name in ("vm1", "db"):
            node.agent.detach(volume_name=name)
        connected.volumes().create("vm2", 16 << 20, sector_size=512)
        with connected.volumes().open("vm2") as volume:
            volume.write(0, (root / "root/guest").read_bytes())
    return root


@pytest.fixture
def host(prepared, start, files, tmp_path):
    qemu_img("convert", "-O", "raw", prepared / "host.qcow2", tmp_path / "disk")
    shell(
        f"""cd {tmp_path} && mkdir root && unshare --mount sh -ec '
        mount -o loop,offset=$((2 << 20)) disk root && mount -t proc proc root/proc
        cp -rT {files} root && cp {prepared}/curve_*.deb root/root/
        chroot root sh -e /root/set-up
        umount -R root'"""
    )
    options = ("-cpu", "Westmere,+rdrand", "-nic", "user,model=virtio-net-pci,ipv6=off")
    return start(f"file={tmp_path}/disk,format=raw,cache=unsafe", *options, memory_mib=3072)


def test_guests_and_containers_start_after_their_volumes_and_stop_before(cluster, host):
    check_boot(host)
    host.run(f"docker {IMPORT}")
    host.run(from_guide("volumes.md", "    (docker run.*?)\n"))
    check_log(host, "docker", "started")
    check_upgrade(host)
    start_guest_on_export(cluster, host)
    host.run(f"! {SECTOR_IS_WRITTEN.format(2)}")
    # The next boot does not reach the cluster.
    host.run(f"systemctl disable --no-reload test-network && sed -i s/10min/20/ /{LIMIT}")
    host.reboot()
    check_shutdown(cluster, host)
    check_time_limit(host)
    check_late_volumes(host)
    assert "ordering cycle" not in host.run("journalctl -o cat _PID=1")


def check_boot(host):
    host.wait_for_boot()
    host.run("systemctl is-system-running --wait; ! systemctl is-failed curve-volumes-wait")
    check_order(
        host.run("journalctl -b -o cat _PID=1"),
        [f"Mounted {MOUNT}"],
        ["Reached target curve-volumes"],
        [f"Starting {unit}" for unit in USERS],
    )
    wait(host, SECTOR_IS_WRITTEN.format(1))
    assert "curve-volumes.target" in host.run("systemctl show -p After 'machine-qemu*.scope'")


def check_upgrade(host):
    guest = host.run(GUEST_PID)
    host.run("/var/lib/dpkg/info/curve.postinst configure")
    host.run("systemctl is-active curve-volumes.target && systemctl restart curve-agent")
    host.run(f"{SECTOR_IS_WRITTEN.format(1)} && kill -0 {guest}")
    check_log(host, "docker", "started")


def has_copied_itself(cluster, name, sector):
    with cluster.connect() as connected, connected.volumes().open(name, "read_only") as volume:
        return volume.read(512 * sector, 512) == volume.read(0, 512)


def start_guest_on_export(cluster, host):
    said = host.run("curve volume export vm2 --vhost-user /run/curve-exports/vm2.sock --persist")
    memory, disk = re.search("(<memoryBacking>.*?)(<disk.*</disk>)", said, re.DOTALL).groups()
    domain = DOMAIN.format(number=2, memory=memory, disk=disk)
    host.run(f'echo "{domain}" >/root/vm2.xml && virsh define /root/vm2.xml && virsh start vm2')
    eventually(lambda: has_copied_itself(cluster, "vm2", 1), seconds=SECONDS, pause_seconds=5)
    host.run("systemctl restart 'curve-export@*'")


def check_shutdown(cluster, host):
    check_order(
        host.run("journalctl -b -1 -o cat _PID=1"),
        [f"Stopped {unit}" for unit in (*USERS, "docker-")],
        [f"Unmounting {MOUNT}", f"Unmounted {MOUNT}"],
        ["Stopping curve-agent"],
    )
    assert has_copied_itself(cluster, "vm1", 2)
    assert has_copied_itself(cluster, "vm2", 2)


def check_time_limit(host):
    host.run("systemctl start docker libvirtd")
    assert host.run("systemctl is-active curve-volumes.target libvirtd docker") == "active\n" * 3
    assert host.run("systemctl show --value -p Result curve-volumes-wait") == "timeout\n"
    assert "/srv/db/data" in host.run("! docker start db")
    assert "not permitted" in host.run(f"! docker run -d -v /srv/db/data:/data {IMAGE}")
    host.run(f"podman {IMPORT} && install -Dm644 -t /etc/containers/systemd /root/db.container")
    host.run("systemctl daemon-reload && systemctl start --no-block db")
    assert host.run("docker ps -q; ls -A /srv/db") == ""
    assert "waiting" in host.run("systemctl list-jobs db.service")


def check_late_volumes(host):
    host.run("systemctl start test-network")
    check_log(host, "podman", "started")
    host.run("docker start db && virsh start vm1")
    check_log(host, "docker", "started", "stopped", "started")
