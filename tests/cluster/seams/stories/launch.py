"""Runs one story in a process with its own network, mounts and process ids.

However the story ends, the kernel then removes its servers, file systems and firewall rules. A
story that hangs in a call therefore cannot harm the next one.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from harness.paths import module_command

STORY_SECONDS_MAX = 900
_ISOLATED = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]


def skip_without_privileges() -> None:
    probe = subprocess.run([*_ISOLATED, "nft", "list", "ruleset"], capture_output=True, check=False)
    if probe.returncode or not os.access("/dev/fuse", os.W_OK):
        pytest.skip(f"stories need namespaces, nftables and FUSE: {probe.stderr.decode()}")


def run(seed: str) -> str:
    """Returns why the story has failed, or an empty string."""
    with tempfile.TemporaryDirectory(prefix="curve-story-") as directory:
        logs = Path(directory, "cluster", "log")
        logs.mkdir(parents=True)
        limited = ["timeout", "--foreground", "--signal=KILL", str(STORY_SECONDS_MAX)]
        story = [*module_command("cluster.seams.stories.story"), seed, directory]
        with open(logs / "client.log", "wb") as log:
            # `timeout` is the first process of the namespace, so its exit kills all the others.
            code = subprocess.run(
                [*_ISOLATED, *limited, *story], stderr=log, check=False
            ).returncode
        if code == 0:
            return ""
        kept = Path(os.environ.get("CURVE_BUILD", "build"), "results", f"story-{seed}")
        shutil.rmtree(kept, ignore_errors=True)
        shutil.copytree(logs, kept)
    failure = kept / "failure.txt"
    cause = failure.read_text() if failure.exists() else f"The story has exited with code {code}."
    return f"{cause}\nRepeat with STORY_SEEDS={seed}. The steps and logs are in {kept}."
