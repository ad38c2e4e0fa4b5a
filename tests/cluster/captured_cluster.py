"""Switches data TLS on and off under I/O, and prints what the packets show in each state.

test_tickets.py runs this in a network namespace of its own, whose only traffic is this cluster's.
"""

from __future__ import annotations

import contextlib
import json
import os
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.cluster import RunningCluster

ETH_P_IP = 0x0800
PATTERN = b"written pattern."
BLOCK = PATTERN * 256
BLOCK_COUNT = 32
WITHIN_HOST = (("off", "127.0.0.1"), ("on", "127.0.0.1"))


def send_from(source):
    route = f"local 127.0.0.1 dev lo table local src {source}"
    subprocess.run(["ip", "route", "replace", *route.split()], check=True)


def capture(cluster, volume):
    """Sizes are multiples of what was written."""
    packets, name = bytearray(), f"named-{os.urandom(8).hex()}"
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as tap:
        tap.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8 << 20)
        tap.bind(("lo", ETH_P_IP))
        tap.setblocking(False)

        def drain():
            with contextlib.suppress(BlockingIOError):
                while True:
                    packets.extend(tap.recv(1 << 17))

        cluster.volumes().create(name, "16MiB")  # the name crosses gRPC and the metaservers' log
        for _ in range(BLOCK_COUNT):
            drain()
            volume.write(0, BLOCK)
            assert volume.read(0, len(BLOCK)) == BLOCK
        drain()
    written = BLOCK_COUNT * len(BLOCK)
    return {
        "traffic": len(packets) / written,
        "copies": packets.count(PATTERN) * len(PATTERN) / written,
        "name": name.encode() in packets,
    }


def main(directory):
    assert "UP" not in subprocess.check_output(["ip", "-brief", "link"], text=True), "not apart"
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    send_from("127.0.0.2")  # so the connections seem to leave the host
    running = RunningCluster(directory)
    try:
        running.up("--strict")
        with running.connect() as cluster, ThreadPoolExecutor() as pool:
            cluster.volumes().create("captured", "16MiB")
            with cluster.volumes().open("captured") as volume:
                seen = [capture(cluster, volume)]
                for state, source in (("off", "127.0.0.2"), ("on", "127.0.0.2"), *WITHIN_HOST):
                    send_from(source)
                    switch = pool.submit(running.curve, "security", "data-tls", state)
                    while not switch.done():
                        volume.write(1 << 20, data := os.urandom(128 << 10))
                        assert volume.read(1 << 20, len(data)) == data
                    switch.result()
                    seen.append(capture(cluster, volume))
        json.dump(seen, sys.stdout)
    finally:
        running.run("down", "--delete")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
