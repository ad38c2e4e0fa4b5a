"""A benchmark that is told to end leaves no process."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest

from curve_py.base.signals import ended_in_order
from curve_py.bench.ending import child_process, run_program
from curve_py.errors import ConfigError, CurveTimeoutError


def test_a_signal_while_a_child_is_started_does_not_leave_it(tmp_path: Path) -> None:
    def before_exec() -> None:
        (tmp_path / "pid").write_text(str(os.getpid()))
        os.kill(os.getppid(), signal.SIGTERM)

    with (
        pytest.raises(SystemExit) as ended,
        ended_in_order(),
        child_process(["sleep", "20"], preexec_fn=before_exec) as child,
    ):
        child.wait()
    assert ended.value.code == 128 + signal.SIGTERM
    assert not Path("/proc", (tmp_path / "pid").read_text()).exists()


def test_a_program_that_is_not_there_is_named() -> None:
    with pytest.raises(ConfigError, match="/not/there cannot be"), child_process(["/not/there"]):
        pass


def test_a_program_that_takes_too_long_is_named_and_gone() -> None:
    pids: list[int] = []
    with pytest.raises(CurveTimeoutError, match="`sleep 20` did not end within"):
        run_program(["sleep", "20"], 0.1, pids.append)
    assert not Path("/proc", str(pids[0])).exists()
