"""Which chunkservers hold each copyset of a new or growing pool, and which replica should lead.

Owns: balance (replicas and preferred leaders per chunkserver, by capacity) and failure domains.
Decided by the leader before it proposes (R16); the result travels in the command. Pure; up to some
hundred ms per thousand copysets: run it off the loop. Any thread.
"""

from __future__ import annotations

import random
from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import permutations

from curve_py.rules.space import domain_at
from metaserver.features.chunkservers.records import Chunkserver, ChunkserverLife
from metaserver.features.pools.records import Copyset, FailureDomain, Pool

_Domain = tuple[str, ...]
_Rank = tuple[float, float, int]  # load for its capacity, a random number, position


class ImpossiblePlacementError(Exception):
    """Not enough failure domains; the sentence says what there is and what is needed."""


@dataclass(frozen=True, slots=True)
class Placement:
    failure_domain: FailureDomain
    stores: tuple[bytes, ...]
    copysets: tuple[tuple[int, ...], ...]  # positions in `stores`, preferred leader first


@dataclass(frozen=True, slots=True)
class Sharing:
    copyset_count: int = 0
    domain_names: tuple[str, ...] = ()


def domain_of(chunkserver: Chunkserver, level: FailureDomain) -> _Domain:
    return domain_at(chunkserver, level)


def crowding(voters: Iterable[Chunkserver], level: FailureDomain) -> list[int]:
    """How many voters are in each domain that has several, the most first. Less is better."""
    counts = Counter(domain_of(each, level) for each in voters if not each.is_removed)
    return sorted((count for count in counts.values() if count > 1), reverse=True)


def closed_domains(pool: Pool, replicas: Sequence[Chunkserver], source: bytes) -> set[_Domain]:
    """The one rule for the target of a move (R26): the domains in which it may not get a vote.

    `source` is the replica that leaves afterwards, if any. Both vote for a moment, so they share a
    domain only if they are no majority then. A pool of one or two has no such promise, and could
    otherwise replace no disk. A removed store never votes again.
    """
    are_a_majority = len(replicas) == 2 < pool.replica_count
    return {
        domain_of(each, pool.failure_domain)
        for each in replicas
        if not each.is_removed and (each.store_id != source or are_a_majority)
    }


def choose_domain(
    chunkservers: Sequence[Chunkserver], replica_count: int, wanted: FailureDomain | None
) -> FailureDomain:
    """`wanted`, or the widest that has a domain per replica. Raises ImpossiblePlacementError."""
    levels = [wanted] if wanted else list(FailureDomain)
    for level in levels:
        if len({domain_of(c, level) for c in chunkservers}) >= replica_count:
            return level
    level = levels[-1]
    found = {domain_of(c, level): _domain_name(c, level) for c in chunkservers}
    names = f": {', '.join(sorted(found.values()))}" if found else ""
    is_by_disk = level is FailureDomain.CHUNKSERVER and len(found) < len(chunkservers)
    what = "disk" if is_by_disk else level.value
    raise ImpossiblePlacementError(
        f"{replica_count} replicas need as many different {what}s and there "
        f"{'is' if len(found) == 1 else 'are'} {len(found)}{names}."
    )


def _domain_name(chunkserver: Chunkserver, level: FailureDomain) -> str:
    if level is FailureDomain.CHUNKSERVER:
        return chunkserver.data_address
    return domain_of(chunkserver, level)[-1]


def find_sharing(
    copysets: Iterable[Copyset], chunkservers: Mapping[bytes, Chunkserver], level: FailureDomain
) -> Sharing:
    """Where two replicas of a copyset are in one domain of that level, as they are placed now."""
    domains = {store_id: domain_of(c, level) for store_id, c in chunkservers.items()}
    count = 0
    shared: set[_Domain] = set()
    for copyset in copysets:
        used = [domains[store_id] for store_id in copyset.replicas]
        if len(set(used)) < len(used):
            count += 1
            shared.update(domain for domain in used if used.count(domain) > 1)
    return Sharing(count, tuple(sorted({domain[-1] for domain in shared})))


def count_domains(chunkservers: Iterable[Chunkserver], level: FailureDomain) -> int:
    """The domains of that level that have a chunkserver in service."""
    return len({domain_of(c, level) for c in chunkservers if c.life is ChunkserverLife.IN_SERVICE})


def place(
    chunkservers: Sequence[Chunkserver],
    copyset_count: int,
    replica_count: int,
    wanted: FailureDomain | None,
    seed: int,
    held: Mapping[bytes, int] | None = None,
) -> Placement:
    """Balanced copysets over distinct domains: zones first, then servers.

    `held` gives the replicas that each store has already; the new ones even those out.
    Raises ImpossiblePlacementError.
    """
    level = choose_domain(chunkservers, replica_count, wanted)
    picker = _Picker(chunkservers, level, random.Random(seed), held or {})
    replicas = [picker.pick(replica_count) for _ in range(copyset_count)]
    leaders = _balance_leaders(replicas)
    copysets = tuple(
        (leader, *(position for position in chosen if position != leader))
        for chosen, leader in zip(replicas, leaders, strict=True)
    )
    return Placement(level, tuple(c.store_id for c in chunkservers), copysets)


class _Picker:
    """Takes the least loaded chunkserver of an unused domain, preferring pairs that share few
    copysets.

    Invariant: `_rising` has every chunkserver once, by load for its capacity, equals in random
    order, so that who is to be taken next is nearly always among the first ones.
    """

    def __init__(
        self,
        chunkservers: Sequence[Chunkserver],
        level: FailureDomain,
        rng: random.Random,
        held: Mapping[bytes, int],
    ) -> None:
        largest = max((c.capacity_bytes for c in chunkservers), default=0) or 1
        self._weight = [max(c.capacity_bytes / largest, 1e-6) for c in chunkservers]
        self._load = [held.get(c.store_id, 0) for c in chunkservers]
        self._rng = rng
        self._ranks = [self._rank(position) for position in range(len(chunkservers))]
        self._rising = sorted(self._ranks)
        self._shared: list[Counter[int]] = [Counter() for _ in chunkservers]  # copysets, by pair
        # Wider domains are avoided while there are unused ones, down to the level that must differ.
        levels = list(FailureDomain)
        self._domains = [
            [domain_of(c, wide) for c in chunkservers] for wide in levels[: levels.index(level) + 1]
        ]
        self._domain_counts = [len(set(domains)) for domains in self._domains]

    def pick(self, replica_count: int) -> list[int]:
        chosen: list[int] = []
        while len(chosen) < replica_count:
            chosen.append(self._next(chosen))
        for position in chosen:
            del self._rising[bisect_left(self._rising, self._ranks[position])]
            self._load[position] += 1
            self._ranks[position] = self._rank(position)
            insort(self._rising, self._ranks[position])
        for first, second in permutations(chosen, 2):
            self._shared[first][second] += 1
        return chosen

    def _rank(self, position: int) -> _Rank:
        return (self._load[position] + 1) / self._weight[position], self._rng.random(), position

    def _next(self, chosen: list[int]) -> int:
        domains, used = self._unused(chosen)
        beside = [self._shared[position] for position in chosen]
        best, best_load, best_shared = -1, 0.0, 0
        for load, _, position in self._rising:
            if domains[position] in used:
                continue
            if best >= 0 and load > best_load:
                break
            shared = sum([pairs[position] for pairs in beside])
            if best < 0 or shared < best_shared:
                best, best_load, best_shared = position, load, shared
            if not shared:
                break
        return best

    def _unused(self, chosen: list[int]) -> tuple[list[_Domain], set[_Domain]]:
        """The domain of each chunkserver, at the widest level that has an unused one, and those
        that are used.
        """
        for domains, count in zip(self._domains, self._domain_counts, strict=True):
            used = {domains[position] for position in chosen}
            if len(used) < count:
                return domains, used
        raise ImpossiblePlacementError(
            "The chunkservers do not spread over enough failure domains."
        )


def _balance_leaders(replicas: list[list[int]]) -> list[int]:
    """One of each copyset's replicas, so that every chunkserver leads about as many."""
    leads: Counter[int] = Counter()
    leaders = []
    for chosen in replicas:
        leader = min(chosen, key=lambda position: leads[position])
        leads[leader] += 1
        leaders.append(leader)
    moved = True
    while moved:  # each move lowers the sum of squares, so this ends
        moved = False
        for index, chosen in enumerate(replicas):
            other = min(chosen, key=lambda position: leads[position])
            if leads[leaders[index]] - leads[other] >= 2:
                leads[leaders[index]] -= 1
                leads[other] += 1
                leaders[index] = other
                moved = True
    return leaders
