"""The RPC with which a mirror's worker waits for news, and takes each step of a round."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, replace
from typing import Any

from curve_py.access.key import Role
from curve_py.base import clock
from curve_py.base.types import MIRROR_ROUNDS_MAX
from curve_py.errors import InvalidError
from curve_py.proto import mirror_pb2 as pb
from metaserver.api.convert import seconds_left
from metaserver.api.rpc import Calls, rpc, to
from metaserver.domain import mirrors
from metaserver.domain.mirrors import need_mirror, need_token
from metaserver.domain.snapshot_index import By
from metaserver.domain.touches import MIRROR
from metaserver.features.mirrors import convert
from metaserver.features.mirrors.commands import rounds
from metaserver.features.mirrors.duties import settle, wait_for_relief
from metaserver.features.mirrors.records import SNAPSHOT_MARK, Mirror
from metaserver.features.mirrors.sightings import Sightings
from metaserver.features.snapshots.commands.snapshots import BeginSnapshots, NewSnapshot
from metaserver.features.snapshots.taking import VolumeSnapshots
from metaserver.features.volumes.records import Volume
from metaserver.service.health import Health

_WAIT_SECONDS_MAX = 60.0
_CUT_SECONDS_MAX = 20.0
_TEXT_CHARACTERS_MAX = 200


@dataclass
class MirrorCallsBase(Calls):
    _sightings: Sightings
    _taker: VolumeSnapshots

    async def _snapshot(
        self, mirror: Mirror, volumes: list[Volume], short_name: str, seconds: float
    ) -> None:
        """The cut of a barred volume follows the fence of its last writer (R12)."""
        barred = (each.volume_id for each in volumes if each.is_standby)
        await asyncio.gather(*(self._meta.shut_out(each, seconds) for each in barred))
        wanted = BeginSnapshots(
            attempt=0,
            at_ms=0,
            snapshots=tuple(NewSnapshot("", each.volume_id, short_name) for each in volumes),
            schedule=SNAPSHOT_MARK + mirror.name,
            token=mirror.token,
        )
        await self._taker.take(b"", wanted, seconds)


@dataclass
class MirrorStepCalls(MirrorCallsBase):
    _health: Health

    @rpc(to(Role.WORKER), MIRROR)
    async def StepMirror(self, request: pb.StepMirrorRequest, context: Any) -> pb.MirrorWork:
        name, step = request.name, request.WhichOneof("step")
        state = await self._replicator.read_barrier()
        if step == "wait":
            await self._wait(need_mirror(state, name), request.wait, seconds_left(context))
            return self._work(need_mirror(await self._replicator.read_barrier(), name))
        mirror, change = need_token(state, name, request.token), self._meta.change
        if request.HasField("sighting"):
            self._sightings.note(mirror, request.sighting)
        match step:
            case "begin":
                return await self._begin(mirror, request.begin)
            case "cut":
                await wait_for_relief(state, self._health, mirror)
                mirror = need_token(self._state, name, request.token)
                await self._cut(mirror, request.cut, min(_CUT_SECONDS_MAX, seconds_left(context)))
                await settle(self._replicator, name)
            case "cursor":
                cursor = request.cursor[:_TEXT_CHARACTERS_MAX]
                await change(rounds.NoteCursor(name, mirror.token, cursor))
            case "sent":
                sent = convert.round_of(request.sent)
                facts = sent.document, sent.sha256, sent.full
                await change(rounds.ConfirmSent(name, mirror.token, *facts))
            case "trim":
                trim = request.trim
                await change(rounds.TrimRounds(name, mirror.token, trim.oldest, trim.applied))
            case "end":
                await change(rounds.EndMirror(clock.now_ms(), name, mirror.token))
                return pb.MirrorWork()
            case _:
                raise InvalidError("The request names no step.")
        return self._work(need_mirror(self._state, name))

    def _work(self, mirror: Mirror) -> pb.MirrorWork:
        return convert.work_message(self._state, self._sightings, mirror)

    async def _wait(self, mirror: Mirror, wait: pb.StepMirrorRequest.Wait, seconds: float) -> None:
        if not await settle(self._replicator, mirror.name) and wait.HasField("sighting"):
            seconds = min(wait.at_most_ms / 1000, _WAIT_SECONDS_MAX, seconds / 2)
            await self._sightings.wait(mirror, wait.sighting, seconds)

    async def _cut(self, mirror: Mirror, round_id: str, seconds: float) -> None:
        keys = rounds.keys_to_cut(self._state, mirror, convert.checked_round_id(round_id))
        if not keys:
            command = rounds.CutEmptyRound(clock.now_ms(), mirror.name, mirror.token, round_id)
            await self._meta.change(command)
            return
        members = mirrors.members(self._state, mirror.name)
        volumes = [members[key] for key in keys]
        short_name = mirrors.SNAPSHOT_PREFIX + round_id
        # A standby that has halted may apply a round whose earlier snapshots belong to the users.
        if not mirror.is_sending and self._state.snapshots.find(By.SHORT_NAME, short_name):
            short_name += f".{mirror.token}"
        await self._snapshot(mirror, volumes, short_name, seconds)

    async def _begin(self, mirror: Mirror, begin: pb.StepMirrorRequest.Begin) -> pb.MirrorWork:
        line = [convert.round_of(each) for each in begin.rounds]
        keys = [each.key for each in begin.volumes]
        if len(line) > 2 * MIRROR_ROUNDS_MAX or any(len(k) > _TEXT_CHARACTERS_MAX for k in keys):
            raise InvalidError(f"The primary of mirror '{mirror.name}' exceeds the limits.")
        if line:
            parts = tuple(map(convert.part_of, begin.volumes))
            line[-1] = replace(line[-1], parts=parts)
        mirror = await self._meta.change(
            rounds.BeginRound(
                clock.now_ms(), mirror.name, mirror.token, tuple(line), begin.every_seconds
            )
        )
        known = mirrors.members(self._state, mirror.name)
        for described in begin.volumes:
            for command in convert.preparations(mirror, known.get(described.key), described):
                await self._meta.change(command)
        mirror = need_token(self._state, mirror.name, mirror.token)
        work = self._work(mirror)
        work.parts.extend(convert.part_messages(self._state, mirror))
        return work
