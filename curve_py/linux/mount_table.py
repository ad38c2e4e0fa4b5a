"""What is mounted: /proc/self/mountinfo (proc(5)), parsed. Pure functions, any thread."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace

_ESCAPED = re.compile(rb"\\([0-3][0-7]{2})")


@dataclass(frozen=True, slots=True)
class Mount:
    """One line; later ones lie over earlier ones with the same target."""

    device: tuple[int, int]  # of the file system
    root: str  # what of it is mounted
    target: str
    options: tuple[str, ...]  # of this mount
    file_system: str
    source: str
    state: tuple[str, ...] = ()  # options of the file system, the same for all its mounts
    # The directory that it covers, by file system and path. Empty if the table lacks its parent.
    place: str = field(default="", compare=False)
    mount_id: str = field(default="", compare=False)

    @property
    def read_only(self) -> bool:
        return "ro" in self.options

    @property
    def has_shut_down(self) -> bool:
        """By itself, after an error: what was mounted for writing takes nothing any more."""
        return bool({"shutdown", "emergency_ro"} & {*self.state}) or (
            "ro" in self.state and not self.read_only
        )


def parse_mount_table(text: str) -> list[Mount]:
    """In the order of mounting. Lines of another form are left out."""
    mounts = []  # each with the id of its parent
    by_id = {}  # may lack some: the kernel can reuse an id while its table is being read
    for line in text.split("\n"):
        fields = line.split(" ")
        if "-" not in fields[6:]:
            continue
        dash = fields.index("-", 6)
        major, _, minor = fields[2].partition(":")
        if len(fields) < dash + 3 or not major.isdigit() or not minor.isdigit():
            continue
        by_id[fields[0]] = mount = Mount(
            (int(major), int(minor)),
            _unescaped(fields[3]),
            _unescaped(fields[4]),
            tuple(fields[5].split(",")),
            fields[dash + 1],
            _unescaped(fields[dash + 2]),
            tuple(fields[dash + 3].split(",")) if len(fields) > dash + 3 else (),
            mount_id=fields[0],
        )
        mounts.append((mount, fields[1]))
    return [_placed(mount, by_id.get(parent)) for mount, parent in mounts]


def _placed(mount: Mount, parent: Mount | None) -> Mount:
    if parent is None or parent.target == mount.target:
        return mount
    below = mount.target.removeprefix(parent.target.rstrip("/"))
    return replace(mount, place=f"{parent.device}{parent.root.rstrip('/')}{below}")


def lines_mentioning(table: str, path: str) -> str:
    """Narrows the table for a question about one path, because parsing costs far more."""
    return "\n".join(line for line in table.split("\n") if path in _unescaped(line))


def mounts_at(mounts: Iterable[Mount], target: str) -> list[Mount]:
    """The lowest first."""
    return [mount for mount in mounts if mount.target == target]


def mounts_apart_from(mounts: Sequence[Mount], *targets: str) -> list[Mount]:
    """Those in other directories. Where a parent directory is bound to a second path, each mount
    appears under both, and one unmount removes both.
    """
    places = {mount.place for mount in mounts if mount.target in targets} - {""}
    return [mount for mount in mounts if mount.target not in targets and mount.place not in places]


def _unescaped(text: str) -> str:
    """The kernel writes space, tab, newline and backslash in octal, everything else as it is."""
    if "\\" not in text:
        return text
    raw = text.encode(errors="surrogateescape")
    return _ESCAPED.sub(lambda found: bytes([int(found[1], 8)]), raw).decode(
        errors="surrogateescape"
    )
