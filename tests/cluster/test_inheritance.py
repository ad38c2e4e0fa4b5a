"""The table of what a clone, a restore and a move inherit, and what the commands say about it."""

from __future__ import annotations

import pytest
from harness.cluster import RunningCluster
from harness.models.volume import KIB, MIB
from harness.wait import eventually

from curve_py.cli.backup.options import repository_url
from curve_py.rules import inheritance

DATA = b"inherit!" * KIB
NETWORKS = ("10.1.0.0/16",)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    running = RunningCluster(tmp_path_factory.mktemp("inheritance") / "cluster", "256MiB")
    try:
        running.start(metaservers=1, chunkservers=1)
        with running.connect() as client:
            client.create_pool("fast", replica_count=1, copyset_count=2, accept_risk=True)
        yield running
    finally:
        running.remove()


def back_up(client, snapshot, url):
    client.snapshots().create(snapshot)
    return client.transfers().wait(client.backups().create(snapshot, url).task_id)


def traits_of(client, name, url, moment):
    """By the names in the table. The volume's share has its name, followed by `-share`."""
    volume, share = client.volumes().get(name), client.volumes().get(f"{name}-share")
    snapshots = [s.name for s in client.snapshots().list() if s.volume_id == volume.volume_id]
    with client.volumes().open(name, "read_only", raw=True, steal=False) as handle:
        content = handle.read(64 * KIB, len(DATA))
    return {
        "content and size": (content, volume.size_bytes),
        "sector size and stripes": (
            volume.sector_bytes,
            volume.stripe_unit_bytes,
            volume.stripe_count,
        ),
        "encryption": volume.labels.get("encryption"),
        "being a share": share.is_share,
        "a share's allowed networks": client.shares().get(share.name).allowed_networks,
        "labels": volume.labels.get("tier"),
        "I/O limits": volume.qos,
        "schedules": [each.name for each in volume.schedules if not each.policy],
        "policies": sorted(each.policy for each in volume.schedules if each.policy),
        "snapshots": "db@first" in snapshots,
        "chain of backups": bool(back_up(client, f"{name}@{moment}", url).base),
        "id and UUID": (volume.volume_id, volume.uuid),
        "attachments and exports": [each.attachment_id for each in volume.attachments],
    }


def test_the_table_and_the_commands_tell_the_truth(site, tmp_path):
    url = f"file://{tmp_path}"
    with site.connect() as client:
        volumes = client.volumes()
        layout = {"sector_size": 512, "stripe_unit_bytes": 64 * KIB, "stripe_count": 2}
        volumes.create("db", 3 * MIB, labels={"tier": "gold"}, encrypted=True, **layout)
        volumes.set_qos("db", iops=5000)
        client.snapshots().schedule("db", "1d", keep=2, name="daily")
        client.policies().put("every", all_volumes=True, every="300d", keep=1)
        client.policies().put("gold", labels="tier=gold", every="300d", keep=1)
        client.shares().create("db-share", 300 * MIB, allow=NETWORKS)
        with volumes.open("db", raw=True) as handle:
            handle.write(64 * KIB, DATA)
        for name in ("db", "db-share"):
            back_up(client, f"{name}@first", url)

        def covered(name, count):
            eventually(lambda: sum(bool(s.policy) for s in volumes.get(name).schedules) >= count)

        def run(*words):
            """On the share, and then on the volume, whose output it returns."""
            site.curve(*(each.replace("*", "-share") for each in words))
            return " ".join(
                site.run(*(each.replace("*", "") for each in words), json=False).stdout.split()
            )

        covered("db", 2)
        with volumes.open("db", "read_only", raw=True):
            original = traits_of(client, "db", url, "before")
            told = {
                "near": run("volume", "clone", "db*", "near*"),
                "far": run("volume", "clone", "db*@first", "far*", "--pool", "fast"),
                "back": run("backup", "restore", "db*@first", "back*", "--from", url),
                "db": run("volume", "move", "db*", "--pool", "fast"),
            }
            ways = {"near": "clone", "far": "clone", "back": "restore", "db": "move"}
            for name, way in ways.items():
                policies = ["every"] if way == "clone" else ["every", "gold"]
                covered(name, len(policies))
                found = traits_of(client, name, url, "after")
                assert found.keys() == {each.name for each in inheritance.TRAITS}
                for trait in inheritance.TRAITS:
                    if getattr(trait, way) == inheritance.IF_SELECTED:
                        assert found[trait.name] == policies, name
                    else:
                        is_kept = found[trait.name] == original[trait.name]
                        assert is_kept == trait.is_kept(way), (name, trait.name)
                assert inheritance.sentence(way) in told[name]

    for name in ("near", "far"):
        assert "labels (tier=gold), I/O limits (5000 IOPS), schedules (daily)." in told[name]
        assert f"gold) may not select the clone. See: curve protection {name}" in told[name]
        assert ("curve volume move db --pool fast" in told[name]) == (name == "far")
    said = site.run("volume", "clone", "near", "plain", json=False).stdout
    assert (inheritance.sentence("clone") in said, "Only" in said) == (True, False)
    # The pool that a move names is no repository.
    assert repository_url("", site.directory) == url


def test_the_sentences():
    assert [inheritance.sentence(way) for way in ("clone", "restore", "move")] == [
        "It inherits no labels, I/O limits, schedules, snapshots or chain of backups.",
        "It inherits labels, but no I/O limits, schedules, snapshots or chain of backups.",
        "It keeps its labels, I/O limits, schedules, snapshots and chain of backups.",
    ]
