"""Reconciles the chunkservers, pools and copysets of a backup with what the stores report.

Invariants: the table of a copyset that has a leader lists all its voters, and no other store that
could get a replica; a copyset that the backup does not know never gets a genesis (R1). Learners are
left out, so the leader removes them as strays and plans their moves again. Only a demoted replica
stays, and every copyset that may have broken a tie is doubted (R28). Pure, any thread.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from curve_py.base.command_text import command_text
from curve_py.base.types import copyset_text, uuid_text
from metaserver.domain import ties
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.placement import count_domains
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.survey import Survey
from metaserver.features.chunkservers.records import Chunkserver, ChunkserverLife
from metaserver.features.pools.records import Copyset, FailureDomain, Pool
from metaserver.features.replicas.records import FORCED_TERMS, Move, MoveReason, MoveStep
from metaserver.features.restore.records import Difference

# The kinds of differences that mean that the survey is incomplete.
MISSING_KINDS = ("chunkserver_missing", "copysets_without_leader", "copysets_left_out")
_NO_ADDRESS = "127.0.0.1:1"  # a volume map needs one for each member; registration replaces it


class CopysetReconciler:
    """Changes the state in place, once."""

    def __init__(self, state: MetaState, survey: Survey, at_ms: int, lacks_copy: bool) -> None:
        """With `lacks_copy`, the cluster may have had a later version of the log than the state."""
        self._state, self._survey, self._at_ms = state, survey, at_ms
        self._knew_ties = lacks_copy or state.log_version >= LOG_0_7
        self._old_moves, state.moves = state.moves, {}
        self.unread: set[int] = set()  # copysets that may have data, and could not be asked

    def run(self) -> Iterator[Difference]:
        """Raises RefusedError while a copyset is about to elect a leader."""
        state, survey = self._state, self._survey
        state.silences.clear()
        yield from self._register_stores()
        seen_pools = {copyset_id >> 32 for copyset_id in survey.holders}
        yield from self._forget_pools(state.pools.keys() - seen_pools)
        for pool_id in sorted({*state.pools, *seen_pools}):
            yield from self._reconcile_pool(pool_id)
        held = Counter(store for c in state.copysets.values() for store in state.members_of(c))
        for store_id, store in state.chunkservers.items():
            if store_id not in survey.stores and not store.is_removed:
                yield Difference(
                    "chunkserver_missing",
                    uuid_text(store_id),
                    f"The chunkserver {uuid_text(store_id)} on {store.server} has not reported. It "
                    f"is a member of {held[store_id]} copysets.",
                    command_text(
                        "Start it, or run `curve chunkserver remove {} --lost`.",
                        uuid_text(store_id),
                    ),
                )

    def _register_stores(self) -> Iterator[Difference]:
        for store_id, seen in sorted(self._survey.stores.items()):
            store = replace(seen.chunkserver, registered_at_ms=self._at_ms)
            if known := self._state.chunkservers.get(store_id):
                store = replace(
                    store,
                    registered_at_ms=known.registered_at_ms,
                    life=known.life,
                    disk_class=known.disk_class,
                )
            else:
                text = f"The chunkserver {store.data_address} was added."
                yield Difference("chunkserver_added", uuid_text(store_id), text)
            self._state.chunkservers[store_id] = store

    # --- Pools ----------------------------------------------------------------------------------

    def _forget_pools(self, unseen: set[int]) -> Iterator[Difference]:
        """A formed pool was deleted if all stores have reported, and none has a replica of it.

        That is an inference, so it does not enter `deleted_pools` and removes no replica (R1).
        """
        state = self._state
        if all(i in self._survey.stores or c.is_removed for i, c in state.chunkservers.items()):
            for pool in [state.pools[i] for i in sorted(unseen) if state.pools[i].is_ready]:
                state.drop_pool(pool)
                yield Difference(
                    "pool_deleted",
                    pool.name,
                    f"No chunkserver has pool '{pool.name}', so it was deleted with its volumes.",
                    "If it was not deleted, start the chunkservers that hold it and restore again.",
                )

    def _reconcile_pool(self, pool_id: int) -> Iterator[Difference]:
        known = self._state.pools.get(pool_id)
        seen = [i for i in self._survey.holders if i >> 32 == pool_id]
        count = self._count(pool_id, known, seen)
        ids = range(pool_id << 32, (pool_id << 32) + count)
        if left_out := [i for i in seen if i not in ids]:
            yield Difference(
                "copysets_left_out",
                known.name if known else str(pool_id),
                f"{len(left_out)} copysets such as {copyset_text(min(left_out))} are left out, "
                "because they are not all formed and show no volume.",
                "No pool can be created or grown until their chunkservers are replaced.",
            )
        if not count:
            return
        pool = known or self._new_pool(pool_id, ids)
        if count > pool.copyset_count:
            pool = replace(
                pool,
                copyset_count=count,
                original_count=pool.original_count or pool.copyset_count,
                previous_count=pool.copyset_count,
                unformed=(),
            )
            text = f"Pool '{pool.name}' has grown to {count} copysets."
            yield Difference("pool_grown", pool.name, text)
        pool = replace(pool, version=self._state.counters.version, unformed=self._unformed(pool))
        rows = filter(None, map(self._state.copysets.get, ids))
        is_changing = any(len(row.replicas) != pool.replica_count for row in rows)
        if (raised := self._raised_count(pool, ids)) > pool.replica_count:
            settings = replace(pool.settings, min_replicas=0)  # as with any change of the count
            pool, is_changing = replace(pool, replica_count=raised, settings=settings), True
            text = f"The replica count of pool '{pool.name}' was raised, to at least {raised}."
            yield Difference("replica_count_raised", pool.name, text)
        yield from self._reconcile_copysets(pool, ids, is_changing)
        pool = replace(pool, has_doubts=any(self._state.copysets[i].doubted for i in ids))
        if pool.has_doubts:
            self._state.raise_log_version(LOG_0_7)
        if known is None:
            pool = replace(pool, failure_domain=self._widest_domain(pool))
            text = f"A pool with {count} copysets was created. Its name is now '{pool.name}'."
            yield Difference("pool_recovered", pool.name, text)
        self._state.pools[pool_id] = pool

    def _count(self, pool_id: int, known: Pool | None, seen: Sequence[int]) -> int:
        """All copysets if they all have leaders, and otherwise enough to cover every volume."""
        contents = self._survey.contents

        def covering(ids: Sequence[int]) -> int:
            return 1 << (max(ids) - (pool_id << 32)).bit_length() if ids else 0

        count = covering(seen)
        if sum(i in contents for i in seen) < count:
            count = covering([i for i in seen if i in contents and contents[i].volume_ids])
        return max(count, known.copyset_count if known else 0)

    def _raised_count(self, pool: Pool, ids: range) -> int:
        """The count that the voters prove, or 0. A restore must not drop replicas that were added
        after the backup. A few copysets with one voter more are only in the last step of a move.
        """
        sizes: Counter[int] = Counter()
        for copyset_id in ids:
            old, size = self._state.copysets.get(copyset_id), self._size(copyset_id)
            if size > max(pool.replica_count, len(old.replicas) if old else 0):
                sizes[size] += 1
        largest = max(sizes, default=0)
        if sizes[largest] > max(1, len(ids) // 2):
            return largest
        if largest <= pool.replica_count + 1:
            return 0
        return largest - 1 if sizes[largest - 1] > len(ids) // 2 else largest

    def _size(self, copyset_id: int) -> int:
        """How many replicas its leader shows, with a demoted one. 0 if it has no leader."""
        return len(self._survey.voters(copyset_id)) + bool(self._survey.demoted(copyset_id))

    def _new_pool(self, pool_id: int, ids: range) -> Pool:
        sizes = Counter(filter(None, map(self._size, ids)))
        name = f"recovered-{pool_id}"
        while self._state.pool_of_name(name):
            name += "-1"
        return Pool(
            pool_id,
            name,
            copyset_count=len(ids),
            replica_count=max(sizes.most_common(1)[0][0], max(sizes) - 1),
            failure_domain=FailureDomain.CHUNKSERVER,
            created_at_ms=self._at_ms,
            version=0,
            unformed=(),
        )

    def _widest_domain(self, pool: Pool) -> FailureDomain:
        stores = self._state.chunkservers
        rows = [[stores[s] for s in c.replicas] for c in self._state.copysets_of(pool)]
        return next(
            level
            for level in FailureDomain
            if all(count_domains(row, level) == len(row) for row in rows)
        )

    def _unformed(self, pool: Pool) -> tuple[bytes, ...]:
        """The stores whose genesis a copyset still waits for. Where a copyset has a leader, a
        member without a replica is backfilled instead.
        """
        if not pool.unformed:
            return ()
        survey = self._survey
        newest = list(self._state.copysets_of(pool, pool.previous_count))
        formed = {store for c in newest for store in survey.holders.get(c.copyset_id, ())}
        awaited = {store for c in newest if not survey.voters(c.copyset_id) for store in c.replicas}
        is_used = any(
            survey.contents[c.copyset_id].volume_ids for c in newest if survey.voters(c.copyset_id)
        )
        return () if is_used else tuple(s for s in pool.unformed if s in awaited - formed)

    # --- Copysets -------------------------------------------------------------------------------

    def _reconcile_copysets(
        self, pool: Pool, ids: range, is_changing: bool
    ) -> Iterator[Difference]:
        """While the replica count changes, each copyset keeps as many replicas as it has voters."""
        state, survey = self._state, self._survey
        moved_count, may_break_ties = 0, self._may_break_ties(pool, ids)
        for copyset_id in ids:
            old = state.copysets.get(copyset_id)
            voters: Sequence[bytes] = survey.voters(copyset_id)
            as_seen = pool
            if is_changing:
                holders = survey.holders.get(copyset_id, {}).values()
                likely = max(sum(h.can_vote for h in holders), len(old.replicas) if old else 0)
                as_seen = replace(pool, replica_count=len(voters) or likely or pool.replica_count)
            doubted = may_break_ties and self._is_doubtful(pool, copyset_id, old)
            demoted = survey.demoted(copyset_id) if doubted else b""
            alone_since_ms = 0
            if demoted:
                alone_since_ms = (old.alone_since_ms if old else 0) or self._at_ms
                self._note_store(demoted, ChunkserverLife.IN_SERVICE)
                ties.await_return(state, copyset_id, demoted, alone_since_ms)
                as_seen = replace(pool, replica_count=1)
            elif doubted and not voters:
                self._note_leaderless(replace(pool, replica_count=2), copyset_id)
                voters = self._possible_members(copyset_id, old)
                as_seen = replace(pool, replica_count=max(2, len(voters)))
            elif doubted and pool.replica_count > 2:
                as_seen = replace(pool, replica_count=2)
            elif not voters:
                voters = self._likely_voters(as_seen, copyset_id, old)
            replicas = self._replicas(as_seen, copyset_id, voters, old)
            leader = survey.leaders.get(copyset_id, b"")
            wanted = old.preferred_leader if old else b""
            preferred = next(s for s in (leader, wanted, *replicas) if s in replicas)
            is_told = old is not None and old.preference_told and preferred == wanted
            pinned = old is not None and old.pinned and preferred == wanted
            state.copysets[copyset_id] = Copyset(
                copyset_id,
                replicas,
                preferred,
                pool.version,
                is_told,
                pinned,
                alone_since_ms,
                doubted,
            )
            if old is not None and old.replicas != replicas:
                moved_count += 1
        if moved_count:
            text = f"Replicas of {moved_count} copysets of pool '{pool.name}' have moved."
            yield Difference("replicas_moved", pool.name, text)
        if unread := self.unread.intersection(ids):
            yield Difference(
                "copysets_without_leader",
                pool.name,
                f"{len(unread)} copysets of pool '{pool.name}', such as "
                f"{copyset_text(min(unread))}, have no leader, so their changes are unknown.",
                "Give them a majority (`curve copyset recover`), and then restore once more.",
            )

    def _may_break_ties(self, pool: Pool, ids: range) -> bool:
        """The backup may be older than the pool's setting, and than its count of two (R28)."""
        if not self._knew_ties:
            return False
        return pool.replica_count <= 2 or sum(map(self._looks_like_pair, ids)) > len(ids) // 2

    def _looks_like_pair(self, copyset_id: int) -> bool:
        """A forced reconfiguration leaves two replicas, too, but the term then shows a leap."""
        holders = self._survey.holders.get(copyset_id, {})
        if leader := self._survey.leaders.get(copyset_id):
            return self._size(copyset_id) == 2 and holders[leader].term < FORCED_TERMS
        old = self._state.copysets.get(copyset_id)
        return old is not None and len(self._possible_members(copyset_id, old)) == 2

    def _is_doubtful(self, pool: Pool, copyset_id: int, old: Copyset | None) -> bool:
        """Even with a leader, because an order to break a tie may still be on its way."""
        survey = self._survey
        if size := self._size(copyset_id):
            return size == 2 and (pool.replica_count > 1 or not survey.demoted(copyset_id))
        if self._awaits_genesis(pool, copyset_id, old):
            return False
        if pool.replica_count > 1:
            return pool.replica_count == 2 or self._looks_like_pair(copyset_id)
        # The only voter of a copyset elects itself at once, unless it has got a second one since.
        holders = survey.holders.get(copyset_id, {}).values()
        stores = self._state.chunkservers.values()
        is_complete = all(each.store_id in survey.stores or each.is_removed for each in stores)
        return bool(holders) and not (is_complete and any(each.can_vote for each in holders))

    def _possible_members(self, copyset_id: int, old: Copyset | None) -> list[bytes]:
        """Of a copyset without a leader: who has a replica, and who had one and is missing."""
        begun = self._old_moves.get(copyset_id)
        before = [
            *(old.replicas if old else ()),
            *([begun.target] if begun and begun.listed else ()),
        ]
        missing = (store for store in before if store not in self._survey.stores)
        return [*self._survey.holders.get(copyset_id, {}), *missing]

    def _awaits_genesis(self, pool: Pool, copyset_id: int, old: Copyset | None) -> bool:
        unformed = {*pool.unformed_for(copyset_id)}.intersection(old.replicas if old else ())
        return 2 * len(self._survey.stores.keys() & unformed) >= pool.replica_count

    def _note_leaderless(self, pool: Pool, copyset_id: int) -> None:
        """Raises RefusedError if it is about to elect a leader."""
        voting = sum(each.can_vote for each in self._survey.holders.get(copyset_id, {}).values())
        if voting >= min(pool.replica_count, (pool.replica_count + 1) // 2 + 1):
            raise RefusedError(
                Reason.CONFLICT,
                f"Copyset {copyset_text(copyset_id)} has no leader, although its replicas run.",
                "Check that the chunkservers reach each other, and run the command again.",
            )
        self.unread.add(copyset_id)

    def _likely_voters(self, pool: Pool, copyset_id: int, old: Copyset | None) -> Sequence[bytes]:
        """Guesses the voters of a copyset that has no leader."""
        stores, holders = self._survey.stores, self._survey.holders.get(copyset_id, {})
        before = old.replicas if old else ()
        if self._awaits_genesis(pool, copyset_id, old):
            return before  # it has no data
        self._note_leaderless(pool, copyset_id)
        ranks = {s: (each.can_vote, each.term, each.last_index) for s, each in holders.items()}
        best = sorted(ranks, key=ranks.__getitem__, reverse=True)
        return [*best, *(store for store in before if store not in stores)][: pool.replica_count]

    def _replicas(
        self, pool: Pool, copyset_id: int, voters: Sequence[bytes], old: Copyset | None
    ) -> tuple[bytes, ...]:
        """Exactly as many as the pool has. A forced reconfiguration leaves fewer voters, and the
        last step of a move has one more.
        """
        replicas = sorted(voters)
        for store_id in replicas:
            self._note_store(store_id, ChunkserverLife.IN_SERVICE)
        # A removed store, real or invented, holds the place until the scheduler replaces it.
        removed = [s for s in old.replicas if self._state.chunkservers[s].is_removed] if old else []
        for store_id in (*removed, *(n.to_bytes(16) for n in range(1, pool.replica_count))):
            if len(replicas) < pool.replica_count and store_id not in replicas:
                replicas.append(store_id)
                self._note_store(store_id, ChunkserverLife.REMOVED)
        if len(replicas) > pool.replica_count:
            replicas.remove(self._finish_move(copyset_id, replicas, old).target)
        return tuple(sorted(replicas))

    def _finish_move(self, copyset_id: int, voters: Sequence[bytes], old: Copyset | None) -> Move:
        begun = self._old_moves.get(copyset_id)

        def claim_to_stay(store_id: bytes) -> tuple[bool, ...]:
            return (
                store_id in self._survey.stores,
                self._state.chunkservers[store_id].life is ChunkserverLife.IN_SERVICE,
                begun is None or store_id != begun.leaving,
                old is None or store_id not in old.replicas,
            )

        source, *_, target = sorted(voters, key=claim_to_stay)
        move = self._state.moves[copyset_id] = Move(
            self._state.next_version(),
            copyset_id,
            source,
            target,
            MoveReason.BALANCE,
            "a move was unfinished when the metaservers were lost",
            size_bytes=0,
            started_at_ms=self._at_ms,
            step=MoveStep.REMOVE,
            listed=True,
        )
        return move

    def _note_store(self, store_id: bytes, life: ChunkserverLife) -> None:
        if store_id not in self._state.chunkservers:
            self._state.chunkservers[store_id] = Chunkserver(
                store_id, _NO_ADDRESS, _NO_ADDRESS, "", "unknown", "unknown", 0, self._at_ms, life
            )
