"""Links and disks that half work, with real processes (tools/bench/features/gray.py)."""

from __future__ import annotations

import os

import pytest
from harness.programs.feature_benchmark import benchmark_report

from bench.features.gray import FAULTS


@pytest.mark.long
@pytest.mark.timeout(900)
def test_leadership_leaves_and_returns_and_health_tells():
    if os.geteuid() != 0 or not os.path.exists("/dev/net/tun"):
        pytest.skip("a private network needs root and /dev/net/tun")
    report = benchmark_report("gray", "--runs=1", seconds=840)
    runs = {each["name"]: each["runs"][0] for each in report["scenarios"]}
    assert list(runs) == [fault.name for fault in FAULTS]
    for name, run in runs.items():
        assert run["led_at_end"] == 0, (name, {**run, "series": "..."})
        assert run["findings"], name
        assert run["returned_after_seconds"] is not None, name
    assert "disk_slow" in runs["slow_disk"]["findings"]
    assert "link_bad" in runs["no_clients"]["findings"]
