"""Carries a reconciled state through the log into empty metaservers.

Each command holds a compressed snapshot with a part of the records. Invariant: the record of the
cluster comes last, and a leader does nothing else without it. An interrupted restore thus has no
effect, and the next one begins by emptying the state. `commands_of` may run on any thread.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import islice, pairwise

from metaserver.domain import fates
from metaserver.domain.codec import CodecError, dump_json, to_tagged
from metaserver.domain.command import QUIET, Command, declarations, handles
from metaserver.domain.fates import Undone
from metaserver.domain.log_version import LOG_0_2, since
from metaserver.domain.results import Done, Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture, restore
from metaserver.domain.touches import NOTHING
from metaserver.features.restore.records import Difference

_PART_BYTES = 128 * 1024  # before compression; applied without a pause


def commands_of(state: MetaState) -> Iterator[RestorePart]:
    assert state.cluster is not None
    all_lines = (line for piece in Capture(state).slices() for line in piece.splitlines())
    header, cluster = islice(all_lines, 2)
    records = (line for line, _ in pairwise(all_lines))  # without the line of the end

    def part(lines: list[bytes]) -> bytes:
        return zlib.compress(b"\n".join([header, *lines, dump_json({"end": 1 + len(lines)}), b""]))

    # The restoration marks a partial state, also for a member that was started without --restore.
    mark = [dump_json(to_tagged(state.restoration))] if state.restoration else []
    yield RestorePart(part(mark), first=True)
    lines: list[bytes] = []
    size_bytes = 0
    for line in (each for each in records if each not in mark):
        lines.append(line)
        size_bytes += len(line)
        if size_bytes >= _PART_BYTES:
            yield RestorePart(part(lines))
            lines, size_bytes = [], 0
    yield RestorePart(part([*lines, cluster]))


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RestorePart(Command[Done]):
    """Adds records to a state that has no cluster yet."""

    snapshot: bytes  # compressed with zlib
    first: bool = False  # the state is emptied before
    request_id: bytes = b""


@handles(RestorePart, NOTHING, fates.RENUMBERED, QUIET)
def restore_part(state: MetaState, command: RestorePart) -> Done:
    if state.cluster is not None:
        raise RefusedError(Reason.CONFLICT, "These metaservers have a cluster already.")
    if command.first:
        vars(state).update(vars(MetaState()))
    try:
        restore([zlib.decompress(command.snapshot)], into=state)
    except zlib.error as error:
        raise CodecError(f"A part of a restored state is corrupt: {error}.") from None
    state.changes.topology = True
    return Done(changed=True)


def possibly_undone(uses_keys: bool, has_projects: bool) -> Iterator[Difference]:
    """The report's lines about what a backup cannot show."""
    declared = {each.fate for each in declarations().values() if isinstance(each.fate, Undone)}
    applies = {fates.KEYS: uses_keys, fates.PROJECTS: has_projects, fates.OFFERS: has_projects}
    for fate in sorted({*declared, fates.EVENTS}, key=lambda fate: fate.subject):
        if applies.get(fate, True):
            yield Difference(fate.kind, fate.subject, fate.text, fate.remedy)
