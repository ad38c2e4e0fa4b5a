"""Runs Kubernetes' external storage suite against the chart, and sums up ginkgo's report.

The bed excludes one test. The suite itself skips those that need a feature which the driver does
not declare in deploy/external-storage-test-driver.yaml, or SSH access to the nodes.
"""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from harness.kubernetes.bed import e2e_programs, programs, sharing, snapshots
from harness.kubernetes.bed.cache import CACHE, CHECKOUT
from harness.kubernetes.bed.cluster import Bed
from harness.kubernetes.bed.commands import BedError
from harness.kubernetes.bed.machine import KUBECONFIG

_DRIVER = CHECKOUT / "deploy/external-storage-test-driver.yaml"
_OUTPUT = CACHE / "e2e-output"
_REPORT = _OUTPUT / "report.json"
# It needs the images hello-populator and volume-data-source-validator, which the bed cannot build.
_EXCLUDED = "should provision storage with any volume data source"


def run_suite(bed: Bed, ginkgo_arguments: Sequence[str]) -> bool:
    """Returns whether all tests passed. Starts and stops the bed unless it is already up."""
    programs.install()
    command = _command(ginkgo_arguments)
    if "--dry-run" in ginkgo_arguments:
        return _ginkgo(["unshare", "--net", *command]) == 0
    was_up = bed.is_up
    try:
        if was_up:
            sharing.mark_used()
            bed.load_checkout()
        else:
            bed.up()
        snapshots.enable(bed)
        bed.load(*e2e_programs.pod_images())
        return _run_and_sum_up(bed.command(*command, f"--kubeconfig={KUBECONFIG}"))
    finally:
        if not was_up:
            bed.down()


def _command(ginkgo_arguments: Sequence[str]) -> list[str]:
    built = e2e_programs.build()
    defaults = ["--timeout=12h", "--silence-skips", f"--json-report={_REPORT.name}"]
    if not sys.stdout.isatty():
        defaults.append("--no-color")
    if not any(argument.startswith(("--procs", "--dry-run")) for argument in ginkgo_arguments):
        defaults.append("--procs=4")  # the tests wait far more than they compute
    # Without a filter, the suite would also leave out all tests with a feature tag.
    defaults += [f"--output-dir={_OUTPUT}", f"--skip={_EXCLUDED}"]
    suite = [str(built / "e2e.test"), "--", f"--storage.testdriver={_DRIVER}"]
    return [str(built / "ginkgo"), *defaults, *ginkgo_arguments, *suite]


def _ginkgo(command: Sequence[str]) -> int:
    _OUTPUT.mkdir(exist_ok=True)
    _REPORT.unlink(missing_ok=True)
    # With another home directory, the suite does not find the user's SSH keys.
    environment = programs.environment() | {"HOME": str(_OUTPUT)}
    return subprocess.run(command, env=environment, cwd=_OUTPUT).returncode


def _run_and_sum_up(command: Sequence[str]) -> bool:
    status = _ginkgo(command)
    if not _REPORT.exists():
        raise BedError(f"ginkgo exited with {status} and wrote no report")
    reports = json.loads(_REPORT.read_text())[0]["SpecReports"] or []
    print(_summary([report for report in reports if report["LeafNodeType"] == "It"]))
    return status == 0


def _summary(tests: Sequence[Mapping[str, Any]]) -> str:
    """Names the failed tests, and counts the others by result and by the reason for skipping."""
    skipped = Counter(_skip_reason(test) for test in tests if test["State"] == "skipped")
    failed = [test for test in tests if test["State"] not in ("passed", "skipped")]
    passed_count = len(tests) - len(failed) - skipped.total()
    lines = [f"left out {count:4}  {reason}" for reason, count in skipped.most_common()]
    for test in failed:
        lines.append(" ".join(["FAILED", *test["ContainerHierarchyTexts"], test["LeafNodeText"]]))
    lines.append(f"The report is {_REPORT}.")
    lines.append(f"{passed_count} passed, {len(failed)} failed, {skipped.total()} left out")
    return "\n".join(lines)


def _skip_reason(test: Mapping[str, Any]) -> str:
    message = test.get("Failure", {}).get("Message") or "not selected, or not reached"
    return re.sub(r"\s*-+ skipping.*", "", message.splitlines()[0])
