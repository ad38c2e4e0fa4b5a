"""Carries a reconciled state through the log into empty metaservers.

Each command holds a compressed snapshot with a part of the records. Invariant: the record of the
cluster comes last, and a leader does nothing else without it. An interrupted restore thus has no
effect, and the next one begins by emptying the state. `restore_part` is part of the state machine
(machine.py, R16); `commands_of` may run on any thread.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterator

from metaserver.domain.codec import CodecError, dump_json, to_tagged
from metaserver.domain.commands import RestorePart
from metaserver.domain.entities import Done, Reason, RefusedError, Result
from metaserver.domain.snapshot import Capture, restore
from metaserver.domain.state import MetaState

_PART_BYTES = 128 * 1024  # before compression; applied without a pause


def commands_of(state: MetaState) -> Iterator[RestorePart]:
    assert state.cluster is not None
    header, cluster, *records, _ = b"".join(Capture(state).slices()).splitlines()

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


def restore_part(state: MetaState, command: RestorePart) -> Result:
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
