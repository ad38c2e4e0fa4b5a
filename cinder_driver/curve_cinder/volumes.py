"""Cinder's volumes and snapshots in one project of Curve.

A volume is Cinder's if it has the name PROJECT.volume-ID and the label cinder.volume=ID. One
command gives it both, so an interrupted call leaves either Cinder's volume or none. Every method
can be repeated, and raises CurveError.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from curve_cinder import exports
from curve_cinder.command import Command, CurveError, Fields

GIB = 1 << 30
LABEL = "cinder.volume"
_ENCRYPTION_LABEL = "encryption"
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,127}")
_GROUP_COPY = "cinder-group-copy-"  # begins the snapshots that exist while a group is cloned
_POLICY = "policy:"  # begins the name of a schedule that a policy gives


def whole_gib(size_bytes: int) -> int:
    return -(-size_bytes // GIB)


def name_in(reference: Mapping[str, Any]) -> str:
    """The name by which an operator has asked to manage a volume or a snapshot."""
    name = reference.get("source-name")
    if not (isinstance(name, str) and _NAME.fullmatch(name)):
        raise CurveError(
            "invalid",
            "The reference has no valid source-name.",
            "Give the volume's name in Curve, or the part of a snapshot's name after the @.",
        )
    return name


@dataclass(frozen=True)
class Volumes:
    curve: Command
    project: str

    def name(self, volume_id: str) -> str:
        return f"{self.project}.volume-{volume_id}"

    def check_location(self, volume_id: str, location: str) -> None:
        """With another project's key, every volume would seem to be deleted and fenced already.

        `location` is the name that the volume got. During a migration, it may be another volume's.
        """
        project, _, its_id = location.rpartition(".volume-")
        if its_id == volume_id and project != self.project:
            raise CurveError(
                "conflict",
                f"The volume is in project '{project}', but the key is of '{self.project}'.",
                "Correct curve_key_file, and restart cinder-volume.",
            )

    def cinder_id(self, volume: Fields) -> str | None:
        """None unless the volume is Cinder's. A restored backup has the label, but not the name."""
        volume_id: str | None = volume["labels"].get(LABEL)
        return volume_id if volume_id and volume["name"] == self.name(volume_id) else None

    def find(self, name: str) -> Fields | None:
        answer = self.curve.find("volume", name)
        return answer and answer["volume"]

    def create(self, volume_id: str, size_gib: int, pool: str) -> Fields:
        name, options = self.name(volume_id), _new(volume_id, pool)
        answer = self.curve.run("volume create", name, f"{size_gib}GiB", sector_size=512, **options)
        return dict(answer["volume"])

    def clone(self, source: str, volume_id: str, size_gib: int, pool: str) -> Fields:
        name, options = self.name(volume_id), _new(volume_id, pool)
        answer = self.curve.run("volume clone", source, name, size=f"{size_gib}GiB", **options)
        return dict(answer["volume"])

    def resize(self, volume_id: str, size_gib: int) -> None:
        self.curve.run("volume resize", self.name(volume_id), f"{size_gib}GiB")

    def limit(self, volume_id: str, limits: Mapping[str, Any]) -> None:
        self.curve.run("volume qos", self.name(volume_id), **limits)

    def move(self, volume_id: str, pool: str, seconds: int) -> None:
        """Choosing the pool is consent to its protection. A move that fails is cancelled."""
        name = self.name(volume_id)
        try:
            self.curve.run("volume move", name, pool=pool, accept_risk=True, seconds=seconds)
        except CurveError:
            with contextlib.suppress(CurveError):
                volume = self.find(name)
                if volume and volume["pool"] == pool:
                    return
                if volume and volume["moving_to"] == pool:
                    self.curve.run("task cancel", str(volume["move_id"]))
            raise

    def roll_back(self, volume_id: str, snapshot: str) -> None:
        exports.end_unused(self.curve, self.name(volume_id))
        self.curve.run("snapshot rollback", snapshot)

    def delete(self, volume_id: str) -> None:
        name = self.name(volume_id)
        volume = self.find(name)
        if volume is None:
            return
        if self.cinder_id(volume) != volume_id:
            raise CurveError(
                "conflict",
                f"Volume '{name}' lacks the label {LABEL}={volume_id}, so it is not deleted.",
                "Give it that label, or unmanage it.",
            )
        if volume["is_exported"]:
            exports.end_unused(self.curve, name)
        if volume["snapshot_count"]:
            names = [snapshot["name"] for snapshot in self.snapshots(name)]
            self.delete_snapshots([each for each in names if f"@{_GROUP_COPY}" in each])
        self.curve.run("volume delete", name, if_needed=True)

    def delete_policy_snapshots(self, volume_id: str) -> None:
        """Those of a deleted volume never expire, and Cinder does not know them. Like a schedule,
        this spares one that is attached or offered.
        """
        self.delete_snapshots(
            [
                each["name"]
                for each in self.snapshots(self.name(volume_id))
                if each["volume_deleted"]
                and each["schedule"].startswith(_POLICY)
                and not (each["attachment_count"] or each["offered_to"])
            ]
        )

    def snapshots(self, volume_name: str) -> list[Fields]:
        try:
            return list(self.curve.run("snapshot list", volume_name)["snapshots"])
        except CurveError as error:
            if error.kind != "not_found":
                raise
        return []

    def take_snapshots(self, names: Sequence[str]) -> None:
        """They all show the same moment."""
        if names:
            self.curve.run("snapshot create", *names, if_needed=True)

    def delete_snapshots(self, names: Sequence[str]) -> None:
        if names:
            self.curve.run("snapshot delete", *names, if_needed=True)

    def group_copy(self, volume_id: str, group_id: str) -> str:
        """The snapshot of a volume from which its clone in a new group is made."""
        return f"{self.name(volume_id)}@{_GROUP_COPY}{group_id}"

    def obstacle(self, volume: Fields) -> str:
        """Says why Cinder cannot manage a volume, or returns ""."""
        if self.cinder_id(volume):
            return "Cinder manages it already"
        if volume["is_share"]:
            return "it is a share"
        if volume["is_standby"]:
            return "it is the standby of a mirror"
        if _ENCRYPTION_LABEL in volume["labels"]:
            return "it is encrypted with a key that Nova does not have"
        if volume["attachments"] or volume["publications"] or volume["is_exported"]:
            return "it is in use"
        return ""

    def candidate(self, name: str, volume_id: str, pool: str) -> Fields:
        """The volume that is to become `volume_id`, also if an earlier call has renamed it."""
        volume = self.find(name) or self.find(self.name(volume_id))
        if volume is None:
            raise CurveError("not_found", f"There is no volume '{name}'.", "See: curve volume list")
        obstacle = "" if self.cinder_id(volume) == volume_id else self.obstacle(volume)
        if volume["pool"] != pool:
            raise CurveError(
                "conflict",
                f"Cinder cannot manage '{name}', because it is in pool '{volume['pool']}', "
                f"not in '{pool}'.",
                "Name that pool after the # of the host.",
            )
        if obstacle:
            raise CurveError("conflict", f"Cinder cannot manage '{name}', because {obstacle}.")
        return volume

    def adopt(self, name: str, volume_id: str, pool: str) -> Fields:
        """The new name comes last, because it makes the volume Cinder's."""
        volume = self.candidate(name, volume_id, pool)
        if self.cinder_id(volume):
            return volume
        self.curve.run("volume label", name, f"{LABEL}={volume_id}")
        try:
            self.curve.run("volume rename", name, self.name(volume_id))
        except CurveError:
            with contextlib.suppress(CurveError):
                self.curve.run("volume label", name, f"{LABEL}-")
            raise
        return volume

    def release(self, volume_id: str) -> None:
        """The volume keeps its name and its data."""
        name = self.name(volume_id)
        volume = self.find(name)
        if volume and self.cinder_id(volume):
            if volume["is_exported"]:
                exports.end_unused(self.curve, name)
            self.curve.run("volume label", name, f"{LABEL}-")


def _new(volume_id: str, pool: str) -> dict[str, Any]:
    return {"pool": pool, "label": f"{LABEL}={volume_id}", "if_needed": True}
