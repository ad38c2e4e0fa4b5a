"""Writes cluster-VERSION.tar.xz: the directory of a cluster of a release that was killed.

Run it with the Python of an installation of that release (docs/development.md):

    RELEASE/bin/python write_cluster.py cluster-VERSION.tar.xz

The archive has `cluster/` without its logs, and `expected/` with what the release said
about its volumes and stores. `expected/VOLUME/OFFSET` holds the bytes that a read must return. They
come from a model in this file, not from reads. The cluster of 0.1.0 lacks its secret. That of 0.2.0
is strict, and also has what additions.py creates. Each later one adds its additions_X_Y.py.
"""

from __future__ import annotations

import contextlib
import inspect
import json
import math
import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from harness.wait import eventually

from curve_py.client import AttachMode, Cluster
from curve_py.errors import ExistsError
from curve_py.proto import meta_pb2 as pb

try:
    import additions

    from curve_py.bench.systems import CurveSystem
    from curve_py.local import ports
    from curve_py.local.cluster import ClusterDirectory, LocalCluster, service_names
except ModuleNotFoundError:  # release 0.1.0
    from curve_py.cli.bench.systems import CurveSystem
    from curve_py.cli.local import ports
    from curve_py.cli.local.cluster import ClusterDirectory, LocalCluster, service_names

    additions = None

if HAS_GUARDS := hasattr(Cluster, "mirrors"):  # since release 0.3.0
    import additions_0_3
if HAS_POLICIES := hasattr(Cluster, "policies"):  # since release 0.4.0
    import additions_0_4
if HAS_PAUSES := "PausePolicy" in pb.DESCRIPTOR.services_by_name["MetaService"].methods_by_name:
    import additions_0_5  # since release 0.5.0
if HAS_MOVES := "follows_moves" in pb.AttachVolumeRequest.DESCRIPTOR.fields_by_name:
    import additions_0_6  # since release 0.6.0

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
# The stores remember their peers' addresses, and call them after a start. No other cluster on a
# test machine listens on this loopback address.
ports.LOOPBACK = "127.0.1.0"
# Every store option of release 0.1.0.
STORE_SETTINGS = """server = "{name}"
wal_bytes = "64MiB"

[options]
checkpoint_idle_ms = 200
checkpoint_interval_ms = 3600000
lease_ms = 300
beat_ms = 50
election_min_ms = 20
election_max_ms = 170
background_blocks_max = 16
wal_inflight_appends_max = 2
scrub_bytes_per_second = 8388608
scrub_interval_s = 604800
"""
# By volume: the offset and size of each range that the test reads. Only `far` has others.
RANGES = {
    "plain": [(0, 20 * MIB)],
    "striped": [(0, 64 * MIB)],
    "grown": [(0, 40 * MIB)],
    "held": [(0, 16 * MIB)],
    "far": [(region * 16 * GIB - MIB, 2 * MIB) for region in (1, 2, 3)],
}


class Model:
    """Writes to volumes, and keeps what they must contain."""

    def __init__(self) -> None:
        self.content = {
            (name, start): bytearray(size) for name in RANGES for start, size in RANGES[name]
        }

    def write(self, volume, name, offset, size, word):
        """Each 512 bytes name their place and `word`, so misplaced or stale data shows."""
        places = range(offset, offset + size, 512)
        data = b"".join(f"{word} {name} {at}\n".encode().rjust(512, b".") for at in places)
        volume.write(offset, data)
        self._note(name, offset, data)

    def discard(self, volume, name, offset, size):
        volume.discard(offset, size)
        self._note(name, offset, bytes(size))

    def zero(self, volume, name, offset, size):
        volume.write_zeroes(offset, size, keep_space=True)
        self._note(name, offset, bytes(size))

    def copy(self, source, name):
        self.content[name, 0] = self.content[source, 0].copy()

    def _note(self, name, offset, data):
        for (known, start), content in self.content.items():
            if known == name and start <= offset < start + len(content):
                content[offset - start : offset - start + len(data)] = data


def write_round(volumes, model, word, shift):
    """The second round is shifted, so that it covers only a part of the first."""
    with volumes.open("plain") as volume:
        model.write(volume, "plain", shift, 256 * KIB, f"{word}-large")  # bypasses the WAL
        model.write(volume, "plain", MIB + shift // 16, 12 * KIB, f"{word}-small")
        model.write(volume, "plain", 2 * MIB + 512 + shift // 128, 1024, f"{word}-small")
        model.write(volume, "plain", 16 * MIB - 8 * KIB + shift // 16, 16 * KIB, f"{word}-small")
        model.write(volume, "plain", 4 * MIB + 4 * shift, 256 * KIB, f"{word}-large")
        model.discard(volume, "plain", 4 * MIB + 60 * KIB + 2 * shift, 72 * KIB)
        model.zero(volume, "plain", 8 * KIB + shift // 2, 8 * KIB)
    with volumes.open("striped") as volume:
        model.write(volume, "striped", shift, 320 * KIB, f"{word}-large")
        model.write(volume, "striped", 63 * MIB + shift - 4 * KIB, 8 * KIB, f"{word}-small")
    with volumes.open("far") as volume:
        for start, _ in RANGES["far"]:
            model.write(volume, "far", start + MIB - 8 * KIB + shift // 16, 16 * KIB, word)
    with volumes.open("grown") as volume:
        volume.resize(volume.size + 16 * MIB)
        model.write(volume, "grown", volume.size - 4 * KIB, 4 * KIB, f"{word}-small")
    volumes.create("deleted", 16 * MIB)
    with volumes.open("deleted") as volume:
        model.write(volume, "deleted", 0, 68 * KIB, word)
    volumes.delete("deleted")


def fill_metaserver_logs(cluster, directory):
    """A metaserver takes a snapshot when half of its WAL is used. Refused commands are logged
    too, and leave little in the state.
    """
    while len(list(directory.glob("data/metaserver-*/snapshot"))) < 3:
        request = pb.CreateVolumeRequest(name="plain", size_bytes=MIB, labels={"x": "\1" * 16000})
        with contextlib.suppress(ExistsError):
            cluster.client.call("CreateVolume", request)


def curve(*words):
    command = [Path(sys.executable).with_name("curve"), *words, "--json"]
    return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)


def start(local, description):
    local.start_missing(description)
    local.wait_ready(description, lambda *_: None)


def live_and_die(local, description, model):
    """Returns the list of volumes as it was at the kill."""
    directory = local.directory.path
    start(local, description)
    with Cluster.connect(directory) as cluster:
        volumes = cluster.volumes()
        volumes.create("plain", 20 * MIB)
        volumes.create("striped", 64 * MIB, stripe_unit_bytes=64 * KIB, stripe_count=4)
        volumes.create("grown", 8 * MIB)
        volumes.create("far", 64 * GIB)
        write_round(volumes, model, "flushed", 0)
        if additions:
            additions.add_round(cluster, model, directory, "flushed")
            additions.add_once(cluster, model)
        if HAS_GUARDS:
            additions_0_3.add_round(cluster, model, "flushed")
            additions_0_3.add_mirrors(cluster, model, directory.parent)
            if HAS_POLICIES:
                additions_0_4.add_round(cluster, model, directory.parent, "flushed")
            if HAS_PAUSES:
                additions_0_5.add_once(cluster, model, local)
                additions_0_5.add_round(cluster, model, directory.parent, "flushed")
            if HAS_MOVES:
                additions_0_6.add_once(cluster)
                additions_0_6.add_round(cluster, model, directory, "flushed")
            additions_0_3.add_delta_log(cluster, local)
        fill_metaserver_logs(cluster, directory)
    CurveSystem(local).wait_drained()
    local.stop(description)
    for config in directory.glob("etc/chunkserver-*.toml"):  # no flush from here on
        config.write_text(config.read_text().replace("idle_ms = 200", "idle_ms = 3600000"))
    if HAS_GUARDS:
        additions_0_3.grow_first_store(local)

    start(local, description)
    cluster = Cluster.connect(directory)
    cluster.create_pool("second", replica_count=3, copyset_count=2)
    eventually(lambda: all(pool.state == "ready" for pool in cluster.pools()), seconds=math.inf)
    volumes = cluster.volumes()
    volumes.create("held", 16 * MIB, pool="second")
    write_round(volumes, model, "logged", 64 * KIB)
    if additions:
        additions.add_round(cluster, model, directory, "logged")
    if HAS_GUARDS:
        additions_0_3.add_round(cluster, model, "logged")
    if HAS_POLICIES:
        additions_0_4.add_round(cluster, model, directory.parent, "logged")
        additions_0_4.await_pruning()
    if HAS_PAUSES:
        additions_0_5.add_round(cluster, model, directory.parent, "logged")
        additions_0_5.add_refusal(cluster)
    if HAS_MOVES:
        additions_0_6.add_round(cluster, model, directory, "logged")
    first = volumes.open("held", holder="first")
    model.write(first, "held", 0, 8 * KIB, "logged-first")
    # Releases before 0.6.0 steal without being asked.
    steal = {"steal": True} if "steal" in inspect.signature(volumes.open).parameters else {}
    second = volumes.open("held", AttachMode.EXCLUSIVE, holder="second", **steal)
    model.write(second, "held", 4 * KIB, 8 * KIB, "logged-second")
    listed = curve("volume", "list", "--dir", directory)["volumes"]
    model.write(second, "held", MIB, 4 * KIB, "logged-last")
    for pid in [local.processes.pid(name) for name in service_names(description)]:
        os.kill(pid, signal.SIGKILL)
    eventually(
        lambda: not any(map(local.processes.pid, service_names(description))), seconds=math.inf
    )
    return listed, (first, second)  # closing them would wait for the metaservers


def main(archive):
    with tempfile.TemporaryDirectory(prefix="curve-released-") as made:
        top, model = Path(made), Model()
        local = LocalCluster(ClusterDirectory(top / "cluster"), copysets=4)
        description = local.describe(3, 3, 64 * MIB)
        if additions:
            additions.create_keyring(local.directory)
        for server in description.chunkservers:
            with open(local.directory.config_file(server.name), "a") as config:
                config.write(STORE_SETTINGS.format(name=server.name))
        try:
            volumes, _open = live_and_die(local, description, model)
        finally:
            local.stop(description)
        for (name, offset), content in model.content.items():
            (top / "expected" / name).mkdir(parents=True, exist_ok=True)
            (top / "expected" / name / str(offset)).write_bytes(content)
        stores = {
            server.name: curve("store", "inspect", local.directory.data_dir(server.name))
            for server in description.chunkservers
        }
        (top / "expected/said.json").write_text(json.dumps({"volumes": volumes, "stores": stores}))
        for file in top.rglob("*"):
            if file.is_file() and file.stat().st_size > MIB:
                subprocess.run(["fallocate", "--dig-holes", file], check=True)
        command = ["tar", "--create", "--sparse", "--sort=name", "--use-compress-program=xz -3"]
        command += ["--exclude=secret"] * (not additions) + ["--exclude=*.log", "--file", archive]
        subprocess.run([*command, "--directory", top, "cluster", "expected"], check=True)
    os._exit(0)  # without closing the two attachments


if __name__ == "__main__":
    main(Path(sys.argv[1]).absolute())
