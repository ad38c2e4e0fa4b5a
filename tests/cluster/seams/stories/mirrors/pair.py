"""Two clusters with one mirror, and the model of what a promotion must give.

The model knows only what the users have done. It takes no name and no member from the mirror.
"""

from __future__ import annotations

import itertools
import random
import time
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.mirror_sites import Site
from harness.wait import eventually

from curve_py.errors import ConflictError
from curve_py.proto.mirror_pb2 import MirrorRequest

MIRROR = "m"
VAULT = "vault"  # the name of each cluster's repository for backups
STEP_SECONDS_MAX = 120
# The names are few, so that they are soon reused.
NAMES = ("db", "wal", "log", "web", "tmp", "idx", "etc")


@dataclass(frozen=True)
class Member:
    """All that must follow a volume to the other cluster."""

    content: bytes = field(repr=False)  # empty for a share
    labels: dict[str, str] = field(default_factory=dict)
    iops: int = 0
    schedules: dict[str, tuple[int, str]] = field(default_factory=dict)  # keep, and repository
    networks: frozenset[str] | None = None  # None: it is no share


def found_at(site: Site, name: str) -> Member:
    info = site.volumes.get(name)
    return Member(
        b"" if info.is_share else site.read(name),
        dict(info.labels),
        info.qos.iops,
        {each.name: (each.keep, each.backup.url if each.backup else "") for each in info.schedules},
        frozenset(site.client.shares().get(name).allowed_networks) if info.is_share else None,
    )


class Pair:
    def __init__(self, seed: str, sites: list[Site], directory: Path) -> None:
        self.random = random.Random(seed)
        self.sites = sites
        self.primary, self.standby = sites  # as the users mean it, also while both are primaries
        self.directory = directory
        self.repository = directory / "repository"
        self.members: dict[str, Member] = {}
        self.bystanders: dict[tuple[Site, int], bytes] = {}  # volumes that the mirror must spare
        self._numbers = itertools.count(1)
        self._began = time.monotonic()

    @property
    def url(self) -> str:
        return f"file://{self.repository}"

    def note(self, text: str) -> None:
        print(f"{time.monotonic() - self._began:6.1f} {text}", flush=True)

    def unique(self, prefix: str) -> str:
        return f"{prefix}-{next(self._numbers)}"

    def free_name(self) -> str:
        taken = {each.name for each in self.primary.volumes.list()}
        return self.random.choice([n for n in NAMES if n not in taken] or [self.unique("v")])

    def volume_names(self) -> list[str]:
        return sorted(name for name, each in self.members.items() if each.networks is None)

    def some_volume(self) -> str:
        return self.random.choice(self.volume_names())

    def change(self, name: str, **facts: object) -> None:
        self.members[name] = replace(self.members[name], **facts)

    def write(self, name: str, offset: int, data: bytes) -> None:
        with self.primary.volumes.open(name) as volume:
            volume.write(offset, data)
        old = self.members[name].content
        self.change(name, content=old[:offset] + data + old[offset + len(data) :])

    def create_vault(self, site: Site) -> None:
        if not list(site.client.repositories().list()):
            site.client.repositories().create(VAULT, f"file://{site.directory}-backups")

    def nudge(self, site: Site) -> None:
        """Stands for the passing of an interval. The real one is long, so that no lag warns."""
        site.client.client.call("SyncMirror", MirrorRequest(name=MIRROR))

    def send(self) -> int:
        """Returns the number of a round that has the present state."""
        return eventually(
            lambda: self.primary.mirrors.sync(MIRROR).round,
            "a sent round",
            seconds=STEP_SECONDS_MAX,
            retry_on=ConflictError,  # it may not have seen the end of a split yet
        )

    def differences(self, site: Site, wanted: dict[str, Member]) -> list[str]:
        volumes = list(site.volumes.list())
        if (names := {each.name for each in volumes if each.mirror}) != wanted.keys():
            return [f"the members are {sorted(names)} instead of {sorted(wanted)}"]
        wrong = []
        for name, member in wanted.items():
            if (found := found_at(site, name)).content != member.content:
                wrong.append(f"'{name}' has the wrong content")
            elif found != member:
                wrong.append(f"'{name}' is {found} instead of {member}")
        return wrong + [
            f"a former member has the name '{each.name}'"
            for each in volumes
            if each.name in NAMES and not (each.mirror or (site, each.volume_id) in self.bystanders)
        ]

    def check_bystanders(self) -> None:
        for (site, volume_id), content in self.bystanders.items():
            names = [each.name for each in site.volumes.list() if each.volume_id == volume_id]
            is_spared = names and site.read(names[0]) == content
            assert is_spared, f"the mirror has changed or deleted volume {volume_id} {names}"
