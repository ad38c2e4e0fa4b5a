"""An import takes the one disk that an archive describes, or refuses. Each case is tried as a tar
and as a ZIP archive.
"""

from __future__ import annotations

import gzip
import hashlib
import io
import lzma
import random
import struct
import tarfile
import tracemalloc
import zipfile
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from curve_py.errors import CorruptError, InvalidError
from curve_py.transfers.sources import ova
from curve_py.transfers.sources.images import Following, prepare_image

Files = dict[str, bytes]
Load = Callable[[Files], bytes]

NOISE = random.Random(1).randbytes(128 << 10)
DISK = bytes(446) + struct.pack("<4xB3xII48x", 0x83, 1, 256) + b"\x55\xaa" + NOISE
SHA256 = hashlib.sha256(DISK).hexdigest()
CHUNKS = {"a.000000000": DISK[:70_000], "a.000000001": DISK[70_000:]}


def packed(kind: str, files: Files) -> bytes:
    buffer = io.BytesIO()
    if kind == "zip":
        with zipfile.ZipFile(buffer, "w") as zipped:
            for path, data in files.items():
                zipped.writestr(path, data)
    else:
        with tarfile.open(fileobj=buffer, mode="w") as tar:
            for path, data in files.items():
                (member := tarfile.TarInfo(path)).size = len(data)
                tar.addfile(member, io.BytesIO(data))
    return buffer.getvalue()


def ovf(*hrefs: str, file: str = "", disk: str = "", more: str = "") -> bytes:
    files = "".join(f'<File ovf:id="f{n}" ovf:href="{e}" {file}/>' for n, e in enumerate(hrefs))
    disks = "".join(f'<Disk ovf:fileRef="f{n}" {disk}/>' for n in range(len(hrefs)))
    return (
        '<?xml version="1.0" encoding="UTF-8"?>\n<Envelope xmlns:ovf="urn:ovf">\n'
        f"<References>{files}</References>\n<DiskSection>{disks}{more}</DiskSection>\n</Envelope>\n"
    ).encode()


@pytest.fixture(params=["tar", "zip"])
def load(request: pytest.FixtureRequest, tmp_path: Path) -> Load:
    def imported(files: Files) -> bytes:
        (path := tmp_path / "archive").write_bytes(packed(request.param, files))
        with prepare_image(str(path)) as image, closing(image.open()) as disk:
            return bytes(disk.read(0, disk.size_bytes))

    return imported


def refusal(load: Load, files: Files) -> str:
    with pytest.raises((CorruptError, InvalidError)) as caught:
        load(files)
    return caught.value.message


SECOND_DISKS = {
    "sdb.dd": b"short",
    "no-signature": NOISE,
    "blank": bytes(1 << 20),
    "pattern": b"data\n" * (1 << 20),
    "disk.gz": gzip.compress(DISK),
    "no-signature.xz": lzma.compress(NOISE, preset=0),
    "twice": gzip.compress(gzip.compress(DISK)),
    "damaged.gz": gzip.compress(DISK)[:-99],
    "more.tgz": gzip.compress(packed("tar", {"b": DISK})),
    "more.zip": packed("zip", {"README": b"text", "b": NOISE}),
    "lz4": b"\x04\x22\x4d\x18...",
    "delta": b"COWD\1",
}


@pytest.mark.parametrize("name", SECOND_DISKS)
def test_a_second_disk_is_never_dropped(load: Load, name: str) -> None:
    second = {name: SECOND_DISKS[name]}
    assert f"2 disks: a, {name}" in refusal(load, {"a": DISK} | second)
    assert "2 disks" in refusal(load, {"a.gz": gzip.compress(DISK)} | second)
    assert "2 disks" in refusal(load, {"vm.ovf": ovf("a", name), "a": DISK} | second)


def test_an_iso_is_not_taken_for_the_packed_disk_beside_it(load: Load) -> None:
    files = {"a.gz": gzip.compress(DISK), "seed.iso": NOISE}
    assert "a.gz, seed.iso" in refusal(load, files)
    assert "a.gz, seed.iso" in refusal(load, files | {"vm.ovf": ovf("a.gz")})
    assert "seed.iso, a.gz" in refusal(load, files | {"vm.ovf": ovf("seed.iso")})


def test_the_other_files_of_a_machine_are_no_disks(load: Load) -> None:
    others = {
        **dict.fromkeys(["vm.nvram", "OVMF_VARS.fd", "vm.VMRS", "vm.vmem", "vmlinuz-6.1"], NOISE),
        **dict.fromkeys(["._vm.ovf", "__MACOSX/._vm.mf", "META-INF/MANIFEST.MF"], b"\0\5\x16\7"),
        "Image.gz": gzip.compress(b"MZ" + NOISE[2:]),
        "LICENSE": b"licence\n" * 16384,
        "NEWS.gz": gzip.compress(b"news\n" * 300_001),
        "key": NOISE[:4096],
        "blob": NOISE + b"?",
        "docs.zip": packed("zip", {"manual": b"%PDF-" + NOISE[5:]}),
        "root.tar.gz": gzip.compress(packed("tar", {"etc/a": b"a", "usr/b": NOISE})),
    }
    assert load({"a": DISK} | others) == DISK
    assert load({"a.gz": gzip.compress(DISK)} | others) == DISK


def test_a_descriptor_says_which_unmarked_file_is_the_disk(load: Load) -> None:
    descriptor = ovf("a", disk='ovf:parentRef=""', more='<Disk ovf:diskId="blank"/>')
    assert load({"vm.ovf": descriptor, "state": NOISE[::-1], "a": NOISE}) == NOISE


ITEM = "<Item><HostResource>ovf:/file/b</HostResource><ResourceType>17</ResourceType></Item>"
CONTRADICTED = {
    "lacks the disk b": ovf("a", "b"),
    "lacks the disk A": ovf("a", "A"),
    "lacks the disk lost": ovf("a", more='<Disk ovf:fileRef="lost"/>'),
    "lacks the disk c": ovf("a", more=f'<File id="b" href="c"/>{ITEM}'),
    "is a delta": ovf("a", disk='ovf:parentRef="base"'),
    "not valid XML": ovf("a")[:-20],
    "cannot be checked": bytes(512),
    "is empty": b"",
    "DOCTYPE": b'<!DOCTYPE a [<!ENTITY b "c">]><a/>',
    "same id": ovf("a", more='<File id="f0" href="b"/>'),
}


@pytest.mark.parametrize("cause", CONTRADICTED)
def test_a_descriptor_that_contradicts_or_cannot_be_read_refuses(load: Load, cause: str) -> None:
    assert cause in refusal(load, {"vm.ovf": CONTRADICTED[cause], "a": DISK})


SAVED: dict[str, Callable[[str], bytes]] = {
    "plain": str.encode,
    "marked": lambda text: text.encode("utf-8-sig"),
    "utf-16": lambda text: text.encode("utf-16"),
    "cp1252": lambda text: text.encode("cp1252"),
    "cr": lambda text: text.replace("\n", "\r").encode(),
    "crlf": lambda text: f"\n{text}\n".replace("\n", " \r\n").encode(),
}


@pytest.mark.parametrize("form", SAVED)
def test_a_descriptor_and_a_manifest_count_however_they_are_saved(load: Load, form: str) -> None:
    def files(hrefs: list[str], digest: str) -> Files:
        descriptor = ovf(*hrefs, more="<Info>R&D &nbsp;&amp; é</Info>").decode()
        manifest = f"SHA1(vm.ovf)= {'0' * 40}\nSHA256(Größe)= {digest}\n"
        return {"v/vm.ovf": SAVED[form](descriptor), "v/vm.mf": SAVED[form](manifest)}

    disk = {"v/größe": DISK}
    assert load(files(["Größe"], SHA256) | disk) == DISK
    assert "lacks the disk b" in refusal(load, files(["b", "größe"], SHA256) | disk)
    assert "not have the digest" in refusal(load, files(["Größe"], "0" * 64) | disk)


@pytest.mark.parametrize(
    ("line", "algorithm"),
    [("{}  a", "sha256"), ("{} *./a", "md5"), ("SHA-384 (a) = {}", "sha384")],
)
def test_other_forms_of_a_digest_are_checked(load: Load, line: str, algorithm: str) -> None:
    manifest = line.format(hashlib.new(algorithm, DISK).hexdigest().upper()).encode()
    assert load({"a": DISK, "vm.mf": manifest}) == DISK
    assert "not have the digest" in refusal(load, {"a": DISK[:-1] + b"?", "vm.mf": manifest})


@pytest.mark.parametrize(
    ("manifest", "cause"),
    [
        ("", "is empty"),
        ("SHA256(a", "states no digest"),
        ("TIGER(a)= 00", "unknown kind"),
        ("SHA256(a)= 00\nSHA256(a)= 01", "different digests"),
        ("SHA256(b.vmdk)= 00", "lacks b.vmdk"),
    ],
)
def test_a_manifest_that_contradicts_or_cannot_be_read_refuses(
    load: Load, manifest: str, cause: str
) -> None:
    assert cause in refusal(load, {"a": DISK, "vm.mf": manifest.encode()})


def test_chunks_are_joined_and_the_last_one_is_missed(load: Load) -> None:
    descriptor = {"vm.ovf": ovf("a", file=f'ovf:size="{len(DISK)}"')}
    manifest = {"vm.mf": f"SHA256(a)= {SHA256}".encode()}
    assert load(descriptor | manifest | CHUNKS) == DISK
    first = {"a.000000000": CHUNKS["a.000000000"]}
    assert "lacks the last chunks" in refusal(load, descriptor | first)
    assert "not have the digest" in refusal(load, manifest | first)


def test_a_disk_is_read_once_for_all_lines_of_a_manifest(tmp_path: Path) -> None:
    lines = f"SHA256(a)= {SHA256}\nSHA1(a)= {hashlib.sha1(DISK).hexdigest()}\n"
    (path := tmp_path / "a.ova").write_bytes(packed("tar", {"a": DISK, "a.mf": lines.encode() * 9}))
    reads: list[int] = []
    with prepare_image(str(path), following=Following(lambda done, _: reads.append(done))):
        assert reads == [len(DISK)]


def test_descriptors_and_manifests_have_limits(load: Load) -> None:
    half = b" " * (ova.TEXT_BYTES_MAX // 2 + 1)
    for ending in ("ovf", "mf"):
        files = {"a": DISK, f"b.{ending}": half, f"c.{ending}": half}
        assert "more than 16 MiB" in refusal(load, files)
    files = {"a": DISK, "vm.ovf": ovf("a", more="<a/>" * 3_500_000)}
    tracemalloc.start()
    try:
        assert "more than 250,000 tags" in refusal(load, files)
        assert tracemalloc.get_traced_memory()[1] < 64 << 20
    finally:
        tracemalloc.stop()
