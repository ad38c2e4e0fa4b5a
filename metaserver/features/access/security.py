"""Takes the steps of a keyring change (curve_py/access/steps.py), and says what holds them up.

Invariants: a step is taken only after every server has had the present keyring for a moment.
Chunkservers get a keyring only after all metaservers have it, and each metaserver passes its own on
to the others, so any later leader can continue. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace

from curve_py.access import steps
from curve_py.access.credential import RELOAD_SECONDS, TRUST_SECONDS, Credential, rank
from curve_py.access.keyring import Keyring, Step
from curve_py.base import clock, supervisor
from curve_py.base.types import new_uuid
from curve_py.errors import BusyError, ConflictError, CurveError
from curve_py.proto.access_pb2 import KeyringState
from metaserver.domain.event_texts import Text
from metaserver.domain.old_formats import RequireFeatures
from metaserver.service.event_origin import event_of
from metaserver.service.health import Health
from metaserver.service.passes import Pace, every, repeat
from metaserver.service.replicator import Replicator

Deliver = Callable[[Keyring, str], Awaitable[KeyringState]]

_PASS_SECONDS = 0.25
_RETRY_SECONDS = 1.0
_IDLE_SECONDS = 10.0
_CALLS_MAX = 32  # at once
_APPLY_SECONDS = RELOAD_SECONDS + 0.25  # until every process on a server's host uses a new keyring
_TICKET_SECONDS = 3.0  # until attachments have their new tickets, also from a new leader


@dataclass(frozen=True, slots=True)
class Progress:
    keyring: Keyring
    is_ready: bool = False  # for the next step
    waits_for: tuple[str, ...] = ()


class Security:
    """One per process. `lead` is a duty of the leader, and `pass_on` runs on every metaserver."""

    def __init__(
        self,
        replicator: Replicator,
        health: Health,
        credential: Credential,
        metaservers: Sequence[str],
        deliver: Deliver,
    ) -> None:
        self._replicator = replicator
        self._health = health
        self._credential = credential
        self._metaservers = metaservers  # changes with the membership
        self._deliver = deliver
        self._calls = asyncio.Semaphore(_CALLS_MAX)
        self._changing = asyncio.Lock()
        self._progress = Progress(credential.keyring())
        self._confirmed: set[tuple[str, tuple[int, int]]] = set()  # by address and process
        self._everywhere_since: float | None = None
        self._asked: tuple[str, ...] = ()  # the metaservers that the leader asked last
        self._ask_again_at = 0.0  # monotonic seconds

    def progress(self) -> Progress:
        keyring = self._credential.keyring()
        if keyring.generation and keyring is self._progress.keyring:
            return self._progress
        return Progress(keyring, is_ready=not keyring.generation)

    async def change(self, request_id: bytes, goal: steps.Goal, *, force: bool) -> bool:
        """Plans the change, and returns whether there was anything to plan. Raises CurveError.

        The keyring is not in the log. The log therefore records the request before and after the
        keyring is written, so that any leader recognizes a retry.
        """
        request_id = request_id or new_uuid()
        begun, done = (hashlib.sha256(request_id + each).digest()[:16] for each in (b"<", b">"))
        async with self._changing:
            remembered = (await self._replicator.read_barrier()).remembered
            if done in remembered:
                return False
            keyring = self._credential.keyring()
            try:
                planned = steps.plan(keyring, goal)
            except ConflictError:
                if begun in remembered:  # its own rotation is under way
                    return False
                raise
            if force and planned.steps and not planned.forced:
                planned = replace(planned, generation=keyring.generation + 1, forced=True)
            if planned is keyring:
                return False
            if keyring.managed:
                raise ConflictError(
                    "The Kubernetes operator manages this cluster's security settings.",
                    "Change the chart's values below `security` with `helm upgrade`.",
                )
            # A metaserver with a later keyring would overrule the plan.
            obstacles, _ = await self._ask_metaservers(keyring)
            if obstacles := obstacles or await self._ask_if_new(keyring):
                # An earlier try may have left its keyring with only the previous leader so far.
                kind = BusyError if begun in remembered else ConflictError
                raise kind(f"This change needs all servers. {obstacles[0]}")
            await self._replicator.submit(RequireFeatures(0, begun))
            await asyncio.to_thread(self._credential.update, planned)
            await self._replicator.submit(RequireFeatures(0, done))
            return True

    async def lead(self) -> None:
        self._begin(self._credential.keyring())

        async def one_pass() -> Pace:
            keyring = self._credential.keyring()
            return Pace(_PASS_SECONDS, await self._pass(keyring) if keyring.generation else None)

        with self._replicator.watches.servers() as changed:
            following = supervisor.keep(self._credential.follow, lambda _: changed.set())
            try:
                await repeat(one_pass, contextlib.nullcontext(changed))
            finally:
                following.cancel()

    async def pass_on(self) -> None:
        """A leader may have failed after it gave a keyring to only this metaserver."""
        passed = None

        async def one_pass() -> None:
            nonlocal passed
            keyring = self._credential.keyring()
            if keyring.generation and not keyring.managed and keyring is not passed:
                obstacles, _ = await self._ask_metaservers(keyring)
                passed = None if obstacles else keyring

        await every(_IDLE_SECONDS / 2, one_pass)

    async def is_ahead(self, address: str) -> bool:
        """Whether that server has a later keyring than this one. Raises CurveError."""
        keyring = self._credential.keyring()
        async with self._calls:
            return (await self._deliver(keyring, address)).generation > keyring.generation

    def _begin(self, keyring: Keyring) -> None:
        self._progress, self._confirmed, self._everywhere_since = Progress(keyring), set(), None

    async def _pass(self, keyring: Keyring) -> float:
        """Returns the seconds until the next pass is due."""
        if keyring is not self._progress.keyring:
            self._begin(keyring)
        obstacles: list[str] = []
        plain_callers: set[str] = set()
        if self._are_metaservers_due(keyring):
            self._asked = tuple(self._metaservers)
            self._ask_again_at = clock.monotonic() + _IDLE_SECONDS
            obstacles, plain_callers = await self._ask_metaservers(keyring)
        if not (obstacles and keyring.steps):  # a new chunkserver must not wait for a metaserver
            obstacles += await self._ask_chunkservers(keyring)
        if obstacles:
            self._progress, self._everywhere_since = (
                Progress(keyring, False, tuple(obstacles)),
                None,
            )
            return _RETRY_SECONDS
        self._everywhere_since = self._everywhere_since or clock.monotonic()
        if (left := self._everywhere_since + _settle_seconds(keyring) - clock.monotonic()) > 0:
            self._progress = Progress(keyring)
            return left
        if plain_callers and steps.shuts_out_bare_secrets(keyring) and not keyring.forced:
            clients = (f"The client {each} uses the bare secret." for each in sorted(plain_callers))
            self._progress = Progress(keyring, False, tuple(clients))
            return _RETRY_SECONDS
        self._progress = Progress(keyring, is_ready=True)
        if keyring.steps and not keyring.managed:
            await self._take_step(keyring)
        return _RETRY_SECONDS if keyring.steps else max(0.0, self._ask_again_at - clock.monotonic())

    def _are_metaservers_due(self, keyring: Keyring) -> bool:
        """Each question costs a TLS handshake, and all news of chunkservers causes a pass."""
        is_settled = self._progress.is_ready and not keyring.steps
        if not is_settled or self._asked != tuple(self._metaservers):
            return True
        return clock.monotonic() >= self._ask_again_at

    async def _take_step(self, keyring: Keyring) -> None:
        async with self._changing:
            await self._replicator.read_barrier()
            if self._credential.keyring() is not keyring:
                return
            await asyncio.to_thread(self._credential.update, steps.advance(keyring))
        text = Text("security.step", "", keyring.steps[0].value, "All servers were ready.")
        await self._replicator.record(event_of(text))

    async def _ask_metaservers(self, keyring: Keyring) -> tuple[list[str], set[str]]:
        """Returns the obstacles, and the clients that are connected without TLS."""
        asked = (self._ask(keyring, "metaserver", each) for each in self._metaservers)
        answers = await asyncio.gather(*asked)
        states = [each for each in answers if not isinstance(each, str)]
        obstacles = [each for each in answers if isinstance(each, str)]
        return obstacles, {caller for state in states for caller in state.plain_callers}

    async def _ask_if_new(self, keyring: Keyring) -> list[str]:
        """The first change must not begin while a chunkserver is too old to follow it."""
        return [] if keyring.generation else await self._ask_chunkservers(keyring)

    async def _ask_chunkservers(self, keyring: Keyring) -> list[str]:
        confirmed = self._confirmed
        processes = {
            (store.admin_address, self._process(store.store_id))
            for store in self._replicator.state.chunkservers.values()
            if not store.is_removed
        }
        asked = sorted(processes - confirmed)
        answers = await asyncio.gather(*(self._ask(keyring, "chunkserver", a) for a, _ in asked))
        confirmed.update(p for p, a in zip(asked, answers, strict=True) if not isinstance(a, str))
        return [each for each in answers if isinstance(each, str)]

    def _process(self, store_id: bytes) -> tuple[int, int]:
        heartbeat = self._health.heartbeat(store_id)
        return heartbeat.process if heartbeat else (0, 0)

    async def _ask(self, keyring: Keyring, kind: str, address: str) -> KeyringState | str:
        """Returns the state of a server that has the keyring, or else a sentence about it."""
        try:
            async with self._calls:
                state = await self._deliver(keyring, address)
        except CurveError as error:
            remedy = error.remedy or "Start it, or remove it from the cluster."
            return f"The {kind} {address} has not confirmed the keyring: {error.message} {remedy}"
        if (state.generation, state.digest) != rank(keyring):
            return f"The {kind} {address} has another keyring, of generation {state.generation}."
        return state


def _settle_seconds(keyring: Keyring) -> float:
    """How long a keyring must have been everywhere before the next step."""
    shuts_out = steps.shuts_out_bare_secrets(keyring)
    if keyring.steps[:1] == (Step.SWITCH_AUTHORITY,) or (shuts_out and keyring.forced):
        return _APPLY_SECONDS + TRUST_SECONDS
    ends_tickets = keyring.steps[:1] in ((Step.DROP_SECRET,), (Step.LOWER_DATA_TLS,))
    return _TICKET_SECONDS if ends_tickets or shuts_out else _APPLY_SECONDS
