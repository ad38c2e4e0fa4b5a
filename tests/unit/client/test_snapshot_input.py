"""The parts of snapshots that need no cluster: durations, names, merged ranges, verdicts."""

from __future__ import annotations

import itertools
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from curve_py.cli.output import Output
from curve_py.client.snapshots import diff as snapshot_diff
from curve_py.client.snapshots.operations import SnapshotPages, split_name
from curve_py.errors import InvalidError
from curve_py.parsing.durations import SECONDS_MAX, format_duration, parse_duration
from curve_py.proto import snapshot_pb2 as pb

SECTOR = 4096


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("90s", 90),
        ("1h30m", 5400),
        (" 1.5 Hours ", 5400),
        ("2w", 1209600),
        ("1d 1s", 86401),
        (7, 7),
    ],
)
def test_durations(text, seconds):
    assert parse_duration(text) == seconds


@pytest.mark.parametrize("text", ["", "5", "h", "-1h", "1x", "0.5s", "1h,", "9" * 19 + "d", -1])
def test_bad_durations(text):
    with pytest.raises(InvalidError):
        parse_duration(text)


@given(st.integers(0, SECONDS_MAX))
def test_a_formatted_duration_is_read_back(seconds):
    assert parse_duration(format_duration(seconds)) == seconds


@pytest.mark.parametrize("name", ["", "data", "data@", "@one", "data@one@two"])
def test_bad_names(name):
    with pytest.raises(InvalidError, match="Write VOLUME@NAME"):
        split_name(name)


@given(st.lists(st.booleans(), min_size=1, max_size=70), st.integers(1, 20), st.data())
def test_ranges_are_merged_across_windows(bits, window_sectors, data):
    offset = data.draw(st.integers(0, len(bits) * SECTOR))
    found = []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(snapshot_diff, "WINDOW_BYTES", window_sectors * SECTOR)
        scan = snapshot_diff.RangeScan(len(bits) * SECTOR, offset)
        for start, length in scan.windows():
            window = bits[start // SECTOR : (start + length) // SECTOR]
            bitmap = sum(bit << index for index, bit in enumerate(window)).to_bytes(3, "little")
            found += scan.take((start, length), bitmap)
    groups = itertools.groupby(range(offset // SECTOR, len(bits)), bits.__getitem__)
    runs = [list(sectors) for is_set, sectors in groups if is_set]
    assert found == [(run[0] * SECTOR, len(run) * SECTOR) for run in runs]


def test_the_next_page_begins_after_the_last_id():
    pages, asked = SnapshotPages("data", "", False), []
    for ids, more in (([3, 8], True), ([9], False)):
        assert pages.has_more
        operation = pages.next_page()
        request = next(operation).request
        asked.append((request.volume_name, request.after_id))
        with pytest.raises(StopIteration):
            operation.send(pb.SnapshotList(snapshots=[pb.Snapshot(id=n) for n in ids], more=more))
    assert asked == [("data", 0), ("data", 8)]
    assert not pages.has_more


@pytest.mark.parametrize("count", [0, 1, 100_000])
def test_a_long_list_is_one_json_object(capsys, count):
    with Output(as_json=True).long_list("items") as listing:
        for number in range(count):
            listing.add({"number": number}, "")
        listing.finish({"name": "]}"})
    items = [{"number": number} for number in range(count)]
    assert json.loads(capsys.readouterr().out) == {"name": "]}", "items": items}
