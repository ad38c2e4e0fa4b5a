"""What actionlint cannot know about the GitHub workflows."""

import os
import subprocess

import pytest
import yaml
from harness.paths import ROOT

from slow_tests.catalog import STAGES


def test_the_nightly_run_has_every_stage_that_ci_leaves_out():
    nightly = yaml.safe_load((ROOT / ".github/workflows/nightly.yml").read_text())
    assert nightly["jobs"]["slow"]["strategy"]["matrix"]["stage"] == list(STAGES)


@pytest.mark.parametrize(
    ("kind", "before", "after", "deletes", "said"),
    [
        ("github-hosted", 13, 40, True, "The runner has 40 GiB"),
        ("github-hosted", 13, 30, True, "::warning::"),
        ("github-hosted", 13, 20, True, "::error::"),
        ("github-hosted", 90, 99, False, "The runner has 90 GiB"),
        ("self-hosted", 13, 40, False, "::error::"),
    ],
)
def test_only_a_small_hosted_runner_loses_its_tools(tmp_path, kind, before, after, deletes, said):
    job = yaml.safe_load((ROOT / ".github/workflows/run.yml").read_text())["jobs"]["run"]
    unused, needed = tmp_path / "usr/share/dotnet", tmp_path / "usr/bin"
    for directory in unused, needed:
        directory.mkdir(parents=True)
    disk = f"df() {{ echo Avail; [ -e {unused} ] && echo ' {before}' || echo ' {after}'; }}\n"
    ended = subprocess.run(
        ["bash", "-eo", "pipefail", "-c", disk + job["steps"][0]["run"]],
        env={"PATH": os.environ["PATH"], "HOST": str(tmp_path), "RUNNER_KIND": kind},
        capture_output=True,
        text=True,
        check=False,
    )
    assert ended.stdout.startswith(said)
    assert ended.returncode == (said == "::error::")
    assert (unused.exists(), needed.exists()) == (not deletes, True)
