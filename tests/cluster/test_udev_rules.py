"""The agent's rules, tried by `udevadm test` after udev's own rules for disks.

Each try has its own /sys, /dev and /run, in which a loop device has the name of the device.
"""

import subprocess
from pathlib import Path

import pytest

from node_agent.device_links import SYSTEM_FOLDER, DeviceLinks, guest_rules

pytestmark = pytest.mark.system

KUBELET = "/var/lib/kubelet/plugins/kubernetes.io/csi/volumeDevices/pvc-1/dev/pod-1"
MEMBER = 'ENV{ID_FS_TYPE}="LVM2_member"\n'
TRY = r"""
name=$1 entry=/sys/devices/virtual/block/$1; shift
mkfs.ext4 -qFL data disk 2M
loop=$(losetup --find --show disk)
exec 3<"$loop"
losetup --detach "$loop" # it stays until this shell exits
IFS=: read -r major minor <"/sys/block/${loop##*/}/dev"
for folder in /sys /dev /run /etc/udev /usr/lib/udev/rules.d; do mount -t tmpfs none $folder; done
cp ./*.rules /usr/lib/udev/rules.d
mknod "/dev/$name" b "$major" "$minor"
mkdir -p /sys/class/block "$entry/loop" "$entry/dm"
cd "$entry"
ln -s /sys/class/block subsystem
printf 'MAJOR=%s\nMINOR=%s\nDEVTYPE=disk\nDEVNAME=%s\n' "$major" "$minor" "$name" >uevent
for attribute; do echo "${attribute#*=}" >"${attribute%%=*}"; done
SYSTEMD_DEVICE_VERIFY_SYSFS=0 udevadm test --action=change "$entry"
"""


def tried(folder, rules, *device):
    own = Path("/usr/lib/udev/rules.d/60-persistent-storage.rules")
    (folder / own.name).write_text(own.read_text())
    (folder / "62-curve.rules").write_text(rules)
    command = ["unshare", "--mount", "sh", "-ec", TRY, "sh", *device]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    assert f"DEVNAME=/dev/{device[0]}" in done.stdout, done.stderr
    return done.stdout


@pytest.mark.parametrize(
    ("device", "on_host", "on_node"),
    [
        (["loop600000", "loop/backing_file=/curve:1"], True, True),
        (["nbd1", "backend=curve:1"], True, True),
        (["ublkb600000"], True, True),
        (["loop1", f"loop/backing_file={KUBELET}"], False, True),
        (["nvme1n1", f"model={'Curve':40}"], False, True),
        (["dm-1", "dm/name=curve-1-7-1", "dm/uuid=CRYPT-LUKS2-1"], False, True),
        (["loop1", "loop/backing_file=/srv/image"], False, False),
        (["nvme1n1", "model=Another"], False, False),
        (["dm-1", "dm/name=curve-root", "dm/uuid=LVM-1"], False, False),
        (["ublkb1"], False, False),
        (["sda"], False, False),
    ],
)
def test_lvm_is_kept_only_from_volumes(tmp_path, device, on_host, on_node):
    for for_claims, is_shielded in ((False, on_host), (True, on_node)):
        said = tried(tmp_path, MEMBER + guest_rules(for_claims=for_claims), *device)
        assert ("ID_FS_TYPE=guest_LVM2_member" in said) == is_shielded


def test_a_ublk_device_of_the_host_gets_its_links(tmp_path):
    rules = 'ENV{CURVE_FOR_HOST}="1"\n' + guest_rules(for_claims=False)
    said = tried(tmp_path, rules, "ublkb600000")
    assert "disk/by-label/data" in said
    assert "disk/by-uuid/" in said
    assert "curve-guests" not in said


def test_an_agent_in_a_pod_gives_the_rules_to_a_node_with_udev(tmp_path):
    """A udev daemon would act on the machine's devices, so the node's udevadm only takes notes."""
    (udevadm := tmp_path / "udevadm").write_text('#!/bin/sh\necho "$@" >/run/asked\n')
    udevadm.chmod(0o755)
    script = f"mount -t tmpfs none /run; mount -B {udevadm} $(command -v udevadm); echo; exec cat"
    command = ["unshare", "--mount", "sh", "-ec", script]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as node:
        assert node.stdout.readline()
        root, links = Path(f"/proc/{node.pid}/root"), DeviceLinks(SYSTEM_FOLDER)
        links.shield_guests(root)
        assert not (root / "run/udev").exists()
        (root / "run/udev").mkdir()
        (root / "run/udev/control").touch()
        links.shield_guests(root)
        [file] = (root / "run/udev/rules.d").iterdir()
        assert file.read_text() == guest_rules(for_claims=True)
        assert (root / "run/asked").read_text() == "control --reload\n"
