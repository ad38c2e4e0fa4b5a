"""tools/check-words, on a manual of one page. The stage `lint` runs it on the real one."""

import subprocess
import sys
from pathlib import Path

import pytest
from harness.paths import ROOT

from doctools.words import BUDGETS, problems


def manual(root: Path, budgets: str) -> Path:
    for name, text in {
        "a.md": "# Title\n\n| one-word |\t`two words`\n",  # `wc -w` counts 7
        "build/ignored.md": "This is no page.",
        BUDGETS: budgets,
    }.items():
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).write_text(text)
    return root


@pytest.mark.parametrize("budgets", ["a.md 7\n", "\na.md 149999\n"])
def test_a_page_may_use_its_whole_budget_or_less(tmp_path: Path, budgets: str) -> None:
    assert list(problems(manual(tmp_path, budgets))) == []


@pytest.mark.parametrize(
    ("budgets", "complaint"),
    [
        ("a.md 6\n", "a.md has 7 words, but a budget of 6"),
        ("", "a.md has 7 words and no budget"),
        ("a.md 7\ngone.md 1\n", "gone.md has a budget, but is no page"),
        ("a.md 150000\n", "the sum is 150000"),
        ("a.md 7\na.md 8\n", f"{BUDGETS}:2: "),
        ("a.md 7\nb.md 1,000\n", f"{BUDGETS}:2: "),
    ],
)
def test_each_fault_is_named(tmp_path: Path, budgets: str, complaint: str) -> None:
    [problem] = problems(manual(tmp_path, budgets))
    assert complaint in problem


@pytest.mark.parametrize(("budgets", "status"), [("a.md 7", 0), ("a.md 6", 1)])
def test_the_exit_status_tells_the_result(tmp_path: Path, budgets: str, status: int) -> None:
    command = [sys.executable, ROOT / "tools/check-words", manual(tmp_path, budgets)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, len(done.stdout.splitlines())) == (status, status)
