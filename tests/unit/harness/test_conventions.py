"""The tests keep to one harness (docs/development.md, "Writing tests")."""

import ast
import re
from pathlib import Path

import pytest
from harness.paths import TESTS

WAIT_NAMES = re.compile(r"_?(eventually(_async)?|until|wait_for|wait_until)")
# The first is the wait, the second holds the examples, and the third runs alone in an image.
EXEMPT = {"harness/wait.py", "unit/harness/test_conventions.py"}


def is_test_module(name):
    return any(part.startswith("test_") or part == "conftest" for part in name.split("."))


def has_deadline_loop(node):
    """Whether a loop both sleeps and has a time limit."""
    if not isinstance(node, ast.While | ast.AsyncWith):
        return False
    text = ast.unparse(node)
    if isinstance(node, ast.AsyncWith):
        return all(word in text for word in ("asyncio.timeout(", "while ", "sleep("))
    return "sleep(" in text and ("deadline" in text or re.search(r"monotonic\(\) [<>]", text))


def statements(node):
    """Like ast.walk without the expressions, which are most of the nodes."""
    for field in ("body", "orelse", "finalbody", "handlers", "cases"):
        for child in getattr(node, field, ()):
            yield child
            yield from statements(child)


def violations(source):
    found = ["changes sys.path"] * bool(re.search(r"\bsys\.path\b|syspath_prepend", source))
    for node in statements(ast.parse(source)):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            if WAIT_NAMES.fullmatch(node.name):
                found.append(f"line {node.lineno} defines a wait")
        elif isinstance(node, ast.Import | ast.ImportFrom):
            names = [getattr(node, "module", None) or "", *(each.name for each in node.names)]
            if any(map(is_test_module, names)):
                found.append(f"line {node.lineno} imports a test module")
        elif has_deadline_loop(node):
            found.append(f"line {node.lineno} polls with a deadline")
    return found


def test_no_file_works_around_the_harness():
    names = {str(file.relative_to(TESTS)) for file in TESTS.rglob("*.py")}
    assert names > EXEMPT
    found = {name: violations((TESTS / name).read_text()) for name in sorted(names - EXEMPT)}
    assert {name: each for name, each in found.items() if each} == {}


@pytest.mark.parametrize(
    "source",
    [
        "sys.path.append('x')",
        "async def until(condition): ...",
        "from test_domain import run",
        "from unit.metaserver import test_domain",
        "import csi.conftest",
        "while time.monotonic() < deadline: time.sleep(1)",
        "async with asyncio.timeout(1):\n while x: await asyncio.sleep(1)",
    ],
)
def test_each_kind_of_violation_is_found(source):
    assert len(violations(source)) == 1


def test_no_folder_of_tests_is_a_package():
    """pytest would import a package such as unit/metaserver in place of the product's."""
    folders = {folder for file in TESTS.rglob("test_*.py") for folder in file.parents}
    assert [f for f in folders if f.is_relative_to(TESTS) and Path(f, "__init__.py").exists()] == []
