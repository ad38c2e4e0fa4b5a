"""systemd accepts the units in deploy/systemd, and the guide installs and configures each."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest
from harness.paths import ROOT

UNITS = sorted((ROOT / "deploy/systemd").iterdir())


@pytest.mark.system
def test_systemd_finds_nothing_wrong(tmp_path):
    """It also checks that each program exists, so the units get this installation's."""
    for unit in UNITS:
        text = unit.read_text().replace("/opt/curve/bin", str(Path(sys.executable).parent))
        (tmp_path / unit.name).write_text(text)
    names = [tmp_path / unit.name.replace("@", "@1") for unit in UNITS]
    done = subprocess.run(
        ["systemd-analyze", "verify", *names], capture_output=True, text=True, check=False
    )
    # An unknown key is only a warning. Warnings about the machine's own units do not count.
    assert [line for line in done.stderr.splitlines() if "curve-" in line] == []
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("program", ["curve-metaserver", "curve-chunkserver", "curve-agent"])
def test_the_guide_writes_the_file_that_a_unit_reads(program):
    guide = (ROOT / "docs/guides/by-files.md").read_text()
    [unit] = [unit for unit in UNITS if unit.name.startswith(program)]
    # No other flag: one that initializes a disk must never be given at every start (R1).
    [config] = re.findall(rf"(?m)^ExecStart=\S+/{program} --config (\S+)$", unit.read_text())
    assert f"# {config.replace('%i', '1')}\n" in guide
    assert f"deploy/systemd/{unit.name}" in guide


@pytest.mark.parametrize(
    ("kernel", "modules"),
    [
        ("6.8.0-45-generic", ["nbd max_part=0"]),
        ("6.12.1", []),
        ("6.19.3", []),
        ("7.0.0-14-generic", ["ublk_drv"]),
        ("7.10.1+deb13-amd64", ["ublk_drv"]),
    ],
)
def test_the_agents_unit_tries_to_load_only_the_module_that_auto_chooses(tmp_path, kernel, modules):
    unit = (ROOT / "deploy/systemd/curve-agent.service").read_text()
    unit = unit.replace("%v", kernel).replace("%S", str(tmp_path))
    # The minus makes systemd ignore a failure.
    scripts = re.findall(r"(?m)^ExecStartPre=-/bin/sh -c '(.*)'$", unit)
    assert len(scripts) == unit.count("ExecStartPre=")
    script = "\n".join(['modprobe() { echo "$@"; }', *scripts])
    assert subprocess.check_output(["sh", "-c", script], text=True).splitlines() == modules


@pytest.mark.system
def test_the_first_boot_of_an_image_enables_nothing(tmp_path):
    units, presets = (tmp_path / "usr/lib/systemd" / name for name in ("system", "system-preset"))
    units.mkdir(parents=True)
    presets.mkdir()
    for unit in UNITS:
        (units / unit.name).write_text(unit.read_text())
    (units / "other.service").write_text((units / "curve-worker.service").read_text())
    (presets / "80-curve.preset").write_text((ROOT / "deploy/package/80-curve.preset").read_text())
    subprocess.run(["systemctl", f"--root={tmp_path}", "preset-all"], check=True)
    assert [link.name for link in tmp_path.glob("etc/systemd/system/*/*")] == ["other.service"]
