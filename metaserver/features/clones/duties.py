"""The leader's part in clones and rollbacks: it carries them to the copysets.

The commands only record what is to happen, and duties send it, so a new leader finishes what an
earlier one began. Invariant: the branch of a rollback is sent only after every earlier attachment
is fenced, so that no late write reaches the new layer (R12). Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import weakref
from collections.abc import Awaitable, Callable
from dataclasses import replace

from curve_py.base import clock
from curve_py.base.supervisor import wait_for
from curve_py.errors import ConflictError, CurveTimeoutError, NoSpaceError, NotFoundError
from metaserver.domain.layer_ports import LayerStep
from metaserver.domain.results import Postponed, Refusal
from metaserver.domain.state import MetaState
from metaserver.features.clones.commands.clones import (
    CloneVolume,
    ConfirmBranched,
    RollbackVolume,
    branch_items,
    is_current_base,
)
from metaserver.features.clones.commands.loads import LoadVolume
from metaserver.features.snapshots.commands.image_copies import is_needed, load_of
from metaserver.features.snapshots.commands.snapshots import (
    BeginSnapshots,
    DiscardHidden,
    NewSnapshot,
)
from metaserver.features.snapshots.layer_orders import LayerOrders, by_copyset
from metaserver.features.snapshots.taking import VolumeSnapshots
from metaserver.features.volumes.records import Volume, moves_in, plain_id
from metaserver.service.metaserver import STUCK_REMEDY, Metaserver, error_of
from metaserver.service.passes import PASS_SECONDS, Pace, for_each, on_change, repeat

_BRANCHES_AT_ONCE = 32  # of each pool
_DISCARDS_AT_ONCE = 32


class Clones:
    """One per process; `all` returns duties of the leader."""

    def __init__(
        self, metaserver: Metaserver, orders: LayerOrders, snapshots: VolumeSnapshots
    ) -> None:
        self._meta = metaserver
        self._replicator = metaserver.replicator
        self._orders = orders
        self._snapshots = snapshots
        self._no_space: dict[int, NoSpaceError] = {}  # why a volume's branch is refused
        # By volume, for as long as a call is cloning it. The call's hidden snapshot stays.
        self._cloning: weakref.WeakValueDictionary[int, asyncio.Lock] = (
            weakref.WeakValueDictionary()
        )

    def all(self) -> list[Callable[[], Awaitable[None]]]:
        return [self.send_branches, self.discard_hidden]

    @property
    def _state(self) -> MetaState:
        return self._replicator.state

    # --- Requests -------------------------------------------------------------------------------

    async def clone(self, command: CloneVolume, seconds: float) -> Volume:
        """Returns the clone once it can be attached. Raises CurveError."""
        deadline = clock.monotonic() + seconds
        await self._meta.version.require_stores()
        source = self._state.find_volume(command.source_name, command.source_id)
        if source is not None and source.is_plain:
            clone = await self._clone_volume(command, source.volume_id, deadline)
        else:
            clone = await self._meta.change(command)
        return await self._branched(clone, deadline)

    async def _clone_volume(self, command: CloneVolume, source_id: int, deadline: float) -> Volume:
        """Calls take turns, so that those for an unchanged volume share one hidden snapshot."""
        async with self._cloning.setdefault(source_id, asyncio.Lock()):
            result = await self._replicator.submit(command)
            if isinstance(result, Refusal):
                raise error_of(result)
            if not isinstance(result, Postponed):
                return result
            base = BeginSnapshots(0, 0, (NewSnapshot("", source_id, ""),), hidden=True)
            seconds = deadline - clock.monotonic()
            (base_id,) = await self._snapshots.take(b"", base, seconds)
            return await self._meta.change(replace(command, at_ms=clock.now_ms(), base_id=base_id))

    async def roll_back(self, command: RollbackVolume, seconds: float) -> Volume:
        """Returns the volume once it can be attached. Raises CurveError."""
        deadline = clock.monotonic() + seconds
        return await self._branched(await self._meta.change(command), deadline)

    async def load(self, command: LoadVolume, seconds: float) -> Volume:
        """Returns the volume once it can be attached. Raises CurveError."""
        deadline = clock.monotonic() + seconds
        await self._meta.version.require_stores()
        return await self._branched(await self._meta.change(command), deadline)

    async def _branched(self, begun: Volume, deadline: float) -> Volume:
        try:
            async with asyncio.timeout_at(deadline):
                with self._replicator.watches.volume(begun.volume_id) as changed:
                    while (volume := self._if_branched(begun)) is None:
                        await wait_for(changed, PASS_SECONDS)
                        changed.clear()
        except TimeoutError:
            raise CurveTimeoutError(
                f"Not every copyset has confirmed the new content of '{begun.name}' yet. The "
                "cluster goes on with it, and the volume cannot be attached until then.",
                STUCK_REMEDY,
            ) from None
        return volume

    def _if_branched(self, begun: Volume) -> Volume | None:
        self._replicator.require_leader()
        volume = self._state.find_volume("", begun.volume_id)
        if volume is None:
            raise NotFoundError(
                f"Volume '{begun.name}' was deleted before it was ready.",
                "If no user deleted it, its snapshot is damaged. See: curve health",
            )
        assert volume.branch is not None
        assert begun.branch is not None
        if volume.branch.serial != begun.branch.serial:
            return volume
        if volume.branch.lost:
            raise ConflictError(
                f"Volume '{volume.name}' is rolled back only in part: the snapshot is damaged.",
                "Roll it back to another snapshot.",
            )
        if error := self._no_space.get(volume.volume_id):
            raise error
        return volume if volume.branch.confirmed else None

    # --- Duties ---------------------------------------------------------------------------------

    async def send_branches(self) -> None:
        def wanted() -> list[int]:
            volumes, branching = self._state.volumes, self._state.snapshots.branching
            self._no_space = {i: e for i, e in self._no_space.items() if i in branching}
            return sorted(i for i in branching if volumes[i].is_fenced)

        watches = self._replicator.watches
        await for_each(watches, wanted, self._branch, _BRANCHES_AT_ONCE, self._pool_of)

    def _pool_of(self, volume_id: int) -> int:
        return self._state.volumes[volume_id].pool_id

    async def _branch(self, volume_id: int) -> bool:
        volume = self._state.volumes.get(volume_id)
        if volume is None or volume.branch is None or volume.branch.confirmed:
            return False
        items = by_copyset(branch_items(self._state, volume))
        step = LayerStep.LOAD if volume.branch.loads else LayerStep.BRANCH
        try:
            answers = await self._orders.send_until_answered(step, items)
        except NoSpaceError as error:
            self._no_space[volume_id] = error
            return False
        self._no_space.pop(volume_id, None)
        if items.keys() - answers.applied - answers.refused:
            return False
        lost = bool(answers.refused)
        await self._replicator.submit(ConfirmBranched(volume_id, volume.branch.serial, lost))
        return True

    async def discard_hidden(self) -> None:
        """Deletes the hidden snapshots that no further clone would use."""

        async def one_pass() -> Pace:
            state = self._state
            hidden = [state.volumes[i] for i in state.snapshots.hidden]
            unused = [DiscardHidden(v.volume_id) for v in hidden if self._is_unused(v)]
            await asyncio.gather(*map(self._replicator.submit, unused[:_DISCARDS_AT_ONCE]))
            pause = PASS_SECONDS if hidden else 0
            return on_change(unfinished=bool(self._cloning), pause_seconds=pause)

        await repeat(one_pass, self._replicator.watches.everything())

    def _is_unused(self, hidden: Volume) -> bool:
        state, facts = self._state, hidden.snapshot
        if facts is None or state.is_busy(hidden.volume_id):  # ImageCopies owns hidden volumes
            return False
        if moves_in(hidden.volume_id):  # a twin stays for as long as its original does
            return plain_id(hidden.volume_id) not in state.volumes
        if hidden.copy_of:
            return not is_needed(state, hidden)
        has_clone = load_of(state, hidden) > 1
        is_newest = state.lineage.parent_of(facts.volume_id) == hidden.volume_id
        is_awaited = facts.volume_id in self._cloning and (is_newest or not has_clone)
        if is_awaited or state.transfers.of(hidden.volume_id):
            return False
        return facts.damaged or not has_clone or not is_current_base(state, hidden)
