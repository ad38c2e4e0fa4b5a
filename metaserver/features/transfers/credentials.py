"""Says how to renew the S3 credentials of a transfer.

A worker knows only that the bucket refuses them, and the leader knows where they are stored.
Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import replace

from curve_py.backup.named import AWS_VARIABLES, renewal_remedy, repository_remedy
from curve_py.base.command_text import command_text
from curve_py.parsing.durations import format_duration
from metaserver.domain.state import MetaState
from metaserver.features.transfers.records import Progress, Transfer, TransferKind


def with_renewal(state: MetaState, transfer: Transfer, progress: Progress) -> Progress:
    if AWS_VARIABLES not in progress.remedy:
        return progress
    if named := state.repositories.get(transfer.remote.repository):
        return replace(progress, remedy=repository_remedy(named.name, named.managed_by))
    how = f"set the new one ({AWS_VARIABLES}) and {_renewal(state, transfer)}"
    return replace(progress, remedy=renewal_remedy(how))


def _renewal(state: MetaState, transfer: Transfer) -> str:
    """A retry would mend only one backup of a schedule."""
    url, volume = [transfer.remote.url], state.volumes.get(transfer.volume_id)
    if transfer.remote.recipient:
        url += ["--key-file", "FILE"]
    if transfer.kind is TransferKind.MIRROR:
        return f"repeat the `curve mirror enable` or `curve mirror follow` of '{transfer.name}'"
    if transfer.kind is TransferKind.METADATA and transfer.schedule and state.metadata_schedule:
        every = format_duration(state.metadata_schedule.every_seconds)
        return command_text("run `curve metadata schedule --to {} --every {}`", url, every)
    if not (volume and (schedule := volume.schedule(transfer.schedule))):
        return command_text("run `curve task retry {}`", transfer.transfer_id)
    if schedule.policy:
        return command_text("run `curve policy update {} --backup-to {}`", schedule.policy, url)
    return command_text(
        "run `curve snapshot schedule {} --name {} --every {} --keep {} --backup-to {}`",
        volume.name,
        schedule.name,
        format_duration(schedule.every_seconds),
        schedule.keep,
        url,
    )
