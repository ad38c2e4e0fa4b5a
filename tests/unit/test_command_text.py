"""A name stays one word of text in every command that Curve prints."""

import ast
import re
import subprocess

import pytest
from harness.paths import ROOT

from curve_py.base.command_text import command_text

PACKAGES = ("chunkserver", "csi_driver", "kube_operator", "curve_py", "metaserver", "node_agent")
PROGRAMS = r"curve|curve-operator|\$operator|\$?kubectl|helm|journalctl|systemctl|chmod|chown|lsblk"
# These texts begin with the word curve, and are signed or hashed.
NO_COMMANDS = ("curve proof of", "curve backup key", "curve grpc request", "curve mirror \0")


@pytest.mark.parametrize(
    "name", ["db$(touch ran)", "a b", "it's", "a`touch ran`", "a\nb", "*", "~", "{}", "", "nö"]
)
def test_a_shell_gets_the_name_as_one_word(name, tmp_path):
    command = command_text("printf [%s] {} --node {} {}@NAME {}", name, name, name, ["-x", name])
    ran = subprocess.run(["sh", "-c", command], cwd=tmp_path, capture_output=True, text=True)
    assert ran.stdout == f"[{name}][--node][{name}][{name}@NAME][-x][{name}]"
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("template", "text"),
    [
        ("Run `curve host remove {} --lost` now.", "Run `curve host remove --lost -- -h` now."),
        ("curve volume publish a --node {} --shared", "curve volume publish a --node=-h --shared"),
        ("dd of={} bs=1M", "dd of=-h bs=1M"),
    ],
)
def test_a_name_is_no_option(template, text):
    assert command_text(template, "-h") == text


def commands_with_values(source):
    """The commands between backticks, after a colon or at the start of an f-string."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.JoinedStr):
            text = "".join(
                getattr(e, "value", "") if isinstance(e, ast.Constant) else "\0"
                for e in node.values
            )
            for command in re.findall(rf"(?:^|`|: |  |\n)((?:{PROGRAMS}) [^`\n]*)", text):
                if "\0" in command and not command.startswith(NO_COMMANDS):
                    yield node.lineno


def test_the_search_finds_a_value_in_a_command_and_no_other():
    assert list(
        commands_with_values('f"Run `curve host remove {a}`."\nf"See: kubectl logs {a}"')
    ) == [1, 2]
    assert not list(commands_with_values('f"Run `curve health` on {a}."'))


def test_only_command_text_puts_values_into_commands():
    files = (path for package in PACKAGES for path in (ROOT / package).rglob("*.py"))
    found = [f"{path}:{line}" for path in files for line in commands_with_values(path.read_text())]
    assert not found, "use curve_py.base.command_text"
