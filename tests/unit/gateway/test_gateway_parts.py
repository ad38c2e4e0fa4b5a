"""The parts of curve-gateway that need no cluster: its settings, and the watch for stalls."""

import socket

import pytest

from curve_py.errors import ConfigError
from curve_py.programs.gateway.main import main
from curve_py.programs.gateway.settings import GatewaySettings
from curve_py.programs.gateway.stall_watch import STALL_SECONDS, StallWatch
from curve_py.service.config import load_settings


def settings(*flags):
    given = ["--metaservers=127.0.0.1:1", "--secret-file=s", *flags]
    if not any(flag.startswith("--nvme-listen") for flag in flags):
        given.append("--nvme-listen=127.0.0.1:4420")
    return load_settings(GatewaySettings, "curve-gateway", "", given)


@pytest.mark.parametrize("text", ["localhost:4420", "tcp:127.0.0.1:4420", " tcp://localhost:4420"])
def test_addresses_become_numeric(text):
    read = settings(f"--nvme-listen={text}", f"--nvme-advertise={text}")
    assert read.nvme_listen == read.nvme_advertise == "127.0.0.1:4420"


@pytest.mark.parametrize(
    ("flag", "words"),
    [
        ("--nvme-listen=127.0.0.1:0", "needs a fixed port"),
        ("--nvme-listen=4420", "is not an address"),
        ("--nvme-advertise=0.0.0.0:4420", "to which hosts can connect"),
    ],
)
def test_an_address_that_hosts_cannot_use_is_refused(flag, words):
    with pytest.raises(ConfigError, match=words):
        settings(flag)


def test_a_port_in_use_ends_the_start(tmp_path, capsys):
    secret = tmp_path / "secret"
    secret.write_text("ab" * 32)
    secret.chmod(0o600)
    with socket.create_server(("127.0.0.1", 0)) as taken:
        at = f"127.0.0.1:{taken.getsockname()[1]}"
        assert main([f"--metaservers={at}", f"--secret-file={secret}", f"--nvme-listen={at}"]) == 1
    assert "Is another gateway listening there?" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("stats", "is_stalled"),
    [
        ({"unanswered": 1}, True),
        ({"unanswered": 1, "completed": 1}, False),
        ({"inflight": 1}, False),
    ],
)
def test_a_stall_needs_waiting_requests_and_no_progress(stats, is_stalled):
    keys = ("completed", "unanswered")
    watch, stats = StallWatch(0), dict.fromkeys(keys, 0) | stats
    assert not watch.look(stats, STALL_SECONDS - 1)
    assert watch.look(stats, STALL_SECONDS) == is_stalled
