"""The AppArmor rule that a host's setup and the package add for libvirt's guests."""

import subprocess

import pytest
from harness.paths import ROOT

from curve_py.client.discovery.host_layout import Layout
from curve_py.host.services import Services

RULE = "/run/curve-exports/* rw,"
LOCAL = "etc/apparmor.d/local/abstractions/libvirt-qemu"
FOLDER = "etc/apparmor.d/abstractions/libvirt-qemu.d"


def as_package(verb, root):
    script = ROOT / "curve_py/host/system/curve-apparmor"
    subprocess.run(["sh", script, verb, "curve-package", root], check=True)


@pytest.mark.parametrize("own", ["", "/srv/a r,", f"{RULE}\n/srv/a r,\n"])
def test_each_owner_changes_only_its_own_lines(tmp_path, own):
    local, services = tmp_path / LOCAL, Services(Layout(tmp_path), start=False)
    local.parent.mkdir(parents=True)
    local.write_text(own)
    (tmp_path / FOLDER).mkdir(parents=True)
    (tmp_path / FOLDER).with_suffix("").touch()  # libvirt's profile
    joined, packaged = f"{RULE} # added by curve", f"{RULE} # added by curve-package"
    for _ in range(2):
        services.write_units()
        as_package("add", tmp_path)
    assert local.read_text().splitlines() == [*own.splitlines(), joined, packaged]
    assert (tmp_path / FOLDER / "curve").read_text() == f"{joined}\n"

    for _ in range(2):
        services.remove_units()
    assert local.read_text().splitlines() == [*own.splitlines(), packaged]
    assert [each.name for each in (tmp_path / FOLDER).iterdir()] == ["curve-package"]
    as_package("remove", tmp_path)
    assert local.read_text().splitlines() == own.splitlines()


def test_a_host_without_libvirt_has_the_rule_ready_and_keeps_no_file(tmp_path):
    as_package("add", tmp_path)
    assert RULE in (tmp_path / LOCAL).read_text()
    as_package("remove", tmp_path)
    assert not [each for each in tmp_path.rglob("*") if each.is_file()]
