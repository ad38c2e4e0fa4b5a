"""Exports over NBD, with clients that are not ours: nbdinfo, qemu-io, qemu-img."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness.programs.pauses import pause
from harness.wait import TEST_SECONDS, eventually

MIB = 1 << 20


def client(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def uri(cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:  # type: ignore[no-untyped-def]
    cluster.curve("volume", "create", "disk", "1GiB")
    path = Path(os.environ.get("TMPDIR", "/tmp")) / f"curve-test-{os.getpid()}.sock"
    export = cluster.curve("volume", "export", "disk", "--nbd", f"unix:{path}")["export"]
    yield export["uri"]
    cluster.curve("volume", "unexport", "disk")
    assert not path.exists()


def test_what_nbdinfo_says(uri: str) -> None:
    said = json.loads(client("nbdinfo", "--json", uri))["exports"][0]
    assert said["export-name"] == "disk"
    assert said["export-size"] == 1 << 30
    assert not said["can_multi_conn"]  # one connection after the other
    assert said["can_fast_zero"]
    assert (said["block_size_minimum"], said["block_size_preferred"]) == (512, 4096)


def test_what_qemu_io_writes(uri: str) -> None:
    said = client(
        "qemu-io", "-f", "raw", "-c", "write -P 7 15M 2M", "-c", "read -P 7 15M 2M",
        "-c", "discard 15M 64k", "-c", "read -P 0 15M 64k", "-c", "write -P 9 512 512",
        "-c", "read -P 9 512 512", "-c", "flush", uri,
    )  # fmt: skip
    assert "Pattern verification failed" not in said


def test_an_image_goes_there_and_back(uri: str, tmp_path: Path) -> None:
    image, back = tmp_path / "image", tmp_path / "back"
    with open(image, "wb") as file:
        file.truncate(64 * MIB)
        for at in (100 * 1024, 15 * MIB + 1024, 40 * MIB):
            file.seek(at)
            file.write(os.urandom(3 * MIB))
    client("qemu-img", "convert", "-n", "-f", "raw", "-O", "raw", str(image), uri)
    client("nbdcopy", uri, str(back))
    client("cmp", "-n", str(64 * MIB), str(back), str(image))


def test_several_volumes_at_one_address_share_a_process(cluster, uri: str) -> None:  # type: ignore[no-untyped-def]
    address = "unix:" + uri.partition("socket=")[2]
    cluster.curve("volume", "create", "second", "64MiB")
    export = cluster.curve("volume", "export", "second", "--nbd", address, "--read-only")["export"]
    exports = {v["name"]: v["exports"] for v in cluster.curve("volume", "list")["volumes"]}
    assert exports["disk"][0]["pid"] == exports["second"][0]["pid"] == export["pid"]
    said = json.loads(client("nbdinfo", "--json", export["uri"]))["exports"][0]
    assert said["is_read_only"]
    assert said["can_multi_conn"]
    assert cluster.run("volume", "export", "second", "--nbd", address).returncode == 1
    cluster.curve("volume", "unexport", "second")
    assert cluster.run("volume", "unexport", "second").returncode == 1


@pytest.mark.long
def test_exports_that_begin_together_at_a_new_address(cluster, tmp_path: Path) -> None:  # type: ignore[no-untyped-def]
    """One process serves all of them, and is known, so that nobody counts them as ended."""
    names = [f"together-{number}" for number in range(4)]
    for name in names:
        cluster.curve("volume", "create", name, "64MiB")
    options = ("--nbd", f"unix:{tmp_path}/new.sock")

    def on_each(*words: str) -> list[subprocess.CompletedProcess[str]]:
        with ThreadPoolExecutor(len(names)) as pool:
            command, *more = words
            return list(pool.map(lambda name: cluster.run("volume", command, name, *more), names))

    assert [done.stderr for done in on_each("export", *options) if done.returncode] == []
    listed = {v["name"]: v["exports"] for v in cluster.curve("volume", "list")["volumes"]}
    (pid,) = {export["pid"] for name in names for export in listed[name]}
    (record,) = (r for r in exports_recorded(cluster) if f"{tmp_path}/new.sock" in r)
    assert all(f'"{name}"' in record for name in names)
    assert pid in exporters(cluster)
    assert all(done.returncode for done in on_each("delete"))
    assert [done.stderr for done in on_each("unexport") if done.returncode] == []
    eventually(lambda: not (tmp_path / "new.sock").exists())
    assert [done.stderr for done in on_each("delete") if done.returncode] == []


def exports_recorded(cluster) -> list[str]:  # type: ignore[no-untyped-def]
    return [path.read_text() for path in (cluster.directory / "run/exports").glob("*.json")]


def test_after_a_restart_up_says_what_was_exported(cluster, uri: str, tmp_path: Path) -> None:  # type: ignore[no-untyped-def]
    address = f"unix:{tmp_path}/ended.sock"
    cluster.curve("volume", "create", "ended", "64MiB")
    pid = cluster.curve("volume", "export", "ended", "--nbd", address, "--shared")["export"]["pid"]
    assert cluster.up()["exports_ended"] == []
    os.kill(pid, signal.SIGKILL)
    ended = cluster.up()["exports_ended"]
    assert [(e["volume"], e["address"], e["mode"]) for e in ended] == [("ended", address, "shared")]
    done = cluster.run("up", json=False)
    assert f"curve volume export ended --nbd {address} --shared" in done.stderr, done.stderr
    cluster.curve("volume", "export", "ended", "--nbd", address)
    assert cluster.up()["exports_ended"] == []
    cluster.curve("volume", "unexport", "ended")
    assert cluster.up()["exports_ended"] == []


def test_an_export_that_has_lost_its_volume_is_shown_so(cluster, tmp_path: Path) -> None:  # type: ignore[no-untyped-def]
    cluster.curve("volume", "create", "taken", "64MiB")
    export = ("volume", "export", "taken", "--nbd")
    first = cluster.curve(*export, f"unix:{tmp_path}/a socket")["export"]
    assert json.loads(client("nbdinfo", "--json", first["uri"]))["exports"][0]["export-size"]
    assert "--steal" in cluster.run(*export, "tcp:127.0.0.1:0").stderr
    assert "--allow-any-host" in cluster.run(*export, "tcp:0.0.0.0:0", "--steal").stderr
    second = cluster.curve(*export, "tcp:127.0.0.1:0", "--steal")
    assert [str(first["pid"]) in holder for holder in second["fenced"]] == [True]
    eventually(
        lambda: (
            {(e["pid"], e["fenced"]) for e in cluster.curve("volume", "show", "taken")["exports"]}
            == {(first["pid"], True), (second["export"]["pid"], False)}
        )
    )
    cluster.curve("volume", "unexport", "taken")


def test_an_export_in_use_grows_for_new_connections(cluster, uri: str) -> None:  # type: ignore[no-untyped-def]
    cluster.curve("volume", "resize", "disk", "2GiB")
    eventually(lambda: int(client("nbdinfo", "--size", uri)) == 2 << 30)


def exporters(cluster) -> set[int]:  # type: ignore[no-untyped-def]
    """Pids of those that are known."""
    return set(cluster.pids("exporter").values())


def test_an_encrypted_volume_is_exported_only_raw(cluster, tmp_path):
    cluster.curve("volume", "create", "vault", "1MiB", "--encrypted")
    export = ("volume", "export", "vault", "--nbd", f"unix:{tmp_path}/vault.sock")
    assert "is encrypted" in cluster.run(*export).stderr
    assert cluster.curve(*export, "--raw")["export"]["options"] == "--raw"
    cluster.curve("volume", "unexport", "vault")


def test_an_export_that_fails_leaves_no_process(cluster, tmp_path: Path) -> None:  # type: ignore[no-untyped-def]
    before = exporters(cluster)
    done = cluster.run("volume", "export", "nope", "--nbd", f"unix:{tmp_path}/nope.sock")
    assert done.returncode == 1
    eventually(lambda: exporters(cluster) == before)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.long
def test_an_export_that_was_interrupted_takes_nothing(cluster, tmp_path: Path) -> None:  # type: ignore[no-untyped-def]
    cluster.curve("volume", "create", "wanted", "64MiB")
    before = exporters(cluster)
    metaservers = cluster.pids("metaserver").values()
    with cluster.connect() as connected, connected.volumes().open("wanted") as volume:
        pause(*metaservers)
        try:
            command = [sys.executable, "-m", "curve_py.cli.main", "volume", "export", "wanted"]
            command.append("--steal")
            asker = subprocess.Popen(
                [*command, "--nbd", f"unix:{tmp_path}/late.sock", "--dir", cluster.directory],
                stderr=subprocess.DEVNULL,
            )
            eventually((tmp_path / "late.sock").exists)
            eventually(lambda: bool(exporters(cluster) - before))
            time.sleep(2)  # it asks, and waits
            assert asker.poll() is None
            asker.send_signal(signal.SIGINT)
            asker.wait(60)
        finally:
            for pid in metaservers:
                os.kill(pid, signal.SIGCONT)
        eventually(lambda: exporters(cluster) == before)
        volume.write(0, b"x" * 4096)
        assert not volume.fenced
    cluster.curve("volume", "delete", "wanted")


@pytest.mark.long
def test_unexport_ends_what_would_never_end(cluster, tmp_path: Path) -> None:  # type: ignore[no-untyped-def]
    cluster.curve("volume", "create", "stuck", "64MiB")
    nbd = f"unix:{tmp_path}/stuck.sock"
    options = ("--nbd", nbd, "--metrics", "127.0.0.1:0")
    export = cluster.curve("volume", "export", "stuck", *options)["export"]
    client("qemu-io", "-f", "raw", "-c", "write 0 64k", export["uri"])
    cluster.crash(*list(cluster.pids("chunkserver"))[:2])
    metrics = f"http://{export['http_address']}/metrics"
    try:
        writer = subprocess.Popen(
            ["qemu-io", "-f", "raw", "-c", "write 0 64k", export["uri"]],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

        def is_on_its_way() -> bool:
            with urllib.request.urlopen(metrics) as answer:
                if 'curve_client_inflight{volume="stuck"} 1.0' in answer.read().decode():
                    return True
            assert writer.poll() is None
            return False

        eventually(is_on_its_way, "the write", seconds=TEST_SECONDS)
        assert "A client is connected" in cluster.run("volume", "unexport", "stuck").stderr
        done = cluster.run("volume", "unexport", "stuck", "--force", json=False)
        assert done.returncode == 0, done.stderr
        assert "1 requests did not end within 5 s" in " ".join(done.stdout.split())
        assert "write failed" in writer.communicate(timeout=60)[0]
    finally:
        cluster.up()
    cluster.curve("volume", "delete", "stuck")
