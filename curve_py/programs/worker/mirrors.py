"""The job that runs one side of a mirror, for as long as the mirror exists.

Each cycle reads the sites' documents, publishes its own if that is out of date, tells the leader,
and takes at most one step. Invariant: a side takes no step before the repository has its present
document, and it has listed the others after publishing that. No error ends the job.
"""

from __future__ import annotations

import contextlib
import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from functools import partial
from itertools import pairwise
from typing import Any

from curve_py.backup.keys import parse_key
from curve_py.backup.parallel import Throttle
from curve_py.backup.patience import PROOFS
from curve_py.backup.repository import Repository
from curve_py.base.command_text import command_text
from curve_py.client import Cluster, Volume
from curve_py.errors import (
    BusyError,
    CorruptError,
    CurveError,
    ErrorKind,
    FencedError,
    NotFoundError,
    UnavailableError,
)
from curve_py.proto import mirror_pb2 as pb
from curve_py.proto.transfer_pb2 import TransferAssignment
from curve_py.transfers.jobs.job import Job
from curve_py.transfers.jobs.room import Room
from curve_py.transfers.jobs.stalls import Turns, Watch
from curve_py.transfers.mirror import standing
from curve_py.transfers.mirror.applying import apply_round
from curve_py.transfers.mirror.documents import SENDING_ROLES, RoundEntry, Site, number_of
from curve_py.transfers.mirror.sending import Sender
from curve_py.transfers.mirror.store import MirrorStore

_Step = pb.StepMirrorRequest
_POLLS_PER_INTERVAL = 10
_POLL_SECONDS_MAX = 30.0
_LIST_SECONDS = 60.0
_STEP_SECONDS = 2 * _POLL_SECONDS_MAX + 30
_FENCED_SECONDS = 0.05


@contextlib.contextmanager
def _of_cluster() -> Iterator[None]:
    """An error of the cluster must not pass for damage in the repository."""
    try:
        yield
    except CurveError as error:
        if error.kind not in PROOFS:
            raise
        raise UnavailableError(error.message, error.remedy) from None


class _OpenPart:
    """Implements changes.Snapshot and applying.Standby."""

    def __init__(self, volume: Volume, watch: Watch, room: Room) -> None:
        self.size_bytes = volume.size
        self._volume, self._watch, self._room = volume, watch, room

    def _call(self, method: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
        with self._watch.waiting_for(f"volume '{self._volume.name}'"), _of_cluster():
            return method(*arguments, **options)

    def block_status(self, offset: int, size: int, *, changed_since: int = 0) -> bytes:
        status = self._volume.block_status
        return bytes(self._call(status, offset, size, changed_since=changed_since))

    def readinto(self, offset: int, buffer: memoryview) -> int:
        return int(self._call(self._volume.readinto, offset, buffer))

    def put(self, offset: int, data: memoryview) -> None:
        done = 0
        while done < len(data):
            count = self._room.admit(len(data) - done)
            done += self._call(self._volume.write, offset + done, data[done : done + count])

    def erase(self, offset: int, size: int) -> None:
        self._call(self._volume.write_zeroes, offset, size)


class MirrorJob(Job):
    """It also implements sending.Pass."""

    passing = frozenset(ErrorKind)

    def __init__(self, cluster: Cluster, assignment: TransferAssignment, turns: Turns) -> None:
        super().__init__(assignment)
        self._cluster = cluster
        self._turns = turns
        self._work = pb.MirrorWork()
        self._site_ids: list[str] = []
        self._list_at = 0.0
        self._damaged: set[str] = set()  # the rounds that this standby could not read
        self._sighting = pb.MirrorSighting()
        self._needs_full = False  # this primary has found damage

    def _step(self, **step: Any) -> None:
        request = _Step(name=self._transfer.name, token=self._work.token, **step)
        with _of_cluster():
            self._work = self._cluster.client.call("StepMirror", request, _STEP_SECONDS)

    def _attempt(self) -> None:
        target = self._assignment.target
        key = parse_key(target.secrets.data_key) if target.recipient else None
        guard = partial(self._watch.waiting_for, target.url)
        repository = Repository(target.url, target.secrets, guard=guard)
        store = MirrorStore(repository, self._transfer.name, key)
        self._step(wait=_Step.Wait())
        while self._work.role != "ending":
            self._throttle.admit()
            try:
                self._cycle(store)
            except FencedError:  # a user has changed the mirror
                self._throttle.stopped.wait(_FENCED_SECONDS)
                self._step(wait=_Step.Wait())
        store.leave(self._work.site)
        self._step(end=True)

    def _cycle(self, store: MirrorStore) -> None:
        after_ms, sites = self._work.now_ms, self._read_sites(store)
        if (own := sites.get(self._work.site)) and own.serial > self._work.version:
            self._step(wait=_Step.Wait())
        work = self._work
        found = standing.judge(work, sites)
        wanted = self._own_site()
        if found.may_publish and not standing.says_the_same(own, wanted):
            store.publish(work.site, wanted, is_new=work.site not in sites)
            self._list_at = 0.0
            return
        action, found = (None, found) if found.state else self._next(store, found)
        peer = found.peer
        sighting = self._sighting = pb.MirrorSighting(
            after_ms=after_ms,
            peer_role=peer.role if peer else "",
            peer_cluster=peer.cluster if peer else "",
            peer_rounds=peer.round_ids if peer else (),
            settled=not found.state and (action is None or work.role in SENDING_ROLES),
            state=found.state,
            problem=found.problem,
            remedy=found.remedy,
            version=work.version,
        )
        if peer:
            sighting.peer_follows, sighting.peer_since_ms = peer.follows, peer.since_ms
            sighting.peer_is_final = any(each.final for each in peer.rounds[-1:])
            sighting.peer_gaps.extend("".join(filter(str.isprintable, each)) for each in peer.gaps)
        if action is None:
            self._advance(size_bytes=0, done_bytes=0)
        self._step(wait=_Step.Wait(sighting=sighting, at_most_ms=0 if action else _pause_ms(work)))
        if action and self._work.token == work.token:
            action()
            self._advance()

    def _own_site(self) -> Site:
        damaged = max(self._damaged, key=number_of, default="")
        return standing.own_site(self._work, self._assignment.target.recipient, damaged)

    def _read_sites(self, store: MirrorStore) -> dict[str, Site | None]:
        """A listing costs more than a read, and two sites are all that a mirror has."""
        if len(self._site_ids) != 2 or time.monotonic() >= self._list_at:
            self._site_ids = store.site_ids()
            self._list_at = time.monotonic() + _LIST_SECONDS
        sites = store.sites(self._site_ids)
        if len(sites) < len(self._site_ids):  # another site may have taken that place
            self._site_ids = store.site_ids()
            return store.sites(self._site_ids)
        return sites

    def _next(
        self, store: MirrorStore, found: standing.Standing
    ) -> tuple[Callable[[], None] | None, standing.Standing]:
        work, peer = self._work, found.peer
        if work.role not in SENDING_ROLES:
            if work.role == "standby" and peer:
                self._damaged &= set(peer.round_ids)
                line = standing.rounds_to_apply(work, peer, self._damaged)
                return (partial(self._apply, store, line, peer) if line else None), found
            return None, found
        outlook = standing.outlook(work, peer)
        applied = [each for each in work.rounds if each.id == outlook.applied]
        if outlook.oldest or (applied and applied[0].taken_at_ms != work.synced_at_ms):
            return partial(self._trim, store, outlook), found
        if work.HasField("current"):
            return partial(self._send, store, outlook.needs_full), found
        if not outlook.may_cut:
            problem = "The standby has not applied the last rounds, so no more are sent."
            remedy = command_text("See `curve mirror show {}` in the other cluster.", work.name)
            return None, found._replace(problem=problem, remedy=remedy)
        # After a full round, the next waits for its time, so that lasting damage causes no flood.
        is_healing = outlook.needs_full and not work.rounds[-1].full
        is_due = work.role == "demoting" or is_healing or not work.due_in_ms
        return (partial(self._cut, store) if is_due else None), found

    # --- The primary ----------------------------------------------------------------------------

    def _cut(self, store: MirrorStore) -> None:
        rounds = self._work.rounds
        number = 1 + (number_of(rounds[-1].id) if rounds else store.last_number())
        self._step(cut=f"{number:06}-{secrets.token_hex(4)}")

    def _send(self, store: MirrorStore, is_full_wanted: bool) -> None:
        self._step(begin=_Step.Begin())
        work = self._work
        try:
            sender = Sender(store, work, self, partial(self._open, work.holder))
            sent = sender.send(full=is_full_wanted or self._needs_full)
        except (NotFoundError, CorruptError) as error:
            store.repository.check_present()
            self._needs_full = True
            self._step(cursor="")
            raise BusyError(f"{error.message} So the next round sends all data again.") from None
        self._step(sent=sent)
        self._needs_full = False

    def _trim(self, store: MirrorStore, outlook: standing.Outlook) -> None:
        rounds = [RoundEntry.of(each) for each in self._work.rounds]
        for old, successor in pairwise(rounds[: outlook.oldest + 1]):
            self._throttle.admit()
            try:
                store.expire(old, successor)
            except (NotFoundError, CorruptError):  # the expiry of a full round deletes what is left
                store.repository.check_present()
                later = rounds[rounds.index(successor) + 1 :]
                self._needs_full |= not any(each.full for each in later)
        self._step(trim=_Step.Trim(oldest=rounds[outlook.oldest].id, applied=outlook.applied))

    # --- The standby ----------------------------------------------------------------------------

    def _apply(self, store: MirrorStore, line: list[RoundEntry], peer: Site) -> None:
        wanted = line[-1]
        try:
            document = store.round(wanted)
            begin = _Step.Begin(
                rounds=[each.message() for each in line],
                volumes=[each.message() for each in document.members],
                every_seconds=peer.every_seconds,
            )
            self._step(begin=begin)
            work = self._work
            if not work.rounds:  # nothing else keeps the primary from deleting this round
                own = self._own_site()
                store.publish(work.site, own, is_new=False)
            apply_round(store, work, document, self, partial(self._open, work.holder))
        except (NotFoundError, CorruptError) as error:
            store.repository.check_present()
            self._damaged.add(wanted.id)
            raise CorruptError(error.message, "The primary sends all data again.") from None
        self._step(cut=wanted.id)
        self._damaged = {each for each in self._damaged if number_of(each) > number_of(wanted.id)}

    # --- One pass over a round ------------------------------------------------------------------

    @contextlib.contextmanager
    def _open(self, holder: str, part: pb.MirrorPart) -> Iterator[_OpenPart]:
        with _of_cluster():
            # A new pass fences the earlier one. The metaservers give it no volume that has users.
            volume = self._cluster.volumes().open(
                part.open_name, holder=holder, steal=True, raw=True
            )
        try:
            if volume.attachment.volume_id != part.open_id:
                raise FencedError(f"'{part.open_name}' was renamed meanwhile.")
            yield _OpenPart(volume, self._watch, self.room)
        finally:
            with _of_cluster():
                volume.close()

    @property
    def throttle(self) -> Throttle:
        return self._throttle

    def turn(self) -> AbstractContextManager[object]:
        return self._turns.take(self._watch, (self._assignment.target.url,), self._throttle)

    def save(self, cursor: str) -> None:
        self._step(cursor=cursor, sighting=self._sighting)

    def show(self, done_bytes: int, size_bytes: int) -> None:
        has_advanced = done_bytes > self.report().done_bytes
        (self._advance if has_advanced else self._update)(
            done_bytes=done_bytes, size_bytes=size_bytes
        )


def _pause_ms(work: pb.MirrorWork) -> int:
    pause_ms = round(1000 * min(work.every_seconds / _POLLS_PER_INTERVAL, _POLL_SECONDS_MAX))
    return min(pause_ms, work.due_in_ms or pause_ms) if work.role in SENDING_ROLES else pause_ms
