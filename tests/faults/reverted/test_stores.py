"""Chunkservers that come back from an old copy of their disk (R19)."""

import contextlib
import json
import re
import signal
import urllib.request

import pytest
import zstandard
from faults.reverted.machines import NEW, OLD, await_health, codes, read, write
from harness.faults import MIB
from harness.wait import eventually

from curve_py.errors import ConflictError, FencedError
from curve_py.proto import transfer_pb2
from metaserver.domain.state_file import restore


def committed_marks(cluster):
    piece = cluster.client.call("ReadMetadata", transfer_pb2.ReadMetadataRequest())
    state = restore([zstandard.ZstdDecompressor().decompressobj().decompress(piece.data)])
    return {each.mark for each in state.marks.values()}


def snapshot_with_witness(machines, cluster, names):
    """Returns once the metaservers have recorded that these stores are past their snapshots."""
    machines.snapshot(*names)
    before = committed_marks(cluster)  # they may be from any earlier run
    cluster.volumes().create("probe", MIB)

    def are_all_new():
        write(cluster, "probe", NEW)
        return len(committed_marks(cluster) - before) == len(machines.description.chunkservers)

    eventually(are_all_new, "newer marks are committed", pause_seconds=0.5)
    cluster.volumes().delete("probe")


def test_a_reverted_store_has_no_vote_until_it_is_rebuilt(machines, cluster):
    reverted, ignorant, whole = (each.name for each in machines.description.chunkservers)
    cluster.volumes().create("one", 64 * MIB)
    write(cluster, "one", OLD)
    snapshot_with_witness(machines, cluster, [reverted])
    machines.stop(ignorant)
    write(cluster, "one", NEW)
    machines.stop()
    machines.revert(reverted)
    machines.launch(*(each.name for each in machines.description.metaservers))
    eventually(lambda: "chunkserver_down" in codes(cluster), "the metaservers serve")
    machines.launch(reverted, ignorant)
    eventually(lambda: {"store_reverted", "copysets_without_leader"} <= codes(cluster), "it waits")
    machines.launch(whole)
    assert read(cluster, "one") == NEW
    eventually(lambda: "store_was_reverted" in codes(cluster), "it is rebuilt")
    machines.all_run()


def acknowledge_losses(cluster):
    marked = [each for each in cluster.volumes().list() if each.lost_at_ms]
    return [cluster.volumes().acknowledge_loss(each.name, each.lost_at_ms).name for each in marked]


def test_a_reverted_majority_waits_for_the_operator(machines, cluster):
    names = [each.name for each in machines.description.chunkservers]
    cluster.volumes().create("all", 64 * MIB)
    with cluster.volumes().open("all") as fenced:
        fenced.write(0, OLD)
        machines.snapshot(*names)
        with cluster.volumes().open("all", steal=True) as later:
            later.write(0, NEW)
        cluster.snapshots().create("all@lost")
        machines.caught_up()
        machines.revert(*names)
        machines.launch(*names)
        eventually(lambda: "majority_reverted" in codes(cluster), "the stores wait")
        machines.curve("copyset", "recover", "--accept-loss")
        assert read(cluster, "all") == OLD
        with pytest.raises(FencedError):
            fenced.write(0, NEW)
    assert "snapshot_damaged" in codes(cluster)
    assert "majority_reverted" not in codes(cluster)
    cluster.snapshots().delete("all@lost")
    assert "all" in acknowledge_losses(cluster)


def await_election(machines, name):
    (store,) = (each for each in machines.description.chunkservers if each.name == name)

    def leads():
        with urllib.request.urlopen(f"http://{store.http_address}/metrics", timeout=10) as page:
            return re.search(
                rb'^curve_chunkserver_replicas\{role="leader"\} [1-9]', page.read(), re.M
            )

    eventually(leads, "the stores go on without the metaservers", retry_on=OSError)


def test_two_that_went_on_before_any_witness_yield_to_the_intact_replica(machines, cluster):
    *reverted, intact = (each.name for each in machines.description.chunkservers)
    cluster.volumes().create("forked", 64 * MIB)
    snapshot_with_witness(machines, cluster, reverted)
    write(cluster, "forked", NEW)
    cluster.snapshots().create("forked@s")
    machines.caught_up()
    machines.stop()
    machines.revert(*reverted)
    machines.launch(*reverted)
    await_election(machines, reverted[0])
    machines.launch(intact, *(each.name for each in machines.description.metaservers))
    eventually(lambda: "majority_reverted" in codes(cluster), "the stores stop")
    eventually(lambda: machines.chunkserver(cluster, intact).state == "up")
    right, wrong = (machines.chunkserver(cluster, each).store_id for each in (intact, reverted[0]))
    machines.signal(reverted[1], signal.SIGSTOP)  # the recovery waits for it
    try:
        assert cluster.recover_copysets(accept_loss=True, keep=right)
        with pytest.raises(ConflictError, match="another choice"):
            cluster.recover_copysets(accept_loss=True, keep=wrong)
        told = json.loads(machines.run("copyset", "recover").stdout)
    finally:
        machines.signal(reverted[1], signal.SIGCONT)
    machines.curve("copyset", "recover", "--accept-loss", "--keep", intact)
    assert "forked" in told["volumes"]
    assert "forked@s" in told["snapshots"]
    assert read(cluster, "forked") == read(cluster, "forked@s") == NEW
    assert "forked" in acknowledge_losses(cluster)
    await_health(cluster)
    assert machines.curve("volume", "check", "forked")["differences"] == []


@pytest.mark.parametrize("goes_on", [False, True])
def test_the_current_disks_return_and_only_misled_clients_are_fenced(machines, cluster, goes_on):
    names = [each.name for each in machines.description.chunkservers]
    metaservers = [each.name for each in machines.description.metaservers]
    name = cluster.volumes().create(f"misled{goes_on:d}", 64 * MIB).name
    with cluster.volumes().open(name) as volume:
        volume.write(0, OLD)
        snapshot_with_witness(machines, cluster, names)
        volume.write(0, NEW)
        machines.revert(*names)
        if goes_on:
            machines.stop(*metaservers)
        machines.launch(*names)
        if goes_on:
            await_election(machines, names[0])
            machines.launch(*metaservers)

        def held():
            found = (each for each in cluster.health().findings if each.code == "majority_reverted")
            return [each for each in found if ("were ended" in each.message) == goes_on]

        eventually(held, "a majority waits", holds=lambda found: len(found) >= 2)
        machines.revert(*names)
        machines.launch(*names)
        assert (name in acknowledge_losses(cluster)) == goes_on
        await_health(cluster)
        with pytest.raises(FencedError) if goes_on else contextlib.nullcontext():
            assert volume.read(0, 4096) == NEW
    assert read(cluster, name) == NEW


def test_a_pool_of_two_goes_on_by_itself_if_a_revert_takes_a_replica_away(machines, cluster):
    name = machines.description.chunkservers[0].name
    snapshot_with_witness(machines, cluster, [name])
    cluster.create_pool("pair", copyset_count=4, replica_count=2, accept_risk=True)
    cluster.volumes().create("paired", 512 * MIB, pool="pair", stripe_count=32)
    offsets = range(0, 512 * MIB, 16 * MIB)
    with cluster.volumes().open("paired") as volume:
        for offset in offsets:
            volume.write(offset, NEW)
        machines.caught_up()
        machines.revert(name)
        machines.launch(name)
        await_health(cluster)
        assert {volume.read(offset, 4096) for offset in offsets} == {NEW}
