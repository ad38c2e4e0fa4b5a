"""The StorageClass parameters that put its volumes into mirrors. Pure functions, any thread."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from csi_driver.failures import invalid
from csi_driver.request.backup_parameters import repository_url
from csi_driver.request.schedule_parameters import parse_every
from curve_py.errors import CurveError
from curve_py.parsing.sizes import parse_rate

MIRROR_MEANINGS = {
    "mirrorTo": "[Mirrors](#mirrors) the volumes through this repository, named as for `backupTo`. "
    "Default: no mirror.",
    "mirrorEvery": "The interval of the mirror, from `10s` up. Default: `1m`.",
    "mirrorGroup": "Puts the volumes into the mirror `NAMESPACE.GROUP` instead of `NAMESPACE`.",
    "mirrorEncrypted": "`true` encrypts the mirror with `privateKey` of the provisioner's Secret. "
    "Default: `false`.",
    "mirrorRate": "The bytes per second that the mirror may send. Default: no limit.",
}


@dataclass(frozen=True, slots=True)
class MirrorClass:
    url: str
    every_seconds: int  # 0: as the mirror has it, or the default
    group: str
    encrypted: bool
    bytes_per_second: int

    def normal(self) -> dict[str, str]:
        return {"mirrorTo": self.url, "mirrorGroup": self.group}


def parse_mirror_class(given: Mapping[str, str]) -> MirrorClass | None:
    """Raises CsiError (INVALID_ARGUMENT)."""
    if "mirrorTo" not in given:
        for key in sorted(given.keys() & MIRROR_MEANINGS):
            raise invalid(f"The parameter {key} needs mirrorTo, the URL of a repository.")
        return None
    group, encrypted = given.get("mirrorGroup", ""), given.get("mirrorEncrypted", "false").lower()
    if not re.fullmatch("[A-Za-z0-9._-]{0,63}", group):
        raise invalid("mirrorGroup has at most 63 letters, digits, '.', '_' and '-'.")
    if encrypted not in ("true", "false"):
        raise invalid(f"mirrorEncrypted is true or false, not {encrypted!r:.80}.")
    try:
        bytes_per_second = parse_rate(given.get("mirrorRate", "0"))
    except CurveError as error:
        raise invalid(f"mirrorRate: {error}") from None
    every_seconds = (
        parse_every("mirrorEvery", given["mirrorEvery"]) if "mirrorEvery" in given else 0
    )
    url = repository_url("mirrorTo", given["mirrorTo"])
    return MirrorClass(url, every_seconds, group, encrypted == "true", bytes_per_second)
