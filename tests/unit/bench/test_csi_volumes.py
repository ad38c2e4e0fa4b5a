"""tools/bench/csi-volumes without a cluster."""

from __future__ import annotations

import sys
import time
from importlib.machinery import SourceFileLoader
from importlib.util import module_from_spec, spec_from_loader
from pathlib import Path
from unittest.mock import MagicMock

import pytest

TOOL = Path(__file__).parents[3] / "tools/bench/csi-volumes"


def test_a_volume_that_fails_ends_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    spec = spec_from_loader("csi_volumes", SourceFileLoader("csi_volumes", str(TOOL)))
    assert spec is not None
    assert spec.loader is not None
    tool = module_from_spec(spec)
    spec.loader.exec_module(tool)
    begun = []

    def one_volume(node: object, number: int, *_: object) -> None:
        begun.append(number)
        if number == 0:
            raise RuntimeError("no volume")
        time.sleep(0.01)

    monkeypatch.setattr(tool, "one_volume", one_volume)
    for name in ("RunningCluster", "CsiNode", "end_processes_of"):
        monkeypatch.setattr(tool, name, MagicMock())
    with pytest.raises(RuntimeError, match="no volume"):
        tool.run(500, 2, "ext4")
    assert len(begun) < 500
