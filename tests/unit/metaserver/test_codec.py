"""Records across versions of the program: what an older one wrote is read, and it reads what does
not need anything new.
"""

from __future__ import annotations

import dataclasses
import json
from pathlib import Path

import pytest

from metaserver.domain import codec
from metaserver.domain.codec import CodecError, decode_command, encode_command
from metaserver.domain.state_file import Capture, restore
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.records import AttachMode
from metaserver.features.chunkservers.records import ChunkserverLife
from metaserver.features.replicas.commands import CancelMove
from metaserver.features.volumes.records import VolumeContent

# Written by a program that wrote every field, also those that had their default.
SNAPSHOT = (Path(__file__).parent / "released-snapshots" / "version-4").read_bytes()


@dataclasses.dataclass(frozen=True, slots=True)
class OlderCancelMove:
    """As it was before moves could stall."""

    copyset_id: int
    move_id: int
    why: str
    request_id: bytes = b""


def test_an_older_program_reads_what_makes_no_use_of_a_new_field(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    usual, stalled = (codec.to_tagged(CancelMove(1, 2, "why", stalled=s)) for s in (False, True))
    monkeypatch.setitem(codec._classes(), "CancelMove", OlderCancelMove)
    assert codec.from_tagged(usual) == OlderCancelMove(1, 2, "why")
    with pytest.raises(CodecError, match="stalled"):
        codec.from_tagged(stalled)


def test_a_command_is_read_with_and_without_fields_that_have_their_default() -> None:
    command = AttachVolume(b"r" * 16, 9, "a", 0, AttachMode.SHARED, "h", False, "n")
    short = encode_command(command)
    value = json.loads(short)
    left_out = {"published": False, "continues": 0, "revoked_max": 64}
    assert not left_out.keys() & value["command"].keys()
    value["command"].update(left_out)
    assert decode_command(short) == decode_command(json.dumps(value).encode()) == command


def test_an_older_snapshot_is_read() -> None:
    state = restore([SNAPSHOT])
    assert {c.life for c in state.chunkservers.values()} == {ChunkserverLife.IN_SERVICE}
    assert [v.content for v in state.volumes.values()] == [VolumeContent.UNKNOWN, VolumeContent.NEW]
    assert [m.stalled for m in state.finished_moves.values()] == [False, True]
    assert len(state.remembered) == 11
    again = b"".join(Capture(state).slices())
    # All versions can read it, as far as it holds nothing that they do not know.
    assert json.loads(again.splitlines()[0])["version"] == 1
    assert b"".join(Capture(restore([again])).slices()) == again
