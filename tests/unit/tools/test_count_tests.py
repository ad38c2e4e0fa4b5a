"""tools/count-tests decides whether a stage has passed."""

import subprocess
import sys

import pytest
from harness.paths import ROOT

PASSED = '<testcase classname="tests.test_a" name="test_passes"/>'
FAILED = '<testcase classname="test_a" name="test_c"><failure message="x&#10; y"/></testcase>'
SKIPPED = '<testcase classname="{}" name="test_b"><skipped message="no browser"/></testcase>'


@pytest.mark.parametrize(
    ("cases", "counts", "code", "said"),
    [
        (PASSED, "1 0 0", 0, ""),
        (PASSED + FAILED, "1 1 0", 1, "test_a.test_c failed: x y\n"),
        (PASSED + SKIPPED.format("tests.cluster.control.test_ipv6"), "1 0 1", 0, ""),
        (PASSED + SKIPPED.format("test_a"), "1 1 0", 1, "test_a.test_b was skipped (no browser)"),
        ("", "0 1 0", 1, "No test has run"),
        ("<testcase", "0 1 0", 1, "cannot be read"),
    ],
    ids=["passed", "failed", "listed skip", "other skip", "empty", "cut short"],
)
def test_only_passes_and_listed_skips_are_a_success(tmp_path, cases, counts, code, said):
    report = tmp_path / "report.xml"
    report.write_text(f"<testsuite>{cases}</testsuite>")
    command = [sys.executable, ROOT / "tools/count-tests", report]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.stdout.strip(), done.returncode) == (counts, code)
    assert said in done.stderr
