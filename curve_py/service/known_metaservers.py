"""The metaservers' addresses that a process has learnt, beside those that it was given.

Clients with the same given addresses and secret share them: within a process in memory, and across
processes and restarts in a small file. That file is only a cache, and exists only after a command
has changed the metaservers. The given addresses always stay as the last resort. Any thread.
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import json
import logging
import os
import uuid
from collections.abc import Sequence
from pathlib import Path

from curve_py.base import clock
from curve_py.base.files import state_folder, write_durably
from curve_py.errors import InvalidError
from curve_py.parsing.addresses import parse_addresses

REFRESH_SECONDS = 5.0
NOTICE_SECONDS = 12.0  # after so long, every running client has asked for the list again

_log = logging.getLogger(__name__)


class KnownMetaservers:
    def __init__(self, given: Sequence[str], file: Path | None = None) -> None:
        if not given:
            raise InvalidError("No metaserver address is given.")
        self.members = list(given)  # as far as it is known
        self.addresses = list(given)  # to try, in this order
        self._given = tuple(given)
        self._file = file
        self.version = 0
        self._due = 0.0
        self.load()

    def take_turn(self) -> bool:
        """True once in REFRESH_SECONDS: the caller is to ask a metaserver for the list."""
        if (now := clock.monotonic()) < self._due:
            return False
        self._due = now + REFRESH_SECONDS
        return True

    def seconds_to_turn(self) -> float:
        return max(0.0, self._due - clock.monotonic())

    def learn(self, version: int, addresses: Sequence[str]) -> bool:
        """Returns whether the list has changed, and so should be saved."""
        members = parse_addresses(addresses)
        if not version or not members or version < self.version:
            return False
        before, self.version, self.members = self.members, version, members
        self.addresses = list(dict.fromkeys([*members, *self._given]))
        return members != before

    def load(self) -> None:
        """Takes what another process has learnt."""
        if self._file is None:
            return
        with contextlib.suppress(OSError, ValueError, KeyError, TypeError, InvalidError):
            saved = json.loads(self._file.read_bytes())
            if saved["version"] > self.version:
                self.learn(saved["version"], [str(each) for each in saved["addresses"]])

    def save(self) -> None:
        """Blocks."""
        if self._file is None:
            return
        own = self._file.with_name(uuid.uuid4().hex)  # several processes may save at once
        try:
            self._file.parent.mkdir(parents=True, exist_ok=True)
            write_durably(own, json.dumps({"version": self.version, "addresses": self.members}))
            os.replace(own, self._file)
        except OSError as error:
            _log.warning(
                "the new list of metaservers cannot be saved; put it into the settings",
                extra={"metaservers": ",".join(self.members), "error": str(error)},
            )


@functools.lru_cache(maxsize=256)
def known_metaservers(given: tuple[str, ...], fingerprint: str) -> KnownMetaservers:
    """The one of this process, for the credential with that fingerprint. Raises InvalidError."""
    name = hashlib.sha256(ascii((fingerprint, sorted(given))).encode()).hexdigest()[:24]
    file = state_folder() / "metaservers" / f"{name}.json"
    return KnownMetaservers(given, file if file.is_absolute() else None)
