"""The moves of a metaserver that leaves its node, and of the successor that takes its place.

A metaserver has no heir, because its successor needs its address. The old one stops in a turn, and
the successor joins with a new id (R1). Invariant: a successor is appointed only if the voters have
a majority without the old metaserver. Pure, any thread.
"""

from __future__ import annotations

from curve_py.errors import ConflictError, CurveError
from kube_operator.places import LEAVING, Phase, Place
from kube_operator.servers.plan import Do, Step, stop_one
from kube_operator.servers.progress import Move, NoRoomError
from kube_operator.servers.snapshot import Leader, Snapshot

_OLD_ONE_STOPS = "The old metaserver stops."


def appoint(seen: Snapshot, leader: Leader, place: Place, *, is_settled: bool) -> Move:
    """The first move: it records the successor's id, and deletes the old Pod with its claims.

    `is_settled` says that no other metaserver is being replaced.
    """
    if seen.metaserver_count == 1:
        remedy = "Add two, as docs/guides/kubernetes-recovering.md#replacing-a-metaserver says."
        return Move(obstacle=ConflictError("It is the only metaserver.", remedy))
    if not seen.nodes_for_metaserver(place):
        return Move(obstacle=NoRoomError())
    try:
        old = leader.member(place.ordinal)
        if old.state == "voter" and not is_settled:
            return Move("Another metaserver is being replaced.")
        leader.check_majority_without(place)
    except CurveError as error:
        return Move(obstacle=error)
    steps = []
    if not place.is_leaving:
        # With this note, the replacement goes on if a drain evicts the Pod and its Node is deleted.
        text = f"A new metaserver replaces the one on {place.node}."
        steps = [
            Step(Do.TELL, place, "ServerLeaves", text),
            Step(Do.NOTE, place, LEAVING, f"{Phase.LEAVING} {seen.time:.0f}"),
        ]
    stop = stop_one(Do.DISCARD, place, Step(Do.APPOINT, place), is_serving=old.is_up)
    return Move(_OLD_ONE_STOPS, steps, [stop])


def admit(leader: Leader, place: Place, successor: str) -> Move:
    """The moves from the appointment of a successor until it votes."""
    is_old_claim = successor == place.successor_id
    if is_old_claim:
        try:
            old = leader.member(place.ordinal)
        except CurveError as error:
            return Move(obstacle=error)
        return Move(_OLD_ONE_STOPS, stops=[stop_one(Do.DISCARD, place, is_serving=old.is_up)])
    is_member = not leader.joining({place.ordinal: successor})
    steps = [] if is_member else [Step(Do.ADMIT, place, successor)]
    return Move("The new metaserver has not joined.", steps)
