"""Adds and removes the metaservers of a `curve up` directory, together with their processes.

It also keeps the lists in etc/ current, because a restore or a copy of the directory starts from
those files. No data is deleted here. May block.
"""

from __future__ import annotations

import json
import re
import time
from dataclasses import replace

from curve_py.client.members.api import Metaservers
from curve_py.client.members.operations import WAIT_SECONDS, MetaserverList
from curve_py.discovery.directory import ClusterDirectory, Description
from curve_py.errors import CurveTimeoutError, UnavailableError
from curve_py.files import write_durably
from curve_py.local.cluster import LocalCluster
from curve_py.local.processes import console_script

_MEMBER_TABLE = re.compile(r"\n?^\[\[members\]\].*\n(?:[^\[\n].*\n?|\n(?!\[))*", re.MULTILINE)
_ADDRESS_LIST = re.compile(r'^metaservers *= *\[(?:"[^"]*"|[\s,])*\]', re.MULTILINE)


class LocalMetaservers:
    """Every method raises CurveError."""

    def __init__(self, directory: ClusterDirectory, calls: Metaservers) -> None:
        self._directory = directory
        self._cluster = LocalCluster(directory)
        self._calls = calls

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
        addresses = f"metaservers = {json.dumps([m.grpc_address for m in listed.members])}"
        for path in self._directory.path.glob("etc/*.toml"):
            if path.stem in description.removed:
                continue
            before = path.read_text()
            text, tables = _MEMBER_TABLE.subn("", _ADDRESS_LIST.sub(lambda _: addresses, before))
            text += listed.members_toml() if tables else ""
            if text != before:
                write_durably(path, text)
