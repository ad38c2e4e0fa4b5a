"""tools/gen-docs notices pages that differ from the code, and brings them up to date."""

from __future__ import annotations

import contextlib
import dataclasses
import io
import re
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest
from harness.paths import ROOT

from curve_py.records.mirrors import MirrorInfo

from doctools import generate
from doctools.tables import commands, library, records, rest


def gen_docs(pages: Path, *flags: str) -> SimpleNamespace:
    """The stage lint runs the script itself."""
    with contextlib.redirect_stderr(io.StringIO()) as errors:
        code = generate.main(["--pages", str(pages), *flags])
    return SimpleNamespace(returncode=code, stderr=errors.getvalue())


@pytest.fixture
def pages(tmp_path: Path) -> Path:
    """Those with generated tables."""
    copy = shutil.copytree(ROOT / "docs/reference", tmp_path / "reference")
    for guide in ("pools.md", "volumes.md"):
        shutil.copy(ROOT / "docs/guides" / guide, copy)
    return copy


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
    page.write_text(page.read_text().replace("gen-docs: records ", "gen-docs: objects "))
    done = gen_docs(pages)
    assert done.returncode == 1
    assert "The code has no table 'objects'" in done.stderr
    assert "The table 'records' stands on the pages 0 times" in done.stderr


def row(table: str, first_cell: str) -> str:
    (found,) = (line for line in table.splitlines() if line.startswith(f"| {first_cell} |"))
    return found


def test_an_object_has_all_fields_of_its_record_with_their_states() -> None:
    table = records.blocks()["records"]
    mirror = row(table, "mirror")
    assert all(f"`{field.name}`" in mirror for field in dataclasses.fields(MirrorInfo))
    assert re.search(r"`state` \([^)]*incomplete", mirror)
    assert "`state` (queued, running," in row(table, "transfer")  # A field of several lines.
    assert "`remedies` (*remedy*" in row(table, "finding")
    for nested in set(re.findall(r"\(\*([a-z ]+)\*", table)):
        assert row(table, nested)


def test_a_route_has_its_query_and_its_required_fields() -> None:
    table = rest.blocks()["rest/routes"]
    assert "| `name`, `size` |" in row(table, "`POST /volumes`")
    assert "| `force`, `skip_trash`, `trash_seconds`," in row(table, "`DELETE /volumes/{name}`")
    assert "`after`" not in row(table, "`GET /volumes`")


def test_the_calls_that_cannot_be_awaited_are_named() -> None:
    plain, iterated, _ = " ".join(library.blocks()["library/not-awaited"].split()).split(". ")
    assert all(f"`{name}`" in plain for name in ("connect", "mirrors", "policies", "stats"))
    assert "`status`" not in plain
    assert "`AsyncTrash.list`" in iterated


def test_a_command_names_each_option_once_and_leaves_out_the_common_ones() -> None:
    text = commands.blocks()["commands/all"]
    section = text.partition("### curve volume create\n")[2].partition("###")[0]
    assert "    curve volume create NAME SIZE\n" in section
    assert section.count("--stripe-unit S") == 1
    assert "`--label KEY=VALUE...`" in section
    assert "--json" not in section


def test_a_repeated_option_links_to_the_command_that_explains_it() -> None:
    text = commands.blocks()["commands/all"]
    sections = {each.partition("\n")[0]: each for each in text.split("### curve ")}
    assert "- `--cron LINE`: Run at" in sections["policy create"]
    assert "[`--cron`](#curve-policy-create)" in sections["policy update"]
    assert "- `--no-backup`: Take only snapshots." in sections["policy update"]


def test_the_page_lists_the_options_that_the_native_store_accepts() -> None:
    """This table is written by hand, because its defaults are spread over C++ headers."""
    glue = (ROOT / "curve_py/_native/store_glue.h").read_text()
    page = (ROOT / "docs/reference/settings.md").read_text()
    section = page.partition("### Store options")[2].partition("\n## ")[0]
    listed = set(re.findall(r"^\| `(\w+)`", section, re.MULTILINE))
    assert listed
    settings_of_their_own = {"data_bytes", "headroom_percent", "prewrite"}
    assert listed | settings_of_their_own == set(re.findall(r'name == "(\w+)"', glue))
