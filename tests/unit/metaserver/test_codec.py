"""Records across versions of the program: what an older one wrote is read, and it reads what does
not need anything new.
"""

from __future__ import annotations

import dataclasses
import gc
import json
import types
import typing
from enum import Enum
from pathlib import Path

import pytest

from metaserver.domain import codec
from metaserver.domain.codec import CodecError, decode_command, encode_command
from metaserver.domain.state_file import Capture, restore
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.records import AttachMode
from metaserver.features.chunkservers.records import ChunkserverLife
from metaserver.features.members.records import Agreement
from metaserver.features.replicas.commands import CancelMove
from metaserver.features.snapshots.records import Snapshot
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


OlderCancelMove.__name__ = "CancelMove"


def test_an_older_program_reads_what_makes_no_use_of_a_new_field(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    usual, stalled = (codec.to_tagged(CancelMove(1, 2, "why", stalled=s)) for s in (False, True))
    monkeypatch.setitem(codec._classes(), "CancelMove", OlderCancelMove)
    assert codec.decode_record(codec.dump_json(usual)) == OlderCancelMove(1, 2, "why")
    with pytest.raises(CodecError, match="stalled"):
        codec.decode_record(codec.dump_json(stalled))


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


def example(hint):
    """A value with every field set, and its JSON value as the format's page defines it."""
    origin, arguments = typing.get_origin(hint), typing.get_args(hint)
    if origin is tuple:
        value, stored = example(arguments[0])
        return (value, value), [stored, stored]
    if origin in (typing.Union, types.UnionType):
        kind = arguments[0] if dataclasses.is_dataclass(arguments[0]) else CancelMove
        value, stored = example(kind)
        return value, {"is": kind.__name__, **stored}
    if dataclasses.is_dataclass(hint):
        hints = typing.get_type_hints(hint)
        fields = {field: example(hints[field.name]) for field in dataclasses.fields(hint)}
        record = hint(*(value for value, _ in fields.values()))
        stored = {f.name: s for f, (value, s) in fields.items() if value != f.default}
        if hint is Agreement:  # it derives this field
            stored["release"] = record.release
        return record, stored
    if issubclass(hint, Enum):
        return list(hint)[-1], list(hint)[-1].value
    text = "".join(map(chr, range(256))) + "\u2028\uffff\U0001f4be"
    value = {int: 2**70 + 1, bool: True, str: text, bytes: b"\0\xfe"}[hint]
    return value, value.hex() if hint is bytes else value


def test_every_record_has_the_bytes_that_earlier_releases_wrote() -> None:
    for kind in codec._classes().values():
        record, stored = example(kind | None)
        data = json.dumps(stored, ensure_ascii=False, separators=(",", ":")).encode()
        assert codec.dump_json(codec.to_tagged(record)) == data
        assert codec.decode_record(data) == record


@pytest.mark.parametrize(
    ("good", "bad"),
    [
        (b'"floor":', b'"roof":1,"floor":'),
        (b'"stripe_count":1', b'"stripe_count":true'),
        (b'"stripe_count":1', b'"stripe_count":1.0'),
        (b'"stripe_count":1', b'"stripe_count":"1"'),
        (b'"stripe_count":1,', b""),
        (b'"fence":', b'"snapshot":null,"fence":'),
        (b'"fence":', b'"snapshot":{"is":"Later","volume_id":1,"serial":1},"fence":'),
        (b'"content":"new"', b'"content":"zfs"'),
        (b'"store_id":"', b'"store_id":"x'),
        (b'"name":"', b'"name":"\xff'),
        (b'{"request"', b'{"question"'),
    ],
)
def test_a_value_is_never_guessed_at(good: bytes, bad: bytes) -> None:
    with pytest.raises(CodecError):
        restore([SNAPSHOT.replace(good, bad)])


def test_snapshots_share_their_values_and_cost_the_collector_nothing() -> None:
    state = restore([SNAPSHOT])
    volume = next(iter(state.volumes.values()))
    for i in range(1000, 1600):
        facts = Snapshot(volume.volume_id, i)
        state.put_volume(dataclasses.replace(volume, volume_id=i, name=f"v@{i}", snapshot=facts))
        state.lineage.cut(volume.volume_id, i)
    data = b"".join(Capture(state).slices())
    loaded = restore(data[i : i + 99_999] for i in range(0, len(data), 99_999))
    assert (loaded.volumes, loaded.lineage.layers) == (state.volumes, state.lineage.layers)
    with pytest.raises(CodecError, match="later"):  # amid records that are parsed together
        restore([data.replace(b'"name":"v@1300"', b'"name":"v@1300","later":1')])
    for each in (state, loaded):
        assert each.find_volume("v@1300", 0).volume_id == 1300
        assert not any(each.find_volume(name, 1300) for name in ("v", "v@", "w@1300"))
        first, last = each.volumes[1000], each.volumes[1599]
        assert first.fence is last.fence
        assert first.size_bytes is last.size_bytes
        assert not any(map(gc.is_tracked, (last, last.snapshot, each.lineage.layers[1599])))
        with pytest.raises(dataclasses.FrozenInstanceError):
            last.name = "other"
