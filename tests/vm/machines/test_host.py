"""A Debian 13 host without a compiler: the package, /etc/fstab, needrestart, and a real reboot."""

from __future__ import annotations

import os

import pytest
from harness.image_server import qemu_img
from harness.nodes.agent import shell

pytestmark = pytest.mark.timeout(3000, method="signal")

PIDS = "systemctl show --value -p MainPID curve-agent curve-metaserver curve-chunkserver@1"
WRITE = "for m in /srv/plain /srv/part; do dd if=/bin/sh of=$m/{0} conv=fsync || exit; done"
FSTAB = "/dev/curve/plain /srv/plain ext4 defaults 0 2"


@pytest.fixture
def disk(prepared, tmp_path):
    """The image with the package. apt runs in a chroot, because the guest has no network."""
    qemu_img("convert", "-O", "raw", prepared / "debian.qcow2", tmp_path / "disk")
    [deb] = prepared.glob("curve_*.deb")
    shell(
        f"""cd {tmp_path} && mkdir root && unshare --mount sh -ec '
        mount -o loop,offset=$((2 << 20)) disk root && mount -t proc proc root/proc
        cp {deb} root/root/
        chroot root sh -ec "cd /root; apt-get -qq install -y --no-install-recommends ./curve*.deb
          rm curve*.deb; apt-get clean; ! command -v gcc cc g++"
        umount -R root'"""
    )
    return tmp_path / "disk"


def test_volumes_of_fstab_outlast_restarts_and_a_reboot(start, disk, tmp_path):
    (tmp_path / "store").touch()
    os.truncate(tmp_path / "store", 1 << 30)
    store = ("-drive", f"file={tmp_path}/store,format=raw,id=store,if=none")
    host = start(
        f"file={disk},format=raw", *store, "-device", "virtio-blk,drive=store", "-smp", "2",
        memory_mib=2048,
    )  # fmt: skip
    host.wait_for_boot()
    host.run("curve init --address 127.0.0.1 --disk /dev/vdb")
    host.run("curve pool create --replicas 1 --accept-risk --copysets 4 && modprobe nbd max_part=0")
    host.run("curve volume create plain 64MiB && curve volume create parts 64MiB --sector-size 512")
    host.run("mkfs.ext4 -q $(curve volume attach plain --persist) && mkdir /srv/plain /srv/part")
    attach = "curve volume attach parts --persist --partitions --device-type nbd"
    host.run(f"echo , | sfdisk -q --no-tell-kernel $({attach})")
    advised = host.run(attach).rpartition("/etc/fstab: ")[2].replace("/MOUNT/POINT", "/srv/part")
    host.run("mkfs.ext4 -q /dev/curve/parts-part1")
    host.run(f"printf '{FSTAB}\\n{advised.strip()}\\n' >>/etc/fstab")
    host.run("systemctl daemon-reload && systemctl start srv-plain.mount srv-part.mount")

    before = host.run(PIDS)
    host.run("f=$(readlink -f /usr/lib/*/libssl.so.3) && cp $f $f.new && mv $f.new $f")
    assert "curve-agent" in host.run("needrestart -l -r a")
    assert host.run(PIDS) == before
    host.run(f"systemctl restart curve-agent && {WRITE.format('restarted')}")
    assert host.run(PIDS) != before

    host.run("cp /bin/sh /srv/plain/unsynced && cp /bin/sh /srv/part/unsynced")
    host.reboot()
    host.run("until mountpoint -q /srv/part && mountpoint -q /srv/plain; do sleep 1; done")
    host.run("for file in /srv/p*/restarted /srv/p*/unsynced; do cmp /bin/sh $file || exit; done")
    host.run(f"test -s /srv/part/unsynced -a -s /srv/plain/unsynced && {WRITE.format('rebooted')}")
    assert "recover" not in host.run("journalctl -b -o cat -t systemd-fsck; dmesg | grep EXT4")
    shutdown = host.run("journalctl -b -1 -o cat _PID=1").rpartition("Stopping curve-agent")[0]
    assert "Unmounted srv-plain.mount" in shutdown
    assert "Unmounted srv-part.mount" in shutdown
    assert "ordering cycle" not in host.run("journalctl -o cat _PID=1")
