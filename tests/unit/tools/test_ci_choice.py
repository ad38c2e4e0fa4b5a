"""Each test runs either in CI or in a slow part, and CI's share keeps to its budget."""

import re

import pytest
from harness.paths import ROOT

from slow_tests import RefusedError, catalog, ci_choice
from slow_tests.ci_choice import CiChoice

LINES = CiChoice(ROOT).lines


def choice_of(root, text):
    (root / "tests").mkdir()
    (root / "tests/in-ci.txt").write_text(text)
    return CiChoice(root)


def test_the_recorded_seconds_fit_the_budget():
    assert sum(line.seconds for line in LINES) <= ci_choice.SECONDS_MAX, "remove a line"


def test_each_line_names_a_test_that_ci_runs():
    for line in LINES:
        text = (ROOT / line.file).read_text()
        assert not re.search(r"(?m)^(pytestmark = \[?|    )pytest\.mark\.long\b[^)]", text), line
        if function := line.test.partition("::")[2]:
            [decorators] = re.findall(rf"(?m)((?:^@.*\n)*)^(?:async )?def {function}\(", text)
            assert f"@pytest.{catalog.LONG_MARK}" not in decorators, line


def test_a_system_file_is_wholly_in_ci_or_wholly_in_a_part():
    parts = {part.arguments for part in catalog.parts_of(ROOT)}
    whole = {line.test for line in LINES}
    with_own_stage = {"aarch64", "basic", "kubernetes", "long", "unit", "vm"}
    for path in (path.relative_to(ROOT) for path in ROOT.glob("tests/*/**/test_*.py")):
        if path.parts[1] not in with_own_stage:
            assert (str(path) in whole) != ((str(path), "-m", "long or system") in parts), path
        if catalog.LONG_MARK in (ROOT / path).read_text() and path.parts[1] != "vm":
            assert any(str(path) in arguments for arguments in parts), path


def test_only_test_files_apply_the_marks():
    """The catalog finds them in the files' text."""
    for path in (ROOT / "tests").rglob("*.py"):
        if not path.name.startswith("test_"):
            assert catalog.LONG_MARK not in path.read_text(), path
            if path.is_relative_to(ROOT / "tests/unit") or path.is_relative_to(
                ROOT / "tests/basic"
            ):
                assert not catalog.SYSTEM_MARK.search(path.read_text()), path


def test_the_longest_file_starts_first(tmp_path):
    text = "5 tests/a/x.py\n3 tests/b/y.py::one\n3 tests/b/y.py::two\n9 tests/bc/z.py\n"
    tests = choice_of(tmp_path, text).longest_first(["a", "b"])
    assert tests == ["tests/b/y.py::one", "tests/b/y.py::two", "tests/a/x.py"]


def test_seconds_come_from_the_report_and_the_comments_stay(tmp_path):
    text = "# Why\n\n   0 tests/a/x.py\n   0 tests/a/y.py::one\n   7 tests/a/z.py\n"
    cases = ("x", "one", 1), ("x", "two", 2), ("y", "one[1]", 4), ("y", "one[2]", 4.5)
    xml = (f'<testcase classname="tests.a.{f}" name="{n}" time="{t}"/>' for f, n, t in cases)
    (report := tmp_path / "report.xml").write_text(f"<testsuite>{''.join(xml)}</testsuite>")
    choice_of(tmp_path, text).record_seconds(report)
    written = (tmp_path / "tests/in-ci.txt").read_text()
    assert written == "# Why\n\n   3 tests/a/x.py\n   9 tests/a/y.py::one\n   7 tests/a/z.py\n"


def test_a_wrong_line_is_named(tmp_path):
    with pytest.raises(RefusedError, match=r"line 2 of .* Write the seconds"):
        choice_of(tmp_path, "\ntests/a/x.py\n")
