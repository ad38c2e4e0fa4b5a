"""The RPCs with which users set up mirrors and switch them over."""

from __future__ import annotations

import re
import secrets
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.base.types import MIRROR_CATCH_UP_SECONDS_DEFAULT, MIRROR_CATCH_UP_SECONDS_MAX
from curve_py.errors import ConflictError, InvalidError, UnavailableError
from curve_py.proto import mirror_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from metaserver.api.conditions import safe_remotes
from metaserver.api.convert import check_reference, request_id_of, seconds_left
from metaserver.api.rpc import PROVISIONERS, VIEWERS, rpc, to
from metaserver.domain import mirrors
from metaserver.domain.command import Command
from metaserver.domain.key_scope import mirror_in_scope
from metaserver.domain.mirrors import need_mirror
from metaserver.domain.results import Done
from metaserver.domain.state import MetaState
from metaserver.domain.touches import MIRROR, MIRROR_AND_VOLUMES, MIRROR_MEMBERS
from metaserver.features.mirrors.commands import roles
from metaserver.features.mirrors.commands.drills import DrillMirror
from metaserver.features.mirrors.convert import mirror_message, newest_number
from metaserver.features.mirrors.duties import settle
from metaserver.features.mirrors.records import Mirror, MirrorRole
from metaserver.features.mirrors.steps import MirrorCallsBase
from metaserver.features.shares.duties import Shares
from metaserver.service.acting_key import acting_key, default_pool
from metaserver.service.passes import in_slices, until

_LOOK_SECONDS, _BUSY_LOOK_SECONDS = 10.0, 2.5
_BRANCH_SECONDS = 3.0
_RETRY_SECONDS = 7.0  # within which a worker has tried again after an error, and has reported


def visible_mirrors(state: MetaState) -> Iterator[Mirror]:
    """By name."""
    key = acting_key.get()
    names = (n for n in sorted(state.mirrors) if key is None or mirror_in_scope(state, key, n))
    return map(state.mirrors.__getitem__, names)


def _named(volumes: Iterable[pb.MirrorSource]) -> tuple[roles.NamedVolume, ...]:
    for each in volumes:
        check_reference(each.name, each.volume_id)
    return tuple(roles.NamedVolume(each.name, each.volume_id) for each in volumes)


@dataclass
class MirrorCalls(MirrorCallsBase):
    _shares: Shares

    async def _mirror(self, name: str) -> Mirror:
        return need_mirror(await self._replicator.read_barrier(), name)

    def _message(self, name: str) -> pb.Mirror:
        mirror = need_mirror(self._state, name)
        return mirror_message(self._state, self._sightings, mirror, with_members=True)

    async def _change(self, name: str, command: Command[Done]) -> None:
        await self._meta.change(command)
        if mirror := self._state.mirrors.get(name):
            self._sightings.wake(mirror)

    async def _confirmed(self, name: str, context: Any) -> Mirror:
        """For a call that a split or a stop would fail. The other cluster may have mended that
        since the worker last looked.
        """
        mirror = await self._mirror(name)
        if self._sightings.of(mirror).state:
            await self._sightings.fresh(mirror, min(_LOOK_SECONDS, seconds_left(context) / 2))
        return need_mirror(self._state, name)

    @rpc(VIEWERS, MIRROR)
    async def GetMirror(self, request: pb.MirrorRequest, _: Any) -> pb.Mirror:
        await self._replicator.read_barrier()
        return self._message(request.name)

    @rpc(VIEWERS)
    async def ListMirrors(self, request: pb.ListMirrorsRequest, _: Any) -> pb.MirrorList:
        state = await self._replicator.read_barrier()
        found = [
            mirror_message(state, self._sightings, mirror)
            async for each in in_slices(visible_mirrors(state))
            if (mirror := state.mirrors.get(each.name)) and mirror.transfer_id == each.transfer_id
        ]
        return pb.MirrorList(mirrors=found)

    @rpc(to(*PROVISIONERS, when=safe_remotes), MIRROR_AND_VOLUMES)
    async def CreateMirror(self, request: pb.CreateMirrorRequest, context: Any) -> pb.Mirror:
        request_id, volumes = request_id_of(request.header), _named(request.volumes)
        if not re.fullmatch("([0-9a-f]{16})?", request.follows):
            raise InvalidError("The id of a mirror has 16 hexadecimal digits.")
        named = self._remote_of(request.target, fixed_key=True)
        private_key = named.secrets if named.repository else request.target.secrets.data_key
        if bool(request.target.recipient) != bool(private_key):
            raise InvalidError(
                "An encrypted mirror needs both halves of its key.",
                "Give the private key to the mirror or to its named repository: --key-file FILE",
            )
        has_pool = volumes or request.name in self._state.mirrors
        command = roles.CreateMirror(
            request_id=request_id,
            at_ms=clock.now_ms(),
            name=request.name,
            remote=self._remote_of(request.target, fixed_key=True),
            site=secrets.token_hex(8),
            pool_name=request.pool_name
            or ("" if has_pool else default_pool(self._state, request.name)),
            every_seconds=request.every_seconds,
            volumes=volumes,
            follows=request.follows,
            moves=request.moves,
            copied_at_ms=self._sightings.copied_at_ms(),
        )
        await self._change(request.name, command)
        await self._confirmed(request.name, context)
        return self._message(request.name)

    @rpc(PROVISIONERS, MIRROR)
    async def SyncMirror(self, request: pb.MirrorRequest, context: Any) -> pb.Mirror:
        request_id = request_id_of(request.header)
        mirror = await self._confirmed(request.name, context)
        await self._change(mirror.name, roles.SyncMirror(request_id, clock.now_ms(), mirror.name))
        return self._message(mirror.name)

    @rpc(PROVISIONERS, MIRROR)
    async def DemoteMirror(self, request: pb.MirrorRequest, context: Any) -> pb.Mirror:
        request_id = request_id_of(request.header)
        mirror = await self._confirmed(request.name, context)
        verdict = self._sightings.verdict(mirror)
        if mirror.role is MirrorRole.PRIMARY and verdict.state in ("split", "stopped"):
            message = f"Mirror '{mirror.name}' cannot send a final round. {verdict.problem}"
            raise ConflictError(message, verdict.remedy)
        await self._check_unmounted(mirror)
        await self._change(mirror.name, roles.DemoteMirror(request_id, clock.now_ms(), mirror.name))
        return self._message(mirror.name)

    async def _check_unmounted(self, mirror: Mirror) -> None:
        for volume_id in sorted(mirrors.member_ids(self._state, mirror.name)):
            await self._shares.check_unmounted("", volume_id, "Unmount it there first.")

    @rpc(PROVISIONERS, MIRROR)
    async def PromoteMirror(self, request: pb.PromoteMirrorRequest, context: Any) -> pb.Mirror:
        request_id, mirror = request_id_of(request.header), await self._mirror(request.name)
        name, peer_round = mirror.name, ""
        if mirror.role is MirrorRole.STANDBY and not request.force:
            found = await self._look(mirror, context, "A forced promotion needs no repository.")
            if found is None:
                return self._message(name)
            mirror, peer_round = await self._mirror(name), "".join(found.peer_rounds[-1:])
            if not self._is_ready(mirror, found, peer_round):
                return self._message(name)
            await self._check_names(name)
        elif mirror.role is MirrorRole.STANDBY:
            is_given = request.HasField("within_seconds")
            seconds = request.within_seconds if is_given else MIRROR_CATCH_UP_SECONDS_DEFAULT
            seconds_max = min(MIRROR_CATCH_UP_SECONDS_MAX, seconds_left(context) / 2)
            await self._catch_up(mirror, min(seconds, seconds_max))
        before = need_mirror(self._state, name)
        seen = self._sightings.of(before)
        await self._change(
            name, roles.PromoteMirror(request_id, clock.now_ms(), name, request.force, peer_round)
        )
        message = self._message(name)  # before the worker sends a round of its own
        if before.role is MirrorRole.STANDBY:
            message.peer_round, message.peer_role = newest_number(seen), seen.peer_role
            if before.fallback and not message.round:
                message.round = before.fallback.number
                message.round_at_ms = before.fallback.taken_at_ms
        await self._await_branches(mirrors.member_ids(self._state, name), context)
        return message

    async def _check_names(self, name: str) -> None:
        await settle(self._replicator, name)
        for gap in self._sightings.gaps(need_mirror(self._state, name)):
            if gap.kind == "name":
                raise ConflictError(f"Mirror '{name}' is not promoted. {gap.problem}", gap.remedy)

    async def _catch_up(self, standby: Mirror, seconds: float) -> None:
        """Waits while the worker gets on with the newest round that the repository has now."""
        sightings, asked_at_ms = self._sightings, clock.now_ms()
        wanted, working_at = 0, clock.monotonic()

        def is_over() -> bool:
            nonlocal wanted, working_at
            mirror = need_mirror(self._state, standby.name)
            found = sightings.of(mirror)
            if mirror.role is not MirrorRole.STANDBY or sightings.stop(mirror):
                return True
            if found.after_ms > asked_at_ms:
                wanted = wanted or newest_number(found)
                if found.state or found.settled or (mirror.head and mirror.head.number >= wanted):
                    return True
            if not sightings.progress(mirror).error:
                working_at = clock.monotonic()
            return clock.monotonic() > working_at + _RETRY_SECONDS

        if seconds:
            sightings.wake(standby)
            await until(self._replicator, is_over, seconds)

    def _is_ready(self, mirror: Mirror, found: pb.MirrorSighting, peer_round: str) -> bool:
        """False while the final round is on its way. Raises ConflictError if none will come."""
        name = mirror.name
        force = command_text("`curve mirror promote {} --force`", name)
        if (verdict := self._sightings.verdict(mirror)).state == "stopped" and found.peer_role:
            raise ConflictError(f"Mirror '{name}' has stopped. {verdict.problem}", verdict.remedy)
        if found.peer_role == MirrorRole.PRIMARY:
            raise ConflictError(
                f"The other cluster is still the primary of mirror '{name}'.",
                command_text("Run `curve mirror demote {}` there first. ", name)
                + f"If it is lost, {force} goes on with the last complete round.",
            )
        if found.peer_role == MirrorRole.DEMOTING:
            return False
        is_ready = roles.can_take_over(mirror, peer_round)
        if is_ready or (found.peer_role and not found.settled):
            return is_ready
        raise ConflictError(
            f"The other cluster has not handed mirror '{name}' over to this one.",
            f"If it is not going to use the volumes, run {force}.",
        )

    async def _look(self, mirror: Mirror, context: Any, advice: str) -> pb.MirrorSighting | None:
        """None while the worker is busy with a round. Raises CurveError if it cannot look."""
        seconds = _BUSY_LOOK_SECONDS if mirror.current else _LOOK_SECONDS
        found = await self._sightings.fresh(mirror, min(seconds, seconds_left(context) / 2))
        verdict, progress = self._sightings.verdict(mirror), self._sightings.progress(mirror)
        problem, remedy = verdict.problem, verdict.remedy
        if progress.error:  # the verdict may be an older one, such as a split
            problem, remedy = progress.error, progress.remedy
        if found is None and (problem or mirror.current is None):
            raise UnavailableError(
                f"The repository of mirror '{mirror.name}' does not say what the other cluster "
                f"does. {problem}".strip(),
                f"{remedy} {advice}".strip(),
            )
        return found

    async def _await_branches(self, volume_ids: Iterable[int], context: Any) -> None:
        """An attach waits for the rest."""
        ids, seconds = set(volume_ids), min(_BRANCH_SECONDS, seconds_left(context) / 2)
        await until(self._replicator, lambda: not ids & self._state.snapshots.branching, seconds)

    @rpc(PROVISIONERS, MIRROR)
    async def ResyncMirror(self, request: pb.MirrorRequest, context: Any) -> pb.Mirror:
        request_id, mirror = request_id_of(request.header), await self._mirror(request.name)
        name = mirror.name
        found = await self._look(mirror, context, "Repeat the resync when the repository answers.")
        if self._sightings.is_of_copy(mirror) or (found and found.peer_role != MirrorRole.PRIMARY):
            raise ConflictError(
                f"Mirror '{name}' has no primary in another cluster, whose data it could take.",
                command_text("See `curve mirror show {}` in both clusters.", name),
            )
        is_following = mirror.role is MirrorRole.STANDBY and not mirror.halted
        if is_following and not (found and found.state):
            return self._message(name)
        if found is None:
            raise UnavailableError(f"Mirror '{name}' is busy with a round.", "Try again.")
        await self._check_unmounted(mirror)
        await self._meta.change(roles.BeginResync(request_id, clock.now_ms(), name))
        mirror = need_mirror(self._state, name)
        moment = time.strftime("%Y%m%d-%H%M%S", time.gmtime(mirror.since_ms // 1000))
        kept_as = f"diverged-{moment}-{mirror.since_ms % 1000:03}"
        is_kept = roles.diverged_snapshots(self._state, mirror, kept_as)
        if mirror.role is MirrorRole.RESYNCING and not all(is_kept.values()):
            volumes = [self._state.volumes[i] for i in is_kept if not is_kept[i]]
            await self._snapshot(mirror, volumes, kept_as, seconds_left(context) / 2)
        line = tuple(found.peer_rounds)
        await self._change(
            name, roles.FinishResync(clock.now_ms(), name, mirror.token, line, kept_as)
        )
        await settle(self._replicator, name)
        message = self._message(name)
        message.kept_as = kept_as if mirror.role is MirrorRole.RESYNCING else ""
        await self._await_publication(name, context)
        return message

    async def _await_publication(self, name: str, context: Any) -> None:
        """Until the repository has this side's new role, the other cluster still finds a split. The
        worker reports a sighting only once it has published that role.
        """

        def is_published() -> bool:
            return bool(self._sightings.of(need_mirror(self._state, name)).after_ms)

        await until(self._replicator, is_published, min(_LOOK_SECONDS, seconds_left(context) / 2))

    @rpc(PROVISIONERS, MIRROR_MEMBERS)
    async def DisableMirror(self, request: pb.DisableMirrorRequest, _: Any) -> Empty:
        request_id, state = request_id_of(request.header), await self._replicator.read_barrier()
        is_new = request_id not in state.remembered
        is_of_copy = is_new and self._sightings.is_of_copy(need_mirror(state, request.name))
        volumes, force = _named(request.volumes), request.force or is_of_copy
        command = roles.DisableMirror(request_id, clock.now_ms(), request.name, volumes, force)
        await self._change(request.name, command)
        return Empty()

    @rpc(PROVISIONERS, MIRROR)
    async def DrillMirror(self, request: pb.DrillMirrorRequest, context: Any) -> pb.MirrorClones:
        request_id, mirror = request_id_of(request.header), await self._mirror(request.name)
        await settle(self._replicator, mirror.name)
        command = DrillMirror(request_id, clock.now_ms(), mirror.name, request.suffix)
        cloned = await self._meta.change(command)
        await self._await_branches(cloned.volume_ids, context)
        clones = filter(None, map(self._state.volumes.get, cloned.volume_ids))
        names = [each.name for each in clones]
        return pb.MirrorClones(names=names, round_at_ms=cloned.round_at_ms)
