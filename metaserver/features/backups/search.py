"""Finds the backups of a volume whatever its names were, and backups by a part of their names.

Every function blocks on the repository, and returns backups in an order that `after` continues.
Thread: any but the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from itertools import islice

from curve_py.backup.layout import Backup, pointers_prefix
from curve_py.backup.links import chain_of_volume
from curve_py.backup.repository import Repository
from curve_py.errors import UnsupportedError
from curve_py.records.volumes import VolumeInfo

SCANNED_BACKUPS_MAX = 5000  # in one request


def of_volume(repository: Repository, volume: VolumeInfo, after: str, count: int) -> list[Backup]:
    """Up to `count` backups. It reads one manifest for all backups that have the same origin."""
    chain = chain_of_volume(volume.uuid)
    found = {each.place: each for each in repository.filed_under(volume.name)}
    for directory in set(repository.directories(pointers_prefix(chain))) - {volume.name}:
        found |= {each.place: each for each in repository.stored(directory)}
    verdicts: dict[str, bool] = {}

    def is_own(backup: Backup) -> bool:
        link = backup.link
        if link and link.chain != chain:
            return False
        origin = link.origin if link else backup.place
        with suppress(UnsupportedError):  # a newer cluster shares the repository
            if origin not in verdicts and (manifest := repository.readable_manifest(backup)):
                # A cluster that is founded again repeats UUIDs, but not their times.
                created = manifest.snapshot.volume_created_at_ms in (0, volume.created_at_ms)
                verdicts[origin] = created and manifest.snapshot.volume_uuid == volume.uuid
        return verdicts.get(origin, link is not None)

    later = (found[place] for place in sorted(found) if place > after)
    return list(islice(filter(is_own, later), count))


def by_text(
    repository: Repository, text: str, names: Mapping[str, str], after: str, count: int
) -> tuple[list[Backup], str]:
    """Up to `count` backups, and the place at which the scan has stopped early, if it has.
    `names` has the present names of volumes, by their chains.
    """
    scanned, wanted = repository.page("", after, SCANNED_BACKUPS_MAX), text.casefold()

    def matches(backup: Backup) -> bool:
        present = names.get(link.chain, "") if (link := backup.link) else ""
        return wanted in f"{backup.name}\n{backup.volume}\n{present}@{backup.snapshot}".casefold()

    found = list(filter(matches, scanned))
    is_early = len(scanned) == SCANNED_BACKUPS_MAX and len(found) < count
    return found[:count], scanned[-1].place if is_early else ""
