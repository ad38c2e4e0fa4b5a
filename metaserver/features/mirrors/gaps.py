"""What a promotion would lack now, apart from the latest writes. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.base.command_text import command_text
from curve_py.parsing.durations import format_duration
from curve_py.proto.mirror_pb2 import MirrorGap, MirrorSighting
from metaserver.domain import mirrors
from metaserver.domain.mirror_settings import missing_schedules, place_of
from metaserver.domain.state import MetaState
from metaserver.features.mirrors.commands.members import spare_name
from metaserver.features.mirrors.records import MemberSchedule, Mirror, MirrorRole, Round
from metaserver.features.volumes.records import Volume

_UPGRADE = "Upgrade both clusters with their workers (docs/guides/upgrading.md)."


def own_gaps(state: MetaState, mirror: Mirror) -> Iterator[MirrorGap]:
    """Those that this cluster's state shows."""
    present = mirrors.members(state, mirror.name)
    if mirror.role is MirrorRole.STANDBY and mirror.kept:
        yield from _of_standby(state, mirror, mirror.kept, present)
    for volume in present.values():
        if (name := place_of(volume).wanted_name) and not volume.is_standby:
            yield _misnamed(volume, name)
        yield from (_of_schedule(volume, each) for each in missing_schedules(volume))
    for volume in mirrors.former_members(state, mirror.name):
        if volume.former and volume.former.returns:
            yield MirrorGap(
                kind="outside",
                volume=volume.name,
                problem=f"'{volume.name}' is back from the trash, but could not join it again.",
                remedy=command_text(
                    "Add it while this cluster is the primary, or leave it out with `curve "
                    "mirror disable {} --volume {}`.",
                    mirror.name,
                    volume.name,
                ),
            )


def _of_standby(
    state: MetaState, mirror: Mirror, kept: Round, present: dict[str, Volume]
) -> Iterator[MirrorGap]:
    sync = command_text(
        "Run `curve mirror sync {}` in the other cluster, and then here.", mirror.name
    )
    if mirror.head is None:
        problem = "It reads all data again, and has only its data from before the resync."
        yield MirrorGap(kind="round", problem=problem, remedy="Wait for that round.")
    elif any(part.settings is None for part in kept.parts):
        problem = "Its round has no schedules, limits and networks, because of an older version."
        yield MirrorGap(kind="version", problem=problem, remedy=f"{_UPGRADE} {sync}")
    for part in kept.parts:
        volume, name = present.get(part.key), part.name
        if volume is None or not mirrors.is_intact(state, part):
            problem = f"The standby has no complete copy of '{name or part.key}'."
            yield MirrorGap(kind="round", volume=name, problem=problem, remedy=sync)
        elif name not in ("", volume.name) and state.find_volume(name, 0):
            yield MirrorGap(
                kind="name",
                free_name=spare_name(state, name, "local"),
                volume=name,
                problem=f"The standby of '{name}' is '{volume.name}', because that name is taken.",
                remedy=f"Rename or delete the volume '{name}' of this cluster.",
            )
        elif name not in ("", volume.name) and name == place_of(volume).renamed_from:
            yield _misnamed(volume, name)


def _misnamed(volume: Volume, name: str) -> MirrorGap:
    return MirrorGap(
        kind="misnamed",
        volume=volume.name,
        problem=f"The other cluster's '{name}' is '{volume.name}' here.",
        remedy=command_text(
            "Once that name is free, run `curve volume rename {} {}`.", volume.name, name
        ),
    )


def _of_schedule(volume: Volume, wanted: MemberSchedule) -> MirrorGap:
    what = "backups" if wanted.backs_up else "snapshots"
    source = f"policy '{wanted.policy}'" if wanted.policy else f"schedule '{wanted.name}'"
    if wanted.policy:
        remedy = "Create a policy in this cluster that selects the volume: `curve policy create`."
    elif volume.schedule(wanted.name) is None:
        remedy = "Remove one of its other schedules in this cluster."
    elif wanted.repository_name:
        with_key = " with a key" if wanted.encrypted else ""
        remedy = (
            f"Give this cluster a repository '{wanted.repository_name}'"
            f"{with_key}, which the volume's pool and the mirror's owner "
            "may use: `curve repository create`."
        )
    else:
        place = ["URL", "--key-file", "FILE"] if wanted.encrypted else ["URL"]
        remedy = command_text(
            "Run `curve snapshot schedule {} --name {} --every {} --keep {} --backup-to {}` "
            "in this cluster.",
            volume.name,
            wanted.name,
            format_duration(wanted.every_seconds),
            wanted.keep,
            place,
        )
    fate = "would stop after a promotion" if volume.is_standby else "have stopped since the switch"
    problem = f"The {what} of '{volume.name}' by the {source} {fate}."
    return MirrorGap(kind="backups", volume=volume.name, problem=problem, remedy=remedy)


def applied_round(mirror: Mirror, found: MirrorSighting) -> Round | None:
    """The other side's newest round, if this side has it too."""
    return next((each for each in mirror.rounds if each.round_id in found.peer_rounds[-1:]), None)


def peer_gaps(state: MetaState, mirror: Mirror, found: MirrorSighting) -> Iterator[MirrorGap]:
    """Those of a primary's standby."""
    applied = applied_round(mirror, found)
    if not (mirror.is_sending and applied):
        return
    if not found.peer_follows:
        problem = "The standby may lack renames, schedules and limits, because of an older version."
        yield MirrorGap(kind="version", problem=problem, remedy=_UPGRADE)
        return
    for name in mirrors.changed_since(state, mirror, applied)[:1]:
        yield MirrorGap(
            kind="round",
            volume=name,
            problem=f"'{name}' has joined, left, or got a name or setting that the standby lacks.",
            remedy=command_text(
                "Wait, or run `curve mirror sync {}` here and then in the standby.", mirror.name
            ),
        )
    for problem in found.peer_gaps:
        remedy = command_text("See `curve mirror show {}` in the other cluster.", mirror.name)
        yield MirrorGap(kind="peer", problem=f"The standby reports: {problem}", remedy=remedy)
