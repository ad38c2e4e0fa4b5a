"""Which chunkserver is meant by what a person typed."""

from __future__ import annotations

from curve_py.client import ChunkserverInfo, Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import InvalidError, NotFoundError

_PREFIX_CHARACTERS_MIN = 4
HELP = "Store id or its first characters, data address, or name in `curve status`."


def find_chunkserver(cluster: Cluster, directory: ClusterDirectory, text: str) -> ChunkserverInfo:
    """Raises NotFoundError, or InvalidError when several are meant."""
    known = cluster.chunkservers()
    address = text
    if directory.exists:
        named = {local.name: local.data_address for local in directory.load().chunkservers}
        address = named.get(text, text)
    found = [c for c in known if address == c.data_address and c.life != "removed"]
    if not found:
        found = [c for c in known if text == c.name]
    if not found and len(text) >= _PREFIX_CHARACTERS_MIN:
        found = [c for c in known if c.store_id.startswith(text.lower())]
    if not found:
        found = [
            c for c in known if text and text in (c.server, c.hostname) and c.life != "removed"
        ]
    if not found:
        raise NotFoundError(f"There is no chunkserver '{text}'.", "See: curve chunkserver list")
    if len(found) > 1:
        stores = ", ".join(f"{c.store_id[:8]} ({c.state})" for c in found)
        raise InvalidError(
            f"'{text}' means {len(found)} chunkservers: {stores}.",
            "Name one by its store id, see: curve chunkserver list",
        )
    return found[0]


def find_host(cluster: Cluster, name: str) -> list[ChunkserverInfo]:
    """Returns the chunkservers with this `server`, or else this host name. Raises NotFoundError."""
    known = [c for c in cluster.chunkservers() if c.life != "removed"]
    found = [c for c in known if c.server == name] or [c for c in known if c.hostname == name]
    if not name or not found:
        raise NotFoundError(f"No chunkserver runs on '{name}'.", "See: curve chunkserver list")
    return found
