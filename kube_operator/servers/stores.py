"""The moves of a chunkserver that leaves its node, and of the heir that takes its place.

Invariants: a store that is up is only drained, which can be taken back. A lost store is removed
only once its replicas have somewhere to go, and the leader refuses that if it may have the only
copy of a write (R21). A claim is deleted only after a snapshot has shown its store as removed.
Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Sequence

from curve_py.client import ChunkserverInfo
from curve_py.errors import ConflictError
from kube_operator.objects import has_ended, node_of
from kube_operator.places import HANDS_OVER, LEAVING, OFFERED_NODES, STORE, Phase, Place
from kube_operator.servers.plan import Do, Step, Stop, stop_one
from kube_operator.servers.progress import Move, NoRoomError
from kube_operator.servers.snapshot import Fate, Snapshot

CROWD_SECONDS = 1800.0  # without a free node, after which a store joins others on theirs
_SCHEDULING_SECONDS = 120.0  # after which an heir without a node is offered further nodes
_REMOVAL = "Its store is being removed."


def fate_of(seen: Snapshot, place: Place) -> Fate:
    """Adds to `Snapshot.fate_of` what holds only for chunkservers."""
    if place.is_leaving and any(store.life == "removed" for store in seen.stores_of(place)):
        return Fate.IS_LOST  # A removal is final, even if the node has returned since.
    if place.heir_of and seen.fate_of(place) is Fate.STAYS:
        if place.node in seen.evicting:
            return Fate.LEAVES  # The heir could not restart on that node.
        owners = [each for each in seen.places if each.uid == place.heir_of]
        if all(fate_of(seen, owner) is Fate.STAYS for owner in owners):
            return Fate.LEAVES  # The heir is no longer needed.
    has_only_copy = 1 in seen.replica_counts and place.node in seen.only_copies
    return seen.fate_of(place, has_only_copy)


def take_back(seen: Snapshot, place: Place) -> Move:
    """Undoes what has been begun for a server that stays after all. It suits a metaserver too."""
    if not place.is_leaving:
        return Move()
    draining = [store for store in seen.stores_of(place) if store.life == "draining"]
    steps = _for_each(draining, Do.UNDRAIN, place)
    steps.append(Step(Do.NOTE, place, LEAVING, None))
    steps.append(Step(Do.TELL, place, "ServerStays", f"It stays on {place.node}."))
    return Move(steps=steps)


def leave(seen: Snapshot, place: Place, fate: Fate) -> Move:
    """The next move of a chunkserver that is lost, or must leave its node."""
    if not place.is_leaving:
        cause = "is lost" if fate is Fate.IS_LOST else "moves to other nodes"
        text = f"The data of {place.name} on {place.node} {cause}."
        announcement = Step(Do.TELL, place, "ServerLeaves", text)
        return _in_phase(seen, place, Phase.LEAVING, Move(text, [announcement]))
    try:
        if place.heir_of or place.is_automatic:
            return _leave_without_heir(seen, place, fate)
        return _leave_to_heir(seen, place, fate)
    except NoRoomError as error:
        return _in_phase(seen, place, Phase.LEAVING, Move(obstacle=error))


def _in_phase(seen: Snapshot, place: Place, phase: Phase, move: Move) -> Move:
    """Returns the move with a last step that notes the phase on the claim, if the phase is new."""
    if place.phase is phase:
        return move
    note = Step(Do.NOTE, place, LEAVING, f"{phase} {seen.time:.0f}")
    return Move(move.waits_for, [*move.steps, note], move.stops, move.obstacle)


def _leave_to_heir(seen: Snapshot, place: Place, fate: Fate) -> Move:
    """Returns the first of these moves that is not done yet. Raises NoRoomError."""
    # 1. Create an heir on a free node.
    heir = _heir_of(seen, place)
    has_waited = place.phase is Phase.LEAVING and place.since < seen.time - CROWD_SECONDS
    offered = seen.nodes_for_store(place, may_crowd=has_waited or bool(heir))
    if heir and not heir.node and _needs_new_offer(seen, place, heir, offered):
        start_over = Move("The free nodes have changed.", stops=[stop_one(Do.DISCARD, heir)])
        return _in_phase(seen, place, Phase.LEAVING, start_over)
    if offered and not heir:
        return Move("Its heir is being created.", [Step(Do.CREATE_HEIR, place, " ".join(offered))])

    # 2. Wait for the heir's store.
    if heir and not _is_up(seen, heir):
        waiting = Move(f"Its heir, the Pod {heir.name}, has not started.")
        return _in_phase(seen, place, Phase.COPYING, waiting)

    # 3. Empty the old store. Without an heir, the other stores may have room for its replicas.
    if emptying := _empty(seen, place, fate, has_room=bool(heir)):
        return _in_phase(seen, place, Phase.COPYING, emptying)
    if not heir:
        raise NoRoomError

    # 4. Remove the old store. That cannot be taken back, so the heir must be able to restart.
    if obstacle := _obstacle_to_restart(seen, place, heir):
        return Move(obstacle=obstacle)
    if removal := _remove(seen, place):
        return removal

    # 5. Stop the heir in a turn. `hand_over` takes it from there.
    note = Step(Do.NOTE, heir, HANDS_OVER, f"{Phase.HANDING_OVER} {seen.time:.0f}")
    stop = Stop(place.uid, [note, Step(Do.RESTART, heir)], freed=[place], serving=[heir])
    restart = Move("It restarts on the volume of its heir.", stops=[stop])
    return _in_phase(seen, place, Phase.VACATED, restart)


def _needs_new_offer(seen: Snapshot, place: Place, heir: Place, offered: Sequence[str]) -> bool:
    """An heir that has no node yet starts over at once if one of its nodes no longer fits.

    For further nodes it first gives the scheduler time. Otherwise two heirs could start over in
    turn for ever, because each one frees a node that the other would like to have too.
    """
    own = set(heir.notes[OFFERED_NODES].split())
    if not own.issubset(offered):
        return True
    has_waited = place.phase is Phase.COPYING and place.since < seen.time - _SCHEDULING_SECONDS
    return has_waited and own != set(offered)


def _heir_of(seen: Snapshot, place: Place) -> Place | None:
    """An heir that is lost or must leave itself does not count."""
    for each in seen.places:
        if each.heir_of == place.uid and not each.is_deleted and fate_of(seen, each) is Fate.STAYS:
            return each
    return None


def _is_up(seen: Snapshot, heir: Place) -> bool:
    return STORE in heir.notes and any(store.state == "up" for store in seen.stores_of(heir))


def _obstacle_to_restart(seen: Snapshot, place: Place, heir: Place) -> ConflictError | None:
    if heir.node not in seen.admitting(place):
        return ConflictError(f"Its heir cannot restart on {heir.node}.", "Uncordon that node.")
    if heir.node not in seen.guarded and heir in seen.at_stake:
        return ConflictError(f"The drain guard of the node {heir.node} has not started.")
    return None


def _leave_without_heir(seen: Snapshot, place: Place, fate: Fate) -> Move:
    """For an heir, and for an automatic store, which a new node gets anyway. Raises NoRoomError."""
    # 1. Wait for a starting store, which could otherwise register after its claim is gone.
    is_starting = node_of(place.pod) and not (seen.stores_of(place) or place.has_crashed)
    if fate is Fate.LEAVES and is_starting:
        return Move("It is still starting.")

    # 2. Empty the store. A wiped node must let its automatic store go before it gets a new one.
    is_wiped = place.is_automatic and place.has_found_no_data
    try:
        emptying = _empty(seen, place, fate, has_room=is_wiped)
    except NoRoomError:
        if not _expects_new_store(seen, place):
            raise
        return _in_phase(seen, place, Phase.COPYING, Move("A new chunkserver has not started."))
    if emptying and _present_stores(seen, place):
        return _in_phase(seen, place, Phase.COPYING, emptying)

    # 3. Remove the store, and then delete its claim.
    if removal := _remove(seen, place):
        return removal
    deletion = Move("Its claim is being deleted.", stops=[stop_one(Do.DISCARD, place)])
    return _in_phase(seen, place, Phase.VACATED, deletion)


def _expects_new_store(seen: Snapshot, place: Place) -> bool:
    """Whether a node is free for a further store, or a chunkserver has yet to register."""
    if seen.nodes_for_store(place):
        return True
    chunkservers = [each for each in seen.places if each.pod and not each.is_metaserver]
    return any(STORE not in each.notes for each in chunkservers)


def _empty(seen: Snapshot, place: Place, fate: Fate, *, has_room: bool) -> Move | None:
    """Drains a store that can still be read, and removes a lost one. Returns None once all its
    replicas are elsewhere. Raises NoRoomError if they have nowhere to go.
    """
    replica_count = sum(store.assigned_count for store in seen.stores_of(place))
    due = _present_stores(seen, place)
    if fate is Fate.LEAVES:
        due = [store for store in due if store.life != "draining"]
    if not due:
        return Move(f"{replica_count} of its replicas have yet to move.") if replica_count else None
    if replica_count and not (has_room or _has_room_without(seen, place)):
        raise NoRoomError
    if fate is Fate.LEAVES:
        return Move("Its store is being drained.", _for_each(due, Do.DRAIN, place))
    return Move(_REMOVAL, _for_each(due, Do.REMOVE_LOST, place))


def _has_room_without(seen: Snapshot, place: Place) -> bool:
    """Whether the other stores are on enough nodes to give each replica its own."""
    own = seen.stores_of(place)
    all_stores = seen.leader.stores if seen.leader else ()
    nodes = {
        store.server
        for store in all_stores
        if store not in own and store.state == "up" and store.life == "in_service"
    }
    if place.node in seen.evicting:
        nodes.discard(place.node)
    return len(nodes) >= seen.replicas_max


def _remove(seen: Snapshot, place: Place) -> Move | None:
    """Returns None once no store is left. The leader refuses one that has got a replica again."""
    left = _present_stores(seen, place)
    return Move(_REMOVAL, _for_each(left, Do.REMOVE, place)) if left else None


def _present_stores(seen: Snapshot, place: Place) -> list[ChunkserverInfo]:
    return [store for store in seen.stores_of(place) if store.life != "removed"]


def _for_each(stores: Sequence[ChunkserverInfo], action: Do, place: Place) -> list[Step]:
    return [Step(action, place, store.store_id) for store in stores]


def run_heir(seen: Snapshot, heir: Place) -> Move:
    """Does for the heir's Pod what a StatefulSet and the rollout would. It needs no leader."""
    if heir.is_deleted:
        return Move(stops=[stop_one(Do.DISCARD, heir)])
    if not heir.pod:
        return Move(steps=[Step(Do.START_HEIR, heir)])
    if not heir.has_started and (has_ended(heir.pod) or heir.is_outdated(seen.sets[heir.set_name])):
        return Move(stops=[stop_one(Do.RESTART, heir)])
    return Move()


def hand_over(seen: Snapshot, heir: Place) -> Move:
    """The last moves: the heir's Pod stops, and the StatefulSet's claims get its volumes."""
    old = [place for place in seen.places if place.uid == heir.heir_of]
    step = Step(Do.RESTART if heir.pod else Do.HAND_OVER, heir)
    stop = Stop(heir.uid, [step], freed=old, serving=[heir] if heir.has_started else [])
    return Move("It hands its volume to the StatefulSet.", stops=[stop])
