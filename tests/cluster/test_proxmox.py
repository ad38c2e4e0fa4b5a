"""The storage plug-in of Proxmox VE, in Proxmox's order of calls, with real agents and guests."""

from __future__ import annotations

import contextlib
import errno
import mmap
import os
import re
import shutil
import signal
from pathlib import Path

import pytest
from harness.nodes.agent import shell
from harness.proxmox.nodes import HERE, PROJECT, STORAGE, CallError, KilledError, proxmox_site
from harness.wait import eventually
from vm.machines.machine import Machine

from curve_py.local.processes import console_script

MIB = 1 << 20
MARK = MIB  # an offset beyond the sectors of the guest
WRONG_DATA, FAILED_READ, FAILED_WRITE = 1, 2, 3

pytestmark = pytest.mark.timeout(900)  # A test starts `curve` up to a hundred times.


@pytest.fixture(scope="module")
def shared_site():
    with proxmox_site() as site:
        print("The storage library is", site.a.last["library"])
        yield site


@pytest.fixture
def site(shared_site):
    yield shared_site
    root = shared_site.root
    for node in (shared_site.a, shared_site.b):
        node.host.clean()
        shutil.rmtree(node.links, ignore_errors=True)
    for volume in list(root.volumes().list()):
        root.volumes().delete(volume.name, force=True)
    for snapshot in list(root.snapshots().list()):
        root.snapshots().delete(snapshot.name, force=True)
    shutil.rmtree(shared_site.pve / "nodes", ignore_errors=True)


@contextlib.contextmanager
def direct(path, mode, content):
    """Yields a descriptor that bypasses the cache, and an aligned buffer for it."""
    with mmap.mmap(-1, len(content)) as buffer, contextlib.ExitStack() as stack:
        buffer.write(content)
        stack.callback(os.close, descriptor := os.open(path, mode | os.O_DIRECT))
        yield descriptor, buffer


def write(path, pattern, offset=MARK, length=512):
    with direct(path, os.O_WRONLY, bytes([pattern]) * length) as (descriptor, buffer):
        os.pwrite(descriptor, buffer, offset)


def reads(path, pattern):
    with direct(path, os.O_RDONLY, bytes(512)) as (descriptor, buffer):
        os.preadv(descriptor, [buffer], MARK)
        return buffer[:] == bytes([pattern]) * 512


def cannot_write(path):
    try:
        write(path, 99)
    except OSError as error:
        return error.errno in (errno.EIO, errno.EPERM, errno.EROFS)
    return False


def twice(function, *arguments):
    function(*arguments)
    return function(*arguments)


def refused(cause):
    return pytest.raises(CallError, match=cause)


def name_of(disk):
    return disk.replace(f"{STORAGE}:", f"{PROJECT}.")


def holders(site, disk):
    """The nodes that have the disk. Each has both a publication and an attachment."""
    volume = site.root.volumes().get(name_of(disk))
    nodes = {each.node_id for each in volume.publications}
    assert nodes == {each.node_id for each in volume.attachments}
    return nodes


def snapshots(site):
    return sorted(each.name.removeprefix(f"{PROJECT}.") for each in site.root.snapshots().list())


def check_nothing_is_left(site):
    assert (list(site.root.volumes().list()), snapshots(site)) == ([], [])
    for node in (site.a, site.b):
        assert (list(node.host.agent.list().devices), list(node.links.glob("*"))) == ([], [])


# --- The storage and its disks --------------------------------------------------------------------


def test_a_disk_is_created_used_and_deleted(site):
    disk = site.a.allocate(100)
    assert disk == f"{STORAGE}:vm-100-disk-0"
    write(site.a.activate(disk), 1)
    assert holders(site, disk) == {site.a.name}
    status = site.a.status()
    assert (status["active"], status["shared"]) == (1, 1)
    site.a.call("vdisk_free", disk)
    check_nothing_is_left(site)


def test_disks_have_exact_sizes_and_others_volumes_stay_out(site):
    a, volumes = site.a, site.root.volumes()
    for other in (f"{PROJECT}.database", "vm-100-disk-7", "other.vm-100-disk-8"):
        volumes.create(other, MIB)
    efi, state = a.allocate(100, 529), a.allocate(1000, name="vm-1000-state-before")
    assert a.call("volume_size_info", efi)[:2] == [529 * 1024, "raw"]
    assert shell(f"blockdev --getss --getsize64 {a.activate(efi)}") == f"512\n{529 * 1024}\n"
    assert set(a.disks()) == {efi, state}
    assert {k: v["size"] for k, v in a.disks(100).items()} == {efi: 529 * 1024}
    with refused("Curve: .*already"):
        a.allocate(1000, name="vm-1000-state-before")
    for name in ("database", "vm-100-a/../b", "vm-100-a b", "vm-100-a@b", "vm-101-a", "base-100-a"):
        with refused("Curve: .* is no (disk )?name"):
            a.allocate(100, name=name)
    with refused("Use raw"):
        a.call("vdisk_alloc", STORAGE, 100, "qcow2", None, 1024)
    with refused("is no snapshot name"):
        a.call("volume_snapshot", efi, "--force")

    a.call("volume_snapshot", efi, "__own")
    site.root.snapshots().create(f"{name_of(efi)}@nightly")
    renamed = a.call("rename_volume", efi, 101, None)[0]
    with refused("There is no volume"):
        a.call("rename_volume", efi, 101, None)
    assert snapshots(site) == ["vm-101-disk-0@nightly", "vm-101-disk-0@pve-__own"]
    twice(a.call, "vdisk_free", renamed)
    assert snapshots(site) == ["vm-101-disk-0@nightly"]
    assert len(list(volumes.list())) == 4


def test_a_disk_goes_with_the_snapshots_of_its_policy(site):
    disk, policies = site.a.allocate(100), site.root.policies()
    site.cluster.curve(
        "policy", "create", "daily", "--pool", "default", "--every", "1d", "--keep", "2"
    )
    try:
        policies.run("daily")
        eventually(lambda: snapshots(site))
        site.a.call("vdisk_free", disk)
    finally:
        policies.delete("daily")
    check_nothing_is_left(site)


def test_a_template_works_without_its_snapshot(site):
    write(site.a.activate(disk := site.a.allocate(100)), 1)
    [template] = site.a.call("vdisk_create_base", disk)
    site.root.snapshots().delete(f"{name_of(template)}@base")
    assert reads(site.a.activate(site.a.call("vdisk_clone", template, 101)[0]), 1)
    site.root.snapshots().delete(f"{name_of(template)}@base")
    assert reads(site.a.activate(template), 1)


def test_quotas_and_outages_reach_the_user(site):
    a, projects = site.a, site.root.projects()
    with contextlib.ExitStack() as stack:
        stack.callback(projects.update, PROJECT, quota="none", used_quota="none")
        projects.update(PROJECT, quota="32MiB", used_quota="8MiB")
        with refused("Curve: .*quota.*curve project update"):
            a.allocate(100, 65536)
        assert eventually(lambda: a.status()["total"]) == 8 * MIB
        stack.callback(site.cluster.signal, "metaserver-1", signal.SIGCONT)
        site.cluster.signal("metaserver-1", signal.SIGSTOP)
        assert a.call("storage_info", STATUS_SECONDS=3)[0][STORAGE]["active"] == 0
        assert "did not end within 3 s. See: curve health" in a.last["warnings"]
    with refused("is missing. Install the package"):
        a.call("vdisk_list", STORAGE, PROGRAM="/nonexistent/curve")
    with refused("ended without an answer"):
        a.call("vdisk_list", STORAGE, PROGRAM="/bin/false")
    disk = a.allocate(100)
    with refused(f"'wrong' in Proxmox, but '{a.name}' in Curve"):
        a.call("activate_volumes", [disk], node="wrong")
    assert not holders(site, disk)


def test_only_a_working_key_of_the_project_is_stored(site):
    a, config = site.a, site.pve / "storage.cfg"
    site.root.projects().create("second")
    site.cluster.client("second", "provisioner", project="second")
    key, stored = site.cluster.key_file("second").read_text(), site.pve / "priv/storage"
    with contextlib.ExitStack() as stack:
        stack.callback(config.write_text, before := config.read_text())
        for wrong, cause in ((key, "of project 'second'"), ("{}", "Curve: "), ("", "--keyring")):
            with refused(cause):
                a.call("on_update_hook", STORAGE, "keyring", wrong)
        config.write_text(f"{before}curve: second\n\tcurve-project {PROJECT}\n\n")
        with refused(f"'{STORAGE}' has project '{PROJECT}' already"):
            a.call("on_add_hook", "second", "keyring", key)
        config.write_text(f"{before}curve: second\n\tcurve-pool fsat\n\n")
        with refused("has no pool 'fsat'"):
            a.call("on_add_hook", "second", "keyring", key)
        config.write_text(f"{before}curve: second\n\tcurve-pool default\n\n")
        with refused("pvesm set second --keyring"):
            a.call("vdisk_list", "second")
        twice(a.call, "on_add_hook", "second", "keyring", key)
        assert (stored / "second.curve-key").stat().st_mode & 0o077 == 0
        a.call("vdisk_alloc", "second", 100, "raw", None, 1024)
        assert [each.name for each in site.root.volumes().list()] == ["second.vm-100-disk-0"]
        twice(a.call, "on_delete_hook", "second")
    assert [each.name for each in stored.iterdir()] == [f"{STORAGE}.curve-key"]
    assert a.disks() == {}


# --- Who may attach -------------------------------------------------------------------------------


def test_a_disk_is_taken_only_after_proxmox_has_moved_its_guest(site):
    a, b = site.a, site.b
    disk = a.allocate(100)
    old = twice(a.activate, disk)
    write(old, 1)
    with refused("has not moved it"):
        b.activate(disk)
    # Neither a comment nor a longer name uses the disk.
    b.owns(100, f"#scsi0: {disk}\nscsi1: {disk}0,size=1G")
    with refused("has not moved it"):
        b.activate(disk)
    # Another guest uses it, and only its snapshot has the lock.
    b.owns(100, f"scsi0: {disk},size=16M")
    a.owns(200, f"mp0: volume={disk},mp=/srv\n\n[old]\nlock: migrate", kind="lxc")
    for call in (("activate_volumes", [disk]), ("vdisk_free", disk)):
        with refused(f"guest 200 on node {a.name}"):
            b.call(*call)
    b.deactivate(disk)
    a.owns(200, "memory: 16")
    (site.pve / "no-quorum").touch()
    with refused("no quorum"):
        b.activate(disk)
    (site.pve / "no-quorum").unlink()
    with refused(f"is in use by .* `curve volume detach {name_of(disk)}` on node {a.name}"):
        b.call("vdisk_free", disk)
    assert holders(site, disk) == {a.name}
    write(old, 2)

    new = twice(b.activate, disk)
    assert (holders(site, disk), reads(new, 2), cannot_write(old)) == ({b.name}, True, True)
    write(new, 3)
    a.owns(100, f"scsi0: {disk}")
    assert reads(a.activate(disk), 3)  # in place of its dead device
    assert cannot_write(new)
    twice(b.deactivate, disk)
    assert holders(site, disk) == {a.name}


def test_a_failed_migration_leaves_no_second_writer_in_the_way(site):
    a, b, c = site.a, site.b, site.add_node("pve-c")
    disk = a.allocate(100)
    old = a.activate(disk)
    a.owns(100, f"lock: migrate\nscsi0: {disk}")
    c.activate(disk)
    a.activate(disk)
    with refused("is in use by"):  # The target may be about to run the guest.
        b.activate(disk)
    assert holders(site, disk) == {a.name, c.name}
    c.deactivate(disk)
    site.root.volumes().publish(name_of(disk), c.name, migrate=True)  # and then it died
    new = b.activate(disk)
    assert holders(site, disk) == {a.name, b.name}

    # The source fails, and HA recovers the guest on the target, which still has its device.
    write(old, 1)
    b.owns(100, f"scsi0: {disk}")
    b.activate(disk)
    assert (holders(site, disk), reads(new, 1), cannot_write(old)) == ({b.name}, True, True)
    write(new, 2)


def test_a_failed_attach_keeps_no_other_node_out(site):
    disk = site.a.allocate(100)
    site.cluster.curve("volume", "create", f"{PROJECT}.vm-100-disk-1", "16MiB", "--encrypted")
    with refused("Curve: .*encrypted"):
        site.a.activate(encrypted := f"{STORAGE}:vm-100-disk-1")
    assert not holders(site, encrypted)
    said = site.b.host.curve(site.cluster, "volume", "attach", name_of(disk), "--published").stderr
    assert "is not published to the node" in said
    with site.root.volumes().open(name_of(disk)):
        site.a.call("volume_snapshot", disk, "kept")
        for call in (("activate_volumes", [disk]), ("vdisk_free", disk)):
            with refused("is attached"):
                site.a.call(*call)
    assert snapshots(site) == ["vm-100-disk-0@pve-kept"]


# --- Calls that are killed ------------------------------------------------------------------------


def test_a_call_that_is_killed_after_any_step_can_be_repeated(site, tmp_path):
    a, b, program = site.a, site.b, tmp_path / "curve"
    program.write_text(
        f"""#!/bin/sh
        {console_script("curve")} "$@"
        case $2 in list | attachments) exit ;; esac
        grep -qxF -- "$*" {tmp_path}/steps || {{ echo "$*" >>{tmp_path}/steps; kill -9 $PPID; }}
        """
    )
    program.chmod(0o700)

    def despite_kills(node, *call, after_step=lambda step: None):
        """The call is killed after each change that it makes for the first time."""
        steps = tmp_path / "steps"
        steps.write_text("")
        for _ in range(10):
            with contextlib.suppress(KilledError):
                results = node.call(*call, PROGRAM=str(program))
                assert steps.read_text()
                return results
            after_step(steps.read_text().splitlines()[-1])
        raise AssertionError(steps.read_text())

    disk = f"{STORAGE}:vm-100-disk-0"
    with refused("already"):
        despite_kills(a, "vdisk_alloc", STORAGE, 100, "raw", "vm-100-disk-0", 16384)
    despite_kills(a, "activate_volumes", [disk])
    write(path := a.call("path", disk)[0], 1)
    with refused("already"):
        despite_kills(a, "volume_snapshot", disk, "one")
    write(path, 2)
    a.owns(100, f"lock: migrate\nscsi0: {disk}")
    despite_kills(b, "activate_volumes", [disk])
    assert holders(site, disk) == {a.name, b.name}
    despite_kills(b, "deactivate_volumes", [disk])
    assert holders(site, disk) == {a.name}
    b.owns(100, f"scsi0: {disk}")
    despite_kills(b, "activate_volumes", [disk])
    assert (holders(site, disk), reads(b.call("path", disk)[0], 2)) == ({b.name}, True)
    a.deactivate(disk)
    despite_kills(b, "volume_snapshot_rollback", disk, "one")
    assert reads(b.activate(disk, "one"), 1)
    despite_kills(b, "volume_snapshot_delete", disk, "one")
    assert reads(b.activate(disk), 1)

    def guest_writes(step):
        if step.startswith("snapshot create"):
            with site.root.volumes().open(name_of(disk)) as volume:
                volume.write(MARK, bytes([3]) * 512)

    [template] = despite_kills(b, "vdisk_create_base", disk, after_step=guest_writes)
    assert reads(b.activate(template), 3)
    assert snapshots(site) == ["base-100-disk-0@base"]
    despite_kills(b, "vdisk_free", template)
    check_nothing_is_left(site)


# --- Guests ---------------------------------------------------------------------------------------


class Guest(Machine):
    """Runs harness/proxmox/guest.s."""

    def state(self):
        said = self.ask("human-monitor-command", **{"command-line": "xp /3wx 0x600"})
        words = [int(each, 16) for each in re.findall(r"0x(\w{8})\b", said)]
        return dict(zip(("round", "fault", "sectors"), words, strict=True))

    def check_works(self):
        """Waits until the guest has verified each sector of its ring twice more."""
        goal = eventually(self.state, holds=lambda now: now["sectors"])["round"] + 96
        now = eventually(self.state, holds=lambda now: now["fault"] or now["round"] > goal)
        assert not now["fault"]

    def wait_for_fault(self):
        return eventually(lambda: self.state()["fault"])


@pytest.fixture
def start(site, tmp_path):
    """Returns a function that starts a guest on a node, after the activation of its disk."""
    with contextlib.ExitStack() as stack:

        def start(node, disk, *options):
            drive = f"file={twice(node.activate, disk)},format=raw,cache=none"
            guest = Guest(tmp_path / "console", drive, *options, memory_mib=32)
            stack.callback(guest.close)
            return guest

        yield start


@pytest.fixture
def disk(site, tmp_path):
    """The installed disk of guest 100 on node a."""
    disk = site.a.allocate(100)
    shell(
        f"""cd {tmp_path} && as -o guest.o {HERE}/guest.s
        objcopy -O binary -j .text guest.o guest
        dd if=guest of={site.a.activate(disk)} conv=fsync"""
    )
    site.a.owns(100, f"scsi0: {disk},size=16M")
    return disk


def test_a_guest_is_snapshotted_resized_and_rolled_back(site, start, disk):
    a, b = site.a, site.b
    write(path := a.activate(disk), 1)
    guest = start(a, disk)
    guest.check_works()
    a.call("volume_snapshot", disk, "first")
    write(path, 2)
    a.call("volume_snapshot", disk, "base")
    with refused("already"):
        a.call("volume_snapshot", disk, "first")
    twice(a.call, "volume_resize", disk, 24 * MIB, 1)
    guest.ask("block_resize", device="disk", size=24 * MIB)
    eventually(lambda: guest.state()["sectors"] == 24 * MIB // 512)
    for node in (a, b):
        snapshot = twice(node.activate, disk, "first")
        assert (reads(snapshot, 1), cannot_write(snapshot)) == (True, True)
    twice(b.deactivate, disk, "first")
    for call in (("volume_snapshot_rollback", disk, "first"), ("deactivate_volumes", [disk])):
        with refused("is open"):
            a.call(*call)
    with refused("There is no"):
        a.call("volume_rollback_is_possible", disk, "third")
    guest.check_works()
    write(path, 7, offset=512, length=32 * 512)
    assert guest.wait_for_fault() == WRONG_DATA  # so its verification can fail
    guest.close()

    for name, pattern in (("first", 1), ("base", 2)):
        twice(a.call, "volume_snapshot_rollback", disk, name)
        assert reads(a.activate(disk), pattern)
    start(a, disk).check_works()
    twice(a.call, "volume_snapshot_delete", disk, "first", 1)
    assert snapshots(site) == ["vm-100-disk-0@pve-base"]


def test_linked_clones_run_and_outlive_their_template(site, start, disk):
    a, b = site.a, site.b
    write(a.activate(disk), 1)
    assert a.call("volume_has_feature", "template", disk) == [1]
    [template] = twice(a.call, "vdisk_create_base", disk)
    assert template == f"{STORAGE}:base-100-disk-0"
    assert a.call("volume_has_feature", "clone", template) == [1]
    assert a.call("volume_has_feature", "rename", template) == [None]
    assert cannot_write(path := a.activate(template))
    clones = [a.call("vdisk_clone", template, vmid)[0] for vmid in (101, 102)]
    guests = [start(node, clone) for node, clone in zip((a, b), clones, strict=True)]
    write(a.activate(clones[0]), 2)
    assert (reads(path, 1), reads(b.activate(clones[1]), 1)) == (True, True)
    twice(a.call, "vdisk_free", template)
    assert not Path(path).is_symlink()
    for node, guest, clone in zip((a, b), guests, clones, strict=True):
        guest.check_works()
        guest.close()
        twice(node.deactivate, clone)
        a.call("vdisk_free", clone)
    check_nothing_is_left(site)


def test_a_guest_survives_a_failed_and_a_finished_migration(site, start, disk):
    a, b = site.a, site.b
    guest = start(a, disk)
    guest.check_works()

    a.owns(100, f"lock: migrate\nscsi0: {disk}")
    target = start(b, disk, "-incoming", "defer")
    guest.ask("migrate-set-parameters", **{"max-bandwidth": 4096})
    guest.begin_migration(target)
    eventually(lambda: guest.ask("query-migrate")["status"] == "active")
    guest.check_works()
    target.close()
    guest.ask("migrate-set-parameters", **{"max-bandwidth": 1 << 30})
    eventually(lambda: guest.ask("query-migrate")["status"] == "failed")
    twice(b.deactivate, disk)
    assert holders(site, disk) == {a.name}
    guest.check_works()

    target = start(b, disk, "-incoming", "defer")
    rounds = guest.state()["round"]
    guest.begin_migration(target)
    guest.finish_migration(target)
    b.owns(100, f"lock: migrate\nscsi0: {disk}")
    assert target.state()["round"] >= rounds
    target.check_works()
    twice(a.deactivate, disk)
    assert holders(site, disk) == {b.name}
    target.check_works()


def test_after_a_recovery_the_old_hosts_next_write_fails(site, start, disk):
    a, b = site.a, site.b
    old = start(a, disk)
    old.check_works()
    b.owns(100, f"scsi0: {disk}")
    path = b.activate(disk)
    ring = f"dd if={path} iflag=direct bs=512 count=33 | sha256sum"
    before = shell(ring)
    assert cannot_write(a.call("path", disk)[0])
    assert old.wait_for_fault() in (FAILED_READ, FAILED_WRITE)
    assert shell(ring) == before
    new = start(b, disk)
    new.check_works()
    with refused(f"guest 100 on node {b.name}"):
        a.activate(disk)
    old.close()
    twice(a.deactivate, disk)
    new.check_works()
    assert holders(site, disk) == {b.name}
