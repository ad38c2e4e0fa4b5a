"""Mirrors, from records to published messages and back. Thread: the asyncio loop."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import asdict, fields, replace
from itertools import islice

from curve_py.base import clock
from curve_py.base.types import MIRROR_ROUND_PATTERN, REGION_CHUNKS
from curve_py.errors import ErrorKind, InvalidError
from curve_py.proto import mirror_pb2 as pb
from curve_py.records.by_name import message_from
from curve_py.records.qos import QosLimits, check_limits
from metaserver.api.convert import target_message
from metaserver.domain import mirrors
from metaserver.domain.limits import check_name
from metaserver.domain.mirror_settings import place_of
from metaserver.domain.schedules import is_due
from metaserver.domain.state import MetaState
from metaserver.features.mirrors.commands.rounds import PrepareStandby
from metaserver.features.mirrors.records import (
    MemberSchedule,
    MemberSettings,
    Mirror,
    MirrorRole,
    Round,
    RoundPart,
)
from metaserver.features.mirrors.sightings import Sightings
from metaserver.features.shares.commands.shares import (
    DIRECTORIES_MAX,
    DIRECTORY_LABELS_CHARACTERS_MAX,
    NETWORKS_MAX,
)
from metaserver.features.shares.convert import networks_of
from metaserver.features.shares.records import Share, ShareDirectory
from metaserver.features.volumes.commands.lifecycle import CreateVolume
from metaserver.features.volumes.records import Volume, VolumeContent, facts_of
from metaserver.service.acting_key import is_visible

_DIRECTORIES_AT_ONCE = 100
_GAPS_MAX = 3  # of one kind in a message, and in all for the other cluster
_FORMER_MAX = 100
_SCHEDULES_MAX = 32  # with those of policies


def mirror_message(
    state: MetaState, sightings: Sightings, mirror: Mirror, *, with_members: bool = False
) -> pb.Mirror:
    found, verdict = sightings.of(mirror), sightings.verdict(mirror)
    progress = sightings.progress(mirror)
    volumes = mirrors.members(state, mirror.name).values() if with_members else ()
    former = mirrors.former_members(state, mirror.name)[-_FORMER_MAX:] if with_members else ()
    return pb.Mirror(
        name=mirror.name,
        role=mirror.role,
        state=verdict.state,
        target=target_message(
            state, state.transfers.open[mirror.transfer_id].remote, of_mirror=True
        ),
        every_seconds=mirror.schedule.every_seconds,
        pool=mirror.pool_name,
        members=[_member_message(state, each) for each in volumes],
        volume_count=len(mirrors.member_ids(state, mirror.name)),
        round=mirror.head.number if mirror.head else 0,
        round_at_ms=mirror.complete.taken_at_ms if mirror.complete else 0,
        synced_at_ms=sightings.synced_at_ms(mirror),
        lag_unknown=not sightings.is_lag_known(mirror),
        gaps=_some_of_each_kind(sightings.gaps(mirror)),
        former=[each.name for each in former if is_visible(state, each.volume_id)],
        mirror_id=mirror.mirror_id,
        is_halted=bool(mirror.halted) and not sightings.is_of_copy(mirror),
        peer_round=newest_number(found),
        lag_ms=sightings.lag_ms(mirror),
        peer_role=found.peer_role,
        peer_cluster=found.peer_cluster,
        problem=verdict.problem,
        problem_kind=verdict.problem and verdict.kind,
        remedy=verdict.remedy,
        is_busy=mirror.current is not None,
        size_bytes=progress.size_bytes if mirror.current else 0,
        done_bytes=progress.done_bytes if mirror.current else 0,
        now_ms=clock.now_ms(),
        settled_at_ms=found.after_ms if found.settled and found.version == mirror.version else 0,
    )


def newest_number(found: pb.MirrorSighting) -> int:
    """Returns the number of the other side's newest round, or 0."""
    match = re.match("[0-9]{1,12}", "".join(found.peer_rounds[-1:]))
    return int(match[0]) if match else 0


def _some_of_each_kind(gaps: Iterator[pb.MirrorGap]) -> Iterator[pb.MirrorGap]:
    counts: Counter[str] = Counter()
    for gap in gaps:
        counts[gap.kind] += 1
        if counts[gap.kind] <= _GAPS_MAX:
            yield gap


def _member_message(state: MetaState, volume: Volume) -> pb.MirrorMember:
    snapshot = mirrors.newest_snapshot(state, volume)
    return pb.MirrorMember(
        name=volume.name,
        volume_id=volume.volume_id,
        size_bytes=volume.size_bytes,
        is_share=volume.volume_id in state.shares or bool(place_of(volume).share),
        snapshot=snapshot.name if snapshot else "",
    )


# --- For the worker -----------------------------------------------------------------------------


def work_message(state: MetaState, sightings: Sightings, mirror: Mirror) -> pb.MirrorWork:
    assert state.cluster is not None
    now = clock.now_ms()
    is_wanted = is_due(mirror.schedule, now) or mirrors.has_changed_members(state, mirror)
    return message_from(
        pb.MirrorWork,
        mirror,
        cluster=state.cluster.name,
        every_seconds=mirror.schedule.every_seconds,
        halted=bool(mirror.halted) or sightings.is_of_copy(mirror),
        rounds=map(_round_message, mirror.rounds),
        current=_round_message(mirror.current) if mirror.current else None,
        due_in_ms=0 if is_wanted else mirror.schedule.next_at_ms - now,
        now_ms=now,
        follows=True,
        gaps=islice(_for_primary(sightings, mirror), _GAPS_MAX),
        parts=None,
    )


def _for_primary(sightings: Sightings, mirror: Mirror) -> Iterator[str]:
    """The text of an error may name this cluster's addresses, so it stays here."""
    if mirror.role is MirrorRole.STANDBY:
        kind = sightings.progress(mirror).error_kind
        if kind and (mirror.current or kind == ErrorKind.CORRUPT):
            yield "It cannot apply a round."
        yield from (each.problem for each in sightings.gaps(mirror))


def _round_message(each: Round) -> pb.MirrorRound:
    return message_from(pb.MirrorRound, each, id=each.round_id)


def part_messages(state: MetaState, mirror: Mirror) -> Iterator[pb.MirrorPart]:
    """Describes the parts of the round that is under way."""
    volumes = mirrors.members(state, mirror.name)
    for part in mirror.current.parts if mirror.current else ():
        opened = state.volumes[part.snapshot_id] if mirror.is_sending else volumes[part.key]
        base = state.volumes.get(mirror.head.snapshot_id(part.key)) if mirror.head else None
        volume_id = facts_of(opened).volume_id if mirror.is_sending else opened.volume_id
        if base and (facts_of(base).damaged or facts_of(base).volume_id != volume_id):
            base = None
        yield pb.MirrorPart(
            key=part.key,
            open_name=opened.name,
            open_id=opened.volume_id,
            base_id=base.volume_id if base else 0,
            base_bytes=base.size_bytes if base else 0,
            volume=_described(state, part, opened) if mirror.is_sending else None,
        )


def _described(state: MetaState, part: RoundPart, snapshot: Volume) -> pb.MirrorVolume:
    facts = facts_of(snapshot)
    message = pb.MirrorVolume(
        key=part.key,
        settings=asdict(part.settings) if part.settings else None,
        name=part.name or snapshot.name.partition("@")[0],
        size_bytes=snapshot.size_bytes,
        stripe_unit_bytes=snapshot.stripe_unit_bytes,
        stripe_count=snapshot.stripe_count,
        sector_bytes=snapshot.sector_bytes,
        content=snapshot.content,
        labels=dict(state.volumes.get(facts.volume_id, snapshot).labels),
    )
    if share := facts.share:
        message.share.for_directories = share.for_directories
        message.share.next_directory_id = share.next_directory_id
        message.share.directories.extend(
            pb.MirrorDirectory(
                id=each.directory_id,
                name=each.name,
                size_bytes=each.size_bytes,
                enforce_size=each.enforce_size,
                keep=each.keep,
                labels=dict(each.labels),
                deleting=each.deleting,
            )
            for each in share.directories
        )
    return message


# --- From the worker, which has it from the repository --------------------------------------------


def checked_round_id(text: str) -> str:
    if not re.fullmatch(MIRROR_ROUND_PATTERN, text):
        raise InvalidError(f"{text!r:.40} is not the id of a round.")
    return text


def round_of(message: pb.MirrorRound) -> Round:
    if len(message.document) + len(message.sha256) > 200:
        raise InvalidError("The name of a round's object is too long.")
    facts = message.taken_at_ms, message.document, message.sha256, message.final, message.full
    return Round(checked_round_id(message.id), *facts)


def part_of(message: pb.MirrorVolume) -> RoundPart:
    if complaint := check_name(message.name, "volume"):
        raise InvalidError(complaint)
    settings = _settings_of(message.settings) if message.HasField("settings") else None
    return RoundPart(message.key, 0, message.name, settings)


def _settings_of(message: pb.MirrorSettings) -> MemberSettings:
    if len(message.networks) > NETWORKS_MAX or len(message.schedules) > _SCHEDULES_MAX:
        raise InvalidError("A volume of the round has too many networks or schedules.")
    limits = {each.name: getattr(message.qos, each.name) for each in fields(QosLimits)}
    check_limits(limits)
    schedules = tuple(
        MemberSchedule(*(getattr(each, field.name) for field in fields(MemberSchedule)))
        for each in message.schedules
    )
    for each in schedules:
        complaint = each.repository_name and check_name(each.repository_name, "repository")
        if complaint := complaint or check_name(each.policy or each.name, "schedule"):
            raise InvalidError(complaint)
    return MemberSettings(QosLimits(**limits), networks_of(message.networks), schedules)


def preparations(
    mirror: Mirror, known: Volume | None, message: pb.MirrorVolume
) -> Iterator[PrepareStandby]:
    """The commands that make a standby fit its description; usually none."""
    contents = {each.value: each for each in VolumeContent}
    wanted = CreateVolume(
        request_id=b"",
        at_ms=clock.now_ms(),
        name=message.name,
        pool_name="",
        size_bytes=message.size_bytes,
        stripe_unit_bytes=message.stripe_unit_bytes,
        stripe_count=message.stripe_count,
        labels=tuple(sorted(message.labels.items())),
        content=contents.get(message.content, VolumeContent.UNKNOWN),
        region_chunks=REGION_CHUNKS,
        sector_bytes=message.sector_bytes,
    )
    command = PrepareStandby(mirror.name, mirror.token, message.key, wanted)
    is_current = (
        known is not None
        and mirror.head is not None
        and mirror.head.snapshot_id(message.key)
        and known.size_bytes >= wanted.size_bytes
        and (known.labels, known.content) == (wanted.labels, wanted.content)
        and known.sector_bytes == wanted.sector_bytes
    )
    if not is_current:
        yield command
    if message.HasField("share"):
        yield from _of_share(command, place_of(known).share if known else None, message)


def _of_share(
    command: PrepareStandby, known: Share | None, message: pb.MirrorVolume
) -> Iterator[PrepareStandby]:
    described = message.share
    if len(described.directories) > DIRECTORIES_MAX:
        raise InvalidError(f"A share has at most {DIRECTORIES_MAX} directories.")
    wanted = [_directory_of(each) for each in described.directories]
    present = {replace(each, version=0) for each in known.directories} if known else set()
    if known and present == set(wanted) and known.next_directory_id >= described.next_directory_id:
        return
    changed = [each for each in wanted if each not in present]
    share = Share(0, 0, "", (), described.for_directories)
    share = replace(share, next_directory_id=described.next_directory_id)
    command = replace(command, directory_ids=tuple(each.directory_id for each in wanted))
    for at in range(0, max(1, len(changed)), _DIRECTORIES_AT_ONCE):
        some = tuple(changed[at : at + _DIRECTORIES_AT_ONCE])
        yield replace(command, share=replace(share, directories=some))


def _directory_of(message: pb.MirrorDirectory) -> ShareDirectory:
    """Its name becomes a path on the share's server."""
    labels = tuple(sorted(message.labels.items()))
    if complaint := check_name(message.name, "directory"):
        raise InvalidError(complaint)
    if sum(len(key) + len(value) for key, value in labels) > DIRECTORY_LABELS_CHARACTERS_MAX:
        raise InvalidError(f"The labels of directory '{message.name}' are too long.")
    facts = message.id, message.name, message.size_bytes, message.enforce_size, message.keep
    return ShareDirectory(*facts, version=0, labels=labels, deleting=message.deleting)
