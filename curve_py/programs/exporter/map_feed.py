"""The map feed holds an attachment for a native program, and passes it the volume's maps.

It writes each map to standard output as a little-endian u32 with the length, followed by the bytes
(docs/formats/volume-map.md). The map of the attach comes first, and then every newer one. The feed
detaches when standard input or standard output is closed. While a request waits, the program writes
its stall to standard input again and again, and the feed reports it.
"""

from __future__ import annotations

import os
import select
import struct
import threading
from collections import deque

from curve_py.client.cluster import Cluster
from curve_py.client.core.attachment import attach_blocking, attach_request, try_to_detach
from curve_py.client.core.calls import run
from curve_py.client.core.map_watch import MapWatcher
from curve_py.client.core.stalls import STALL, StallReporter
from curve_py.errors import FencedError
from curve_py.records.volumes import AttachMode

_POLL_MS = 200


def feed_maps(cluster: Cluster, volume: str, mode: AttachMode) -> None:
    """Blocks until the reader is gone. Raises FencedError if the attachment is lost."""
    holder = f"{os.uname().nodename} pid {os.getppid()} map-feed"[:128]
    request = attach_request(volume, mode, holder)
    attachment = attach_blocking(cluster.client, request)
    lost: list[str] = []
    ended = threading.Event()

    def write(encoded: bytes) -> None:
        try:
            _write_all(struct.pack("<I", len(encoded)) + encoded)
        except OSError:
            ended.set()

    def lose(reason: str) -> None:
        lost.append(reason)
        ended.set()

    write(attachment.encoded_map)
    watcher = MapWatcher(cluster.metaservers, cluster.credential, attachment, write, lose)
    latest: deque[bytes] = deque(maxlen=1)
    stalls = StallReporter(
        cluster.metaservers, cluster.credential, lambda: latest.pop() if latest else b""
    )
    try:
        _wait_for_end(ended, latest)
    finally:
        stalls.close()
        watcher.close()
        if not lost:
            run(cluster.client, try_to_detach(attachment))
    if lost:
        raise FencedError(lost[0])


def _write_all(data: bytes) -> None:
    while data:
        data = data[os.write(1, data) :]


def _wait_for_end(ended: threading.Event, stalls: deque[bytes]) -> None:
    """Waits until `ended` is set, standard input ends, or standard output has no reader."""
    poll = select.poll()
    poll.register(0, select.POLLIN | select.POLLHUP)
    poll.register(1, select.POLLERR)
    while not ended.is_set():
        for descriptor, event in poll.poll(_POLL_MS):
            if descriptor == 1 and event & (select.POLLERR | select.POLLHUP):
                return
            if descriptor == 0:
                try:
                    data = os.read(0, 64 * STALL.size)
                except OSError:
                    return
                if not data:
                    return
                if len(data) % STALL.size == 0:
                    stalls.append(data[-STALL.size :])
