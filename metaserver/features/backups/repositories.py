"""Finds the backup repositories that the cluster knows, and the credentials to open one with.

Invariant: stored credentials, and those of the metaserver's host, are used only for the endpoint,
bucket and prefix of a schedule or an unfinished transfer that uses them itself. For any other
bucket, the caller brings credentials, and a key that is limited to a pool or a project always does.
Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from dataclasses import dataclass

from curve_py.access.key import Role
from curve_py.backup.keys import parse_key
from curve_py.backup.location import Location, absolute_location, is_name
from curve_py.backup.requests import backup_target
from curve_py.client.core.calls import blocking_call
from curve_py.client.repositories.operations import locate
from curve_py.errors import InvalidError, UnauthenticatedError
from curve_py.proto.transfer_pb2 import BackupTarget, TransferSecrets
from metaserver.adapters.repository_calls import off_loop
from metaserver.adapters.sealing import unseal
from metaserver.api.conditions import check_url
from metaserver.api.gatekeeper import judging
from metaserver.api.rest.backend import Backend
from metaserver.api.rest.shapes import PAGE_MAX
from metaserver.domain.key_scope import forbid
from metaserver.domain.projects import project_of
from metaserver.domain.repositories import may_use, place_of
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.transfers import is_paused
from metaserver.features.transfers.records import Remote, Transfer, TransferKind
from metaserver.service.acting_key import (
    acting_key,
    is_task_visible,
    is_visible,
    own_project,
    visible_ids,
)
from metaserver.service.passes import in_slices


@dataclass(frozen=True, slots=True, repr=False)
class Access:
    url: str
    secrets: TransferSecrets | None


async def urls_of(
    state: MetaState, volume_name: str, volume_id: int = 0
) -> tuple[list[str], list[str]]:
    """The repositories of one volume or, without a name or an id, of all. The second list has the
    named ones that hold backups of the key's volumes, but that the key may not use.
    """
    remotes = await _remotes(state, volume_name, volume_id, with_ended=True)
    named = {n: e.url for n, e in state.repositories.items() if may_use(acting_key.get(), e)}
    name_of = {url: name for name, url in named.items()}
    used = (name_of.get(e.url, e.url) for e in remotes if not e.repository or e.url in named)
    barred = {e.url for e in remotes if e.repository} & (state.repositories.keys() - named)
    if own_project():
        barred = {name for name in barred if not project_of(state, name)}
    return list(dict.fromkeys([*used, *named]))[:PAGE_MAX], sorted(barred)[:PAGE_MAX]


async def access_to(
    backend: Backend, state: MetaState, url: str, given: TransferSecrets | None
) -> Access:
    """`given` are the caller's credentials. Raises CurveError."""
    if is_name(url.strip()):
        return Access(await backend.run(locate(url)), None)
    place = place_of(str(absolute_location(url)))
    if key := acting_key.get():
        with judging(key.name):
            check_url(key, url, has_credentials=given is not None)
            is_viewer = key.role is Role.VIEWER
            if is_viewer and not await _first_at(place, await _remotes(state, "", with_ended=True)):
                forbid(key, "make the metaserver open a repository that the cluster does not use")
    if given or not place.bucket:
        return Access(url, given)
    # An ended transfer has dropped its credentials, and boto3 would use the host's instead.
    remotes = await _remotes(state, "", with_ended=False)
    remote = await _first_at(place, (each for each in remotes if not is_paused(state, each)))
    if remote is None:
        raise UnauthenticatedError(
            f"The cluster keeps no credentials for {place}, because no schedule backs up there.",
            "Use a named repository, or give an access key and its secret key (the headers "
            "S3-Access-Key-Id and S3-Secret-Access-Key).",
        )
    return Access(remote.url, unseal(backend.credential, remote.secrets))


async def target_at(
    backend: Backend, access: Access, recipient: str = "", *, rate: int = 0, keep: int = 0
) -> BackupTarget:
    """Checks the repository for an order. Raises CurveError."""
    key, call = parse_key(recipient) if recipient else None, blocking_call(backend.client)
    return await off_loop(
        lambda: backup_target(access.url, access.secrets, key, rate, keep, call=call)
    )


async def _remotes(
    state: MetaState, volume_name: str, volume_id: int = 0, *, with_ended: bool
) -> list[Remote]:
    """Those of schedules, then those of transfers; of each, the newest first. Of the volumes that
    share a target, the newest stands for all.
    """
    remotes: list[Remote] = []
    index, table = state.snapshots, state.transfers
    if volume_id:
        ids = {volume_id} & index.scheduled
        transfers = [each for each in table.ended.values() if each.volume_id == volume_id]
        transfers += table.of(volume_id)
    elif volume_name:
        named = state.find_volume(volume_name, 0)
        ids = {named.volume_id} & index.scheduled if named else set()
        transfers = state.transfers_named(volume_name)
        transfers.sort(key=lambda each: each.transfer_id in table.open)
    else:
        if own_project():  # the newest volume of a target may be another project's
            ids = {i for i in visible_ids(state) if i in index.scheduled}
        else:
            ids = {index.find(By.TARGET, to)[-1] for to in index.targets() if to.is_running}
        transfers = [*table.ended.values(), *table.open.values()]
    async for volume in in_slices(state.volumes[i] for i in sorted(ids, reverse=True)):
        if is_visible(state, volume.volume_id):
            remotes += (each.backup for each in volume.schedules if each.backup)
    async for transfer in in_slices(reversed(transfers)):
        is_wanted = with_ended or transfer.transfer_id in table.open
        is_own = is_visible(state, transfer.volume_id) and is_task_visible(
            state, transfer.transfer_id
        )
        if is_wanted and is_own and _uses_repository(transfer):
            remotes.append(transfer.remote)
    return remotes


def _uses_repository(transfer: Transfer) -> bool:
    is_restore = transfer.content is not None and transfer.content.format == "backup"
    return is_restore or transfer.kind is TransferKind.BACKUP


async def _first_at(place: Location, remotes: Iterable[Remote]) -> Remote | None:
    async for remote in in_slices(remotes):
        with contextlib.suppress(InvalidError):  # gRPC stores a URL without parsing it
            if place_of(remote.url) == place:
                return remote
    return None
