"""Links and disks that half work, with real processes (curve_py/bench/gray.py)."""

from __future__ import annotations

import json
import os
import subprocess

import pytest
from harness.faults import script

from curve_py.bench.gray import FAULTS


@pytest.mark.long
@pytest.mark.timeout(900)
def test_leadership_leaves_and_returns_and_health_tells():
    if os.geteuid() != 0 or not os.path.exists("/dev/net/tun"):
        pytest.skip("a private network needs root and /dev/net/tun")
    command = [script("curve"), "bench", "gray", "--runs", "1", "--json"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    runs = {each["name"]: each["runs"][0] for each in json.loads(done.stdout)["scenarios"]}
    assert list(runs) == [fault.name for fault in FAULTS]
    for name, run in runs.items():
        assert run["led_at_end"] == 0, (name, {**run, "series": "..."})
        assert run["findings"], name
        assert run["returned_after_seconds"] is not None, name
    assert "disk_slow" in runs["slow_disk"]["findings"]
    assert "link_bad" in runs["no_clients"]["findings"]
