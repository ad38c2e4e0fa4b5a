"""A store and a metaserver's log that one architecture wrote open on the other."""

from __future__ import annotations

import pytest
from aarch64.sample_volume import VOLUME_BYTES, sample_writes, wrong_sectors
from aarch64.user_actions import (
    create,
    curve,
    kill_cluster,
    read,
    wait_for_checkpoint,
    write,
    write_and_kill,
)
from vm.common.guest_bed import Host
from vm.common.programs import shell


@pytest.mark.parametrize("origin", ["x86-64", "aarch64"])
def test_a_killed_cluster_recovers_on_the_other_architecture(origin, guest, shared, scratch):
    writer, reader = (guest, Host()) if origin == "aarch64" else (Host(), guest)
    home, archive = scratch / f"from-{origin}", shared / "cluster.tar"
    flushed, logged, after = map(sample_writes, (1, 2, 3))
    access, before = {"dir": home}, flushed + logged
    shape = ["--metaservers=1", "--chunkservers=1", "--store-size=64MiB"]

    writer.call(curve, "up", "--dir", home, *shape)
    writer.call(create, access, "moved", VOLUME_BYTES)
    writer.call(write, access, "moved", flushed)
    writer.call(wait_for_checkpoint, home)
    writer.call(write_and_kill, home, "moved", logged)

    writer.call(shell, f"for log in {home}/data/*/wal; do fallocate --dig-holes $log; done")
    writer.call(shell, f"tar -b 512 --create --sparse --file {archive} -C {home} .")
    reader.call(shell, f"mkdir -p {home}; tar -b 512 --extract --file {archive} -C {home}")
    store = curve("store", "inspect", home / "data/chunkserver-1")  # the host's copy
    assert store["blocks_mapped"] > 0
    assert store["wal"]["records"] > 0

    reader.call(curve, "up", "--dir", home)
    assert wrong_sectors(reader.call(read, access, "moved"), before) == []
    reader.call(write, access, "moved", after)
    assert wrong_sectors(reader.call(read, access, "moved"), before + after) == []
    reader.call(kill_cluster, home)
