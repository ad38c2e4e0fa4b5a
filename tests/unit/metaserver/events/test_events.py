"""Events in the state machine, and their wording."""

import pytest
from hypothesis import given, settings, strategies

from curve_py.base.types import EventKind
from curve_py.service.acceptor import unmapped
from curve_py.service.callers import actor_of
from metaserver.domain import machine
from metaserver.domain.codec import encode_command
from metaserver.domain.command import declarations
from metaserver.domain.events import Recorded
from metaserver.domain.log_version import LOG_0_3, LOG_0_4
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture, restore
from metaserver.features.attachments.commands.publications import RegisterNode
from metaserver.features.events.records import EVENTS_PER_KIND_MAX, Event
from metaserver.features.volumes.commands.lifecycle import DeleteVolume
from metaserver.service.event_origin import classified

REGISTER = RegisterNode(b"r" * 16, 1, "node-a", "")


def apply(state, kind, command=None):
    return machine.apply(state, encode_command(Recorded(Event(1, kind, "some.action"), command)))


DESCRIBED = [kind for kind, declared in declarations().items() if declared.event]


@pytest.mark.parametrize("kind", sorted(DESCRIBED, key=str), ids=lambda kind: kind.__name__)
@settings(max_examples=3, deadline=None, derandomize=True)
@given(strategies.data())
def test_a_command_about_unknown_things_can_be_described(kind, data):
    text = declarations()[kind].event(MetaState(), data.draw(strategies.builds(kind)))
    assert text is None or all(isinstance(part, str) for part in text)


def test_a_retried_request_has_one_event():
    state = MetaState()
    assert apply(state, EventKind.CHANGE, REGISTER) == apply(state, EventKind.CHANGE, REGISTER)
    assert len(state.events.copy_all()) == 1


def test_a_refused_request_is_recorded_but_not_an_outdated_decision():
    state = MetaState()
    apply(state, EventKind.DECISION, DeleteVolume(b"", "gone", 0, False))
    apply(state, EventKind.CHANGE, DeleteVolume(b"d" * 16, "gone", 0, False))
    (event,) = state.events.copy_all()
    assert (event.kind, event.reason) == ("refusal", "There is no volume 'gone'.")


def test_a_flood_of_one_kind_spares_the_others_also_through_a_snapshot():
    state = MetaState()
    apply(state, EventKind.CHANGE)
    for _ in range(EVENTS_PER_KIND_MAX + 2):
        state.events.append(Event(1, EventKind.REFUSAL, "some.action"))
    restored = restore(Capture(state).slices())
    apply(restored, EventKind.DECISION)
    ids = [event.event_id for event in restored.events.newest_first()]
    assert ids == [*range(EVENTS_PER_KIND_MAX + 4, 3, -1), 1]


def record(state, action, program, count=1):
    event = Event(1, EventKind.CHANGE, action, actor=f"ada@host ({program})")
    if state.log_version >= LOG_0_4:  # an older leader marked no event
        event = classified(state, event)
    for _ in range(count):
        machine.apply(state, encode_command(Recorded(event)))


@pytest.mark.parametrize("version", [LOG_0_3, LOG_0_4])
@pytest.mark.parametrize("flood", [("volume.delete", "curve-csi"), ("backup.create", "curve")])
def test_routine_work_spares_the_actions_of_people_once_all_agree(monkeypatch, version, flood):
    monkeypatch.setattr("metaserver.features.events.records.EVENTS_PER_KIND_MAX", 20)
    state = MetaState()
    state.raise_log_version(version)
    record(state, "turn.begin", "curve-operator")
    record(state, "turn.end", "curve")
    record(state, "volume.delete", "curve", 5)
    record(state, *flood, 30)
    restored = restore(Capture(state).slices())
    restored.raise_log_version(version)
    for each in (state, restored):
        record(each, *flood, 3)
        assert each.events.last_turn.action == "turn.end"
    assert restored.events.copy_all() == state.events.copy_all()
    ids = [event.event_id for event in state.events.newest_first()][::-1]
    if version == LOG_0_3:
        assert ids == [*range(21, 41)]
    else:
        assert ids == [*range(1, 8), *range(22 if "curve-csi" in flood else 27, 41)]


def test_the_address_of_a_caller():
    assert (actor_of(b""), unmapped("::ffff:10.0.0.1")) == ("unnamed", "10.0.0.1")
    assert (actor_of(b"ada"), unmapped("::1")) == ("ada", "::1")
