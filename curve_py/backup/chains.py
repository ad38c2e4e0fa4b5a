"""Begins, resumes and completes a backup, and chooses the earlier backup on which it builds.

The order of the steps here keeps the invariants of repository.py. writer.py copies the data in
between. Calls block and raise CurveError.
"""

from __future__ import annotations

import contextlib
import hmac
import secrets
import time
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass

from curve_py.backup.damage import mark_affected
from curve_py.backup.documents import SEGMENTS_MAX, Description, Encryption, Manifest, Writer
from curve_py.backup.encryption import admit
from curve_py.backup.keys import Key, new_key
from curve_py.backup.layout import (
    BEGUN,
    COMPLETE,
    DELETING,
    PROGRESS,
    Backup,
    number_of,
    pointers_prefix,
)
from curve_py.backup.links import chain_of, link_for
from curve_py.backup.presence import find_flaws
from curve_py.backup.repository import Repository
from curve_py.errors import (
    BusyError,
    ConflictError,
    CorruptError,
    ExistsError,
    InvalidError,
    NotFoundError,
    UnsupportedError,
)

# The bounds of a search for a chain without a pointer, if nothing says that there is one.
SEARCHED_BACKUPS_MAX, SEARCHED_MANIFESTS_MAX = 300, 8
# A volume's name is limited so that its chain fits into a directory's name.
_TWIN_CHARACTERS_MAX = 111


@dataclass(frozen=True, slots=True)
class Order:
    """What is to be backed up, and how."""

    snapshot: Description
    bases: Mapping[str, str]  # by name, the identities of snapshots that it can be compared with
    tag_key: bytes  # The metaservers derive this key from the cluster's secret.
    recipient: str = ""
    schedule: str = ""
    not_before_ms: int = 0  # a backup that was complete before this time does not count
    copied_at_ms: int = 0  # the time at which the cluster began as a copy, or 0
    damaged_ids: Collection[str] = ()  # These damaged backups may lack their mark.
    # This returns the nonce of a snapshot in `bases`.
    nonce_of: Callable[[str], int] = lambda _name: 0
    cluster: Writer | None = None

    def present_name(self, name: str) -> str:
        """Returns today's name of an earlier backup's snapshot, whose volume may be renamed."""
        return name and f"{self.snapshot.name.partition('@')[0]}@{name.partition('@')[2]}"

    def distrusts(self, backup: Backup) -> bool:
        return backup.is_damaged or backup.backup_id in self.damaged_ids

    def can_extend(self, manifest: Manifest) -> bool:
        """Whether the backup is encrypted as ordered. The tag keeps an intruder in the bucket from
        planting a data key for which later backups would be encrypted.
        """
        if (found := manifest.encryption) is None:
            return not self.recipient
        return found.tag == self._tag(found.recipient, found.wrapped_key)

    def new_encryption(self) -> Encryption | None:
        if not self.recipient:
            return None
        data_key = new_key()
        wrapped = Key(self.recipient).encrypt(data_key.identities[0].encode())
        tag = self._tag(data_key.recipient, wrapped)
        return Encryption(recipient=data_key.recipient, wrapped_key=wrapped, tag=tag)

    def _tag(self, data_recipient: str, wrapped_key: bytes) -> str:
        text = f"curve backup key {self.recipient} {data_recipient} {wrapped_key.hex()}"
        return hmac.digest(self.tag_key, text.encode(), "sha256").hex()


def directory_of(
    repository: Repository,
    snapshot: Description,
    family: Collection[str],
    was_backed_up: Callable[[], bool] = lambda: False,
) -> str:
    """Where the volume's chain is. `family` has the present names of the volume's snapshots, and
    `was_backed_up` says whether the cluster remembers a backup of it in this repository.
    """
    volume, chain = snapshot.name.partition("@")[0], chain_of(snapshot)

    def first_own(backups: Iterable[Backup]) -> str:
        for backup in (each for each in backups if not each.link or each.link.chain == chain):
            with contextlib.suppress(UnsupportedError):  # a newer cluster shares the repository
                manifest = repository.readable_manifest(backup)
                if manifest and manifest.snapshot.is_of_same_volume(snapshot):
                    return backup.volume
        return ""

    found = first_own(reversed(repository.filed_under(volume))) or first_own(
        backup
        for directory in repository.directories(pointers_prefix(chain))
        for backup in reversed(repository.stored(directory))
    )
    # Versions before 0.4.0 wrote no pointer, and the volume may have been renamed since.
    if not found and (others := {n.partition("@")[2] for n in family if n != snapshot.name}):
        exists = was_backed_up()
        listed = repository.stored("") if exists else repository.page("", "", SEARCHED_BACKUPS_MAX)
        namesakes = [
            b for b in listed if b.volume != volume and b.snapshot in others and not b.link
        ]
        newest = list({each.volume: each for each in namesakes}.values())
        likely = list(dict.fromkeys(newest + namesakes))
        found = first_own(likely if exists else likely[:SEARCHED_MANIFESTS_MAX])
    if not found and repository.spelling(volume) != volume:
        return f"{volume[:_TWIN_CHARACTERS_MAX]}.{chain}"
    return found or volume


def begin(repository: Repository, order: Order, directory: str = "") -> tuple[Backup, Manifest]:
    """Returns a new backup, an interrupted one, or one of this snapshot that is complete."""
    admit(repository, order.recipient, is_new=not order.schedule)
    volume, _, short_name = order.snapshot.name.partition("@")
    known = repository.stored(directory or volume)
    if earlier := _earlier_attempt(repository, order, known):
        return repository.mark_name(earlier[0], volume), earlier[1]
    manifest = Manifest(snapshot=order.snapshot, schedule=order.schedule, next_window=0)
    manifest.copied_at_ms, manifest.cluster = order.copied_at_ms, order.cluster
    base, inherited = _choose_base(repository, order, known) or (None, None)
    manifest.encryption = inherited.encryption if inherited else order.new_encryption()
    if inherited is not None:
        manifest.base, manifest.base_identity = inherited.snapshot.name, inherited.snapshot.identity
        manifest.segments = inherited.segments
    number = 1 + max((number_of(each.backup_id) for each in known), default=0)
    backup = Backup(directory or volume, f"{number:06}-{secrets.token_hex(4)}", short_name)
    save(repository, backup, manifest, BEGUN)
    backup = repository.mark_name(backup, volume)
    repository.mark_link(backup, link_for(manifest, base.backup_id if base else ""))
    # A sweep that has missed BEGUN can have taken the base's objects only if the base is deleted.
    # Likewise, a search for damage that has missed BEGUN has marked the base by now.
    if base is not None and not any(b.is_usable for b in repository.anew(base)):
        _discard(repository, [backup])
        raise BusyError(
            f"Backup '{base.name}' was deleted or is damaged, so this one starts again."
        )
    save(repository, backup, manifest)
    return backup, manifest


def save(repository: Repository, backup: Backup, manifest: Manifest, file: str = PROGRESS) -> None:
    if len(manifest.segments) > SEGMENTS_MAX:
        raise InvalidError(
            f"A backup can have data in at most {SEGMENTS_MAX} of its volume's GiB.",
            "Spread the data over several volumes.",
        )
    repository.check_present()  # a directory may have been unmounted
    if manifest.encryption is None:  # the repository may have got a key meanwhile
        admit(repository, "")
    manifest.written_at_ms = time.time_ns() // 1_000_000
    repository.objects.put(backup.key(file), manifest.encode(), replace=file != COMPLETE)


def complete(repository: Repository, backup: Backup, manifest: Manifest) -> None:
    """Raises BusyError if the backup has to start again."""
    manifest.next_window = None
    flaws = find_flaws(repository, backup, manifest)
    if not flaws and not any(each.is_damaged for each in repository.anew(backup)):
        save(repository, backup, manifest, COMPLETE)
        repository.objects.delete(backup.key(PROGRESS))
    elif any(each.files & {BEGUN, COMPLETE} == {BEGUN} for each in repository.anew(backup)):
        own = (n for names in flaws.values() for n in names if n.startswith(backup.backup_id))
        try:
            if name := min(own, default=""):
                # It raises if the store archives new objects at once, so that the attempts end.
                with contextlib.suppress(NotFoundError):
                    repository.read(backup.data_key(name), bytes, 0, 1)
            elif flaws:  # the check of the base may have sampled other packs
                mark_affected(repository, backup, flaws)
        finally:
            _discard(repository, [backup])
        raise BusyError(
            f"Objects of backup '{backup.name}' have vanished or are corrupt, so it starts again."
        )
    attempts = {
        each: found.copied_at_ms
        for each in repository.stored(backup.volume, backup.snapshot)
        if (found := repository.readable_manifest(each))
        and found.snapshot.exact_identity == manifest.snapshot.exact_identity
    }
    # A later attempt is left alone, because two that end together must not delete each other.
    _discard(
        repository,
        [
            each
            for each, copied_at_ms in attempts.items()
            if not each.is_complete
            and each.backup_id <= backup.backup_id
            and copied_at_ms == manifest.copied_at_ms
        ],
    )
    if not any(each.is_complete for each in attempts):
        raise ConflictError(
            f"Backup '{backup.name}' was deleted before it was complete.", "Create it again."
        )


def _discard(repository: Repository, attempts: list[Backup]) -> None:
    """A damaged backup can keep their space from being freed, but must not stop its successor."""
    with contextlib.suppress(CorruptError):
        repository.delete(attempts, spare=lambda _backup, _reader: None)


def _earlier_attempt(
    repository: Repository, order: Order, known: list[Backup]
) -> tuple[Backup, Manifest] | None:
    name = order.snapshot.name
    named = [b for b in known if order.present_name(b.name) == name and DELETING not in b.files]
    for backup in sorted(named, key=lambda each: (each.is_complete, each), reverse=True):
        manifest = repository.readable_manifest(backup)
        if manifest is None or manifest.snapshot.exact_identity != order.snapshot.exact_identity:
            flaw = "is of another snapshot, or corrupt"
        elif not order.can_extend(manifest):
            flaw = "is encrypted differently"
        elif not backup.is_complete:
            base_identity = order.bases.get(order.present_name(manifest.base), "")
            has_base = base_identity == manifest.base_identity
            is_own = manifest.copied_at_ms == order.copied_at_ms and not order.distrusts(backup)
            if is_own and has_base and backup.files >= {BEGUN, PROGRESS}:
                return backup, manifest
            continue
        elif manifest.written_at_ms < order.not_before_ms:
            flaw = "a full backup does not replace"
        elif not _is_intact(repository, order, backup, manifest):
            flaw = "is damaged"
        else:
            return backup, manifest
        # A schedule cannot choose another name, and its twin in a clone uses the same ones.
        taken = backup.named_as(manifest.snapshot.name).name if manifest else backup.name
        if backup.is_complete and taken == name and not order.schedule:
            remedy = "Delete that backup, or use another snapshot name or another prefix."
            if manifest and not manifest.snapshot.is_of_same_volume(order.snapshot):
                remedy = "It belongs to another volume. Use another snapshot name or prefix."
            message = f"{repository.url} has a backup '{name}' already, which {flaw}."
            raise ExistsError(message, remedy)
    return None


def _choose_base(
    repository: Repository, order: Order, known: list[Backup]
) -> tuple[Backup, Manifest] | None:
    """The newest backup that fits. A damaged one would pass its damage on."""
    for backup in reversed(known):
        name = order.present_name(backup.name)
        if not backup.is_complete or name not in order.bases:
            continue
        manifest = repository.readable_manifest(backup)
        if (
            manifest is not None
            and manifest.snapshot.identity == order.bases[name]
            and manifest.snapshot.size_bytes <= order.snapshot.size_bytes
            and order.can_extend(manifest)
            and manifest.snapshot.nonce == order.nonce_of(name)
            and _is_intact(repository, order, backup, manifest)
        ):
            return backup, manifest
    return None


def _is_intact(repository: Repository, order: Order, backup: Backup, manifest: Manifest) -> bool:
    if order.distrusts(backup):
        return False
    if flaws := find_flaws(repository, backup, manifest):
        mark_affected(repository, backup, flaws)
    return not flaws
