"""Disk images as sources, read from real files, web servers, MinIO and QEMU."""

from __future__ import annotations

import base64
import bz2
import gzip
import lzma
import os
import select
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, nullcontext, suppress
from pathlib import Path

import pytest
import zstandard
from harness.image_server import MIB, ImageServer, plain_server, qemu_img, write_image
from starlette.responses import FileResponse, HTMLResponse, RedirectResponse, Response

from curve_py.errors import (
    ConflictError,
    CorruptError,
    InvalidError,
    NotFoundError,
    UnauthenticatedError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.sources.images import inspect_image, open_image

both_formats = pytest.mark.parametrize("name", ["disk.raw", "disk.qcow2"])
FAR = 8 * MIB  # data that opening an image does not read


@pytest.fixture
def web(tmp_path):
    with ImageServer(tmp_path) as server:
        yield server


def opened(text):
    return closing(open_image(inspect_image(str(text))))


def holds(source, content: bytes) -> bool:
    """Reads only the data ranges, with several threads, as the loader does."""
    found = bytearray(source.size_bytes)
    with closing(open_image(source)) as image, ThreadPoolExecutor(8) as threads:
        pieces = [
            (offset, min(MIB, start + size - offset))
            for start, size in image.data_ranges(0)
            for offset in range(start, start + size, MIB)
        ]
        reads = [threads.submit(image.read, *piece) for piece in pieces]
        for (offset, size), read in zip(pieces, reads, strict=True):
            found[offset : offset + size] = read.result()
    return found == content


def qemu_children(parent: int) -> list[int]:
    found = []
    for path in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):
            pid, name, _, ppid = path.read_text().split()[:4]
            if (name, ppid) == ("(qemu-nbd)", str(parent)):
                found.append(int(pid))
    return found


# --- Files --------------------------------------------------------------------------------------


@both_formats
def test_a_file_is_read_without_its_holes(tmp_path, name):
    path = tmp_path / f"ä, #1?:{name}"
    content = write_image(path)
    source = inspect_image(str(path))
    assert (source.url, source.format, source.local) == (str(path), path.suffix[1:], True)
    assert source == inspect_image(path.as_uri())
    assert holds(source, content)
    with opened(path) as image:
        assert list(image.data_ranges(FAR)) == [(FAR, MIB), (11 * MIB, MIB + 512)]
        assert image.read(MIB - 3, 7) == content[MIB - 3 : MIB + 4]
    assert not qemu_children(os.getpid())


@both_formats
def test_a_file_that_changes_is_a_conflict(tmp_path, name):
    write_image(tmp_path / name)
    with opened(tmp_path / name) as image:
        image.read(0, 4096)
        write_image(tmp_path / name, seed=1)
        with pytest.raises(ConflictError):
            image.read(FAR, 4096)


@pytest.mark.skipif(not os.access("/dev/loop-control", os.W_OK), reason="needs loop devices")
def test_a_block_device_is_read(tmp_path):
    content = write_image(tmp_path / "disk.raw")
    attach = ["losetup", "--find", "--show", tmp_path / "disk.raw"]
    device = subprocess.check_output(attach, text=True).strip()
    try:
        assert holds(inspect_image(device), content)
    finally:
        subprocess.run(["losetup", "--detach", device], check=True)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "has 1 to"),
        ("missing", "no file"),
        (".", "neither"),
        ("pipe", "neither"),
        ("empty", "is empty"),
        ("a\0b", "control character"),
        ("file:///a%00", "control character"),
        ("\udcff", "not UTF-8"),
        ("file://disk.raw", "three slashes"),
        ("ftp://", "ftp://"),
        ("http://", "no valid host"),
        ("http://[", "no valid host"),
    ],
)
def test_a_bad_location_is_refused(tmp_path, monkeypatch, text, words):
    monkeypatch.chdir(tmp_path)
    os.mkfifo("pipe")
    Path("empty").touch()
    with pytest.raises((InvalidError, NotFoundError), match=words) as caught:
        inspect_image(text)
    assert caught.value.remedy


# --- Formats ------------------------------------------------------------------------------------

OTHERS = {
    "gzip": gzip.compress(b"disk"),
    "xz": lzma.compress(b"disk"),
    "bzip2": bz2.compress(b"disk"),
    "zstd": zstandard.compress(b"disk"),
    "HTML": b"\n<!DOCTYPE html><title>Sign in</title>",
}


@pytest.mark.parametrize("kind", [*OTHERS, "VMDK", "VHDX", "VDI", "QED"])
def test_another_format_is_refused_unless_it_is_called_raw(tmp_path, kind):
    path = tmp_path / "image"
    if kind in OTHERS:
        path.write_bytes(OTHERS[kind])
    else:
        qemu_img("create", "-f", kind.lower(), path, "1M")
    with pytest.raises(InvalidError, match=f" {kind}"):
        inspect_image(str(path))
    assert holds(inspect_image(str(path), "raw"), path.read_bytes())


@pytest.mark.parametrize(
    "options",
    [
        "-c",
        "-c -o compression_type=zstd,cluster_size=2M",
        "-o compat=0.10,cluster_size=512",
        "-o extended_l2=on",
        "-o preallocation=metadata",
    ],
)
def test_each_variant_of_qcow2_is_read(tmp_path, options):
    content = write_image(tmp_path / "disk.qcow2", *options.split())
    assert holds(inspect_image(str(tmp_path / "disk.qcow2")), content)


def test_a_large_qcow2_without_data_has_no_ranges(tmp_path):
    qemu_img("create", "-f", "qcow2", tmp_path / "disk", "101G")
    with opened(tmp_path / "disk") as image:
        assert (image.size_bytes, list(image.data_ranges(0))) == (101 * 1024**3, [])


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ("-u -F raw -b other", "backing file"),
        ("-o data_file=other", "external data file"),
        ("--object secret,id=s,data=x -o encrypt.format=aes,encrypt.key-secret=s", "is encrypted"),
    ],
)
def test_a_qcow2_that_needs_more_is_refused(tmp_path, monkeypatch, options, words):
    monkeypatch.chdir(tmp_path)
    qemu_img("create", "-f", "qcow2", *options.split(), "disk", "1M")
    with pytest.raises(InvalidError, match=words):
        inspect_image("disk")


@pytest.mark.parametrize("options", [(), ("-c",)])
def test_a_truncated_qcow2_is_refused(tmp_path, options):
    write_image(path := tmp_path / "disk.qcow2", *options)
    for size in (path.stat().st_size - 65536, 3 * MIB, 200_000, 1000, 90, 10):
        os.truncate(path, size)
        with pytest.raises(CorruptError, match="is truncated"):
            inspect_image(str(path))


def test_a_corrupt_qcow2_is_an_error(tmp_path):
    write_image(path := tmp_path / "disk.qcow2", "-c")
    with open(path, "r+b", buffering=0) as file:
        os.pwrite(file.fileno(), b"\xff" * MIB, MIB)
        with pytest.raises(CorruptError, match="QEMU cannot read"):
            holds(inspect_image(str(path)), b"")
        os.pwrite(file.fileno(), b"\x03", 23)
    with pytest.raises(CorruptError, match="qcow2: Unsupported cluster size"):
        inspect_image(str(path))


def test_a_host_without_qemu_is_told_what_to_install(tmp_path, monkeypatch):
    write_image(tmp_path / "disk.qcow2")
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(UnsupportedError, match="qemu-utils"):
        inspect_image(str(tmp_path / "disk.qcow2"))


def test_qemu_is_started_again_after_it_was_killed(tmp_path):
    content = write_image(tmp_path / "disk.qcow2")
    with opened(tmp_path / "disk.qcow2") as image:
        image.read(0, 1)
        (child,) = qemu_children(os.getpid())
        os.kill(child, signal.SIGKILL)
        with suppress(ChildProcessError):  # the source may have reaped it
            os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT)
        with suppress(UnavailableError):
            image.read(0, 1)
        assert image.read(0, 99) == content[:99]


def test_a_killed_reader_leaves_nothing_behind(tmp_path):
    write_image(path := tmp_path / "disk.qcow2")
    (scratch := tmp_path / ("long" * 40)).mkdir()
    script = (
        "from curve_py.sources.images import *\n"
        f"image = open_image(inspect_image({str(path)!r})); image.read(0, 1); input('!')"
    )
    with subprocess.Popen(
        [sys.executable, "-c", script],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env=os.environ | {"TMPDIR": str(scratch)},
    ) as reader:
        assert reader.stdout.read(1) == b"!"
        (child,) = qemu_children(reader.pid)
        exited = os.pidfd_open(child)
        reader.kill()
    assert select.select([exited], [], [], 60)[0]
    os.close(exited)
    assert not list(scratch.iterdir())


# --- HTTP ---------------------------------------------------------------------------------------


def test_a_compressed_remote_qcow2_is_read_lazily_and_in_large_requests(tmp_path, web):
    content = write_image(path := tmp_path / "disk.qcow2", "-c", mebibytes=48)
    source = inspect_image(f"{web.url}/disk.qcow2")
    assert not source.local
    with closing(open_image(source)) as image:
        assert image.read(23 * MIB, 99) == content[23 * MIB :][:99]
    assert web.sent_bytes < path.stat().st_size / 3
    assert holds(source, content)
    assert len(web.requests) < 100  # the image has 385 clusters


@both_formats
def test_a_server_that_is_away_is_unavailable_until_it_returns(tmp_path, web, name):
    content = write_image(tmp_path / name)
    with opened(f"{web.url}/{name}") as image:
        image.read(0, 1)
        web.stop()
        with pytest.raises(UnavailableError, match="Connection refused"):
            image.read(FAR, 99)
        web.start()
        for status in (503, 404, 200, 403):
            web.intercept = lambda _, status=status: HTMLResponse("Later", status, {"ETag": '"x"'})
            with pytest.raises(UnauthenticatedError if status == 403 else UnavailableError):
                image.read(FAR, 99)
        web.intercept = lambda _: None
        assert image.read(FAR, 99) == content[FAR:][:99]


@both_formats
@pytest.mark.parametrize("headers", [{}, {"etag": None}, {"etag": 'W/"same"'}])
def test_a_remote_image_that_changes_is_a_conflict(tmp_path, web, name, headers):
    write_image(tmp_path / name)
    os.utime(tmp_path / name, (1e9, 1e9))
    web.headers = headers
    with opened(f"{web.url}/{name}") as image:
        image.read(0, 1)
        write_image(tmp_path / name, seed=1)
        with pytest.raises(ConflictError):
            image.read(FAR, 99)


def test_a_response_that_is_not_the_requested_range_is_not_used(tmp_path, web):
    size = len(write_image(tmp_path / "disk.raw"))
    with opened(f"{web.url}/disk.raw") as image:
        for headers, error in (
            ({"content-range": f"bytes 0-9/{size}"}, UnavailableError),
            ({"content-range": f"bytes 10-14/{size}"}, UnavailableError),
            ({"content-range": None}, UnavailableError),
            ({"etag": None}, UnavailableError),
            ({"content-range": f"bytes 10-19/{size + 1}"}, ConflictError),
        ):
            web.headers = headers
            with pytest.raises(error):
                image.read(10, 10)


@both_formats
def test_an_image_is_downloaded_from_a_server_without_ranges(tmp_path, name):
    content = write_image(tmp_path / name)
    with plain_server(tmp_path) as url:
        source = inspect_image(f"{url}/{name}")
        assert source.local
        assert holds(source, content)
        os.utime(tmp_path / name, (1e9, 1e9))
        with pytest.raises(ConflictError):
            holds(source, content)
        with pytest.raises(NotFoundError):
            inspect_image(f"{url}/missing")
        with pytest.raises(InvalidError, match="HTML"):
            inspect_image(url)


def test_an_image_is_downloaded_from_a_server_without_validator_or_length(tmp_path, web):
    content = write_image(tmp_path / "disk.raw")
    web.headers = dict.fromkeys(("etag", "last-modified", "content-length"))
    source = inspect_image(f"{web.url}/disk.raw")
    assert source.local
    assert holds(source, content)
    assert inspect_image(source.url).version != source.version


def test_secrets_are_sent_only_to_their_server_and_never_shown(tmp_path, web):
    content = write_image(tmp_path / "disk.raw")
    with ImageServer(tmp_path) as mirror:
        web.intercept = lambda _: RedirectResponse(f"{mirror.url}/disk.raw")
        source = inspect_image(f"http://me:hid%40den@127.0.0.1:{web.port}/image?sig=hid%2Fden")
        assert holds(source, content)
    assert source.url == f"{web.url}/image"
    assert web.requests[-1].url.query == "sig=hid%2Fden"
    assert base64.b64decode(web.requests[-1].headers["authorization"][6:]) == b"me:hid@den"
    assert not any("authorization" in request.headers for request in mirror.requests)
    web.stop()
    with pytest.raises(UnavailableError) as caught:
        holds(source, content)
    assert "hid" not in str(caught.value) + source.version


def test_a_redirect_that_expires_is_followed_again_to_another_mirror(tmp_path, web):
    content = write_image(tmp_path / "disk.raw")
    with ImageServer(tmp_path) as mirror:
        mirror.headers = {"etag": '"its own"'}
        web.intercept = lambda _: RedirectResponse(f"{mirror.url}/disk.raw")
        with opened(f"{web.url}/disk.raw") as image:
            image.read(0, 1)
            mirror.intercept, web.intercept = lambda _: Response(status_code=403), lambda _: None
            assert image.read(0, 99) == content[:99]
    web.intercept = lambda _: RedirectResponse("/again")
    with pytest.raises(UnavailableError, match="redirects"):
        inspect_image(web.url)


def test_the_proxy_of_the_environment_is_used(tmp_path, web, monkeypatch):
    content = write_image(tmp_path / "disk.raw")
    with ImageServer(tmp_path) as proxy:
        proxy.intercept = lambda _: FileResponse(tmp_path / "disk.raw")
        monkeypatch.setenv("http_proxy", f"me:word@127.0.0.1:{proxy.port}")
        monkeypatch.setenv("no_proxy", "")
        source = inspect_image(f"{web.url}/disk.raw")
        assert holds(source, content)
        assert "proxy-authorization" in proxy.requests[0].headers
        assert not web.requests
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    assert holds(source, content)


def test_https_needs_a_trusted_certificate(tmp_path, monkeypatch):
    content = write_image(tmp_path / "disk.raw")
    monkeypatch.chdir(tmp_path)
    create = "openssl req -x509 -newkey ed25519 -nodes -keyout key -out cert -subj /CN=test"
    subprocess.run([*create.split(), "-addext", "subjectAltName=IP:127.0.0.1"], check=True)
    with ImageServer(tmp_path, ssl_keyfile="key", ssl_certfile="cert") as web:
        with pytest.raises(UnavailableError, match=r"certificate verify failed.*SSL_CERT_FILE"):
            inspect_image(f"{web.url}/disk.raw")
        monkeypatch.setenv("SSL_CERT_FILE", "cert")
        assert holds(inspect_image(f"{web.url}/disk.raw"), content)


# --- S3 -----------------------------------------------------------------------------------------


@both_formats
@pytest.mark.parametrize("versioned", [False, True])
def test_a_replaced_object_is_a_conflict_unless_its_version_is_kept(
    tmp_path, minio, name, versioned
):
    bucket, content = minio.new_bucket(), write_image(tmp_path / name)
    if versioned:
        enabled = {"Status": "Enabled"}
        minio.client.put_bucket_versioning(Bucket=bucket, VersioningConfiguration=enabled)
    minio.client.upload_file(tmp_path / name, bucket, "images/a disk")
    source = inspect_image(minio.url(f"{bucket}/images/a disk"))
    assert not source.local
    assert holds(source, content)
    write_image(tmp_path / name, seed=1)
    minio.client.upload_file(tmp_path / name, bucket, "images/a disk")
    with nullcontext() if versioned else pytest.raises(ConflictError):
        assert holds(source, content)


def test_an_object_is_read_with_the_credentials_that_inspected_it(tmp_path, minio, monkeypatch):
    bucket, content = minio.new_bucket(), write_image(tmp_path / "disk.raw")
    with pytest.raises(NotFoundError):
        inspect_image(url := minio.url(f"{bucket}/disk"))
    minio.client.upload_file(tmp_path / "disk.raw", bucket, "disk")
    source = inspect_image(url)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "wrong")
    with pytest.raises(UnauthenticatedError):
        inspect_image(url)
    assert inspect_image(url, secrets=source.secrets) == source
    with closing(open_image(source)) as image:
        minio.kill()
        with pytest.raises(UnavailableError):
            image.read(0, 99)
        minio.start()
        assert image.read(0, 99) == content[:99]
