"""The list of metaservers that this process goes by: the roster, or without one its settings.

`members`, `staying_addresses` and `address_of` change in place, so that their holders follow.
Invariant: the list never goes back to an older roster, although a start replays the log.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from dataclasses import replace

from curve_py.base import clock
from curve_py.parsing.addresses import is_numeric
from curve_py.service.known_metaservers import NOTICE_SECONDS
from metaserver.domain.ports import RaftNode
from metaserver.features.members.commands import has_left_place
from metaserver.features.members.records import Member, Roster
from metaserver.service.passes import Pace, on_change, repeat
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)


class MemberList:
    def __init__(self, node_id: bytes, configured: Sequence[Member], saved: Roster | None) -> None:
        self.node_id = node_id
        self.configured = configured
        self.roster: Roster | None = None
        self.members: list[Member] = []
        self.staying_addresses: list[str] = []  # gRPC
        self.address_of: dict[bytes, str] = {}  # gRPC, by node id
        self._put(configured)
        self.adopt(saved)

    def adopt(self, roster: Roster | None) -> None:
        if roster is None or (self.roster is not None and roster.version <= self.roster.version):
            return
        if self.node_id not in (*roster.former_ids, *(m.node_id for m in roster.members)):
            return  # it is from before this metaserver joined
        self.roster = roster
        self.configure(self.configured)

    def configure(self, configured: Sequence[Member]) -> None:
        """Takes the members of the file, with the addresses that their names have now."""
        self.configured = configured
        if (roster := self.roster) is None:
            self._put(configured)
            return
        # The file's addresses win, so that metaservers can move while they have no leader.
        in_file = {m.node_id: m for m in configured if not has_left_place(roster, m)}

        def merged(logged: Member) -> Member:
            own = in_file.get(logged.node_id, logged)
            peer = own.peer_address if is_numeric(own.peer_address) else logged.peer_address
            return replace(logged, peer_address=peer, grpc_address=own.grpc_address)

        self._put([merged(each) for each in roster.members])

    def notice_seconds(self) -> float:
        """How much longer clients may need until they know a majority of those that stay."""
        added_ms = sorted(member.added_at_ms for member in self.members if not member.leaving)
        age_seconds = abs(clock.now() - added_ms[len(added_ms) // 2] / 1000)
        return max(0.0, NOTICE_SECONDS - age_seconds)

    async def follow(
        self,
        replicator: Replicator,
        node: RaftNode,
        save: Callable[[Roster], None],
    ) -> None:
        """Passes each applied roster to the Raft node and to the disk, until it is cancelled."""
        saved = self.roster

        async def one_pass() -> Pace:
            nonlocal saved
            self.adopt(replicator.state.roster)
            node.set_members(self.members, replicator.applied_term)
            if (roster := self.roster) is not None and roster is not saved:
                try:
                    await asyncio.to_thread(save, roster)
                    saved = roster
                except OSError as error:
                    _log.error("the roster is not saved yet", extra={"error": str(error)})
            return on_change()

        await repeat(one_pass, replicator.watches.servers())

    def _put(self, members: Sequence[Member]) -> None:
        self.members[:] = members
        self.staying_addresses[:] = [m.grpc_address for m in members if not m.leaving]
        self.address_of.update({member.node_id: member.grpc_address for member in members})
