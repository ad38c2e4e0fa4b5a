"""The credential of a process: a keyring or a key, which can change while the process runs.

Curve never changes the file that it was given, because older programs may read it and it may be
read-only. What the cluster hands out later goes into an *update* beside that file, or else in the
state folder. An update's name has a digest of the given credential, so a replaced file wins over
its old updates. Any thread; a call may read small files.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import hashlib
import logging
import os
import threading
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

from curve_py.access.encoding import encode
from curve_py.access.files import read_file, write_file
from curve_py.access.key import Key
from curve_py.access.keyring import Keyring
from curve_py.base import clock
from curve_py.base.files import state_folder
from curve_py.errors import ConfigError
from curve_py.parsing.user_files import expand_home

RELOAD_SECONDS = 1.0
TRUST_SECONDS = 5.0  # between two questions of a service about its credential
_FOR_ALL = "current"
_HOLDER_CHARACTERS_MAX = 128
_log = logging.getLogger(__name__)


class Credential:
    def __init__(self, held: Keyring | Key, path: Path | None = None, holder: str = "") -> None:
        """`holder` tells apart the programs that trade one shared secret for keys of their own."""
        self.path = path
        self.fingerprint = _fingerprint(held)  # stays the same for the life of this object
        self._holder = quote(holder, safe="")[:_HOLDER_CHARACTERS_MAX]
        self._given = held
        self._held = self._newest()
        self._due = clock.monotonic() + RELOAD_SECONDS
        self._complaint = ""
        self._lock = threading.RLock()
        self._followers: list[Callable[[], None]] = []

    @classmethod
    def load(cls, path: Path | str, holder: str = "client") -> Credential:
        """Raises ConfigError."""
        path = expand_home(path)
        is_pipe = not os.path.isfile(path)  # it can be read only once
        return cls(read_file(path), None if is_pipe else path.absolute(), holder)

    @classmethod
    def load_for_server(cls, path: Path) -> Credential:
        """Raises ConfigError."""
        credential = cls.load(path, holder="")
        credential.keyring()
        return credential

    @classmethod
    def of(cls, secret: bytes | Credential) -> Credential:
        return secret if isinstance(secret, Credential) else cls(Keyring((secret,)))

    def held(self) -> Keyring | Key:
        """Returns the same object until the credential changes."""
        if self.path is not None and clock.monotonic() >= self._due:
            self.reload()
        return self._held

    def keyring(self) -> Keyring:
        """Raises ConfigError if the credential is a key."""
        if isinstance(held := self.held(), Key):
            raise ConfigError(
                f"This needs the cluster's secret or keyring, but was given the key '{held.name}'.",
                "Use the file of a server. `curve security status` names it.",
            )
        return held

    def secret(self) -> bytes:
        """The secret that signs; empty for a key."""
        return held.secret if isinstance(held := self.held(), Keyring) else b""

    def reload(self) -> None:
        """A file that cannot be read leaves the credential as it is."""
        self._due = clock.monotonic() + RELOAD_SECONDS
        if self.path is None:
            return
        try:
            with self._lock:
                given = read_file(self.path)
                # Another bare secret takes effect with the next start.
                if isinstance(given, Key) or given.generation or given.managed:
                    self._given = given
                if (newest := self._newest()) != self._held:
                    self._held = newest
        except ConfigError as error:
            if error.message != self._complaint:
                self._complaint = error.message
                _log.info("the last credential stays in use", extra={"error": str(error)})

    def update(self, new: Keyring | Key) -> None:
        """Stores what the cluster has handed out, and uses it. Blocks. Raises ConfigError."""
        if self.path is None:
            self._held = new
        else:
            self._store(new, self.path)
            self.reload()
        for wake in list(self._followers):
            wake()

    def file_in_use(self) -> Path | None:
        updates = self._updates()
        return next((path for path in updates if updates[path] == self._held), self.path)

    async def follow(self, apply: Callable[[Keyring], None]) -> None:
        """Calls `apply` with a server's keyring and with each later one, until it is cancelled."""
        loop, updated = asyncio.get_running_loop(), asyncio.Event()

        def wake() -> None:
            loop.call_soon_threadsafe(updated.set)

        self._followers.append(wake)
        try:
            applied = None
            while True:
                updated.clear()
                if isinstance(held := self.held(), Keyring) and held is not applied:
                    apply(applied := held)
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(RELOAD_SECONDS):
                        await updated.wait()
        finally:
            self._followers.remove(wake)

    def _places(self, suffix: str) -> list[Path]:
        if self.path is None or not suffix:
            return []
        given, name = self.path.resolve(), f"{_fingerprint(self._given)}.{suffix}"
        places = [given.with_name(f"{given.name}.{name}"), state_folder() / "credentials" / name]
        return [place for place in places if place.is_absolute()]

    def _updates(self) -> dict[Path, Keyring | Key]:
        places = [*self._places(_FOR_ALL), *self._places(self._holder)]
        return {place: read_file(place) for place in places if os.access(place, os.R_OK)}

    def _newest(self) -> Keyring | Key:
        return max(self._updates().values(), key=rank, default=self._given)

    def _store(self, new: Keyring | Key, given: Path) -> None:
        failures = []
        for place in self._places(_FOR_ALL if type(new) is type(self._given) else self._holder):
            try:
                # Servers of several users may share the given file.
                owner = given.stat().st_uid if os.geteuid() == 0 else -1
                place.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
                with open(given, "rb") as lock:
                    fcntl.flock(lock, fcntl.LOCK_EX)
                    if not place.exists() or rank(read_file(place)) <= rank(new):
                        write_file(place, new, owner)
                return
            except OSError as error:
                failures.append(f"{place.parent}: {error.strerror}")
        raise ConfigError(
            f"A new credential cannot be stored ({'; '.join(failures)}).",
            "Let the program write to one of these directories. Under systemd, install the "
            "present unit, which has StateDirectory=.",
        )


def rank(held: Keyring | Key) -> tuple[int, str]:
    """Orders keyrings, also two that rival leaders have given one generation. Keys come first."""
    if isinstance(held, Key):
        return -1, ""
    if not held.generation:  # equal to its bare secret, whatever a relocation has retired
        held = replace(held, retired=())
    return held.generation, hashlib.sha256(encode(held).encode()).hexdigest()


def _fingerprint(held: Keyring | Key) -> str:
    material = held.private_key if isinstance(held, Key) else b"%d " % held.generation + held.secret
    return hashlib.sha256(b"curve credential " + material).hexdigest()[:16]
