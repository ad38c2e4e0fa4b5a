"""The ports of a cluster on this machine."""

import subprocess
import sys
from pathlib import Path

import pytest

from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import UnavailableError
from curve_py.local import ports
from curve_py.local.cluster import LocalCluster


def test_no_two_services_get_the_same_port(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # Few to choose from: what is drawn twice would show.
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))
    monkeypatch.setattr(ports, "is_free", lambda port: True)
    monkeypatch.setattr(ports, "_first_ephemeral_port", lambda: ports._FIRST_PORT + 21)
    local = LocalCluster(ClusterDirectory(tmp_path / "cluster"))
    assert len(local.describe(3, 3, 64 * 1024**2).addresses()) == 18
    assert len(local.describe(3, 4, 64 * 1024**2).addresses()) == 21
    assert len(local.describe(3, 4, 64 * 1024**2).addresses()) == 21  # nothing new
    with pytest.raises(UnavailableError, match="no 3 free ports"):
        local.describe(3, 5, 64 * 1024**2)


def test_processes_do_not_get_each_others_unused_ports(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))
    program = "from curve_py.local.ports import *; print(*free_addresses(500))"
    running = [
        subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE) for _ in range(3)
    ]
    given = [address for each in running for address in each.communicate()[0].split()]
    assert len(set(given)) == 1500


def test_a_link_in_place_of_the_position_file_is_not_followed(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))
    ports.free_addresses(1)
    (position,) = tmp_path.iterdir()
    position.unlink()
    (tmp_path / "other").write_text("kept")
    position.symlink_to(tmp_path / "other")
    assert len(set(ports.free_addresses(3))) == 3
    assert (tmp_path / "other").read_text() == "kept"
