"""Disk images as sources, read from real files, web servers, MinIO and QEMU."""

from __future__ import annotations

import base64
import bz2
import gzip
import hashlib
import lzma
import os
import random
import select
import signal
import struct
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, nullcontext, suppress
from pathlib import Path
from types import SimpleNamespace

import pytest
import zstandard
from harness.image_server import MIB, ImageServer, plain_server, qemu_img, write_image
from starlette.responses import FileResponse, HTMLResponse, RedirectResponse, Response

from curve_py.errors import (
    ConflictError,
    CorruptError,
    HostExhaustedError,
    InvalidError,
    NotFoundError,
    UnauthenticatedError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.transfers.sources.images import Following, inspect_image, open_image, prepare_image

both_formats = pytest.mark.parametrize("name", ["disk.raw", "disk.qcow2"])
FAR = 8 * MIB  # data that opening an image does not read


@pytest.fixture
def web(tmp_path):
    with ImageServer(tmp_path) as server:
        yield server


@contextmanager
def opened(text, *options):
    with prepare_image(str(text), *options) as image:
        disk = image.open() if image.source.local else open_image(image.source)
        with closing(disk):
            yield disk


def described(text, *options):
    with prepare_image(str(text), *options) as image:
        return image.source


def holds(source, content: bytes, *options) -> bool:
    """Reads only the data ranges, with several threads, as the loader does. `source` is a path, a
    URL, or what `inspect_image` has returned.
    """
    is_text = isinstance(source, str | Path)
    with (
        opened(source, *options) if is_text else closing(open_image(source)) as image,
        ThreadPoolExecutor(8) as threads,
    ):
        found = bytearray(image.size_bytes)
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
    source = described(path)
    assert (source.url, source.format, source.local) == (str(path), path.suffix[1:], True)
    assert source == described(path.as_uri())
    assert holds(path, content)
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


@pytest.mark.system
def test_a_block_device_is_read(tmp_path):
    content = write_image(tmp_path / "disk.raw")
    attach = ["losetup", "--find", "--show", tmp_path / "disk.raw"]
    device = subprocess.check_output(attach, text=True).strip()
    try:
        assert holds(device, content)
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
        described(text)
    assert caught.value.remedy


# --- Formats ------------------------------------------------------------------------------------

OTHERS = {
    "HTML": b"\n<!DOCTYPE html><title>Sign in</title>",
    "an HTML": b"<!-- portal -->\n<html>".ljust(512),
    "a text": b'{"error": "not found"}'.ljust(1024),
    "a text,": b"Not found\n",
    "Git LFS": b"version https://git-lfs.github.com/spec/v1\n",
    "lz4": b"\x04\x22\x4d\x18".ljust(512, b"\0"),
    "a DMG": bytes(512) + b"koly".ljust(512, b"\0"),
    "HTML page": gzip.compress(b"<html>Sign in</html>"),
}


@pytest.mark.parametrize("kind", [*OTHERS, "QED", "Parallels"])
def test_another_format_is_refused_unless_it_is_called_raw(tmp_path, kind):
    path = tmp_path / "image"
    if kind in OTHERS:
        path.write_bytes(OTHERS[kind])
    else:
        qemu_img("create", "-f", kind.lower(), path, "1M")
    with pytest.raises(InvalidError, match=f" {kind}"):
        described(path)
    assert holds(path, path.read_bytes(), "raw")


def test_a_file_that_is_not_what_its_name_says_is_refused(tmp_path):
    (path := tmp_path / "disk.img.XZ").write_bytes(bytes(4096))
    with pytest.raises(InvalidError, match=r"ending \.xz"):
        described(path)


CONTAINERS = [
    "vmdk",
    "vmdk -o subformat=streamOptimized",
    "vhdx -o block_size=1M",
    "vhdx -o subformat=fixed,block_size=1M",
    "vpc -o force_size=on",
    "vpc -o force_size=on,subformat=fixed",
    "vdi",
    "vdi -o static=on",
]


def write_container(path, container):
    content = write_image(raw := path.with_name("disk.raw"))
    qemu_img("convert", "-f", "raw", "-O", *container.split(), raw, path)
    return content


@pytest.mark.parametrize("container", CONTAINERS)
@pytest.mark.long
def test_each_container_is_read_on_demand_and_not_when_it_is_cut(tmp_path, web, container):
    name = "disk." + container.split()[0].replace("vpc", "vhd")
    content = write_container(path := tmp_path / name, container)
    assert holds(path, content)
    assert holds(inspect_image(f"{web.url}/{name}", path.suffix[1:].upper()), content)
    for size in (path.stat().st_size - 2 * MIB, 3 * MIB, 30_000, 600, 90):
        os.truncate(path, size)
        with pytest.raises((CorruptError, InvalidError)):
            holds(path, content)


def test_a_vmdk_with_its_directory_at_the_end_is_read(tmp_path):
    """VMware's tools write such files."""
    content = write_container(path := tmp_path / "disk.vmdk", CONTAINERS[1])
    data = bytearray(path.read_bytes())
    footer, data[56:64] = data[:512], b"\xff" * 8
    marker = struct.pack("<QII", 1, 0, 3).ljust(512, b"\0")
    path.write_bytes(data + bytes(-len(data) % 512) + marker + footer + bytes(512))
    assert holds(path, content)


def patched(path, offset, data):
    with path.open("r+b") as file:
        os.pwrite(file.fileno(), data, offset)


def test_a_container_that_needs_other_files_is_refused(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for words in (
        "base.vmdk -f vmdk",
        "child.vmdk -f vmdk -F vmdk -b base.vmdk",
        "flat.vmdk -f vmdk -o subformat=monolithicFlat",
        "split.vmdk -f vmdk -o subformat=twoGbMaxExtentSparse",
        "pointer.vmdk -f vmdk",
        "child.vhd -f vpc",
        "child.vdi -f vdi",
    ):
        name, *options = words.split()
        qemu_img("create", *options, name, "8M")
    patched(Path("pointer.vmdk"), 12, bytes(8))
    patched(Path("child.vhd"), 63, b"\4")
    patched(Path("child.vdi"), 76, b"\4")
    names = "child.vmdk flat.vmdk split.vmdk split-s001.vmdk pointer.vmdk child.vhd child.vdi"
    for name in names.split():
        with pytest.raises(InvalidError, match=r"needs (a parent|other files)"):
            described(name)
    qemu_img("create", "-f", "vhdx", "-o", "block_size=1M", path := Path("child.vhdx"), "8M")
    parameters = path.read_bytes().index(struct.pack("<IIQ", MIB, 0, 8 * MIB))
    patched(path, parameters + 4, b"\2")
    with pytest.raises(CorruptError, match="parent"):
        described(path)


COMPRESSORS = {
    "gz": lambda data: gzip.compress(data, 1),
    "xz": lambda data: lzma.compress(data, preset=0),
    "zst": zstandard.compress,
    "bz2": lambda data: bz2.compress(data, 1),
}


@pytest.mark.parametrize("ending", COMPRESSORS)
@both_formats
def test_a_compressed_image_is_read_whole_before_its_use(tmp_path, web, name, ending):
    content = write_image(tmp_path / name, mebibytes=4)
    plain, path = (tmp_path / name).read_bytes(), tmp_path / f"{name}.{ending}"
    first, second = map(COMPRESSORS[ending], (plain[: 2 * MIB], plain[2 * MIB :]))
    path.write_bytes(data := first + bytes(4) + second)  # as parallel compressors write them
    url = f"{web.url}/{path.name}"
    assert holds(url, content, "", hashlib.sha256(data).hexdigest())
    with pytest.raises(InvalidError, match="compressed, so it cannot be loaded on demand"):
        inspect_image(url)
    for damaged in (data[:-9], first + b"?" + second[1:]):
        path.write_bytes(damaged)
        with pytest.raises(CorruptError):
            described(path)


def test_a_compressed_image_stops_short_of_filling_the_host(tmp_path, monkeypatch):
    (path := tmp_path / "disk.zst").write_bytes(zstandard.compress(b"\1" * 8 * MIB))
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(total=1 << 30, free=MIB))
    with pytest.raises(HostExhaustedError, match="TMPDIR"):
        described(path)


def test_only_an_image_with_the_given_digest_is_taken(tmp_path, web):
    content = write_image(path := tmp_path / "disk.raw")
    digest = hashlib.sha256(content).hexdigest()
    for place in (path, f"{web.url}/disk.raw"):
        assert described(place, "", f"sha256:{digest.upper()}").local
        assert holds(place, content, "", f"{digest}  disk.raw\n")
        with pytest.raises(CorruptError, match=digest):
            described(place, "", "0" * 64)
    with pytest.raises(InvalidError, match="not a SHA-256"):
        described(path, "", digest[:32])


@pytest.mark.parametrize("headers", [{}, {"etag": None, "last-modified": None}])
def test_a_download_outlasts_an_error(tmp_path, web, headers):
    content, told, errors = write_image(tmp_path / "disk.raw"), [], [HTMLResponse("Later", 503)]
    web.headers = headers
    web.intercept = lambda _: errors.pop() if errors and len(web.requests) > 2 else None
    options = "", hashlib.sha256(content).hexdigest(), Following(tell=told.append)
    assert holds(f"{web.url}/disk.raw", content, *options)
    assert len(told) == 1


@pytest.mark.parametrize("compression", ["zlib", "zstd"])
def test_a_qcow2_may_end_inside_the_sector_of_a_compressed_cluster(tmp_path, compression):
    (text := tmp_path / "text").write_bytes(data := random.Random(1).randbytes(9000).hex().encode())
    qemu_img(
        "create",
        "-f",
        "qcow2",
        "-o",
        f"compression_type={compression}",
        path := tmp_path / "d",
        "2M",
    )
    subprocess.run(["qemu-io", "-c", f"write -c -s {text} 1M 64k", path], check=True)
    assert path.stat().st_size % 512
    assert holds(path, (bytes(MIB) + (data * 4)[:65536]).ljust(2 * MIB, b"\0"))
    os.truncate(path, path.stat().st_size - 3)
    with pytest.raises(CorruptError, match="is truncated"):
        described(path)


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
    assert holds(tmp_path / "disk.qcow2", content)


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
        described("disk")


@pytest.mark.parametrize("options", [(), ("-c",)])
def test_a_truncated_qcow2_is_refused(tmp_path, options):
    write_image(path := tmp_path / "disk.qcow2", *options)
    for size in (path.stat().st_size - 65536, 3 * MIB, 200_000, 1000, 90, 10):
        os.truncate(path, size)
        with pytest.raises(CorruptError, match="is truncated"):
            described(path)


def test_a_corrupt_qcow2_is_an_error(tmp_path):
    write_image(path := tmp_path / "disk.qcow2", "-c")
    with open(path, "r+b", buffering=0) as file:
        os.pwrite(file.fileno(), b"\xff" * MIB, MIB)
        with pytest.raises(CorruptError, match="QEMU cannot read"):
            holds(path, b"")
        os.pwrite(file.fileno(), b"\x03", 23)
    with pytest.raises(CorruptError, match="qcow2: Unsupported cluster size"):
        described(path)


def test_a_host_without_qemu_is_told_what_to_install(tmp_path, monkeypatch):
    write_image(tmp_path / "disk.qcow2")
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(UnsupportedError, match="qemu-utils"):
        described(tmp_path / "disk.qcow2")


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
        "from curve_py.transfers.sources.images import *\n"
        f"with prepare_image({str(path)!r}) as i: disk = i.open(); disk.read(0, 1); input('!')"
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


@pytest.mark.long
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
        assert described(f"{url}/{name}").local
        assert holds(f"{url}/{name}", content)
        with pytest.raises(InvalidError, match="without ranges"):
            inspect_image(f"{url}/{name}")
        touching = Following(lambda *_: os.utime(tmp_path / name, (1e9, 1e9)))
        with pytest.raises(ConflictError):
            described(f"{url}/{name}", "", "", touching)
        with pytest.raises(NotFoundError):
            inspect_image(f"{url}/missing")
        with pytest.raises(InvalidError, match="HTML"):
            described(url)


def test_an_image_is_downloaded_from_a_server_without_validator_or_length(tmp_path, web):
    content = write_image(tmp_path / "disk.raw")
    web.headers = dict.fromkeys(("etag", "last-modified", "content-length"))
    source = described(f"{web.url}/disk.raw")
    assert source.local
    assert holds(source.url, content)
    assert described(source.url).version != source.version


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
