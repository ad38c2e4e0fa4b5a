"""Decides which backups a schedule may delete (docs/formats/backups.md#claims).

Cloned machines and recovery drills run the same schedule under the same ids as their original. So
each cluster publishes a *claim*: the list of the backups that its schedule keeps. The claim gets a
new random token at each run, which only that cluster remembers. Two clusters therefore have
separate claims from their first run on, even if neither knows that it is a clone.

Invariant: a schedule deletes a backup only if it is in its own claim and in no other.
Calls block and raise CurveError.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple

from pydantic import Field

from curve_py.backup.documents import Document, checksum
from curve_py.backup.repository import Repository
from curve_py.errors import BusyError, CorruptError, NotFoundError
from curve_py.proto import transfer_pb2 as pb

_NAME = re.compile(r"([0-9a-f-]{1,64})\.json\.zst")
_SILENT_INTERVALS = 1.5  # within which an original that still runs has begun another backup

Renew = Callable[[pb.RenewBackupClaimRequest], pb.BackupClaim]


class Item(NamedTuple):
    """A backup of the schedule, which any of the clusters may have written."""

    name: str
    written_at_ms: int | None  # None: it is unread or unreadable, so only its name can claim it
    is_usable: bool = True


class ClaimDocument(Document):
    backups: set[str] = Field(default_factory=set, fail_fast=True)
    all_until_ms: int = 0  # it also claims every backup up to this time
    restored_at_ms: int = 0
    every_seconds: int = 0
    written_at_ms: int = 0
    # The number of runs in which each other claim has not changed, by TOKEN@written_at_ms.
    unchanged_runs: dict[str, int] | None = None

    def has(self, item: Item) -> bool:
        is_early = item.written_at_ms is not None and item.written_at_ms <= self.all_until_ms
        return is_early or item.name in self.backups


def read_claims(
    repository: Repository, folder: str, but: str = ""
) -> dict[str, ClaimDocument | None]:
    """Returns the claims by their tokens. None stands for a corrupt claim."""
    found: dict[str, ClaimDocument | None] = {}
    for key in repository.objects.keys(folder):
        if (match := _NAME.fullmatch(key.removeprefix(folder))) and match[1] != but:
            try:
                found[match[1]] = repository.document(key, ClaimDocument)
            except CorruptError:
                found[match[1]] = None
            except NotFoundError:
                raise BusyError(f"Another worker has just replaced {key}.", "Try again.") from None
    return found


class Claim:
    """The claim of this cluster during one run of a schedule."""

    def __init__(self, repository: Repository, folder: str, renew: Renew, newest: str) -> None:
        """Renews the claim, and adds the backup that the run writes."""
        self._repository, self._folder, self._newest = repository, folder, newest
        found = read_claims(repository, folder)
        place = checksum(f"{repository.url} {folder}".encode())[:8]
        granted = renew(pb.RenewBackupClaimRequest(place=place, found_tokens=list(found)))
        self._token = granted.token
        self._own = ClaimDocument(
            backups={newest},
            restored_at_ms=granted.restored_at_ms,
            every_seconds=granted.every_seconds,
        )
        earlier = {token: found[token] for token in granted.own_tokens if token in found}
        for claim in filter(None, earlier.values()):
            self._own.backups |= claim.backups
            self._own.unchanged_runs = claim.unchanged_runs
            self._own.all_until_ms = max(self._own.all_until_ms, claim.all_until_ms)
        if not any(earlier.values()) and granted.backed_up_at_ms > granted.restored_at_ms:
            # Version 0.2.0 wrote no claim, or a clone has renewed the common one first.
            self._own.all_until_ms = granted.backed_up_at_ms
        self._store(replaced=earlier)

    def expire(
        self,
        items: Sequence[Item],
        keep: int,
        delete: Callable[[list[str]], Collection[str]],
        dated: Callable[[], Sequence[Item]] | None = None,
    ) -> None:
        """Gives up the backups that are older than the newest `keep` usable ones. `items` are
        sorted by age, oldest first. `delete` returns the names that it had to spare. With
        `dated`, which returns the items with all their times, those that `lists` knows need none.
        """
        others = self._others()
        if others and dated:
            items = dated()
        unclaimed = [
            item
            for item in items
            if item.written_at_ms is not None
            and not any(claim.has(item) for claim in (self._own, *others.values()))
        ]
        ended = [
            each for each in self._note_unchanged(others) if self._succeeds(others[each], items)
        ]
        claims = [self._own, *map(others.pop, ended)]
        orphans = ClaimDocument(backups={item.name for item in unclaimed})
        if not self._own.restored_at_ms or self._succeeds(orphans, items):
            # Another cluster may have begun a backup, and be about to claim it.
            orphans.backups -= {item.name for item in unclaimed if others and not item.is_usable}
            claims.append(orphans)
        kept, expired, usable_count = {self._newest}, [], 0
        newest_first = sorted(items, key=lambda item: item.name == self._newest)[::-1]
        for item in (each for each in newest_first if any(claim.has(each) for claim in claims)):
            if usable_count < keep:
                kept.add(item.name)
            elif not any(claim.has(item) for claim in others.values()):
                expired.append(item.name)
            usable_count += item.is_usable
        self._own.backups, self._own.all_until_ms = kept | set(delete(expired)), 0
        self._store(replaced=ended)

    def lists(self, name: str) -> bool:
        """Whether this cluster has claimed the backup by its name."""
        return name in self._own.backups

    def _others(self) -> dict[str, ClaimDocument]:
        found = read_claims(self._repository, self._folder, but=self._token)
        if corrupt := [token for token, claim in found.items() if claim is None]:
            raise CorruptError(
                "The backup is complete, but no older one was deleted, because the object "
                f"{self._key(corrupt[0])} is corrupt. It lists the backups of another cluster.",
                "Delete that object if no copy of this cluster needs its backups.",
            )
        return {token: claim for token, claim in found.items() if claim}

    def _note_unchanged(self, others: dict[str, ClaimDocument]) -> list[str]:
        """Returns the tokens of the claims that have not changed for enough of this schedule's
        runs. Their times alone would mislead a restored cluster whose clock is ahead.
        """
        if not self._own.restored_at_ms:
            return []
        before = self._own.unchanged_runs or {}
        keys = {token: f"{token}@{claim.written_at_ms}" for token, claim in others.items()}
        runs = self._own.unchanged_runs = {key: before.get(key, -1) + 1 for key in keys.values()}
        every_ms = 1000 * self._own.every_seconds
        return [t for t, key in keys.items() if runs[key] * every_ms >= self._wait_ms(others[t])]

    def _wait_ms(self, claim: ClaimDocument) -> float:
        return 1000 * _SILENT_INTERVALS * (claim.every_seconds or self._own.every_seconds)

    def _succeeds(self, claim: ClaimDocument, items: Sequence[Item]) -> bool:
        """Whether this cluster was restored in place of the claim's, which is silent since then."""
        since_ms = self._own.restored_at_ms
        times = [claim.written_at_ms, *(i.written_at_ms or 0 for i in items if claim.has(i))]
        is_silent = max(times) <= since_ms < _now_ms() - self._wait_ms(claim)
        return claim.restored_at_ms < since_ms and is_silent

    def _store(self, replaced: Collection[str]) -> None:
        self._repository.check_present()
        self._own.written_at_ms = _now_ms()
        self._repository.objects.put(self._key(self._token), self._own.encode())
        for token in set(replaced) - {self._token}:
            self._repository.objects.delete(self._key(token))

    def _key(self, token: str) -> str:
        return f"{self._folder}{token}.json.zst"


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
