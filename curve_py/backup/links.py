"""The link of a backup: what others need to know of it, in the name of an empty object.

One listing thus tells what would otherwise take a request for each manifest. A link repeats only
facts of BEGUN, which never change. Versions before 0.4.0 write none. No I/O, any thread.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple

from curve_py.backup.documents import ID_PATTERN, Description, Manifest, checksum

_HASH = "([0-9a-f]{16})"
_FILE = re.compile(rf"link-{_HASH}\.{_HASH}(?:\.({ID_PATTERN})\.{_HASH})?")


class Link(NamedTuple):
    chain: str
    origin: str
    base_id: str = ""  # empty for a full backup
    base_content: str = ""

    @property
    def file(self) -> str:
        return f"link-{'.'.join(filter(None, self))}"


def link_for(begun: Manifest, base_id: str) -> Link:
    return Link(chain_of(begun.snapshot), origin_of(begun), base_id, base_id and content_of(begun))


def link_among(files: Iterable[str]) -> Link | None:
    found = [match for file in files if (match := _FILE.fullmatch(file))]
    return Link(*found[0].groups("")) if len(found) == 1 else None


def chain_of(snapshot: Description) -> str:
    """Returns a chain name that outlasts renames. A cluster that is founded again repeats it for
    another volume.
    """
    return chain_of_volume(snapshot.volume_uuid)


def chain_of_volume(uuid: str) -> str:
    return _hash(uuid)


def origin_of(manifest: Manifest) -> str:
    """Neither a volume that has taken over the name of a lost one, nor a known copy of the cluster,
    has the origin of the earlier backups.
    """
    volume = f"{manifest.snapshot.volume_uuid} {manifest.snapshot.volume_created_at_ms}"
    return _hash(f"{manifest.schedule} {volume} {manifest.copied_at_ms}")


def content_of(manifest: Manifest) -> str:
    return _hash(" ".join(sorted(segment.name for segment in manifest.segments.values())))


def _hash(text: str) -> str:
    return checksum(text.encode())[:16]
