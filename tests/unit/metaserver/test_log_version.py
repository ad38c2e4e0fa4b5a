"""Each command declares the version that reads it, and a snapshot keeps the log's version."""

from dataclasses import fields, is_dataclass
from pathlib import Path
from typing import get_args, get_origin, get_type_hints

import pytest

from metaserver.domain import machine
from metaserver.domain.cluster import CompleteUpgrade
from metaserver.domain.codec import CodecError, encode_command
from metaserver.domain.command import Command, declarations
from metaserver.domain.events import Recorded, Signed
from metaserver.domain.log_version import (
    LOG_0_1,
    LOG_0_2,
    LOG_0_3,
    LOG_0_5,
    LOG_0_6,
    LOG_0_7,
    NEWEST,
    declared_version,
)
from metaserver.domain.old_formats import RequireFeatures
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture, restore
from metaserver.features.attachments.commands.publications import RegisterNode
from metaserver.features.backups.commands.backups import CreateBackup
from metaserver.features.gateways.commands.gateways import RegisterGateway
from metaserver.features.transfers.records import Owner, Remote


@pytest.mark.parametrize(
    ("command", "version"),
    [
        (RegisterNode(b"r" * 16, 1, "node", "zone"), LOG_0_1),
        (RegisterNode(b"r" * 16, 1, "n" * 200, "zone", characters_max=253), LOG_0_2),
        (RegisterGateway("g", "127.0.0.1:1", b"i" * 16, b""), LOG_0_2),
        (RequireFeatures(1), LOG_0_2),
        (RequireFeatures(0, log_version=LOG_0_3), LOG_0_3),
        (RequireFeatures(0, past_0_4=True), LOG_0_5),
        (CompleteUpgrade(LOG_0_6), LOG_0_6),
        (CompleteUpgrade(LOG_0_7), LOG_0_7),
        (CreateBackup(b"r" * 16, 1, "a@b", 0, Remote("/backups", owner=Owner())), LOG_0_3),
    ],
)
def test_the_log_and_its_snapshot_show_the_same_version(command, version):
    state = MetaState()
    machine.apply(state, encode_command(command))
    assert state.log_version == restore(Capture(state).slices()).log_version == version


def test_a_metaserver_stops_where_the_log_rises_above_its_version():
    with pytest.raises(CodecError, match=f"version {NEWEST + 1}"):
        machine.apply(MetaState(), encode_command(CompleteUpgrade(NEWEST + 1)))
    assert b"past_0_6" in encode_command(CompleteUpgrade(LOG_0_7))
    assert b"past_0_6" not in encode_command(CompleteUpgrade(LOG_0_6))


def test_whatever_a_release_cannot_read_declares_a_later_version():
    lines = Path(__file__).with_name("released-commands.txt").read_text().splitlines()[1:]
    known = {(int(version), name): set(names) for version, name, *names in map(str.split, lines)}

    def check(hint, release):
        for inner in () if get_origin(hint) is Command else get_args(hint):
            check(inner, release)
        if not is_dataclass(hint) or hint.__module__.startswith("curve_py"):
            return
        names = known.get((release, hint.__name__))
        assert (declared_version(hint) > release) == (names is None), hint
        for field in fields(hint) if names is not None else ():
            is_new = field.name not in names
            assert (declared_version(hint, field.name) > release) == is_new, (hint, field.name)
            if not is_new:
                check(get_type_hints(hint)[field.name], release)

    for release in (LOG_0_1, LOG_0_2):
        for kind in (*declarations(), Recorded, Signed):
            check(kind, release)
