"""The copier of `curve-operator move-in`, with the real rsync on real directories."""

import contextlib
import itertools
import mmap
import os
import random
import shutil
import struct
import subprocess
import sys
import time
from unittest.mock import Mock

import httpx2
import pytest
from harness.paths import ROOT
from harness.releases import RELEASES

from curve_py.errors import CurveTimeoutError
from kube_operator.move_in import copier, trees
from kube_operator.move_in.api import Api
from kube_operator.move_in.copier_pod import CAPABILITIES, copier_pod, run_copier
from kube_operator.move_in.record import Plan

# user::rw- user:1234:r-- group::r-- mask::r-- other::---
ACL = struct.pack("<I" + "HHi" * 5, 2, 1, 6, -1, 2, 4, 1234, 4, 4, -1, 16, 4, -1, 32, 0, -1)
BIND_SERVICE = struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0)


@pytest.fixture
def volumes(tmp_path, monkeypatch):
    """Syncs only the test's own files, because other tests write much to this file system."""

    def run(*command, **options):
        if command[0] == "sync":
            command = ("find", command[-1], "-type", "f", "-exec", "sync", "{}", "+")
        return real(*command, **options)

    real = trees._run
    monkeypatch.setattr(trees, "_run", run)
    monkeypatch.setattr(trees, "CLOCK_TICK_SECONDS", 0.02)
    monkeypatch.setattr(trees, "TRACKS_CHANGES", [real("stat", "-fc%T", tmp_path)])
    old, new = tmp_path / "old", tmp_path / "new"
    (old / "folder").mkdir(parents=True)
    (new / "lost+found").mkdir(parents=True)
    for name in ("a", "b", "folder/c", os.fsdecode(b"odd\n\xff*")):
        (old / name).write_bytes(os.urandom(5000))
    os.link(old / "b", old / "folder/hard")
    (old / "soft").symlink_to("missing")
    os.mkfifo(old / "pipe")
    return old, new


def copy(step, old, new):
    return copier.main(step, str(old), str(new))


def described(root):
    def describe(path):
        s = path.lstat()
        names = os.listxattr(path, follow_symlinks=False)
        attributes = {name: os.getxattr(path, name) for name in names}
        content = path.readlink() if path.is_symlink() else path.is_file() and path.read_bytes()
        return s.st_mode, s.st_uid, s.st_gid, s.st_nlink, s.st_mtime_ns, attributes, hash(content)

    return {path.relative_to(root): describe(path) for path in (root, *root.rglob("*"))}


def overwrite_keeping_time(path):
    before = path.stat()
    path.write_bytes(os.urandom(before.st_size))
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def test_links_attributes_and_holes_are_kept_and_verified_before_the_stop(volumes, capsys):
    old, new = volumes
    os.setxattr(old / "a", "user.colour", b"red")
    os.setxattr(old / "b", "system.posix_acl_access", ACL)
    os.truncate(old / "a", 8 << 20)
    assert copy("first", old, new) == 0
    assert "Compared 5 files" in capsys.readouterr().out
    (old / "folder/c").write_text("later")
    assert copy("last", old, new) == 0
    assert "Compared 1 files" in capsys.readouterr().out
    assert described(new) == described(old)
    assert (new / "a").stat().st_blocks * 512 < 1 << 20


@pytest.mark.parametrize(
    "change",
    [
        "touch -r a t; head -c 5000 /dev/zero >a; touch -r t a",
        "cp -p b t; mv t b",
        "ln -f a b",
        "rm -r a folder; mkdir a; ln -s b folder",
        "mv folder renamed; chmod 600 a; chmod 700 .",
    ],
)
def test_the_last_copy_finds_a_change(volumes, change):
    old, new = volumes
    assert copy("first", old, new) == 0
    subprocess.run(["sh", "-ec", change], cwd=old, check=True)
    assert copy("last", old, new) == 0
    assert described(new) == described(old)


def test_the_last_copy_finds_a_write_to_a_mapped_page_and_a_changed_copy(volumes):
    old, new = volumes
    with open(old / "a", "r+b") as file, mmap.mmap(file.fileno(), 0) as mapped:
        mapped[:5] = b"first"
        assert copy("first", old, new) == 0
        mapped[:5] = b"later"
    overwrite_keeping_time(new / "folder/c")
    assert copy("last", old, new) == 0
    assert described(new) == described(old)


def test_an_unknown_file_system_is_compared_in_full(volumes, monkeypatch, capsys):
    monkeypatch.setattr(trees, "TRACKS_CHANGES", ())
    assert (copy("first", *volumes), copy("last", *volumes)) == (0, 0)
    assert capsys.readouterr().out.count("Compared 5 files") == 2


@pytest.mark.parametrize(("side", "words"), [(0, "Stop the other program"), (1, "copy differs")])
def test_another_writer_fails_only_the_last_copy(volumes, monkeypatch, capsys, side, words):
    def disturbed(self, *flags, **options):
        output = real(self, *flags, **options)
        if not flags:
            overwrite_keeping_time(volumes[side] / "a")
        return output

    real = trees.TreeCopy._rsync
    monkeypatch.setattr(trees.TreeCopy, "_rsync", disturbed)
    assert (copy("first", *volumes), copy("last", *volumes)) == (0, 1)
    assert words in capsys.readouterr().err


def test_a_device_stays_thin_and_must_fit(tmp_path, capsys):
    old, new = tmp_path / "old", tmp_path / "new"
    old.write_bytes(b"head" + bytes(33 << 20) + b"tail")
    new.touch()
    assert copy("first", old, new) == 1
    assert "larger --size" in capsys.readouterr().err
    os.truncate(new, old.stat().st_size)
    for step in ("first", "last"):
        assert copy(step, old, new) == 0
        subprocess.run(["cmp", old, new], check=True)
        with open(old, "r+b") as device:
            device.write(bytes(4))
    assert new.stat().st_blocks * 512 < 4 << 20


def as_in_pod(step, old, new):
    kept = "--bounding-set=-all," + ",".join(f"+{name.lower()}" for name in CAPABILITIES)
    return ["setpriv", kept, sys.executable, "-m", copier.__name__, step, old, new]


@pytest.mark.system
def test_the_capabilities_of_the_pod_suffice_to_keep_owners(volumes):
    old, new = volumes
    for name, mode in (("", 0o2770), ("folder", 0o500), ("a", 0o6750)):
        os.chown(old / name, 999, 998)
        os.chmod(old / name, mode)
    os.lchown(old / "soft", 5, 6)
    os.setxattr(old / "a", "security.capability", BIND_SERVICE)
    os.setxattr(old / "folder", "system.posix_acl_default", ACL)
    subprocess.run(as_in_pod("last", old, new), check=True)
    assert described(new) == described(old)


@pytest.mark.system
@pytest.mark.parametrize("limit", ["size=8k", "nr_inodes=3"])
def test_a_small_volume_fails_the_first_copy(volumes, limit):
    mount = f'mount -t tmpfs -o {limit} none {volumes[1]}; exec "$@"'
    command = ["unshare", "--mount", "sh", "-ec", mount, "sh", *as_in_pod("first", *volumes)]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 1
    assert "larger --size" in done.stderr


def change_at_random(root, choices):
    path, other = (root / f"{choices.randrange(8)}/{choices.randrange(30)}" for _ in range(2))
    path.parent.mkdir(exist_ok=True)
    with contextlib.suppress(FileNotFoundError, FileExistsError):
        if (kind := choices.randrange(100)) < 50:
            path.write_bytes(choices.randbytes(choices.randrange(300_000)))
            os.setxattr(path, "user.a", choices.randbytes(choices.randrange(90)))
        elif kind < 80:
            choices.choice([os.link, os.rename])(other, path)
        elif kind < 99:
            path.unlink()
        else:
            shutil.rmtree(path.parent)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(10))
def test_a_busy_application_does_not_fail_the_first_copy(volumes, seed):
    (old, new), choices = volumes, random.Random(seed)
    with subprocess.Popen([sys.executable, "-m", copier.__name__, "first", old, new]) as first:
        while first.poll() is None:
            change_at_random(old, choices)
            time.sleep(0.001)
    assert (first.returncode, copy("last", old, new)) == (0, 0)
    assert described(new) == described(old)


@pytest.mark.parametrize("is_ready", ["True", "False"])
def test_a_copy_has_no_time_limit_only_while_its_node_reports(is_ready):
    looks = itertools.count()

    def answer(request):
        if not request.url.path.endswith("/copier"):
            return httpx2.Response(200, json={"items": []})
        phase = "Running" if next(looks) < 5 else "Succeeded"
        status = {"phase": phase, "conditions": [{"type": "Ready", "status": is_ready}]}
        found = {"metadata": {}, "spec": {"nodeName": "a"}, "status": status}
        return httpx2.Response(200, json=found)

    api = Api(httpx2.Client(base_url="http://api", transport=httpx2.MockTransport(answer)), "n", 0)
    silent = pytest.raises(CurveTimeoutError, match="the node a does not report")
    with contextlib.nullcontext() if is_ready == "True" else silent:
        run_copier(api, Mock(key="k"), {"metadata": {"name": "copier"}}, lambda: None)
        assert next(looks) > 5


@pytest.mark.parametrize("is_released", [False, True])
def test_the_pod_starts_the_copier_in_the_image_of_either_version(tmp_path, is_released):
    """A move that began under 0.6.0 keeps that image."""
    packages = tmp_path if is_released else ROOT
    if is_released:
        archive = ["git", "-C", ROOT, "archive", RELEASES["0.6.0"], "csi_driver", "curve_py"]
        tar = subprocess.check_output(archive)
        subprocess.run(["tar", "-x", "-C", packages], input=tar, check=True)
    claim = {"metadata": {"namespace": "shop", "name": "data"}, "spec": {"volumeMode": "Block"}}
    plan = Plan(claim, "Retain", "Retain", "curve", "1Gi", "image")
    [container] = copier_pod(plan, "probe")["spec"]["containers"]
    _, *arguments, _ = container["command"]

    def probe(new):
        command = [sys.executable, "-S", *arguments, new]  # -S hides the installed packages
        return subprocess.run(command, cwd=tmp_path, env={"PYTHONPATH": packages}, check=False)

    assert probe(tmp_path).returncode == 0
    assert probe(tmp_path / "missing").returncode == 1
