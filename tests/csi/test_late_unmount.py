"""Unstaging a file system that another mount namespace keeps alive after the driver's unmount."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from harness.nodes.csi import mount_capability, remove
from harness.wait import eventually

MOUNT = mount_capability()


@contextlib.contextmanager
def held_elsewhere(node, volume):
    """A process in a copy of the node's mounts writes a file, and stays in the file system."""
    path = node.stage(volume, MOUNT, node.publish(volume, MOUNT))
    script = f"cd {path}; printf unsynced >file; : >ready; exec sleep 600"
    with node.start_shell(f"exec unshare --mount sh -ec '{script}'") as holder:
        try:
            eventually((path / "ready").exists)
            yield
        finally:
            holder.kill()


def test_unstaging_waits_until_the_file_system_has_released_the_device(node):
    volume = node.create("released-late", MOUNT)
    with ThreadPoolExecutor(1) as pool:
        with held_elsewhere(node, volume):
            unstaging = pool.submit(node.unstage, volume)
            eventually(lambda: unstaging.done() or "still in use" in node.log("csi"))
        unstaging.result()
    assert node.loops() == []
    assert (node.use(volume, MOUNT) / "file").read_text() == "unsynced"
    remove(node, volume)


def test_a_device_that_stays_in_use_is_kept(node):
    volume = node.create("held-on", MOUNT)
    with held_elsewhere(node, volume), pytest.raises(grpc.RpcError) as refused:
        node.unstage(volume)
    assert refused.value.code() is grpc.StatusCode.FAILED_PRECONDITION
    node.unstage(volume)
    assert (node.use(volume, MOUNT) / "file").read_text() == "unsynced"
    remove(node, volume)
