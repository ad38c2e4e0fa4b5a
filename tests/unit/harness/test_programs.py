"""A forked program, and a command in the test's process, behave like a program that is executed."""

import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from harness.programs import forking
from harness.programs.command_line import run_curve

from curve_py.local.processes import console_script

WAITS_FOR_INPUT = [sys.executable, "-P", "-m", "curve_py.programs.worker.child"]


@contextlib.contextmanager
def waiting_program(**options):
    """Yields its directory in /proc."""
    with subprocess.Popen(WAITS_FOR_INPUT, stdin=subprocess.PIPE, **options) as process:
        try:
            yield Path(f"/proc/{process.pid}")
        finally:
            process.kill()
    assert process.returncode == -signal.SIGKILL


def is_forked(proc):
    """The program imports gRPC only after it has read its input."""
    return "cygrpc" in (proc / "maps").read_text()


def test_a_fork_is_a_child_with_the_requested_surroundings(tmp_path):
    options = {"env": os.environ | {"MARK": "a b"}, "cwd": tmp_path, "umask": 0o027}
    with (
        open(tmp_path / "passed", "w") as file,
        waiting_program(**options, start_new_session=True, pass_fds=[file.fileno()]) as proc,
    ):
        assert is_forked(proc) == (os.environ.get("TEST_FORKS") != "0")
        assert (proc / "cmdline").read_text().split("\0")[:-1] == WAITS_FOR_INPUT
        assert b"MARK=a b" in (proc / "environ").read_bytes().split(b"\0")
        assert (proc / "cwd").samefile(tmp_path)
        assert (proc / f"fd/{file.fileno()}").samefile(file.name)
        status = (proc / "status").read_text().splitlines()
        assert {f"PPid:\t{os.getpid()}", "Umask:\t0027"} <= set(status)
        assert os.getsid(int(proc.name)) == int(proc.name)


def test_a_start_that_a_fork_cannot_imitate_is_executed():
    with waiting_program(env=os.environ | {"PYTHONHASHSEED": "7"}) as proc:
        assert not is_forked(proc)
    with forking.disabled(), waiting_program() as proc:
        assert not is_forked(proc)


@pytest.mark.parametrize("line", ["--version", "volume list", "volume create --json"])
def test_all_ways_of_running_a_command_agree(tmp_path, line):
    variables, before = {"CURVE_DIR": str(tmp_path)}, dict(os.environ)

    def start():
        command = [console_script("curve"), *line.split()]
        return subprocess.run(command, env=before | variables, capture_output=True, text=True)

    results = [run_curve(*line.split(), variables=variables), start()]
    with forking.disabled():
        results.append(start())
    assert len({(each.returncode, each.stdout, each.stderr) for each in results}) == 1
    assert dict(os.environ) == before
