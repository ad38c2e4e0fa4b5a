"""Checks a repository from the caller's machine, and builds the messages that order a transfer.

A mistake in the URL, the credentials or the key thus fails the call, and not a task later. Without
`secrets`, the caller's AWS credentials are used, and go into the message unless they are a role of
the machine. Calls block and raise CurveError.
"""

from __future__ import annotations

import logging

from curve_py.backup.encryption import admit
from curve_py.backup.keys import Key
from curve_py.backup.named import BoundName, Call, stored_key
from curve_py.backup.newest import Tell, to_restore
from curve_py.backup.objects import check_abilities
from curve_py.backup.ownership import Asker
from curve_py.backup.reader import data_key_of
from curve_py.backup.repository import Repository, check_complete
from curve_py.base.types import BACKUPS_KEPT_MAX
from curve_py.errors import InvalidError
from curve_py.proto import meta_pb2
from curve_py.proto import transfer_pb2 as pb
from curve_py.rules.labels import restored_labels

_log = logging.getLogger(__name__)


def backup_target(
    url: str,
    secrets: pb.TransferSecrets | None = None,
    key: Key | None = None,
    bytes_per_second: int = 0,
    keep: int = 0,
    *,
    call: Call | None = None,
) -> pb.BackupTarget:
    """Creates the repository if need be. `keep` is for a schedule. With `call` to the cluster, it
    also settles the encryption, which a mirror does by itself.
    """
    if not 0 <= keep <= BACKUPS_KEPT_MAX:
        raise InvalidError(f"A schedule keeps 1 to {BACKUPS_KEPT_MAX} backups, not {keep}.")
    target = pb.BackupTarget(
        url=url,
        recipient=key.recipient if key else "",
        bytes_per_second=bytes_per_second,
        keep=keep,
    )
    if isinstance(url, BoundName):  # it was tried when it got its name
        return target
    repository = Repository(url, secrets, create=True)
    if repository.objects.location.bucket:
        check_abilities(repository.objects)
    if keep and repository.objects.secrets.session_token:
        raise InvalidError(
            "These AWS credentials are temporary, so the schedule would fail when they expire.",
            "Use a lasting access key, or run this command and the workers under a machine's role.",
        )
    if call:
        stored = stored_key(repository.url, call)
        admit(repository, target.recipient or stored, is_new=not stored)
    target.url = repository.url
    target.secrets.CopyFrom(repository.objects.secrets)
    return target


def restore_request(
    url: str,
    name: str,
    secrets: pb.TransferSecrets | None = None,
    key: Key | None = None,
    *,
    call: Call | None = None,
    tell: Tell | None = None,
) -> meta_pb2.LoadVolumeRequest:
    """Builds the request to load the backup `name`, or that volume's newest. The caller adds the
    new volume's name. With `call` to the cluster, its own backups come first, and `tell` or the log
    learns if the backup is another cluster's.
    """
    repository, asker, tell = Repository(url, secrets), Asker.of(call, name), tell or _log.warning
    backup = to_restore(repository, name, asker, tell)
    check_complete(backup)
    manifest = repository.manifest(backup)
    if call and (remark := asker.remark(backup, manifest)):
        tell(remark)
    described = manifest.snapshot
    content = f"VOLUME_CONTENT_{described.content.upper()}"
    request = meta_pb2.LoadVolumeRequest(
        volume=meta_pb2.CreateVolumeRequest(
            stripe_unit_bytes=described.stripe_unit_bytes,
            stripe_count=described.stripe_count,
            sector_bytes=described.sector_bytes,
            labels=restored_labels(described.labels, {}),
        ),
        source=pb.LoadSource(
            url=repository.reference,
            format="backup",
            version=backup.unique_name,
            size_bytes=described.size_bytes,
            secrets=None if repository.name else repository.objects.secrets,
        ),
        content=content if content in dict(meta_pb2.VolumeContent.items()) else None,
        share=described.share,
        data_bytes=manifest.data_bytes,
    )
    if data_key := data_key_of(manifest, key, repository.name):
        request.source.secrets.data_key = data_key.identities[0]
    return request
