"""Snapshots, clones and schedules as a user sees them: commands, library and exports."""

from __future__ import annotations

import contextlib
import json

import pytest
from harness.clients.nvme_host import Host, NvmeError
from harness.models.volume import KIB, MIB, Model
from harness.nodes.agent import shell
from harness.nodes.gateway import Gateway
from harness.wait import eventually

from curve_py.client import AsyncCluster, AttachMode
from curve_py.errors import (
    ConflictError,
    ExistsError,
    FencedError,
    InvalidError,
    NotFoundError,
    ReadOnlyError,
)

GIB = 1 << 30


@pytest.fixture(scope="module")
def image(client):
    """The content of `image@one`. Its volume has changed since."""
    made = Model(client)
    made.create("image")
    made.scribble("image")
    made.snapshot("image@one")
    made.scribble("image")
    yield bytes(made.content["image@one"])
    made.clear()


def test_the_life_cycle_by_commands(cluster, model):
    for name in ("life", "life-log"):
        model.create(name)
        model.write(name, 0, 4 * MIB)
    with model.volumes.open("life"):
        taken = cluster.curve("snapshot", "create", "life@one", "life-log@one")["snapshots"]
    assert [each["name"] for each in taken] == ["life@one", "life-log@one"]
    assert taken[0]["group"] == taken[1]["group"] != ""
    model.copy("life", "life@one")
    model.copy("life-log", "life-log@one")
    model.scribble("life")
    model.snapshot("life@two")
    model.scribble("life")

    clone = cluster.curve("volume", "clone", "life@one", "life-copy", "--size", "6MiB")["volume"]
    assert (clone["source"], clone["size_bytes"]) == ("life@one", 6 * MIB)
    model.copy("life@one", "life-copy", 6 * MIB)
    model.scribble("life-copy")
    model.clone("life", "life-now")
    model.verify()
    listed = cluster.curve("snapshot", "list", "life")["snapshots"]
    assert [(s["name"], s["clone_count"]) for s in listed] == [("life@one", 1), ("life@two", 0)]
    assert "life@one" in cluster.run("volume", "show", "life-copy", json=False).stdout

    cluster.curve("snapshot", "rollback", "life@one")
    model.copy("life@one", "life")
    model.scribble("life")
    flat = cluster.curve("volume", "flatten", "life-copy")["volume"]
    assert (flat["source"], flat["flattening"]) == ("", False)
    model.verify()

    assert "snapshots stay" in cluster.run("volume", "delete", "life", json=False).stdout
    assert "life (deleted)" in cluster.run("snapshot", "show", "life@two", json=False).stdout
    assert cluster.curve("snapshot", "delete", "life@one", "life-log@one")["deleted"]
    for name in ("life", "life@one", "life-log@one"):
        del model.content[name]
    model.verify()
    assert [each.name for each in model.snapshots.list("life")] == ["life@two"]


def test_a_rollback_keeps_a_larger_size(model):
    model.create("grown")
    model.scribble("grown")
    model.snapshot("grown@small")
    model.volumes.resize("grown", 8 * MIB)
    model.copy("grown", "grown", 8 * MIB)
    model.write("grown", 3 * MIB, 2 * MIB)
    assert model.snapshots.rollback("grown@small").size_bytes == 8 * MIB
    model.copy("grown@small", "grown", 8 * MIB)
    model.verify()


def test_a_diff_reconstructs_its_target(model):
    model.create("backed-up")
    for name in ("backed-up@1", "backed-up@2", "backed-up@3"):
        model.scribble("backed-up")
        model.snapshot(name)
    model.snapshots.rollback("backed-up@1")
    model.copy("backed-up@1", "backed-up")
    model.scribble("backed-up")
    model.snapshot("backed-up@4")  # on another branch than 2 and 3

    for target, base in ((3, None), (2, 1), (3, 1), (1, 3), (4, 3)):
        name, base_name = f"backed-up@{target}", base and f"backed-up@{base}"
        rebuilt = bytearray(model.content[base_name] if base else 4 * MIB)
        ranges = list(model.snapshots.diff(name, base_name))
        for offset, length in ranges:
            rebuilt[offset : offset + length] = model.content[name][offset : offset + length]
        assert rebuilt == model.content[name], (name, base_name)
        assert sum(length for _, length in ranges) < 4 * MIB
    assert not list(model.snapshots.diff("backed-up@2", "backed-up@2"))


def test_a_diff_of_a_large_sparse_volume(cluster, client):
    """One range crosses the border between two regions, which is also one between two windows."""
    volumes, snapshots = client.volumes(), client.snapshots()
    volumes.create("sparse", 40 * GIB)
    crossing, last = (16 * GIB - 64 * KIB, 128 * KIB), (40 * GIB - 4 * KIB, 4 * KIB)
    with volumes.open("sparse") as volume:
        for name, (offset, length) in (("sparse@a", crossing), ("sparse@b", last)):
            volume.write(offset, b"s" * length)
            snapshots.create(name)
    assert list(snapshots.diff("sparse@b")) == [crossing, last]
    assert list(snapshots.diff("sparse@b", offset=16 * GIB + 1)) == [(16 * GIB, 64 * KIB), last]
    assert cluster.curve("snapshot", "diff", "sparse@b", "--base", "a") == {
        "snapshot": "sparse@b",
        "base": "sparse@a",
        "total_bytes": last[1],
        "ranges": [{"offset_bytes": last[0], "length_bytes": last[1]}],
    }
    with contextlib.closing(snapshots.diff("sparse@b")) as ranges:
        assert next(ranges) == crossing
    volumes.delete("sparse")
    for name in ("sparse@a", "sparse@b"):
        snapshots.delete(name)  # which an attachment left by a diff would prevent


async def test_asyncio(cluster):
    async with AsyncCluster.connect(cluster.directory) as client:
        volumes, snapshots = client.volumes(), client.snapshots()
        await volumes.create("aio", "1MiB")
        async with await volumes.open("aio") as volume:
            await volume.write(0, b"a" * 8192)
            (first,) = await snapshots.create("aio@1", labels={"reason": "test"})
            await volume.write(4096, b"b" * 4096)
            await snapshots.create(["aio@2"])
        assert (await snapshots.get("aio@1")).labels == first.labels == {"reason": "test"}
        assert [each.name async for each in snapshots.list("aio")] == ["aio@1", "aio@2"]
        assert [each async for each in snapshots.diff("aio@2")] == [(0, 8192)]
        assert [each async for each in snapshots.diff("aio@2", "aio@1")] == [(4096, 4096)]
        await volumes.clone("aio@2", "aio-copy")
        assert (await volumes.flatten("aio-copy")).source == ""
        await snapshots.rollback("aio@1")
        assert await snapshots.schedule("aio", 3600, 1) == await snapshots.schedules("aio") != ()
        assert await snapshots.unschedule("aio", "1h") == ()
        for name, second in (("aio", b"a"), ("aio-copy", b"b"), ("aio@1", b"a"), ("aio@2", b"b")):
            async with await volumes.open(name) as volume:
                assert await volume.read(0, 8192) == b"a" * 4096 + second * 4096
            await (snapshots if "@" in name else volumes).delete(name)


# --- Reading a snapshot -------------------------------------------------------------------------


def test_an_open_snapshot_is_read_only_and_kept(cluster, model):
    model.create("kept")
    model.snapshot("kept@one")
    with model.volumes.open("kept@one") as snapshot:
        assert snapshot.mode is AttachMode.READ_ONLY
        with pytest.raises(ReadOnlyError):
            snapshot.write(0, bytes(4096))
        with pytest.raises(ConflictError):
            model.snapshots.delete("kept@one")
        attachments = cluster.curve("volume", "attachments")["attachments"]
        assert "kept@one" in [each["volume"] for each in attachments]
        model.snapshots.delete("kept@one", force=True)
        del model.content["kept@one"]
        eventually(lambda: snapshot.fenced, "the reader of a deleted snapshot is not fenced")
        with pytest.raises(FencedError):
            snapshot.read(0, 4096)


def test_nbd_and_nvme_exports(cluster, image, tmp_path):
    nbd = cluster.curve("volume", "export", "image@one", "--nbd", f"unix:{tmp_path}/nbd")["export"]
    try:
        nvme = cluster.curve("volume", "export", "image@one", "--nvme", "127.0.0.1:0")["export"]
        assert nbd["mode"] == nvme["mode"] == "read_only"
        shell(f"nbdinfo --is read-only '{nbd['uri']}'; nbdcopy '{nbd['uri']}' {tmp_path}/copy")
        assert (tmp_path / "copy").read_bytes() == image
        check_nvme(nvme["address"], nvme["nqn"], image)
    finally:
        cluster.curve("volume", "unexport", "image@one")


def check_nvme(address, nqn, image):
    with Host(address, nqn) as host:
        assert host.read(0, MIB) == image[:MIB]
        with pytest.raises(NvmeError):
            host.write(0, bytes(4096))


def test_a_gateway(cluster, client, image):
    gateway = Gateway(cluster, client, "snapshot-gateway")
    gateway.start()
    try:
        gateway.wait_ready()
        client.gateways().export("image@one", any_host=True, gateways=[gateway.name])
        export = client.gateways().wait("image@one")
        assert export.read_only
        check_nvme(gateway.address, export.nqn, image)
        client.gateways().unexport("image@one", force=True)
    finally:
        gateway.stop()
    eventually(
        lambda: all(g.state == "down" for g in client.gateways().list().gateways), "it stays up"
    )
    client.gateways().remove(gateway.name)


# --- Bad input ----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("call", "error", "words"),
    [
        (lambda v, s: s.create("image"), InvalidError, "VOLUME@NAME"),
        (lambda v, s: s.create([]), InvalidError, "VOLUME@NAME"),
        (lambda v, s: s.create("image@one"), ExistsError, "image@one"),
        (lambda v, s: s.create("image@a/b"), InvalidError, "a/b"),
        (lambda v, s: s.create("image@" + "x" * 500), InvalidError, "128"),
        (lambda v, s: s.create(["image@a", "image@b"]), InvalidError, "twice"),
        (lambda v, s: s.create(["image@a", "absent@a"]), NotFoundError, "absent"),
        (lambda v, s: s.get("image@absent"), NotFoundError, "image@absent"),
        (lambda v, s: s.delete("image"), InvalidError, "VOLUME@NAME"),
        (lambda v, s: list(s.diff("image@one", offset=5 * MIB)), InvalidError, "outside"),
        (lambda v, s: s.schedule("image", "5", 1), InvalidError, "unit"),
        (lambda v, s: s.schedule("image", "0s", 1), InvalidError, "interval"),
        (lambda v, s: s.schedule("image", "1h", 0), InvalidError, "keep"),
        (lambda v, s: s.schedule("image", "1h", 10**6), InvalidError, "keep"),
        (lambda v, s: s.unschedule("image", "absent"), NotFoundError, "absent"),
        (lambda v, s: v.create("new@name", MIB), InvalidError, "new@name"),
        (lambda v, s: v.clone("image@one", "image"), ExistsError, "image"),
        (lambda v, s: v.clone("image@one", "small", size=MIB), InvalidError, "at least"),
        (lambda v, s: v.clone("image@one", "small", size=0), InvalidError, "smaller"),
        (lambda v, s: v.clone("image@absent", "copy"), NotFoundError, "image@absent"),
        (lambda v, s: v.resize("image@one", GIB), InvalidError, "snapshot"),
        (lambda v, s: v.delete("image@one"), InvalidError, "snapshot"),
        (lambda v, s: v.flatten("image@one"), InvalidError, "snapshot"),
    ],
)
def test_bad_input_changes_nothing(client, image, call, error, words):
    with pytest.raises(error, match=words):
        call(client.volumes(), client.snapshots())
    assert [each.name for each in client.snapshots().list("image")] == ["image@one"]


def test_refusals_that_protect_data(cluster, model, image):
    model.create("busy")
    model.snapshot("busy@one")
    with model.volumes.open("busy"), pytest.raises(ConflictError, match="attached"):
        model.snapshots.rollback("busy@one")
    with pytest.raises(InvalidError, match="different volumes"):
        list(model.snapshots.diff("busy@one", "image@one"))
    mistyped = cluster.run("snapshot", "delete", "busy@one", "busy@tow")
    assert json.loads(mistyped.stdout)["error"]["kind"] == "not_found"
    assert model.snapshots.get("busy@one")


# --- Schedules ----------------------------------------------------------------------------------


@pytest.fixture(scope="module", autouse=True)
def first_run_at_ms(cluster, client):
    """Starts a schedule before the first test, so that its runs pass while the other tests do."""
    client.volumes().create("timed", MIB)
    client.snapshots().create("timed@by-hand")
    answer = cluster.curve("snapshot", "schedule", "timed", "--every", "10s", "--keep", "1")
    yield answer["schedules"][0]["next_at_ms"]
    client.volumes().delete("timed")
    for snapshot in list(client.snapshots().list("timed")):
        client.snapshots().delete(snapshot.name)


def test_a_schedule_deletes_only_its_own_oldest(cluster, client, first_run_at_ms):
    snapshots = client.snapshots()
    snapshots.schedule("timed", "1d", 7, name="daily")
    listed = cluster.curve("snapshot", "schedules")["schedules"]
    assert [(s["volume"], s["name"], s["every_seconds"], s["keep"]) for s in listed] == [
        ("timed", "10s", 10, 1),
        ("timed", "daily", 86400, 7),
    ]

    def has_run_twice():
        return any(s.created_at_ms >= first_run_at_ms + 10_000 for s in snapshots.list("timed"))

    eventually(has_run_twice, "the schedule takes no snapshots")
    assert [each.schedule for each in snapshots.list("timed")] == ["", "10s"]
    assert cluster.curve("snapshot", "unschedule", "timed")["removed"] == ["10s", "daily"]
    assert snapshots.schedules("timed") == ()
    assert {each.schedule for each in snapshots.list("timed")} == {"", "10s"}
