"""Adds and removes the metaservers of a `curve up` directory, together with their processes.

It also keeps the lists in etc/ current, because a restore or a copy of the directory starts from
those files. No data is deleted here. May block.
"""

from __future__ import annotations

import time
import tomllib
from dataclasses import replace
from pathlib import Path

from curve_py.client.discovery.directory import ClusterDirectory, Description
from curve_py.client.members.api import Metaservers
from curve_py.client.members.operations import WAIT_SECONDS, MetaserverList
from curve_py.errors import CurveTimeoutError, UnavailableError
from curve_py.local.cluster import LocalCluster
from curve_py.local.processes import console_script
from curve_py.local.settings_files import set_key
from curve_py.parsing.user_files import read_toml


class LocalMetaservers:
    """Every method raises CurveError."""

    def __init__(self, directory: ClusterDirectory, calls: Metaservers) -> None:
        self._directory = directory
        self._cluster = LocalCluster(directory)
        self._calls = calls
        self._configs(directory.load())  # A broken file must fail before the members change.

    def add(self, replaces: str = "") -> MetaserverList:
        """Starts a new metaserver, and waits until it votes and `replaces` has left."""
        with self._cluster.locked():
            description = self._directory.load()
            self._cluster.describe_metaservers(description, 1)
            new = description.metaservers[-1]
            listed = self._calls.add(
                new.grpc_address, new.peer_address, node_id=new.node_id, replaces=replaces
            )
            self._save(description, listed)
            config = str(self._directory.config_file(new.name))
            command = [console_script("curve-metaserver"), "--config", config, "--join"]
            self._cluster.processes.start(new.name, command)
            deadline = time.monotonic() + WAIT_SECONDS
            while (words := self._cluster.processes.ended_with(new.name)) is None:
                try:
                    return replace(self._finish(1.0), node_id=new.node_id)
                except CurveTimeoutError:
                    if time.monotonic() > deadline:
                        raise
            self._calls.remove(new.node_id)
            self._finish(WAIT_SECONDS)
            raise UnavailableError(
                f"{new.name} was not added, because it has ended: {words}",
                f"See {self._directory.log_file(new.name)}.",
            )

    def finish(self) -> MetaserverList:
        """Waits for the change that runs. Then it stops and forgets the metaservers that left."""
        with self._cluster.locked():
            return self._finish(WAIT_SECONDS)

    def _finish(self, timeout_seconds: float) -> MetaserverList:
        listed = self._calls.wait(timeout_seconds)
        ids = {member.node_id for member in listed.members}
        description = self._directory.load()
        gone = [each.name for each in description.metaservers if each.node_id not in ids]
        self._cluster.processes.stop(gone)
        description.metaservers = [m for m in description.metaservers if m.node_id in ids]
        description.removed += gone
        self._save(description, listed)
        return listed

    def _save(self, description: Description, listed: MetaserverList) -> None:
        self._directory.save(description)
        self._cluster.write_configs(description)
        lists = tomllib.loads(listed.members_toml())
        lists["metaservers"] = [member.grpc_address for member in listed.members]
        for path, keys in self._configs(description).items():
            for key in lists.keys() & keys:
                set_key(path, key, lists[key])

    def _configs(self, description: Description) -> dict[Path, set[str]]:
        """The settings files in use, each with its top-level keys."""
        paths = self._directory.path.glob("etc/*.toml")
        return {p: set(read_toml(p)) for p in paths if p.stem not in description.removed}
