"""tools/check-links reports each kind of broken reference, and accepts what resolves."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from harness.paths import ROOT

TOOL = ROOT / "tools/check-links"
GOOD = {
    "README.md": "[a](docs/a.md#the-curve-command) [b](docs/a.md#twice-1) [c](https://x.invalid)\n"
    "`tools/run --all`, `tools/r*`, `tools/NAME`, `build/fio`, `a.md`, `[no](link)`\n",
    "docs/a.md": "# The `curve` command\n## Twice\n## Twice\n[up](../tools) [here](#twice)\n",
    "tools/run": "# See docs/a.md#twice.\n",
    "build/generated.md": "[not ours](nowhere.md)\n",
}


def check(root: Path, files: dict[str, str]) -> tuple[int, str]:
    for name, text in files.items():
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).write_text(text)
    command = [sys.executable, str(TOOL), str(root)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


def test_references_that_resolve_pass(tmp_path: Path) -> None:
    assert check(tmp_path, GOOD) == (0, "")


@pytest.mark.parametrize(
    ("name", "text", "report"),
    [
        ("docs/b.md", "One\n[two](gone.md)", "2: docs/gone.md does not exist"),
        ("docs/b.md", "| a |\n|---|\n| [b](a.md#no) |", "3: docs/a.md has no heading #no"),
        ("docs/b.md", "```\n# Comment\n```\n[a](#comment)", "4: docs/b.md has no heading #comment"),
        ("docs/b.md", "![picture](a.png)", "1: docs/a.png does not exist"),
        ("docs/b.md", "Run `tools/gone --all`.", "1: tools/gone does not exist"),
        ("docs/b.md", "```\ntools/run\ntools/gone\n```", "3: tools/gone does not exist"),
        ("docs/b.md", "See `gone.md`.", "1: gone.md does not exist"),
        ("tools/b.py", '\nfail("See docs/gone.md.")', "2: docs/gone.md does not exist"),
        ("tools/b.py", "# docs/a.md#no", "1: docs/a.md has no heading #no"),
    ],
)
def test_a_broken_reference_is_reported(tmp_path: Path, name: str, text: str, report: str) -> None:
    code, output = check(tmp_path, GOOD | {name: text})
    assert code == 1
    assert output.startswith(f"{name}:{report}")
    assert output.count("\n") == 1
