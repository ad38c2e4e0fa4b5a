"""The turn to stop servers: its races, its expiry, and what it stores."""

import asyncio

import pytest
from harness.virtual.clock import advance
from harness.wait import eventually_async

from curve_py.base.types import EventKind
from curve_py.errors import ConflictError, InvalidError, NotFoundError
from curve_py.proto import meta_pb2 as pb
from metaserver.domain.codec import decode_command
from metaserver.domain.limits import TURN_SECONDS
from metaserver.domain.log_version import LOG_0_2, version_of
from metaserver.features.events.records import EVENTS_PER_KIND_MAX, TURN_BEGIN, Event, EventTable


def ask(cluster, **fields):
    return cluster.call("RequestStop", pb.RequestStopRequest(**{"need": pb.STOP_NEED_ALL} | fields))


async def test_one_of_many_gets_the_turn_until_it_expires(cluster):
    await eventually_async(lambda: any(b"Recorded" in entry for _, entry in cluster.group.log))
    found = await asyncio.gather(*(ask(cluster, holder=x) for x in "abcd"), return_exceptions=True)
    assert sum(isinstance(each, ConflictError) for each in found) == 3
    [written] = (entry for _, entry in cluster.group.log if TURN_BEGIN.encode() in entry)
    assert version_of(decode_command(written)) == LOG_0_2
    advance(TURN_SECONDS)
    await ask(cluster, holder="next")


async def test_bad_requests_are_refused(cluster):
    for fields in ({"need": 0}, {"holder": "x" * 401}, {"need": pb.STOP_NEED_NONE, "holder": "x"}):
        with pytest.raises(InvalidError):
            await ask(cluster, **fields)
    for stopping in ({"store_ids": [b"x"]}, {"metaservers": ["x"]}):
        with pytest.raises(NotFoundError):
            await ask(cluster, stopping=stopping)


def test_a_flood_of_events_does_not_end_a_turn():
    table, restored = EventTable(), EventTable()
    for action in (TURN_BEGIN, *["volume.create"] * EVENTS_PER_KIND_MAX):
        table.append(Event(0, EventKind.CHANGE, action))
    for event in table.copy_all():
        restored.put(event)
    assert restored.last_turn.event_id == 1
    assert restored.copy_all() == table.copy_all()
