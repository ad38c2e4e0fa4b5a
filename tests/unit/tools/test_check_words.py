"""tools/check-words, on small manuals. The stage `lint` runs it on the real one."""

import subprocess
import sys
from pathlib import Path

from harness.paths import ROOT

from doctools.words import words_by_page


def write(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).write_text(text)


def check_words(root: Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, str(ROOT / "tools/check-words"), str(root)]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def test_the_words_of_pages_are_counted_as_wc_does(tmp_path: Path) -> None:
    write(
        tmp_path,
        {
            "pages/a.md": "# Title\n\n| one-word |\t`two words`\n",
            "pages/notes.txt": "This is no page.",
            "build/ignored.md": "This is a build product.",
        },
    )
    assert words_by_page(tmp_path) == {"pages/a.md": 7}


def test_one_page_may_use_the_whole_budget(tmp_path: Path) -> None:
    write(tmp_path, {"a.md": "word " * 149_999})
    done = check_words(tmp_path)
    assert (done.returncode, done.stdout) == (0, "")


def test_a_failure_names_the_total_and_the_ten_largest_pages(tmp_path: Path) -> None:
    write(tmp_path, {f"{count}.md": "word " * count for count in range(1, 11)})
    write(tmp_path, {"pages/large.md": "word " * 149_945})
    done = check_words(tmp_path)
    total, largest, *others = done.stdout.splitlines()
    assert done.returncode == 1
    assert total.startswith("The manual has 150,000 words, but may have at most 149,999.")
    assert largest.split() == ["149,945", "pages/large.md"]
    assert [line.split()[1] for line in others] == [f"{count}.md" for count in range(10, 1, -1)]


def test_a_directory_without_pages_does_not_pass(tmp_path: Path) -> None:
    done = check_words(tmp_path / "mistyped")
    assert done.returncode == 2
    assert "has no Markdown files" in done.stderr
