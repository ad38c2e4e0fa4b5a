"""fio as a load beside the caller: one that fails or hangs is an error, not a wait without end."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from curve_py.bench import fio
from curve_py.errors import CurveError


@pytest.mark.parametrize(
    ("script", "spare_seconds", "words"),
    [
        ("echo no such option >&2; exit 3", 100.0, "ended with 3: no such option"),
        ("exec sleep 1000", 0.0, "did not end within"),
    ],
)
def test_one_that_does_not_end_well(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, script: str, spare_seconds: float, words: str
) -> None:
    program = tmp_path / "fio"
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    monkeypatch.setattr(fio, "_SPARE_SECONDS", spare_seconds)

    def wait() -> None:
        with fio.running(fio.Fio(program, [[]]), fio.fill_job(), 4096, 0, tmp_path) as goes_on:
            while goes_on():
                time.sleep(0.01)

    with pytest.raises(CurveError, match=words):
        wait()
