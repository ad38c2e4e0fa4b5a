"""Makes a copied or moved cluster directory independent of its original.

curve_py/client/discovery/origin.py detects such a directory.

It gets its own paths, ports and secret. The new secret is what keeps the two apart for certain:
the stores remember the original's addresses, and a call there is refused. Only those values are
replaced in etc/*.toml, so the operator's edits and comments stay. All new contents are first
written to relocation.json, so a relocation that was cut off is finished by the next one. Nothing
that the original may use is changed. The caller holds the directory's lock. May block.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import socket
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from curve_py.access.files import read_file
from curve_py.access.key import Key
from curve_py.base.command_text import command_text
from curve_py.base.files import sync_folder, write_durably
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.origin import (
    Origin,
    find_origin,
    holds_same_cluster,
    is_same_file,
    is_served,
    place_record,
)
from curve_py.errors import ConfigError, ConflictError, CurveError
from curve_py.local.ports import free_addresses, is_free
from curve_py.local.processes import AGENT, SHARE_SERVER, Processes
from curve_py.local.rekeying import install_keyring, stage_keyring
from curve_py.local.settings_files import with_strings
from curve_py.local.share_files import remove_share_server_files
from curve_py.parsing.addresses import split_address
from curve_py.parsing.lists import split_list
from curve_py.parsing.user_files import expand_home, read_toml
from curve_py.service.incarnation import INCARNATION_FILE, Incarnation, read_incarnation

_PLACE_KEYS = ("data_dir", "store_path", "wal_device", "data_device", "directory", "socket")
_FOLDERS = ("etc", "log", "run", "run/exports", "data", AGENT, SHARE_SERVER)


def relocate(directory: ClusterDirectory, *, is_moved: bool = False) -> list[str]:
    """Does nothing to a directory that is not displaced. `is_moved`: the operator says that no
    other copy uses its outside stores. Returns what the operator should know. Raises CurveError.
    """
    if directory.relocation_file.exists():
        _apply(directory)
    origin = find_origin(directory)
    if origin is None or not (directory.exists or _configs(directory)):
        return []
    if not directory.exists:
        raise ConflictError(
            f"{origin.describe(directory)}, but {directory.description_file} is missing.",
            "Copy the whole directory again.",
        )
    if is_served(directory) or Processes(directory).recorded_pids():
        if origin.paths:
            raise _still_running(directory, origin)
        write_durably(directory.place_file, place_record(directory))  # its inode has changed
        return []
    _check_unshared(directory, origin, is_moved)
    notes = []
    was_running = any(directory.run_dir.glob("*server-*.pid"))
    ports = _new_ports(directory, origin)
    files = _rewritten_files(directory, _Replacer(directory, origin, ports))
    if ports and not stage_keyring(directory, _secret_files(directory, origin)):
        notes.append(
            "The directory had no secret or keyring, so the cluster is open, and cannot use the S3 "
            "credentials that it has stored."
        )
    before = read_incarnation(directory.secret_file)
    after = before if is_moved else _next_incarnation(directory, origin, before)
    if after != before:
        files[INCARNATION_FILE] = after.encode()
    # The records of processes and devices go first: with the new place.json they would count.
    _forget_original(directory, origin)
    write_durably(directory.relocation_file, json.dumps({"files": files, "secret": bool(ports)}))
    _apply(directory)
    if ports:
        notes.append(f"{origin.describe(directory)}. It has new ports and a new secret now.")
    if after.copied_at_ms != before.copied_at_ms:
        notes.append("It counts as a copy, so its schedules never delete the original's backups.")
    if directory.config_file(SHARE_SERVER).exists() and not origin.is_renamed:
        notes.append(
            "Shares keep their ports and floating addresses, so only one of the two clusters can "
            "serve them on this machine at a time."
        )
    if was_running and not origin.is_renamed:
        notes.append(
            "The original was not stopped with `curve down` before it was copied. Writes made "
            "during the copying may be missing or damaged here: run `curve volume check`."
        )
    return notes


def check_may_stop(directory: ClusterDirectory, *, delete: bool) -> None:
    """Raises ConflictError where `curve down` would follow a link into an original's files."""
    origin = find_origin(directory)
    if origin is None or origin.is_renamed:
        return
    here = directory.path.resolve()
    for folder in _folders(directory) if delete else [directory.run_dir]:
        if not folder.resolve().is_relative_to(here):
            raise ConflictError(
                f"{origin.describe(directory)}, and {folder} leads to {folder.resolve()}, which "
                "may be the original's.",
                "Remove the link, or replace it with a copy of what it leads to.",
            )


def check_service_config(directory: ClusterDirectory, service: str) -> None:
    """Raises ConflictError where the agent or the share server of a running cluster would start at
    its old place.
    """
    origin = find_origin(directory)
    if origin is not None:
        folder = read_toml(directory.config_file(service)).get("directory", "")
        if not is_same_file(expand_home(folder).parent, directory.path):
            raise _still_running(directory, origin)


def _still_running(directory: ClusterDirectory, origin: Origin) -> ConflictError:
    option = ["--dir", directory.path]
    return ConflictError(
        f"{origin.describe(directory)}, and its services still run with the old paths.",
        command_text("Restart it: curve down {} && curve up {}", option, option),
    )


# --- What the two would share -------------------------------------------------------------------


def _check_unshared(directory: ClusterDirectory, origin: Origin, is_moved: bool) -> None:
    """Raises ConflictError unless everything that the services write is this directory's alone."""
    for file in directory.path.glob("data/*/*"):
        if file.name in ("wal", "data") and file.is_file() and file.stat().st_nlink > 1:
            raise ConflictError(
                f"{origin.describe(directory)}, and {file} is a hard link: a write would change "
                "the other file too.",
                "Copy the directory again with `cp -a`, without links.",
            )
    here = directory.path.resolve()
    originals = {
        place: path
        for path in origin.paths
        if holds_same_cluster(directory, path)
        for _, place in _places(ClusterDirectory(path), None)
    }
    is_known = is_moved or origin.is_renamed or bool(originals)
    for source, place in _places(directory, _Replacer(directory, origin, {})):
        if place.is_relative_to(here):
            continue
        remedy = f"Copy {place} too, and change {source} to lead to that copy."
        if place in originals:
            raise ConflictError(
                f"{origin.describe(directory)}, and both would use {place}.", remedy
            )
        if not is_known:
            raise ConflictError(
                f"{origin.describe(directory)}, and another copy may use {place} too.",
                f"If none does, run `curve up --moved`. Otherwise, before that: {remedy}",
            )


def _places(directory: ClusterDirectory, replacer: _Replacer | None) -> Iterator[tuple[str, Path]]:
    """Where the services write, with links followed, and the link or setting that leads there."""
    for path in (*_folders(directory), *directory.path.glob("data/*/*")):
        yield f"the link {path}", path.resolve()
    removed = directory.load().removed
    for config in _configs(directory):
        settings = {} if config.stem in removed else read_toml(config)
        for key in _PLACE_KEYS:
            if isinstance(value := settings.get(key), str):
                text = replacer.value(value) if replacer else value
                path = Path("/", expand_home(text))  # services run in /
                yield f"{key} in {config}", path.resolve()


def _folders(directory: ClusterDirectory) -> list[Path]:
    return [*(directory.path / name for name in _FOLDERS), *directory.path.glob("data/*")]


def _configs(directory: ClusterDirectory) -> list[Path]:
    return sorted(directory.path.glob("etc/*.toml"))


# --- New values ---------------------------------------------------------------------------------


def _next_incarnation(
    directory: ClusterDirectory, origin: Origin, before: Incarnation
) -> Incarnation:
    """A directory from another host counts as a copy, because its original may still be there."""
    if origin.is_renamed or directory.load().elsewhere:
        return before
    now_ms = time.time_ns() // 1_000_000
    is_same_host = origin.host == socket.gethostname() if origin.host else not origin.paths
    if not is_same_host or any(holds_same_cluster(directory, p) for p in origin.paths):
        return Incarnation(now_ms, before.restored_at_ms)
    return Incarnation(before.copied_at_ms, now_ms)


def _new_ports(directory: ClusterDirectory, origin: Origin) -> dict[int, int]:
    """By old port. A restored backup keeps its ports, unless they are in use."""
    description = directory.load()
    if description.elsewhere:  # the ports are those of a cluster that has not moved
        return {}
    addresses = description.addresses()
    for config in _configs(directory):
        addresses |= {str(v) for key, v in read_toml(config).items() if key.endswith("_listen")}
    ports = sorted({port for address in addresses if (port := _port_of(address))})
    if not origin.paths and all(map(is_free, ports)):
        return {}
    fresh = free_addresses(len(ports), addresses)
    return dict(zip(ports, map(_port_of, fresh), strict=True))


def _secret_files(directory: ClusterDirectory, origin: Origin) -> set[Path]:
    """Where the keyring may be: a metaserver's configuration can name a file of its own."""
    replacer = _Replacer(directory, origin, {})
    configs = (directory.config_file(each.name) for each in directory.load().metaservers)
    named = (read_toml(config).get("secret_file") for config in configs if config.exists())
    return {directory.secret_file, *(replacer.path(str(text)) for text in named if text)}


def _port_of(text: str) -> int:
    """0 where the text is no address."""
    with contextlib.suppress(CurveError):
        if "/" not in text:
            return split_address(text)[1]
    return 0


class _Replacer:
    """Turns the original's paths and addresses into this directory's."""

    def __init__(
        self, directory: ClusterDirectory, origin: Origin, ports: Mapping[int, int]
    ) -> None:
        self._directory = directory
        self._homes = (*origin.paths, directory.path)
        self._ports = ports

    def value(self, text: str) -> str:
        if len(words := split_list(text)) > 1 and all(map(_port_of, words)):
            return ",".join(map(self.value, words))
        if (port := _port_of(text)) in self._ports:
            return f"{text.rpartition(':')[0]}:{self._ports[port]}"
        written = text.removeprefix("unix:")
        path = os.path.expanduser(written)
        # Of nested directories the inner one counts.
        homes = [home for home in self._homes if Path(path).is_relative_to(home)]
        if not homes:
            return text
        inside = Path(path).relative_to(max(homes, key=lambda home: len(home.parts)))
        return text.removesuffix(written) + str(self._directory.path / inside)

    def path(self, text: str) -> Path:
        return Path("/", expand_home(self.value(text)))  # services run in /

    def toml(self, config: Path) -> str:
        # The new secret is also for a service that had its own copy of the old one.
        secret = read_toml(config).get("secret_file") if self._ports else None
        with contextlib.suppress(ConfigError):
            if isinstance(secret, str) and isinstance(read_file(self.path(secret)), Key):
                secret = None  # a service with a key must not get the whole keyring
        new_secret = str(self._directory.secret_file)
        return with_strings(config, lambda old: new_secret if old == secret else self.value(old))

    def json(self, file: Path) -> str:
        def replace(fields: dict[str, Any]) -> dict[str, Any]:
            return {k: self.value(v) if isinstance(v, str) else v for k, v in fields.items()}

        return json.dumps(json.loads(file.read_text(), object_hook=replace), indent=2) + "\n"


def _rewritten_files(directory: ClusterDirectory, replacer: _Replacer) -> dict[str, str]:
    """New contents by path within the directory."""
    files = {config: replacer.toml(config) for config in _configs(directory)}
    files[directory.description_file] = replacer.json(directory.description_file)
    for exports in directory.run_dir.glob("exports/*.json"):
        with contextlib.suppress(ValueError):  # nobody else reads a damaged one either
            files[exports] = replacer.json(exports)
    files[directory.place_file] = place_record(directory)
    return {str(file.relative_to(directory.path)): text for file, text in files.items()}


# --- Changing the directory ---------------------------------------------------------------------


def _forget_original(directory: ClusterDirectory, origin: Origin) -> None:
    """Its processes, sockets and devices. The agent keeps its id, by which it finds and ends the
    attachments that the copied metaservers still list. Raises OSError.
    """
    leftovers = [*directory.run_dir.glob("*.pid"), *directory.run_dir.glob("exports/*.sock")]
    agent = directory.path / AGENT
    if agent.is_dir() and not origin.is_renamed:
        leftovers += [entry for entry in agent.iterdir() if entry.name != "id"]
    if not origin.is_renamed:
        remove_share_server_files(directory)  # `cp` has also copied the files of mounted shares
    for path in leftovers:
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink()
    for folder in {path.parent for path in leftovers}:
        sync_folder(folder)


def _apply(directory: ClusterDirectory) -> None:
    """Carries out relocation.json; may be repeated. Raises OSError, ConfigError."""
    try:
        plan = json.loads(directory.relocation_file.read_text())
        files, has_new_secret = dict(plan["files"]), plan["secret"]
    except (ValueError, KeyError, TypeError) as error:
        raise ConfigError(
            f"{directory.relocation_file} is damaged: {error}.", "Copy the directory again."
        ) from None
    for name, text in files.items():
        write_durably(directory.path / name, text)
    if has_new_secret:
        install_keyring(directory)
    directory.relocation_file.unlink()
    sync_folder(directory.path)
