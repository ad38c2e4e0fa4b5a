"""/dev/curve/NAME and /dev/curve/NAME-partN, the lasting names of persistent volumes.

systemd waits only for links that udev knows, so each device also gets a rule below /run. The agent
creates the links itself too, because udev may be missing or slow. Invariant: a rule matches one
volume's device alone, even if the kernel gives its number to another.

One more rule covers all of Curve's devices. It keeps the host from activating the volume groups and
RAID arrays of a guest, which would hold the device open and write to it behind the guest's back. A
persistent volume whose partitions the host sees belongs to the host, and is exempt. On a Kubernetes
node, the rule protects claims likewise. Blocks.
"""

from __future__ import annotations

import contextlib
import os
import re
from pathlib import Path

from curve_py.base.files import write_durably
from curve_py.errors import ConflictError, CurveError
from curve_py.linux.programs import run_program
from curve_py.linux.read_ahead import is_sysfs_writable
from node_agent import partitions

SYSTEM_FOLDER = Path("/dev/curve")
_UDEV = Path("/run/udev")
_GUEST_FILE = "rules.d/62-curve-guests.rules"
# These run after blkid (60) and a volume's own rules (61), and before those of mdadm (64) and LVM
# (69), which go by ID_FS_TYPE. multipath claims only SCSI, DASD and NVMe devices. The links let one
# pattern in LVM's filter hide the devices from its commands too, which ask no udev rule.
# udev before 257 does not look into ublk devices, so these rules do that, and add its usual links.
_GUEST_RULES = """\
ACTION=="remove", GOTO="curve_end"
SUBSYSTEM!="block", GOTO="curve_end"
KERNEL=="nbd*", ATTRS{backend}=="curve:*", GOTO="curve_device"
KERNEL=="loop*", ATTRS{loop/backing_file}=="*/curve:*", GOTO="curve_device"
KERNEL=="ublkb[5-9][0-9][0-9][0-9][0-9][0-9]*", GOTO="curve_ublk"
KERNEL=="ublkb10[0-4][0-9][0-9][0-9][0-9]*", GOTO="curve_ublk"
@CLAIMS@GOTO="curve_end"
LABEL="curve_ublk"
ENV{ID_FS_TYPE}=="?*", GOTO="curve_device"
IMPORT{builtin}="blkid"
ENV{ID_PART_ENTRY_UUID}=="?*", SYMLINK+="disk/by-partuuid/$env{ID_PART_ENTRY_UUID}"
ENV{ID_PART_ENTRY_NAME}=="?*", SYMLINK+="disk/by-partlabel/$env{ID_PART_ENTRY_NAME}"
ENV{ID_FS_USAGE}!="filesystem|other|crypto", GOTO="curve_device"
ENV{ID_FS_UUID_ENC}=="?*", SYMLINK+="disk/by-uuid/$env{ID_FS_UUID_ENC}"
ENV{ID_FS_LABEL_ENC}=="?*", SYMLINK+="disk/by-label/$env{ID_FS_LABEL_ENC}"
LABEL="curve_device"
ENV{CURVE_FOR_HOST}=="1", GOTO="curve_end"
SYMLINK+="curve-guests/%k"
ENV{ID_FS_TYPE}=="LVM2_member|*_raid_member|bcache", ENV{ID_FS_TYPE}="guest_$env{ID_FS_TYPE}"
LABEL="curve_end"
"""
# A node also sees a claim through the kubelet's own loop device on top of a raw block volume,
# through NVMe/TCP, and decrypted. On a host, the last two may be the host's own disks.
_CLAIM_RULES = """\
ATTRS{loop/backing_file}=="*/kubernetes.io/csi/volumeDevices/*", GOTO="curve_device"
KERNEL=="nvme*", ATTRS{model}=="Curve", GOTO="curve_device"
KERNEL=="dm-*", ATTR{dm/name}=="curve-*", ATTR{dm/uuid}=="CRYPT-*", GOTO="curve_device"
"""
_RELOAD_SECONDS = 10.0  # udev also finds new rules by itself, a few seconds later


def guest_rules(*, for_claims: bool) -> str:
    return _GUEST_RULES.replace("@CLAIMS@", _CLAIM_RULES if for_claims else "")


def may_collide(name: str, other: str) -> bool:
    """Whether two volumes with these names could want the same link."""
    shorter, longer = sorted((name, other), key=len)
    return re.fullmatch(rf"{re.escape(shorter)}(-part\d+)?", longer) is not None


class DeviceLinks:
    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def path(self, name: str) -> Path:
        return self._folder / name

    def check_free(self, name: str) -> None:
        """Raises ConflictError, as for a namesake of another cluster."""
        if (path := self.path(name)).exists():
            raise ConflictError(
                f"{path} is another device already.", "Detach that one, or rename the volume."
            )

    def shield_guests(self, node_root: Path | None = None) -> None:
        """Call it before the first attach. The rule stays, because devices can outlive the agent.
        An agent in a Pod gives the root directory of its node. Raises OSError, CurveError.
        """
        if node_root is not None:
            udev = node_root / _UDEV.relative_to("/")
            if (udev / "control").exists():
                _install(udev / _GUEST_FILE, guest_rules(for_claims=True), node_root)
        elif self._has_udev:
            _install(_UDEV / _GUEST_FILE, guest_rules(for_claims=False))

    def put(self, name: str, uuid: str, device: str, *, is_for_host: bool) -> None:
        """Raises OSError, CurveError."""
        self._folder.mkdir(parents=True, exist_ok=True)
        self._folder.chmod(0o755)
        parts = partitions.listed(device)
        # The volume's own link comes last, because the boot waits only for that one.
        targets = {f"{name}-part{n}": path for n, path in parts.items()} | {name: device}
        for link, target in targets.items():
            fresh = self.path(f".{uuid}")
            fresh.unlink(missing_ok=True)
            fresh.symlink_to(target)
            fresh.replace(self.path(link))
        self._unlink(name, but=set(targets))
        if self._has_udev:
            rules = _rules(name, uuid, Path(device).name, is_for_host)
            is_new = _install(_rule_file(uuid), rules)
            # LVM looks at a loop device when it changes, and at the others when they are added.
            actions = ("add", "change") if is_for_host and is_new else ("change",)
            for each in targets.values() if is_sysfs_writable() else ():
                for action in actions:
                    Path("/sys/class/block", Path(each).name, "uevent").write_text(action)

    def remove(self, name: str, uuid: str) -> None:
        """Raises OSError."""
        self._unlink(name, but=set())
        # An earlier agent may have given the file another number.
        for file in _UDEV.glob(f"rules.d/*-curve-{uuid}.rules") if self._has_udev else ():
            file.unlink()
            with contextlib.suppress(CurveError):
                run_program("udevadm", "control", "--reload")

    def _unlink(self, name: str, but: set[str]) -> None:
        for link in os.listdir(self._folder) if self._folder.exists() else ():
            if len(link) >= len(name) and may_collide(name, link) and link not in but:
                self.path(link).unlink(missing_ok=True)

    @property
    def _has_udev(self) -> bool:
        return self._folder == SYSTEM_FOLDER and (_UDEV / "control").exists()


def _rule_file(uuid: str) -> Path:
    return _UDEV / "rules.d" / f"61-curve-{uuid}.rules"


def _install(file: Path, rules: str, root: Path | None = None) -> bool:
    """Returns whether udev did not have these rules yet."""
    is_new = not file.exists() or file.read_text() != rules
    if is_new:
        file.parent.mkdir(mode=0o755, exist_ok=True)
        write_durably(file, rules)
    if root is None:
        run_program("udevadm", "control", "--reload")
    else:  # the image has no udevadm, and the node's own fits its udev
        run_program("chroot", root, "udevadm", "control", "--reload", seconds=_RELOAD_SECONDS)
    return is_new


def _rules(name: str, uuid: str, kernel_name: str, is_for_host: bool) -> str:
    match = f'ACTION!="remove", SUBSYSTEM=="block", KERNELS=="{kernel_name}"'
    if kernel_name.startswith("nbd"):  # the other types have random numbers
        match += f', ATTRS{{backend}}=="curve:{uuid}"'
    rules = (
        f'{match}, ENV{{DEVTYPE}}=="disk", SYMLINK+="curve/{name}"\n'
        f'{match}, ENV{{DEVTYPE}}=="partition", SYMLINK+="curve/{name}-part%n"\n'
    )
    if kernel_name.startswith("ublkb"):  # udev before 257 would miss a new file system
        rules += f'{match}, OPTIONS+="watch"\n'
    if is_for_host:
        rules += f'{match}, ENV{{CURVE_FOR_HOST}}="1"\n'
    if is_for_host and kernel_name.startswith("loop"):  # LVM's rule would skip its partitions
        rules += f'{match}, ENV{{DEVTYPE}}=="partition", ENV{{LVM_LOOP_PV_ACTIVATED}}="1"\n'
    return rules
