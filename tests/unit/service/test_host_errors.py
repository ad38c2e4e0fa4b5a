"""The translation of the operating system's failures. tests/cluster/test_host_limits.py has the
causes that need root.
"""

from __future__ import annotations

import errno
import os
import socket
import subprocess
import sys

import pytest

from curve_py.base.host_errors import explain, host_error
from curve_py.base.native_errors import native_error
from curve_py.errors import ConfigError, CurveIoError, HostDeniedError, HostExhaustedError
from curve_py.service.server import listen, listen_unix, make_server


@pytest.mark.parametrize(
    ("number", "kind", "finding", "remedy"),
    [
        (errno.ENOSPC, HostExhaustedError, "out of disk space", "not a Curve pool"),
        (errno.EDQUOT, HostExhaustedError, "out of disk quota", "raise the quota"),
        (errno.EFBIG, HostExhaustedError, "allowed file size", "ulimit -f"),
        (errno.EMFILE, HostExhaustedError, "descriptors for process", "ulimit -n"),
        (errno.ENFILE, HostExhaustedError, "out of file descriptors:", "fs.file-max"),
        (errno.ENOMEM, HostExhaustedError, "out of memory", "memory limit"),
        (errno.EAGAIN, HostExhaustedError, "out of processes", "ulimit -u"),
        (errno.EACCES, HostDeniedError, f"denies user {os.geteuid()} access", "owner of /a/b"),
        (errno.EPERM, HostDeniedError, "an operation", "capability"),
        (errno.EROFS, HostDeniedError, "read-only file system", "file system at / for"),
    ],
)
def test_python_and_the_native_core_say_the_same(number, kind, finding, remedy):
    reason = os.strerror(number)
    for error in (
        explain(OSError(number, reason, "/a/b")),
        native_error(5, f"/a/b: {reason}; see the system log"),
    ):
        assert type(error) is kind
        assert error.message.startswith(f"Host {os.uname().nodename} ")
        assert error.message.endswith(f": /a/b: {reason}.")
        assert finding in error.message
        assert remedy in error.remedy


def test_loop_devices_are_not_taken_for_disk_space():
    error = native_error(11, "making a loop device: No space left on device")
    assert "out of loop devices" in error.message


def test_other_failures_keep_their_words():
    error = explain(OSError(errno.EIO, "Input/output error", "/a"))
    assert type(error) is CurveIoError
    assert error.message == "Input/output error: /a."
    assert host_error(RuntimeError("a bug")) is None


def test_only_an_error_that_quotes_its_cause_and_has_no_remedy_is_looked_through():
    def replaced(*words):
        error = ConfigError(*words)
        error.__context__ = PermissionError(errno.EACCES, "Permission denied", "/a")
        return explain(error)

    assert type(replaced("/a cannot be read: Permission denied.")) is HostDeniedError
    assert type(replaced("/a cannot be read: Permission denied.", "Do this.")) is ConfigError
    assert type(replaced("Something else went wrong meanwhile.")) is ConfigError


@pytest.mark.parametrize(
    ("work", "words"),
    [
        ("bytearray(1 << 40)", "out of memory"),
        ("threading.stack_size(1 << 40); threading.Thread().start()", "processes or threads"),
        ("setrlimit(RLIMIT_NOFILE, (3, 3)); open('/dev/null')", "limit of 3 open files"),
    ],
)
def test_a_service_that_runs_out_says_of_what(work, words):
    program = f"""
import sys, threading
from resource import *
from curve_py.service.lifecycle import run_service
async def service(stop):
    setrlimit(RLIMIT_AS, (1 << 36, 1 << 36))
    {work}
sys.exit(run_service("curve-x", service))
"""
    done = subprocess.run([sys.executable, "-P", "-c", program], capture_output=True, text=True)
    assert done.returncode == 1
    assert words in done.stderr
    assert "Traceback" not in done.stderr


async def test_a_port_or_socket_that_cannot_be_bound_says_why(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        with pytest.raises(ConfigError, match=r"Address already in use.*another process"):
            listen(make_server(None), address)
    with pytest.raises(ConfigError, match=r"No such file or directory.*its directory"):
        listen_unix(make_server(None), tmp_path / "missing" / "s")
