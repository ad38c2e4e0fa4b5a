"""Metaservers that come back from an old copy of their disk (R19)."""

import shutil
import time

import pytest
from faults.reverted.machines import NEW, await_health, codes, read, write
from harness.faults import MIB
from harness.wait import eventually

from curve_py.errors import ConflictError, CurveError


@pytest.mark.parametrize("keeps_third", [False, True])
def test_a_returning_metaserver_leaves_the_choice_to_the_operator(machines, cluster, keeps_third):
    *reverted, third = (each.name for each in machines.description.metaservers)
    ours, theirs = f"ours{keeps_third:d}", f"theirs{keeps_third:d}"
    machines.snapshot(*reverted)
    machines.stop(*(each.name for each in machines.description.chunkservers))
    cluster.volumes().create(theirs, 64 * MIB)
    time.sleep(1.5)  # marks travel four times a second
    machines.stop()
    machines.revert(*reverted)
    machines.launch(*reverted)
    eventually(cluster.pools, "the two serve", retry_on=CurveError)
    cluster.volumes().create(ours, 64 * MIB)
    machines.launch(third)
    eventually(lambda: "metaserver_contradicted" in codes(cluster), "the third stops")
    cluster.volumes().resize(ours, 128 * MIB)
    assert "only copy" in machines.run("metaserver", "remove", third).stderr

    command = ["metaserver", "recover", *(["--keep", third] if keeps_third else [])]
    kept, lost = (theirs, ours) if keeps_third else (ours, theirs)
    assert machines.run(*command).returncode == 3
    assert machines.curve(*command, "--accept-loss")["volumes"] == [lost]
    machines.start()
    await_health(cluster)
    assert {ours, theirs} & {each.name for each in cluster.volumes().list()} == {kept}
    write(cluster, kept, NEW)
    assert machines.curve(*command, "--accept-loss")["discarded"] == []


def test_a_reverted_metaserver_is_rebuilt(machines, cluster):
    reverted, ignorant, whole = (each.name for each in machines.description.metaservers)
    machines.snapshot(reverted)
    machines.stop(ignorant)
    cluster.volumes().create("newer", 64 * MIB)
    time.sleep(1)  # marks travel four times a second
    machines.revert(reverted)
    machines.launch(reverted)
    log = machines.local.directory.log_file(reverted)
    eventually(lambda: "store_reverted" in log.read_text(), f"{whole} shows it its mark")
    machines.start()
    assert cluster.volumes().get("newer").size_bytes == 64 * MIB


def test_reverted_metadata_refuses_changes_until_it_is_restored(machines, cluster, tmp_path):
    names = [each.name for each in machines.description.metaservers]
    machines.snapshot(*names)
    witness = (
        machines.local.directory.data_dir(machines.description.chunkservers[0].name)
        / "metadata-progress"
    )
    before = witness.read_text()
    forgotten = cluster.volumes().create("forgotten", 64 * MIB)
    write(cluster, "forgotten", NEW)
    eventually(lambda: witness.read_text() != before, "a chunkserver has heard of it")
    machines.stop()
    machines.revert(*names)
    machines.start()
    eventually(lambda: "metadata_reverted" in codes(cluster), "the metaservers are told")
    with pytest.raises(ConflictError, match="earlier state"):
        cluster.volumes().create("next", 64 * MIB)

    machines.curve("metadata", "backup", "--to", f"file://{tmp_path}")
    machines.stop(*names)
    for name in names:
        shutil.rmtree(machines.local.directory.data_dir(name))
    machines.curve("metadata", "restore", "--from", f"file://{tmp_path}")
    (found,) = (each for each in cluster.volumes().list() if each.volume_id == forgotten.volume_id)
    assert read(cluster, found.name) == NEW
    cluster.volumes().create("next", 64 * MIB)
    assert read(cluster, "next") == bytes(4096)
