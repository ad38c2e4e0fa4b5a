"""Copies a snapshot into a volume, as an ordinary client of the cluster.

The native client moves the data on its own thread, so the loop only starts one request per MiB. One
request at a time keeps the copy from competing with the clones that read the same snapshot. Thread:
the asyncio loop.
"""

from __future__ import annotations

import asyncio
import importlib
from collections.abc import Sequence

from curve_py.access.credential import Credential
from curve_py.backup.blocks import block_runs
from metaserver.features.snapshots.records import COPY_HOLDER

_PIECE_BYTES = 1024**2


class ClientImageCopier:
    """Implements layer_ports.ImageCopier."""

    def __init__(self, metaservers: Sequence[str], credential: Credential) -> None:
        self._metaservers = metaservers
        self._credential = credential

    async def copy(self, snapshot_name: str, volume_name: str) -> None:
        # Most metaservers never copy an image, so the client is loaded late, and off the loop.
        await asyncio.to_thread(importlib.import_module, "curve_py.client.async_cluster")
        from curve_py.client import AsyncCluster, AttachMode
        from curve_py.client.snapshots.diff import RangeScan

        async with AsyncCluster(self._metaservers, self._credential) as cluster:
            cluster.reports_failed_detach = False
            volumes = cluster.volumes()
            source = await volumes.open(
                snapshot_name, AttachMode.READ_ONLY, holder=COPY_HOLDER, raw=True
            )
            # The volume is hidden, so only the copier of an earlier leader can have it.
            target = await volumes.open(volume_name, holder=COPY_HOLDER, steal=True, raw=True)
            scan = RangeScan(source.size, 0)
            buffer = memoryview(bytearray(_PIECE_BYTES))
            for window in scan.windows():
                for offset, length in scan.take(window, await source.block_status(*window)):
                    end = offset + length
                    while offset < end:  # aligned pieces, so that whole blocks bypass the WAL
                        piece = buffer[: min(end - offset, _PIECE_BYTES - offset % _PIECE_BYTES)]
                        await source.readinto(offset, piece)
                        for start, run, is_zero in block_runs(bytes(piece)):
                            if not is_zero:
                                await target.write(offset + start, run)
                        offset += len(piece)
