"""Transfers, from domain records to published messages and back. Thread: the asyncio loop."""

from __future__ import annotations

import hmac
from bisect import bisect_right
from dataclasses import asdict, replace
from functools import partial
from itertools import islice

from curve_py.access.credential import Credential
from curve_py.parsing.sizes import format_size
from curve_py.proto import transfer_pb2 as pb
from metaserver.adapters.sealing import unseal
from metaserver.api.convert import is_known_name, target_message
from metaserver.domain import repositories
from metaserver.domain.projects import project_of, without_foreign_names
from metaserver.domain.state import MetaState
from metaserver.features.transfers.records import ENDED_MAX, Progress, Transfer, TransferKind
from metaserver.features.transfers.workers import Report, Workers
from metaserver.service.acting_key import is_task_visible, own_project
from metaserver.service.passes import in_slices

LISTED_MAX = 1000  # transfers in one page
_TEXT_CHARACTERS_MAX = 1000
_UNSHOWN = ("loaded_bytes", "backup", "verdict")


def report_of(message: pb.TransferReport) -> Report:
    texts = message.base, message.error, message.error_kind, message.remedy
    progress = Progress(
        message.size_bytes,
        message.done_bytes,
        message.stored_bytes,
        message.loaded_bytes,
        *(text[:_TEXT_CHARACTERS_MAX] for text in (*texts, message.backup, message.verdict)),
    )
    return Report(message.transfer_id, message.run, progress, message.ended)


def transfer_message(state: MetaState, workers: Workers, transfer: Transfer) -> pb.Transfer:
    shown_state, worker, progress = workers.view(transfer)
    url = transfer.remote.url
    if project := own_project():
        url = url if _is_known_remote(state, project, transfer) else ""
        hide = partial(without_foreign_names, state, project, asked=url)
        progress = replace(progress, error=hide(progress.error), remedy=hide(progress.remedy))
    is_backup, content = transfer.kind is TransferKind.BACKUP, transfer.content
    return pb.Transfer(
        id=transfer.transfer_id,
        kind=transfer.kind,
        state=shown_state,
        name=transfer.name,
        volume_id=transfer.snapshot_id if is_backup else transfer.volume_id,
        url=url,
        schedule=transfer.schedule,
        started_at_ms=transfer.started_at_ms,
        ended_at_ms=transfer.ended_at_ms,
        worker=worker,
        restores=content.version if content and content.format == "backup" else "",
        imports=content.version if content and content.format in ("raw", "qcow2") else "",
        throttling=_throttling(transfer),
        **{name: value for name, value in asdict(progress).items() if name not in _UNSHOWN},
    )


def _is_known_remote(state: MetaState, project: str, transfer: Transfer) -> bool:
    """A flattening and a copy from another pool have their source's name in place of a URL."""
    remote, content = transfer.remote, transfer.content
    if transfer.kind is TransferKind.FLATTEN or (content and content.format == "snapshot"):
        volume = state.volumes.get(transfer.volume_id)
        return is_known_name(remote.url, volume.origin if volume else None)
    owner = project_of(state, remote.repository)
    return owner is None or owner.name == project


def _throttling(transfer: Transfer) -> str:
    if not (transfer.move and transfer.move.write_bandwidth):
        return ""
    return (
        f"Writes to '{transfer.name}' are limited to {format_size(transfer.move.write_bandwidth)}"
        "/s, because the copy does not catch up with them. The limit ends with the move."
    )


async def transfer_page(
    state: MetaState, workers: Workers, page: pb.TransferPage, volume_id: int = 0
) -> tuple[list[pb.Transfer], int]:
    """The transfers that the acting key may see, and `after_id` of the next page, or 0."""
    table = state.transfers
    if volume_id:
        ended = (t for t in table.ended.values() if volume_id in (t.volume_id, t.snapshot_id))
        ids = sorted(each.transfer_id for each in (*table.of(volume_id), *ended))
    elif page.volume_name:
        ids = [each.transfer_id for each in state.transfers_named(page.volume_name)]
    else:
        ids = sorted([*table.open, *table.ended])
    later = (
        each.transfer_id
        for each in map(table.get, ids[bisect_right(ids, page.after_id) :])
        if each and each.kind is not TransferKind.MIRROR
        if is_task_visible(state, each.transfer_id)
    )
    if page.limit:
        listed = list(islice(later, min(page.limit, LISTED_MAX)))
    else:  # a client that does not page also gets all ended ones
        listed = [*islice(later, LISTED_MAX + ENDED_MAX), *filter(table.ended.__contains__, later)]
    following = listed[-1] if next(later, 0) else 0
    found = (table.get(each) async for each in in_slices(listed))
    return [transfer_message(state, workers, each) async for each in found if each], following


def assignment_message(
    state: MetaState, workers: Workers, transfer: Transfer, credential: Credential
) -> pb.TransferAssignment:
    """Raises ConflictError or RefusedError if the transfer cannot run."""
    remote = repositories.resolved(state, transfer.remote)
    message = pb.TransferAssignment(
        transfer=transfer_message(state, workers, transfer),
        run=transfer.run,
        holder=transfer.holder,
        full=transfer.full,
        verify=transfer.verify,
        loaded_bytes=transfer.progress.loaded_bytes,
        stored_bytes=transfer.progress.stored_bytes,
    )
    if transfer.move:
        return message
    secrets = unseal(credential, remote.secrets)
    if remote.repository:
        named = repositories.need_repository(state, remote.repository)
        repositories.check_pools(named, repositories.pools_sent_by(state, transfer))
        data_key, secrets = secrets.data_key, unseal(credential, named.secrets)
        secrets.data_key = data_key
    if transfer.content is None:
        of_mirror = transfer.kind is TransferKind.MIRROR
        message.target.CopyFrom(target_message(state, remote, of_mirror=of_mirror))
        message.target.secrets.CopyFrom(secrets)
        message.tag_key = hmac.digest(credential.keyring().secret, b"curve backup tags", "sha256")
    else:
        message.base_name = state.volumes[transfer.base_id].name
        message.source.CopyFrom(pb.LoadSource(secrets=secrets, **asdict(transfer.content)))
        message.source.url, message.source.bytes_per_second = remote.url, remote.bytes_per_second
    return message


def metadata_schedule_message(state: MetaState) -> pb.MetadataSchedule | None:
    schedule = state.metadata_schedule
    if schedule is None or schedule.backup is None:
        return None
    return pb.MetadataSchedule(
        every_seconds=schedule.every_seconds,
        target=target_message(state, schedule.backup),
        next_at_ms=schedule.next_at_ms,
        backed_up_at_ms=schedule.backed_up_at_ms,
    )
