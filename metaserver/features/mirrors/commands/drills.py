"""Clones all volumes of a mirror as of one round, before the next round deletes its snapshots."""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.base.types import SHARE_PORTS
from metaserver.domain import fates, mirrors, quotas
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import Text
from metaserver.domain.limits import check_name
from metaserver.domain.log_version import LOG_0_3, since
from metaserver.domain.projects import changes_owner
from metaserver.domain.results import Reason, RefusedError, refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.domain.touches import MIRROR
from metaserver.features.clones.commands.clones import CloneVolume, clone_volume
from metaserver.features.mirrors.records import MirrorCloned
from metaserver.features.volumes.records import Volume, check_intact, facts_of


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class DrillMirror(Command[MirrorCloned]):
    request_id: bytes
    at_ms: int
    name: str
    suffix: str


@handles(DrillMirror, MIRROR, fates.NAMES, lambda _, c: Text("mirror.drill", c.name, c.suffix))
def drill_mirror(state: MetaState, command: DrillMirror) -> MirrorCloned:
    mirror = mirrors.need_mirror(state, command.name)
    newest = mirror.complete
    if newest is None or (newest.parts and not newest.has_snapshots):
        raise mirrors.no_round(mirror)
    sources = {
        volume.name + command.suffix: snapshot
        for volume in mirrors.members(state, mirror.name).values()
        if (snapshot := mirrors.newest_snapshot(state, volume))
    }
    for name in sources:
        if changes_owner(state, member := name.removesuffix(command.suffix), name):
            message = f"The name '{name}' would give a clone of '{member}' to a project."
            refuse_invalid(message, "Give a --suffix without a dot.")
    _check_all_fit(state, sources)
    clones = (
        clone_volume(state, CloneVolume(b"", command.at_ms, "", snapshot.volume_id, name))
        for name, snapshot in sources.items()
    )
    return MirrorCloned(tuple(each.volume_id for each in clones), newest.taken_at_ms)


def _check_all_fit(state: MetaState, sources: dict[str, Volume]) -> None:
    """A refused command changes nothing, so no clone may be refused after the first."""
    additions = []
    for name, snapshot in sources.items():
        refuse_invalid(check_name(name, "volume"), "Give another --suffix.")
        check_intact(snapshot)
        if state.find_volume(name, 0):
            remedy = "Delete the clones of the last drill, or give another --suffix."
            raise RefusedError(Reason.EXISTS, f"There is a volume '{name}' already.", remedy)
        additions.append(quotas.Addition(name, state.pools[snapshot.pool_id], snapshot.size_bytes))
    quotas.admit(state, *additions)
    share_count = sum(facts_of(each).share is not None for each in sources.values())
    if len(state.shares) + share_count > len(SHARE_PORTS):
        raise RefusedError(Reason.FULL, f"A cluster has at most {len(SHARE_PORTS)} shares.")
