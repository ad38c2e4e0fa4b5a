"""The hosts of a cluster, as its chunkservers name them."""

from collections import defaultdict
from collections.abc import Iterable
from typing import Any

from curve_py.client import ChunkserverInfo


def host_fields(chunkservers: Iterable[ChunkserverInfo]) -> list[dict[str, Any]]:
    """As in docs/reference/cli.md."""
    by_server: defaultdict[str, list[ChunkserverInfo]] = defaultdict(list)
    for each in chunkservers:
        if each.life != "removed":
            by_server[each.server].append(each)
    return [
        {
            "name": name,
            "zone": stores[0].zone,
            "hostname": stores[0].hostname,
            "store_ids": [each.store_id for each in stores],
            "stores_up": sum(each.state == "up" for each in stores),
            "used_bytes": sum(each.used_bytes for each in stores),
            "capacity_bytes": sum(each.capacity_bytes for each in stores),
            "versions": sorted({each.version for each in stores if each.version}),
        }
        for name, stores in sorted(by_server.items())
    ]
