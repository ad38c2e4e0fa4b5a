"""Restores the state of empty metaservers from a backup or their copy, and the chunkservers.

The steps are: survey the chunkservers; reconcile, to see whether the restore can succeed; fence all
volumes; survey and reconcile again, now that no client can write; commit the result. Invariants: no
client is fenced before a preview has passed all checks; the leader keeps nothing between two calls,
so an interrupted restore is just repeated. Thread: the asyncio loop, with the long computations in
worker threads on a state of their own.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
from dataclasses import dataclass

from curve_py.base import clock
from curve_py.errors import ConflictError, CurveError
from curve_py.service.callers import caller
from metaserver.domain.event_texts import Text
from metaserver.domain.ports import UnreachableError
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.survey import Survey
from metaserver.features.access.security import Security
from metaserver.features.members.member_list import MemberList
from metaserver.features.restore.commands import commands_of, possibly_undone
from metaserver.features.restore.reconciling.access import in_use
from metaserver.features.restore.reconciling.copysets import MISSING_KINDS
from metaserver.features.restore.reconciling.layouts import Stated
from metaserver.features.restore.reconciling.numbers import Numbers
from metaserver.features.restore.reconciling.projects import LaterOwners
from metaserver.features.restore.reconciling.reconcile import reconcile
from metaserver.features.restore.records import Difference, Restoration
from metaserver.features.restore.sources import StoreCopies, forget_guesses
from metaserver.features.restore.surveyor import Surveyor
from metaserver.service.event_origin import event_of
from metaserver.service.metaserver import error_of
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

DIFFERENCES_MAX = 2000  # in the report, which must fit into one command
_RETRY_SECONDS = 0.5
_SETTLE_SECONDS = 3.0  # for elections, before copysets count as being without a leader
_FENCED_SECONDS = 60.0  # of patience, once clients have been fenced


@dataclass(frozen=True, slots=True)
class RestoreOrder:
    backup: bytes  # one Zstandard frame; empty: the stores' copy
    stated: Stated
    wait_seconds: float
    dry_run: bool
    allow_missing: bool
    skip_unknown: bool


class MetadataRestore:
    """One per process."""

    def __init__(
        self,
        replicator: Replicator,
        surveyor: Surveyor,
        copies: StoreCopies,
        security: Security,
        listed: MemberList,
    ) -> None:
        self.surveyor = surveyor
        self._copies = copies
        self._listed = listed
        self._replicator = replicator
        self._security = security
        self._turn = asyncio.Lock()

    async def run(self, order: RestoreOrder) -> tuple[Restoration, bool]:
        """Returns the report, and whether it is that of an earlier call. Raises CurveError."""
        digest = (await asyncio.to_thread(hashlib.sha256, order.backup)).digest()
        async with self._turn:
            if not self._replicator.awaits_restore:
                return await self._earlier(digest), True
            _log.info("a restore begins", extra={"dry_run": order.dry_run})
            numbers = Numbers(clock.now_ms())
            state, differences = await self._reconciled(order, numbers)
            # Only a cluster that uses keys is called over TLS. Its backup may be older than that.
            asker = caller.get()
            uses_keys = bool(state.keys or (order.backup and asker and asker.tls))
            undone = list(possibly_undone(uses_keys, bool(state.projects)))
            differences.sort(key=lambda each: not each.remedy)
            room = DIFFERENCES_MAX - len(undone)
            listed, omitted = [*differences[:room], *undone], differences[room:]
            listed.sort(key=lambda each: not each.remedy)
            report = Restoration(digest, numbers.at_ms, numbers.wide, tuple(listed), len(omitted))
            for each in differences:
                _log.info("the backup differs", extra={"kind": each.kind, "text": each.text})
            if not order.dry_run:
                state.restoration, state.roster = report, self._listed.roster
                event = event_of(Text("metadata.restore"), caller.get())
                state.events.append(event, state.log_version)
                commands = await asyncio.to_thread(list, commands_of(state))
                del state  # the commands build a second one
                await self._replicator.seed(commands)
                _log.warning("the metadata is restored")
            return report, False

    async def _earlier(self, digest: bytes) -> Restoration:
        report = (await self._replicator.read_barrier()).restoration
        if report is None or report.backup_digest != digest:
            raise ConflictError(
                "These metaservers have a live cluster, and a restore never replaces one.",
                "Restore only into empty metaservers that were started for it: see "
                "docs/guides/recovery.md, When all metaservers are lost.",
            )
        return report

    async def _reconciled(
        self, order: RestoreOrder, numbers: Numbers
    ) -> tuple[MetaState, list[Difference]]:
        deadline = clock.monotonic() + order.wait_seconds
        # The holders of the copy may be slower to report than other chunkservers.
        empty_after = clock.monotonic() + order.wait_seconds / 2
        fenced: list[Difference] | None = None
        while True:
            self._replicator.require_restoring()
            obstacle: CurveError
            was_empty_allowed = clock.monotonic() >= empty_after
            try:
                state, log_version, origin, survey, later = await self._source(
                    order, numbers, was_empty_allowed
                )
                await self._check_keyring(survey)
                lacks_copy = later is None and all(each.kind != "copy_used" for each in origin)
                differences = await asyncio.to_thread(
                    reconcile, state, survey, numbers, order.stated, log_version, later, lacks_copy
                )
                _check(order, differences)
                if fenced is None:
                    fenced = await asyncio.to_thread(list, in_use(state, survey))
                    deadline = float("inf")
                self._replicator.require_restoring()
                if order.dry_run or await self.surveyor.fence(survey, numbers):
                    return state, [*origin, *differences, *fenced]
                raise UnreachableError("Not every copyset has confirmed its fences.")
            except RefusedError as error:
                obstacle = error_of(error.refusal)
                if error.refusal.reason is Reason.INVALID:
                    raise obstacle from None
            except UnreachableError as error:
                remedy = "Check the chunkservers and their version, and run the command again."
                obstacle = ConflictError(str(error), remedy)
            if fenced is not None:
                deadline = min(deadline, clock.monotonic() + _FENCED_SECONDS)
            if clock.monotonic() > deadline and (order.backup or was_empty_allowed):
                raise obstacle
            state = MetaState()  # frees the last one before the backup is parsed again
            await asyncio.sleep(_RETRY_SECONDS)

    async def _source(
        self, order: RestoreOrder, numbers: Numbers, may_be_empty: bool
    ) -> tuple[MetaState, int, list[Difference], Survey, LaterOwners | None]:
        """The state to start from, the version of the log at which that was written, the report's
        lines about it, the matching survey, and the owners that a newer copy has.
        """
        if order.backup:
            state = await asyncio.to_thread(self._copies.open_backup, order.backup)
            log_version, survey = state.log_version, await self._settled_survey(state)
            origin, later = await self._copies.revise_keys(state, survey, numbers.at_ms)
            return state, log_version, origin, survey, later
        state, origin, asked = await self._copies.newest(numbers.at_ms, may_be_empty=may_be_empty)
        forget_guesses(state, [*order.stated.stripes, *order.stated.placements])
        survey = await self._settled_survey(state)
        if not survey.stores or survey.stores.keys() - asked:
            raise UnreachableError("Not every chunkserver has shown its copy of the metadata.")
        return state, state.log_version, origin, survey, None

    async def _check_keyring(self, survey: Survey) -> None:
        """The security mode is in the keyring and not in the log, so an old file would undo it."""
        addresses = [seen.chunkserver.admin_address for seen in survey.stores.values()]
        try:
            are_ahead = await asyncio.gather(*map(self._security.is_ahead, addresses))
        except CurveError as error:
            raise UnreachableError(error.message) from None
        if any(are_ahead):
            raise RefusedError(
                Reason.CONFLICT,
                f"The chunkserver {addresses[are_ahead.index(True)]} has a later keyring than "
                "these metaservers, so the restore would undo a change of the security settings.",
                "Start the metaservers with that chunkserver's keyring as their secret_file: see "
                "docs/security.md, Where credentials are kept.",
            )

    async def _settled_survey(self, backup: MetaState) -> Survey:
        survey = await self.surveyor.survey(backup)
        if survey.stores and survey.holders.keys() == survey.leaders.keys():
            return survey
        await asyncio.sleep(_SETTLE_SECONDS)
        return await self.surveyor.survey(backup)


def _check(order: RestoreOrder, differences: list[Difference]) -> None:
    """Raises RefusedError for a gap that the operator has not accepted."""
    missing = [each.text for each in differences if each.kind in MISSING_KINDS]
    if missing and not order.allow_missing:
        raise RefusedError(
            Reason.CONFLICT,
            " ".join(missing[:5])
            + (f" {len(missing) - 5} more are missing." if missing[5:] else ""),
            "Start all chunkservers. If one was removed or cannot start, add --allow-missing.",
        )
    unknown = [each for each in differences if each.kind == "layout_unknown"]
    if unknown and not (order.skip_unknown or order.dry_run):
        raise RefusedError(
            Reason.INVALID,
            unknown[0].text,
            f"{unknown[0].remedy} --dry-run lists all such volumes, and --skip-unknown goes on "
            "without them.",
        )
