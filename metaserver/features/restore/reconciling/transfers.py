"""Reconciles the backups and loads that were running, after the volumes have been reconciled.

Invariant: each base that the copysets still load has a transfer, and is never deleted here, because
its gaps would then read as zeros (R17). Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from curve_py.base.command_text import command_text
from curve_py.errors import ErrorKind
from metaserver.domain import mirrors, transfers
from metaserver.domain.schedules import delayed
from metaserver.domain.state import MetaState
from metaserver.domain.survey import Survey
from metaserver.features.restore.reconciling.numbers import Numbers
from metaserver.features.restore.records import Difference
from metaserver.features.transfers.records import (
    NO_PROGRESS,
    Content,
    Progress,
    Remote,
    Transfer,
    TransferKind,
    TransferState,
)
from metaserver.features.volumes.records import Volume


def reconcile_transfers(state: MetaState, survey: Survey, numbers: Numbers) -> Iterator[Difference]:
    for transfer in list(state.transfers.open.values()):
        needed_id = transfer.base_id or transfer.snapshot_id
        if transfer.schedule or (needed_id and needed_id not in state.volumes):
            is_loaded = transfer.base_id and transfer.volume_id in state.volumes
            how = TransferState.DONE if is_loaded else TransferState.CANCELLED
            transfers.end(state, transfer, how, numbers.at_ms)
        else:  # from the start, because a forced reconfiguration may have lost what it had loaded
            kept = NO_PROGRESS if transfer.is_active else replace(transfer.progress, loaded_bytes=0)
            state.put_transfer(replace(transfer, run=numbers.wide, progress=kept))
    for base in state.volumes.values():
        if base.hidden and base.volume_id not in state.transfers.loads:
            layer = next(survey.layers(base.volume_id), None)
            if layer and layer.loading:
                yield _fail_load(state, base, layer.owner_id, numbers.at_ms)


def halt_mirrors(state: MetaState) -> Iterator[Difference]:
    """A standby of the backup may have been promoted and written since, and a primary demoted."""
    for mirror in list(state.mirrors.values()):
        mirrors.halt(state, mirror, "The metadata was restored, so its role may be out of date.")
        yield Difference(
            "mirror_stopped",
            mirror.name,
            f"Mirror '{mirror.name}' has stopped, because its role may be out of date.",
            command_text("See: curve mirror show {}", mirror.name),
        )


def delay_schedules(state: MetaState, at_ms: int) -> Iterator[Difference]:
    """Most schedules are due by now, and would at once delete by a retention that may be stale."""
    if state.metadata_schedule:
        state.metadata_schedule = delayed(state.metadata_schedule, at_ms)
    for volume in [state.volumes[i] for i in sorted(state.snapshots.scheduled)]:
        state.put_volume(
            replace(volume, schedules=tuple(delayed(s, at_ms) for s in volume.schedules))
        )
    for policy in list(state.policies.values()):
        state.policies[policy.name] = replace(policy, runs=replace(policy.runs, next_at_ms=0))
    if state.metadata_schedule or state.snapshots.scheduled:
        yield Difference(
            "schedules_restored",
            "",
            "Each schedule runs next after one interval, with the retention in the backup.",
            "Check `curve snapshot schedules` and `curve metadata schedule` before then.",
        )


def _fail_load(state: MetaState, base: Volume, volume_id: int, at_ms: int) -> Difference:
    name = state.volumes.get(volume_id, base).name
    error = f"Volume '{name}' is loaded only in part, and its source was lost with the metadata."
    remedy = "Reads of the missing parts fail. Copy what you need, and delete the volume."
    state.put_transfer(
        Transfer(
            state.next_version(),
            TransferKind.LOAD,
            name,
            Remote("unknown"),
            at_ms,
            volume_id,
            base_id=base.volume_id,
            content=Content("raw", "", base.size_bytes, local=True),  # so that no worker takes it
            state=TransferState.FAILED,
            progress=Progress(error=error, error_kind=ErrorKind.NOT_FOUND.value, remedy=remedy),
            ended_at_ms=at_ms,
        )
    )
    return Difference("load_lost", name, error, remedy)
