"""The real parser accepts every `curve` command line in README.md and in the pages under docs/."""

from __future__ import annotations

from pathlib import Path

import pytest
from harness.paths import ROOT

from doctools import commands

PAGES = [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]
# These are not commands, but the first lines of the texts that control calls sign.
NOT_COMMANDS = {"curve grpc request 1", "curve grpc request 2"}


def faults(name: str, markdown: str) -> list[str]:
    return [
        f"{name}:{command.line}: `{command}`: {fault}"
        for command in commands.find(markdown)
        if str(command) not in NOT_COMMANDS and (fault := commands.fault(command))
    ]


def test_the_parser_accepts_every_documented_command() -> None:
    found = [
        fault for page in PAGES for fault in faults(str(page.relative_to(ROOT)), page.read_text())
    ]
    assert not found, "\n".join(found)


def test_the_search_finds_the_commands_of_the_manual() -> None:
    found = [command for page in PAGES for command in commands.find(page.read_text())]
    assert sum(command.is_inline for command in found) > 200
    assert sum(not command.is_inline for command in found) > 100


@pytest.mark.parametrize(
    ("script", "reason"),
    [
        ("curve volumes list", "No such command: volumes"),
        ("curve volume make data 1GiB", "No such command: make"),
        ("curve volume", "Missing command"),
        ("curve volume list --wrong", "--wrong"),
        ("curve volume create data 1GiB --pool", "--pool"),
        ("curve volume create data 1GiB --pool --json", "requires a value"),
        ("curve volume create data", "Missing"),
        ("curve volume show one two", "Surplus arguments: two"),
        ("curve up --chunkservers many", "--chunkservers"),
        ("curve top --sort colour", "--sort"),
        ("curve status \\\n  --wrong", "--wrong"),
        ("$ sudo -u curve CURVE_DIR=/x /opt/curve/bin/curve status --wrong", "--wrong"),
        ("# curve status --wrong", "--wrong"),
        ("ssh host curve join-token | curve join - --wrong", "--wrong"),
        ("umount /mnt && curve volume detach data --wrong > log", "--wrong"),
        ('mount "$(curve volume attach data --wrong)" /mnt', "--wrong"),
        ("kubectl -n curve exec pod -- curve status --wrong", "--wrong"),
        ("kubectl exec pod -- sh -c 'cd /run && curve status --wrong >&2'", "--wrong"),
    ],
)
def test_a_wrong_line_in_a_block_is_reported_with_its_place(script: str, reason: str) -> None:
    (fault,) = faults("page.md", f"# Title\n\n```sh\ntrue\n{script}\n```\n")
    assert fault.startswith("page.md:5: ")
    assert reason in fault.partition("`: ")[2]


@pytest.mark.parametrize(
    "markdown",
    [
        "Text.\n\n    curve status --wrong\n",
        "1. Step:\n\n       curve status --wrong\n",
        "Run `curve status`, `curve\nhealth` and\n`curve status\n--wrong`.\n",
        "| Command |\n|---|\n| `curve status --wrong` |\n",
        "\n\nRun `curve volume show one two`.\n",
        "\n\nRun `curve volume export --nvme --json`.\n",
    ],
)
def test_indented_blocks_sentences_and_tables_are_checked(markdown: str) -> None:
    (fault,) = faults("page.md", markdown)
    assert fault.startswith("page.md:3: ")


@pytest.mark.parametrize(
    "markdown",
    [
        "`curve`, `curve volume`, `curve volume create` and `curve join --disk`",
        "`curve join-token [--valid-for 1h]`",
        "    curve up --chunkservers N   # or --wrong",
        "    curve status --json 2>&1 | jq --wrong",
        "    curve volume create --help",
        "    helm install curve deploy/helm/curve --wrong",
        "    runuser -u curve -- curve-metaserver --wrong",
    ],
)
def test_mentions_placeholders_and_other_programs_pass(markdown: str) -> None:
    assert faults("page.md", markdown) == []


def test_nothing_is_run(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    page = f"    curve --version\n    curve backup keygen {tmp_path}/key\n"
    assert faults("page.md", page) == []
    assert list(tmp_path.iterdir()) == []
    assert capsys.readouterr().out == ""
