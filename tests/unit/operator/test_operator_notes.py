"""How `curve health` reads the operator's findings in a Pod that no leader answers."""

import os

import pytest

from curve_py.errors import UnavailableError
from curve_py.host.operator_notes import ENV_FILE, note_of, with_operator_findings
from curve_py.proto.health_pb2 import OperatorReport
from curve_py.rules.health.findings import report_of
from curve_py.rules.health.messages import finding_message
from curve_py.rules.health.metaservers import not_served
from curve_py.rules.health.operator import reported
from curve_py.rules.health.platforms import Site
from curve_py.rules.health.remedies import do, wait

SILENT = UnavailableError("No answer.")
WITHOUT_LEADER = Site().report([not_served(SILENT, {"m:1": SILENT})])


@pytest.fixture
def note(tmp_path, monkeypatch):
    lost = finding_message(reported("metaservers_lost", "", "All are empty.", do(wait())))
    (path := tmp_path / "note").write_text(note_of(OperatorReport(findings=[lost]), 0))
    monkeypatch.setenv(ENV_FILE, str(path))
    return path


def codes(report):
    return [each.code for each in with_operator_findings(report).findings]


def test_the_note_counts_only_without_a_leader(note):
    assert codes(WITHOUT_LEADER) == ["metaservers_lost", "metaservers_unreachable"]
    assert codes(report_of([])) == []


def test_an_old_note_says_only_that_the_operator_is_silent(note):
    os.utime(note, (0, 0))
    assert codes(WITHOUT_LEADER) == ["metaservers_unreachable", "health_unknown"]


@pytest.mark.parametrize("content", [b"", b"1\n{", b"1\n7", b'1\n{"findings": 3}', b"\xff"])
def test_a_spoiled_note_says_nothing(note, content):
    note.write_bytes(content)
    assert codes(WITHOUT_LEADER) == ["metaservers_unreachable"]
