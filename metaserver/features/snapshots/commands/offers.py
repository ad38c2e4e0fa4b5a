"""The command that offers a snapshot to projects, or withdraws offers (domain/offers.py).

Invariant: neither its result nor its refusals depend on which projects exist.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve_py.base.command_text import command_text
from curve_py.base.types import ALL_PROJECTS
from metaserver.domain import fates
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import Text, joined, volume_name
from metaserver.domain.limits import check_name
from metaserver.domain.log_version import LOG_0_7, since
from metaserver.domain.results import Reason, RefusedError, refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.domain.touches import SNAPSHOT
from metaserver.features.mirrors.records import SNAPSHOT_MARK
from metaserver.features.snapshots.commands.snapshots import need_snapshot
from metaserver.features.snapshots.records import Offer
from metaserver.features.volumes.records import Volume, check_intact, facts_of

OFFERS_MAX = 100  # of one snapshot


@since(LOG_0_7)
@dataclass(frozen=True, slots=True)
class UpdateOffers(Command[Volume]):
    request_id: bytes
    name: str  # either
    snapshot_id: int  # or
    projects: tuple[str, ...]
    withdraw: bool = False  # without `projects`, every offer ends


def check_receivers(projects: tuple[str, ...]) -> None:
    """Raises RefusedError."""
    _check_count(len(projects))
    for name in projects:
        if name != ALL_PROJECTS:
            refuse_invalid(check_name(name, "project"))
        if "." in name:
            refuse_invalid(f"'{name}' is not the name of a project, which has no dot.")


def _check_count(count: int) -> None:
    if count > OFFERS_MAX:
        message = f"A snapshot has at most {OFFERS_MAX} offers."
        raise RefusedError(Reason.FULL, message, "Withdraw some, or offer it to all projects.")


def _updated(state: MetaState, command: UpdateOffers) -> Text:
    name = command.name or volume_name(state, command.snapshot_id)
    projects = joined(*command.projects).replace(ALL_PROJECTS, "all projects")
    if command.withdraw:
        return Text("snapshot.withdraw", name, f"from {projects or 'all projects'}")
    return Text("snapshot.offer", name, f"to {projects}")


@handles(UpdateOffers, SNAPSHOT, fates.OFFERS, _updated)
def update_offers(state: MetaState, command: UpdateOffers) -> Volume:
    check_receivers(command.projects)
    snapshot = need_snapshot(state, command.name, command.snapshot_id)
    if command.withdraw:
        offers = _without(snapshot, command.projects)
    else:
        offers = _with(state, snapshot, command.projects)
    facts = replace(facts_of(snapshot), offers=offers)
    snapshot = replace(snapshot, snapshot=facts, version=state.next_version())
    state.put_volume(snapshot)
    return snapshot


def _with(state: MetaState, snapshot: Volume, projects: tuple[str, ...]) -> tuple[Offer, ...]:
    if not projects:
        refuse_invalid("The offer names no project.", "Name one, or offer it to all projects.")
    _check_offerable(state, snapshot)
    offers = {each.project: each for each in facts_of(snapshot).offers}
    for name in projects:
        project = state.projects.get(name)
        offers[name] = Offer(name, project.created_at_ms) if project else Offer(name)
    _check_count(len(offers.keys() - {ALL_PROJECTS}))
    return tuple(offers[name] for name in sorted(offers))


def _without(snapshot: Volume, projects: tuple[str, ...]) -> tuple[Offer, ...]:
    if not projects:
        return ()
    left = tuple(each for each in facts_of(snapshot).offers if each.project not in projects)
    if any(each.project == ALL_PROJECTS for each in left):
        raise RefusedError(
            Reason.CONFLICT,
            f"Snapshot '{snapshot.name}' is offered to all projects, so none can be left out.",
            command_text(
                "Run `curve snapshot withdraw {}`, and then offer it to the others.", snapshot.name
            ),
        )
    return left


def _check_offerable(state: MetaState, snapshot: Volume) -> None:
    check_intact(snapshot)
    facts = facts_of(snapshot)
    if load := state.load_of(snapshot.volume_id):  # its owner could cancel what clones depend on
        cause = "it is still loading"
        remedy = command_text("Wait for that: curve task wait {}", load.transfer_id)
    elif facts.schedule.startswith(SNAPSHOT_MARK):
        cause, remedy = "a mirror will delete it", "Offer a snapshot that you take yourself."
    elif facts.share and facts.share.for_directories:
        cause, remedy = "its share holds the claims of a StorageClass", "Use a share of its own."
    else:
        return
    message = f"Snapshot '{snapshot.name}' cannot be offered, because {cause}."
    raise RefusedError(Reason.CONFLICT, message, remedy)
