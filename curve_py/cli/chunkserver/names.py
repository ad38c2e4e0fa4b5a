"""What chunkservers are called, as `curve status` shows them.

A chunkserver that `curve up` created has the name of its entry in the cluster directory. Any other
has `ChunkserverInfo.name`. The metaservers' sentences name chunkservers by address.
"""

from __future__ import annotations

import re
from dataclasses import asdict
from typing import Any

from curve_py.client import ChunkserverInfo, Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import UnavailableError


class Names:
    """The names that one cluster directory gives to its chunkservers."""

    def __init__(self, directory: ClusterDirectory) -> None:
        known = directory.load().chunkservers if directory.exists else []
        self._names = {local.data_address: local.name for local in known}
        addresses = "|".join(map(re.escape, self._names)) or "(?!)"
        self._address = re.compile(rf"(?:\b[Cc]hunkserver )?(?<![\w.:])({addresses})(?!\d)")

    def __bool__(self) -> bool:
        return bool(self._names)

    def of(self, chunkserver: ChunkserverInfo) -> str:
        return self._names.get(chunkserver.data_address, chunkserver.name)

    def told(self, text: str) -> str:
        """The text with the directory's name before each address. Such a name says "chunkserver"
        itself, so it replaces that word.
        """
        return self._address.sub(lambda found: f"{self._names[found[1]]} ({found[1]})", text)

    def fields(self, chunkserver: ChunkserverInfo) -> dict[str, Any]:
        """The chunkserver's JSON object, with its name."""
        return {"name": self.of(chunkserver), **asdict(chunkserver)}


def check_attachable(directory: ClusterDirectory, volume: str) -> None:
    """Raises UnavailableError, which names the chunkservers that the volume needs and lacks."""
    try:
        with Cluster.connect(directory.path) as cluster:
            cluster.volumes().check_attachable(volume)
    except UnavailableError as error:
        raise UnavailableError(Names(directory).told(error.message), error.remedy) from None
