"""The leader's part in changing the metaservers: commands, edited files, and ending a removal.

It only commits rosters (commands.py has the rules). The native node moves the Raft
configuration towards the roster, one safe step at a time. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass

from curve_py.base import clock
from curve_py.errors import BusyError, ConflictError
from metaserver.domain import tie_breakers
from metaserver.domain.ports import RaftNode
from metaserver.domain.results import Done, RefusedError
from metaserver.features.members import commands as rules
from metaserver.features.members.commands import SetRoster
from metaserver.features.members.member_list import MemberList
from metaserver.features.members.records import Member, MemberView, Roster, staying_ids
from metaserver.service.passes import Pace, on_change, repeat
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

_EDIT_SECONDS = 2.0

AskMembers = Callable[[Sequence[Member]], Awaitable[dict[bytes, MemberView]]]


@dataclass(frozen=True, slots=True)
class _Survey:
    roster: Roster | None
    group: rules.Group
    views: dict[bytes, MemberView]


class Membership:
    """One per process; `all` returns duties of the leader."""

    def __init__(
        self, replicator: Replicator, node: RaftNode, listed: MemberList, ask: AskMembers
    ) -> None:
        self.ignored_edit = ""  # why this metaserver's edited file is not in effect
        self._replicator = replicator
        self._node = node
        self._listed = listed
        self._ask = ask

    def all(self) -> list[Callable[[], Awaitable[None]]]:
        return [self._drop_departed, self._adopt_edit]

    async def find_up(self) -> set[bytes]:
        """Returns the ids of the metaservers that answer. Raises CurveError."""
        return set((await self._survey()).views)

    async def change(self, new: Member | None, old_id: bytes) -> set[bytes]:
        """Commits the list with `new` and without `old_id`. Returns as `find_up` does."""
        survey = await self._survey()
        if old_id in survey.views and survey.views[old_id].contradicted:
            raise ConflictError(
                "This metaserver may have the only copy of some changes.",
                "Choose a history first. See: curve metaserver recover",
            )
        members = rules.plan_change(survey.group, new, old_id)
        self._check_ties(survey.group, members)
        if members != survey.group.members:
            await self._commit(survey.roster, survey.group.members, members)
        return set(survey.views)

    async def move(self, hosts: Mapping[str, str]) -> set[bytes]:
        """Commits the new addresses of those that answer there. Returns as `find_up` does."""
        survey = await self._survey()
        before = survey.group.members
        wanted = [rules.moved(member, hosts) for member in before]
        arrived = await self._ask([new for new in wanted if new not in before] or wanted)
        after = [
            new if new.node_id in arrived else old for old, new in zip(before, wanted, strict=True)
        ]
        logged = survey.roster.members if survey.roster else ()
        left = [m for m in (*before, *logged) if m not in after and rules.moved(m, hosts) in after]
        if left:
            await self._commit(survey.roster, before, after, left)
        return {*survey.views, *arrived}

    def _check_ties(self, group: rules.Group, members: Sequence[Member]) -> None:
        tie_breakers.check_change(self._replicator.state, group.members, members, group.up)

    async def _survey(self) -> _Survey:
        replicator = self._replicator  # metaservers can be added while they wait for a restore
        state = replicator.state if replicator.awaits_restore else await replicator.read_barrier()
        roster = state.roster
        self._listed.adopt(roster)
        members = list(self._listed.members)
        views = await self._ask(members)
        status = self._node.status()
        # The leader is up, even if it is too busy to answer its own call in time.
        configured_ids = tuple(staying_ids(self._listed.configured))
        views.setdefault(self._listed.node_id, MemberView(configured_ids, status.contradicted))
        voters = set(status.voters)
        up = {node_id for node_id, view in views.items() if not view.contradicted}
        former_ids = roster.former_ids if roster else ()
        return _Survey(roster, rules.Group(members, voters, up, former_ids), views)

    async def _commit(
        self,
        known: Roster | None,
        before: Sequence[Member],
        after: Sequence[Member],
        left: Sequence[Member] = (),
    ) -> None:
        roster = rules.next_roster(known, before, after, clock.now_ms(), left)
        command = SetRoster(roster, known.version if known else 0)
        if self._replicator.awaits_restore:
            await self._replicator.seed([command])
            is_done = self._replicator.state.roster == roster
        else:
            is_done = await self._replicator.submit(command) == Done(changed=True)
        if not is_done:
            raise BusyError("The list of metaservers has changed meanwhile.", "Try again.")
        self._listed.adopt(roster)

    async def _drop_departed(self) -> None:

        async def one_pass() -> Pace:
            roster = self._replicator.state.roster
            self._listed.adopt(roster)
            members = list(self._listed.members)
            unfinished = roster is not None and any(member.leaving for member in members)
            if unfinished and not self._listed.notice_seconds():
                # This entry follows the configuration in the log, so it cannot commit earlier.
                view = self._node.status()
                in_group = view.voters + view.learners
                kept = [m for m in members if not m.leaving or m.node_id in in_group]
                if kept != members:
                    await self._commit(roster, members, kept)
            return on_change(unfinished=unfinished)

        await repeat(one_pass, self._replicator.watches.servers())

    async def _adopt_edit(self) -> None:
        configured = self._listed.configured
        wanted = staying_ids(configured)
        while (roster := self._replicator.state.roster) and rules.is_edited(roster, configured):
            survey = await self._survey()
            if survey.roster != roster:
                continue
            agreeing = {i for i, view in survey.views.items() if set(view.configured_ids) == wanted}
            try:
                members = rules.plan_edit(survey.group, self._listed.configured, agreeing)
                self._check_ties(survey.group, members)
            except RefusedError as error:
                reason = f"{error.refusal.message} {error.refusal.remedy}"
                if reason != self.ignored_edit:
                    _log.warning("metaserver_membership_waits", extra={"reason": reason})
                self.ignored_edit = reason
                await asyncio.sleep(_EDIT_SECONDS)
            else:
                await self._commit(roster, survey.group.members, members)
        self.ignored_edit = ""
