"""`curve top` and the rates behind it, under the I/O of real clients."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest


def test_each_volume_shows_its_own_io(cluster):
    stop = threading.Event()
    cluster.settled()
    with cluster.connect() as client, ThreadPoolExecutor() as threads:
        volumes = client.volumes()
        ids = {
            n: volumes.create(n, "4MiB").volume_id for n in ("top-read", "top-write", "top-idle")
        }

        def work():
            with volumes.open("top-read") as read, volumes.open("top-write") as written:
                while not stop.wait(0.005):
                    written.write(0, bytes(128 << 10))
                    for _ in range(4):
                        read.read(0, 4096)

        def reading(sort, order):
            """A slow machine may pause the I/O for a whole reading."""
            for _ in range(20):
                shown = cluster.curve("top", "--sort", sort)
                if [each["name"] for each in shown["volumes"] if each["name"] in ids] == order:
                    return shown
            raise AssertionError(shown)

        working = threads.submit(work)
        try:
            reading("bandwidth", ["top-write", "top-read"])
            shown = reading("iops", ["top-read", "top-write"])
            chosen = client.activity([ids["top-write"], ids["top-idle"]]).volumes
            text = cluster.run("top", json=False).stdout
        finally:
            stop.set()
            working.result()
            for name in ids:
                volumes.delete(name)
    read, written = (each["rates"] for each in shown["volumes"] if each["name"] in ids)
    assert read["read_bytes_per_second"] / 4096 == pytest.approx(read["read_iops"], abs=0.1)
    assert written["write_bytes_per_second"] / 2**17 == pytest.approx(
        written["write_iops"], abs=0.1
    )
    assert (read["write_iops"], written["read_iops"]) == (0, 0)
    assert written["write_latency_us"] > 0
    of_stores = sum(each["rates"]["read_iops"] for each in shown["stores"])
    assert of_stores == pytest.approx(shown["total"]["read_iops"], abs=0.3)
    assert {each.name for each in chosen} <= {"top-write"}
    assert "chunkserver-" in text
