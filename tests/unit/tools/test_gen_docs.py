"""tools/gen-docs notices pages that differ from the code, and brings them up to date."""

from __future__ import annotations

import contextlib
import io
import re
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest
from harness.paths import ROOT

from doctools import generate


def gen_docs(pages: Path, *flags: str) -> SimpleNamespace:
    """The stage lint runs the script itself."""
    with contextlib.redirect_stderr(io.StringIO()) as errors:
        code = generate.main(["--pages", str(pages), *flags])
    return SimpleNamespace(returncode=code, stderr=errors.getvalue())


@pytest.fixture
def pages(tmp_path: Path) -> Path:
    return shutil.copytree(ROOT / "docs/reference", tmp_path / "reference")


def test_a_stale_table_fails_the_check_until_it_is_written_again(pages: Path) -> None:
    page = pages / "settings.md"
    current = page.read_text()
    stale = current.replace("| `moves_max` |", "| `moves` |")
    page.write_text(stale)

    checked = gen_docs(pages, "--check")
    assert checked.returncode == 1
    assert "settings.md is stale. Run `.venv/bin/python tools/gen-docs`" in checked.stderr
    assert "+| `moves_max` |" in checked.stderr
    assert page.read_text() == stale

    assert gen_docs(pages).returncode == 0
    assert page.read_text() == current
    assert gen_docs(pages, "--check").returncode == 0


def test_a_table_on_no_page_and_a_marker_without_a_table_are_errors(pages: Path) -> None:
    page = pages / "cli.md"
    page.write_text(page.read_text().replace("gen-docs: curve/down ", "gen-docs: curve/halt "))
    done = gen_docs(pages)
    assert done.returncode == 1
    assert "The code has no table 'curve/halt'" in done.stderr
    assert "The table 'curve/down' stands on the pages 0 times" in done.stderr


def test_the_page_lists_the_options_that_the_native_store_accepts() -> None:
    """This table is written by hand, because its defaults are spread over C++ headers."""
    glue = (ROOT / "curve_py/_native/store_glue.h").read_text()
    page = (ROOT / "docs/reference/settings.md").read_text()
    section = page.partition("### Store options")[2].partition("\n## ")[0]
    listed = set(re.findall(r"^\| `(\w+)`", section, re.MULTILINE))
    assert listed
    settings_of_their_own = {"data_bytes", "headroom_percent"}
    assert listed | settings_of_their_own == set(re.findall(r'name == "(\w+)"', glue))
