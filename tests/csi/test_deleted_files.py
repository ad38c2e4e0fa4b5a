"""Deleted files return their space to the pool, and nobody runs fstrim."""

from __future__ import annotations

import contextlib
import os
import subprocess

import pytest
from harness.nodes.csi import MIB, mount_capability, remove, unmount_by_hand
from harness.wait import eventually

from curve_py.base.types import BLOCK_BYTES

# ext4 can mark a group as trimmed although blocks were freed in it during that trim. They then wait
# for the next deletion in the group, or for the next mount.
TRIMMED_KIND = "xfs"
DATA_BYTES = 24 * MIB


@pytest.fixture
def stored(cluster):
    """The bytes of a volume's blocks. Unlike the stores' reports, this never lags."""
    with cluster.connect() as connection:

        def count(name):
            with connection.volumes().open(name, "read_only") as volume:
                status = volume.block_status(0, volume.size)
            return BLOCK_BYTES * sum(map(bool, memoryview(status).cast("H")))  # 16 sectors each

        yield count


@pytest.fixture
def without_upkeep(make_node):
    """Its driver never looks at its mounts."""
    node = make_node("node-2")
    settings = node.directory / "csi.toml"
    settings.write_text(settings.read_text().replace("watch_seconds = 0.5", "watch_seconds = 9999"))
    node.start()
    return node


@contextlib.contextmanager
def returning(node, stored, name, target, file_bytes=DATA_BYTES):
    """Yields new files. Most of their space must return after the block."""
    before = stored(name)
    files = [target / f"file-{number}" for number in range(DATA_BYTES // file_bytes)]
    for file in files:
        file.write_bytes(b"d" * file_bytes)
    node.shell(f"sync -f {target}")
    assert stored(name) >= before + DATA_BYTES * 0.7
    yield files
    eventually(lambda: stored(name), "space", holds=lambda size: size <= before + DATA_BYTES * 0.2)


def delete(node, files):
    """The commit would otherwise take up to 30 s. XFS frees a file's blocks in the background."""
    directory = files[0].parent
    wanted = os.statvfs(directory).f_bfree + sum(f.stat().st_size for f in files) // 4096 * 0.9
    for file in files:
        file.unlink()
    eventually(lambda: os.statvfs(directory).f_bfree >= wanted, "free blocks")
    node.shell(f"sync -f {directory}")


@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_the_kernel_discards_and_so_does_an_unmount(without_upkeep, stored, kind):
    node, name, capability = without_upkeep, f"brief-{kind}", mount_capability(kind)
    volume = node.create(name, capability)
    target = node.use(volume, capability)
    with returning(node, stored, name, target, 28 << 10) as files:  # several share a block
        delete(node, files[::2])
        delete(node, files[1::2])
    with returning(node, stored, name, target, 28 << 10) as files:
        for file in files:
            file.unlink()
        node.end_use(volume)
    node.delete(volume)


def test_a_mount_of_an_earlier_driver(node, stored):
    name, capability = "earlier", mount_capability(TRIMMED_KIND)
    volume = node.create(name, capability, trimInterval="24h")
    node.stage(volume, capability, node.publish(volume, capability))
    path = node.staging_path(volume)
    node.kill_driver()
    device = node.devices()[0].device
    unmount_by_hand(path)
    script = f"rmdir {path} && mkdir {path} && mount {device} {path}"
    subprocess.run(["sh", "-c", script], check=True)
    (path / "kept").write_text("kept")
    node.start_driver()
    with returning(node, stored, name, path) as files:
        delete(node, files)
    assert (path / "kept").read_text() == "kept"
    node.unstage(volume)
    remove(node, volume)


def test_nodiscard_keeps_the_space_until_a_mount_without_it(node, stored):
    keeping, plain = mount_capability(mount_flags=("noatime,nodiscard",)), mount_capability()
    volume = node.create("keeping", keeping)
    target = node.use(volume, keeping)
    with returning(node, stored, "keeping", target) as files:
        full = stored("keeping")
        delete(node, files)
        node.end_use(volume)
        assert stored("keeping") >= full
        node.use(volume, plain)
    node.end_use(volume)
    node.delete(volume)


def test_nodiscard_with_an_interval(node, stored):
    capability = mount_capability(TRIMMED_KIND, mount_flags=("nodiscard",))
    volume = node.create("timed", capability, trimInterval="1s")
    with returning(node, stored, "timed", node.use(volume, capability)) as files:
        delete(node, files)
    node.end_use(volume)
    node.delete(volume)


def test_a_snapshot_keeps_the_deleted_files(node):
    capability = mount_capability()
    volume = node.create("source", capability)
    file, data = node.use(volume, capability) / "file", os.urandom(MIB + 4096)
    file.write_bytes(data)
    node.shell(f"sync -f {file}")
    snapshot = node.snapshot("before-deletion", volume)
    delete(node, [file])
    node.end_use(volume)
    clone = node.create("restored", capability, source=snapshot)
    assert (node.use(clone, capability) / "file").read_bytes() == data
    node.end_use(clone)
    node.delete(clone)
    node.delete_snapshot(snapshot)
    node.delete(volume)
