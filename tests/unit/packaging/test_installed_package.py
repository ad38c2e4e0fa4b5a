"""What an installation puts on the machine: our packages and console scripts, and nothing else."""

from __future__ import annotations

import importlib.metadata
import os
import subprocess
import sys
from pathlib import PurePosixPath

import pytest
from harness.paths import ROOT

from curve_py.base.version import VERSION

PACKAGES = {"curve_py", "metaserver", "chunkserver", "csi_driver", "kube_operator", "node_agent"}
SCRIPTS = {
    "curve",
    "curve-metaserver",
    "curve-chunkserver",
    "curve-csi",
    "curve-agent",
    "curve-operator",
    "curve-exporter",
    "curve-share-server",
    "curve-gateway",
    "curve-worker",
}


@pytest.fixture(scope="module")
def files() -> list[PurePosixPath]:
    recorded = importlib.metadata.files("curve")
    assert recorded
    return [PurePosixPath(path) for path in recorded]


def test_only_our_packages_are_installed(files: list[PurePosixPath]) -> None:
    tops = {path.parts[0] for path in files if path.parts[0] != ".."}
    assert {top for top in tops if not top.endswith(".dist-info")} <= PACKAGES
    monitoring = {"alerts.yaml", "grafana-dashboard.json"}
    assert {path.name for path in files if path.parts[0] == ".."} == SCRIPTS | monitoring


def test_sources_of_the_extension_are_not_installed(files: list[PurePosixPath]) -> None:
    assert not [path for path in files if path.suffix in {".pyx", ".cc", ".h", ".cpp"}]
    assert not [path for path in files if path.name == "CMakeLists.txt"]


def test_types_are_published(files: list[PurePosixPath]) -> None:
    assert PurePosixPath("curve_py/py.typed") in files


@pytest.mark.parametrize("script", sorted(SCRIPTS))
def test_console_scripts_load(script: str) -> None:
    (entry,) = importlib.metadata.entry_points(group="console_scripts", name=script)
    assert callable(entry.load())


def test_who_imports_the_checkout_is_told_what_to_do() -> None:
    def imported(*options: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [sys.executable, "-B", *options, "-c", "import curve_py._native"],
            cwd=ROOT,
            env={name: value for name, value in os.environ.items() if name != "PYTHONSAFEPATH"},
            capture_output=True,
            text=True,
            check=False,
        )

    assert "python -P" in imported().stderr
    assert imported("-P").returncode == 0


def test_the_programs_report_the_version_of_the_package() -> None:
    assert importlib.metadata.version("curve") == VERSION
