"""What actionlint cannot know about the GitHub workflows."""

import re

import yaml
from harness.paths import ROOT


def test_the_nightly_run_has_every_stage_that_ci_leaves_out():
    [stages] = re.findall(r"(?m)^slow=\(([^)]*)\)", (ROOT / "tools/test").read_text())
    nightly = yaml.safe_load((ROOT / ".github/workflows/nightly.yml").read_text())
    assert nightly["jobs"]["slow"]["strategy"]["matrix"]["stage"] == stages.split()
