"""The objects in a backup's directory, and what a listing of them says. No I/O, any thread."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace

from curve_py.backup.documents import ID_PATTERN
from curve_py.backup.links import Link, link_among

MARKER = "curve-repository.json"
UNKNOWN_KEY = "unknown"  # in the marker: all new data is encrypted, for any key
BEGUN, PROGRESS, COMPLETE = "begun.json.zst", "progress.json.zst", "complete.json.zst"
DELETING = "deleting"
DAMAGED = "damaged"
READER = "reader-"
NAMED = "named-"

# What follows READER in a mark that expires (marks.py).
LEASE = re.compile(r"[0-9]{1,20}@_([a-z]{1,16})-[0-9a-f]{16}")  # no volume's name begins with "_"
LEASE_SECONDS = 900.0  # longer than a reader waits for a repository that does not answer

NAME_PATTERN = r"[A-Za-z0-9][A-Za-z0-9._-]{0,127}"
BACKUP_KEY = re.compile(rf"backups/({NAME_PATTERN})/({ID_PATTERN})@({NAME_PATTERN})/([^/]+)")


@dataclass(frozen=True, slots=True, order=True)
class Backup:
    """A backup's directory as a listing showed it. The backups of a volume sort by age."""

    volume: str  # the name of its directory
    backup_id: str
    snapshot: str  # the part of its name after "@"
    files: frozenset[str] = frozenset()

    @property
    def name(self) -> str:
        later_names = (file.removeprefix(NAMED) for file in self.files if file.startswith(NAMED))
        volume = max((each for each in later_names if re.fullmatch(NAME_PATTERN, each)), default="")
        return f"{volume or self.volume}@{self.snapshot}"

    def named_as(self, recorded: str) -> Backup:
        """Returns the backup under the name VOLUME@SNAPSHOT of its manifest, if it lies in the
        directory of a volume whose name differs only in case. Versions before 0.7.0 set no mark for
        that.
        """
        volume = recorded.partition("@")[0]
        if are_twins(volume, self.name.partition("@")[0]) and self.name.startswith(
            f"{self.volume}@"
        ):
            return replace(self, files=self.files | {NAMED + volume})
        return self

    def answers_to(self, name: str) -> bool:
        """Whether VOLUME, VOLUME@SNAPSHOT or VOLUME@ID may mean it, as far as the volume goes. The
        name of its directory is a former name of its volume.
        """
        volume, _, short_name = name.partition("@")
        present = self.name.partition("@")[0]
        if volume == present or name == self.unique_name:
            return True
        if are_twins(volume, present):
            return False
        return volume == self.volume or NAMED + volume in self.files or short_name == self.backup_id

    @property
    def unique_name(self) -> str:
        return f"{self.volume}@{self.backup_id}"

    @property
    def state(self) -> str:
        if DELETING in self.files:
            return "deleting"
        return "complete" if self.files >= {BEGUN, COMPLETE} else "incomplete"

    @property
    def is_complete(self) -> bool:
        return self.state == "complete"

    @property
    def is_damaged(self) -> bool:
        return DAMAGED in self.files

    @property
    def is_usable(self) -> bool:
        return self.is_complete and not self.is_damaged

    @property
    def readers(self) -> list[str]:
        """The backup's marks (marks.py). The mark of a load is TIME@VOLUME."""
        return sorted(file.removeprefix(READER) for file in self.files if file.startswith(READER))

    @property
    def link(self) -> Link | None:
        return link_among(self.files)

    @property
    def place(self) -> str:
        """A listing can continue after it, even if the backup is gone."""
        return f"{self.volume}/{self.backup_id}@{self.snapshot}"

    def key(self, file: str) -> str:
        return f"backups/{self.place}/{file}"

    def data_key(self, name: str) -> str:
        return f"data/{self.volume}/{name}"


def are_twins(one: str, other: str) -> bool:
    """Whether the names differ, but are the same to a file system that ignores case."""
    return one != other and one.lower() == other.lower()


def number_of(backup_id: str) -> int:
    return int(backup_id.partition("-")[0])


def pointers_prefix(chain: str) -> str:
    return f"chains/{chain}/"
