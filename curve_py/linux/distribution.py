"""Which distribution this host runs, and the command that installs a program there.

Every message that names a package takes it from here. Reads os-release, and changes nothing.
"""

from __future__ import annotations

import platform
from dataclasses import dataclass

# By program or library: its package in the Debian family, and in the Red Hat family.
_PACKAGES = {
    "conntrack": ("conntrack", "conntrack-tools"),
    "cryptsetup": ("cryptsetup-bin", "cryptsetup"),
    "dmsetup": ("dmsetup", "device-mapper"),
    "fio": ("fio", "fio fio-engine-nbd"),
    "ganesha.nfsd": ("nfs-ganesha nfs-ganesha-vfs",) * 2,
    "libnbd": ("libnbd0", "libnbd"),
    "nft": ("nftables",) * 2,
    "nvme": ("nvme-cli",) * 2,
    "perf": ("linux-perf", "perf"),
    "qemu-nbd": ("qemu-utils", "qemu-img"),
    "sfdisk": ("fdisk", "util-linux"),
    "udevadm": ("udev", "systemd-udev"),
    "useradd": ("passwd", "shadow-utils"),
    **dict.fromkeys(("ip", "ss"), ("iproute2", "iproute")),
    **dict.fromkeys(("journalctl", "systemctl"), ("systemd",) * 2),
    **dict.fromkeys(("mkfs.xfs", "xfs_quota"), ("xfsprogs",) * 2),
    **dict.fromkeys(("blkid", "lsblk", "partx", "setpriv", "wipefs"), ("util-linux",) * 2),
}
_ON_UBUNTU = {"perf": "linux-tools-generic"}


@dataclass(frozen=True, slots=True)
class Distribution:
    names: tuple[str, ...]  # ID, and then ID_LIKE
    version: str

    @property
    def is_debian_family(self) -> bool:
        return "debian" in self.names or "ubuntu" in self.names

    @property
    def is_red_hat_family(self) -> bool:
        return "fedora" in self.names or "rhel" in self.names

    @property
    def is_enterprise_linux(self) -> bool:
        """RHEL, CentOS Stream or a rebuild. Oracle Linux calls itself only like Fedora."""
        return "rhel" in self.names or "ol" in self.names


def this_distribution() -> Distribution:
    try:
        fields = platform.freedesktop_os_release()
    except OSError:
        fields = {}
    names = f"{fields.get('ID', '')} {fields.get('ID_LIKE', '')}".split()
    return Distribution(tuple(names), fields.get("VERSION_ID", ""))


def install_remedy(*programs: str) -> str:
    """Says how to install the programs, in a sentence that has no full stop after its command."""
    system = this_distribution()
    is_known = system.is_debian_family or system.is_red_hat_family
    if not is_known or any(program not in _PACKAGES for program in programs):
        return f"Install {' and '.join(programs)} with this system's package manager"
    own = _ON_UBUNTU if "ubuntu" in system.names else {}
    column = 1 if system.is_red_hat_family else 0
    packages = (own.get(each) or _PACKAGES[each][column] for each in programs)
    manager = "dnf" if system.is_red_hat_family else "apt-get"
    command = f"{manager} install {' '.join(dict.fromkeys(packages))}"
    if "ganesha.nfsd" in programs and system.is_enterprise_linux:
        if system.names[0] in ("rhel", "ol"):  # they lack the package that adds the repository
            return f"Add the CentOS Storage SIG's repository of NFS-Ganesha, and run: {command}"
        release = 5 if system.version.startswith("9") else 7
        command = f"dnf install centos-release-nfs-ganesha{release} && {command}"
    return f"Run as root: {command}"
