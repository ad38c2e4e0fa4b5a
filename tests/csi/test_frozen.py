"""A backup's hook freezes a file system, and the backup dies before it thaws it."""

import subprocess

import pytest
from harness.nodes.csi import mount_capability, remove, unmount_by_hand


@pytest.fixture(params=["ext4", "xfs"])
def frozen(node, request, tmp_path):
    """A volume that a Pod uses, and its capability. Its file must survive the test."""
    how = mount_capability(request.param)
    volume = node.create(tmp_path.name, how)
    path = node.use(volume, how)
    (path / "file").write_text("kept")
    subprocess.run(["fsfreeze", "--freeze", path], check=True)
    yield volume, how
    try:
        path = node.use(volume, how)
        assert not thaw(path)
        assert (path / "file").read_text() == "kept"
        remove(node, volume)
    finally:
        for device in node.devices():  # a failure must not leave a frozen device on this machine
            script = f"mount {device.device} {tmp_path} && fsfreeze --unfreeze {tmp_path}"
            subprocess.run(["unshare", "--mount", "sh", "-c", script], check=False)


def thaw(path):
    """Returns whether it was frozen."""
    return subprocess.run(["fsfreeze", "--unfreeze", path], check=False).returncode == 0


def test_it_is_thawed_when_its_last_pod_goes_and_not_before(node, frozen):
    volume, how = frozen
    staging = node.staging_path(volume)
    node.mount(volume, how, "second")
    node.unmount(volume, "second")
    assert thaw(staging)

    subprocess.run(["fsfreeze", "--freeze", staging], check=True)
    node.unmount(volume)
    assert not thaw(staging)

    subprocess.run(["fsfreeze", "--freeze", staging], check=True)
    node.unstage(volume)
    assert node.devices() == []
    assert "still in use" not in node.log("csi")


def test_one_that_has_lost_its_mounts_is_staged_and_unstaged(node, frozen):
    volume, how = frozen
    mounts = node.target(volume), node.staging_path(volume)
    unmount_by_hand(*mounts)
    assert not thaw(node.use(volume, how))

    subprocess.run(["fsfreeze", "--freeze", node.target(volume)], check=True)
    unmount_by_hand(*mounts)
    node.end_use(volume)
    assert node.devices() == []
