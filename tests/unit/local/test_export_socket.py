"""When the socket at an export's path is replaced."""

import socket
import subprocess
import sys
from types import SimpleNamespace

import pytest

from curve_py.errors import ConflictError
from curve_py.local.exports.export_socket import remove_dead_socket


@pytest.fixture
def bound(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # the whole path may be too long for a socket
    with socket.socket(socket.AF_UNIX) as made:
        made.bind("export")
        yield made


def listen_in_a_process_that_ends(bound, backlog):
    """The test then holds the socket, as the kernel does for a killed exporter."""
    program = f"import socket; socket.socket(fileno={bound.fileno()}).listen({backlog})"
    subprocess.run([sys.executable, "-c", program], pass_fds=[bound.fileno()], check=True)


def on_each_pause(monkeypatch, action):
    clock = SimpleNamespace(now=0.0)

    def sleep(seconds):
        clock.now += seconds
        action()

    monkeypatch.setattr(
        "curve_py.base.clock.source", SimpleNamespace(sleep=sleep, monotonic=lambda: clock.now)
    )


def test_it_outlasts_the_socket_of_a_killed_exporter(bound, tmp_path, monkeypatch):
    listen_in_a_process_that_ends(bound, 8)
    on_each_pause(monkeypatch, bound.close)
    remove_dead_socket("export")
    assert not (tmp_path / "export").exists()


def test_a_socket_that_goes_on_listening_stays(bound, tmp_path, monkeypatch):
    listen_in_a_process_that_ends(bound, 1)  # the probes also fill its backlog
    on_each_pause(monkeypatch, lambda: None)
    with pytest.raises(ConflictError, match="Another process serves export"):
        remove_dead_socket("export")
    assert (tmp_path / "export").is_socket()


def test_the_socket_of_a_living_process_is_refused_at_once(bound, tmp_path, monkeypatch):
    bound.listen()
    on_each_pause(monkeypatch, lambda: pytest.fail("it waits"))
    with pytest.raises(ConflictError, match="Another process serves export"):
        remove_dead_socket("export")
    assert (tmp_path / "export").is_socket()
