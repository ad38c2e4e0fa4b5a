"""Images in the layouts that distributions and appliances publish, written by the usual tools.

Each is imported whole, or refused with a command. The tests run that command and import its result.
"""

from __future__ import annotations

import gzip
import hashlib
import io
import os
import random
import re
import struct
import subprocess
import tarfile
import zipfile
from contextlib import closing
from pathlib import Path

import pytest
from harness.image_server import MIB, ImageServer, plain_server

from curve_py.errors import CorruptError, InvalidError
from curve_py.transfers.sources.archives import MEMBERS_MAX
from curve_py.transfers.sources.images import inspect_image, prepare_image

QCOW2 = "qemu-img convert -O qcow2 disk.raw"
VMDK = "qemu-img convert -O vmdk -o subformat=streamOptimized disk.raw"
VHD = "qemu-img convert -O vpc -o subformat=fixed,force_size=on disk.raw"
VHDX = "qemu-img convert -O vhdx -o block_size=1M disk.raw"
OVF = "echo '<?xml version=\"1.0\"?>' > a.ovf; sha256sum a.ovf > a.mf"
OVA = f"{OVF}; {VMDK} a.vmdk; tar --format=ustar -cf a.ova a.ovf a.vmdk a.mf"
HALVES = "split -n 2 --filter"


@pytest.fixture(autouse=True)
def content(tmp_path, monkeypatch):
    """Writes disk.raw, which has a partition table and holes, also at its end."""
    monkeypatch.chdir(tmp_path)
    with open("disk.raw", "wb") as file:
        file.truncate(6 * MIB)
        for offset in (MIB, 2 * MIB + 8192, 4 * MIB):
            os.pwrite(file.fileno(), random.Random(offset).randbytes(70_000), offset)
        os.pwrite(file.fileno(), struct.pack("<4xB3xII48x", 0x83, 2048, 10240) + b"\x55\xaa", 446)
    Path("README").write_text("Read me\n")
    return Path("disk.raw").read_bytes()


def shell(command):
    subprocess.run(["sh", "-ec", command], check=True, stdin=subprocess.DEVNULL)


def imported(source, *options):
    """Reads only the data ranges, as the loader does."""
    with prepare_image(str(source), *options) as image, closing(image.open()) as disk:
        found = bytearray(image.source.size_bytes)
        for offset, size in disk.data_ranges(0):
            found[offset : offset + size] = disk.read(offset, size)
        assert disk.read(4000, len(found) - 5000) == found[4000:-1000]
    return found


def refusal(source, *options):
    with pytest.raises((CorruptError, InvalidError)) as caught:
        imported(source, *options)
    return caught.value


def follow(error):
    (command,) = re.findall("`(.*?)`", error.remedy)
    shell(command)


PUBLISHED = {
    "debian.tar.xz": "tar -ScJf $F disk.raw",
    "gce.tar.gz": "tar --format=oldgnu -Sczf $F disk.raw",
    "posix.tar.zst": "tar --format=posix --zstd -Scf $F ./disk.raw",
    "sparse-0.0.tar": "tar --format=posix --sparse-version=0.0 -Scf $F disk.raw README",
    "sparse-0.1.tar": "tar --format=posix --sparse-version=0.1 -Scf $F disk.raw README",
    "v7.box": "tar --format=v7 -czf $F README disk.raw",
    "ubuntu.img": f"{QCOW2} -c $F",
    "ubuntu.vhd.tar.gz": f"{VHD} livecd.vhd; tar -Sczf $F livecd.vhd",
    "ubuntu.vhd.zip": f"{VHD} livecd.vhd; zip -q $F livecd.vhd",
    "ubuntu.ova": f"{OVA}; mv a.ova $F",
    "gzipped.ova": f"{OVF}; {VMDK} a.vmdk; gzip a.vmdk; tar -cf $F a.ovf a.vmdk.gz",
    "chunks.ova": f"{OVF}; {VMDK} a; split -da9 -b99999 a a.vmdk.; tar -cf $F a.ovf a.vmdk.*",
    "ova.zip": f"{OVA}; zip -q $F README a.ova",
    "fedora.vhdfixed.xz": f"{VHD} a; xz -0 -T2 --block-size=1M < a > $F",
    "coreos.qcow2.xz": f"{QCOW2} a; xz -0 < a > $F",
    "talos.raw.zst": "zstd -q --long=31 < disk.raw > $F",
    "pzstd.raw.zst": f"{HALVES} 'pzstd -q -c' disk.raw > $F",
    "flatcar.bin.bz2": f"{HALVES} bzip2 disk.raw > $F; bzip2 < /dev/null >> $F",
    "twice.img.xz.gz": "xz -0 < disk.raw | gzip > $F",
    "haos.vdi.zip": "qemu-img convert -O vdi disk.raw a.vdi; zip -q $F a.vdi",
    "hyper-v.zip": f"mkdir 'V M'; {VHDX} 'V M/a.vhdx'; {VHD} 'V M/a.vmgs'; zip -qr $F 'V M'",
    "zip64.img.zip": "zip -q -fz -0 $F disk.raw",
    "piped.zip": "cat disk.raw | zip -q | cat > $F",
    "macos.zip": "mkdir __MACOSX; cp README __MACOSX/._disk.raw; zip -qr $F disk.raw __MACOSX",
    "vagrant.box": f"{QCOW2} box.img; echo {{}} > metadata.json; tar -czf $F ./*.json ./box.img",
    "nameless": "cp disk.raw a; gzip < README > initrd.img; tar -cf $F initrd.img a README",
}


@pytest.mark.parametrize("name", PUBLISHED)
def test_a_published_image_is_imported_and_a_cut_one_is_not(content, name):
    shell(f"F={name}; {PUBLISHED[name]}")
    assert imported(name) == content
    os.truncate(name, Path(name).stat().st_size * 2 // 3)
    assert "truncated" in refusal(name).message


@pytest.mark.parametrize("name", ["debian.tar.xz", "ubuntu.ova", "haos.vdi.zip"])
def test_an_archive_is_downloaded_from_every_server(content, tmp_path, minio, name):
    shell(f"F={name}; {PUBLISHED[name]}")
    digest = hashlib.sha256(Path(name).read_bytes()).hexdigest()
    minio.client.upload_file(name, bucket := minio.new_bucket(), name)
    with ImageServer(tmp_path) as web, plain_server(tmp_path) as plain:
        for url in (f"{web.url}/{name}", f"{plain}/{name}", minio.url(f"{bucket}/{name}")):
            assert imported(url) == imported(url, "", digest) == content
            with prepare_image(url) as image:
                assert image.source.local
            with pytest.raises(InvalidError, match=r"on demand.*curve volume import"):
                inspect_image(url)
    assert "SHA-256" in refusal(name, "", "0" * 64).message


def test_a_root_file_system_image_is_found_beside_its_kernel():
    kernel = bytes(497) + b"\x1e\x01\0\0\0\0\0\0\0\xff\xff\0\0\x55\xaa\xeb\x66HdrS"
    Path("vmlinuz").write_bytes(kernel.ljust(4096, b"\0"))
    shell("mkfs.ext4 -q root.img 4M; tar -Sczf ubuntu.tar.gz root.img vmlinuz README")
    assert imported("ubuntu.tar.gz") == Path("root.img").read_bytes()


def test_the_holes_of_a_huge_member_are_not_read():
    shell("truncate -s 1T disk.raw; tar -Sczf a.tar.gz disk.raw")
    with prepare_image("a.tar.gz") as image, closing(image.open()) as disk:
        assert disk.size_bytes == 1 << 40
        assert sum(size for _, size in disk.data_ranges(0)) <= 6 * MIB


def test_a_sparse_member_may_state_its_stored_size_too(content):
    """GNU tar does so for more than 8 GiB of data."""
    stored = b"1\n0\n%d\n" % (5 * MIB)
    stored = stored.ljust(512, b"\0") + content[: 5 * MIB]
    member = tarfile.TarInfo("GNUSparseFile.0/disk.raw")
    member.size = len(stored)
    fields = {"major": "1", "minor": "0", "name": "disk.raw", "realsize": str(len(content))}
    member.pax_headers = {f"GNU.sparse.{k}": v for k, v in fields.items()}
    member.pax_headers["size"] = str(len(stored))
    with tarfile.open("a.tar", "w") as tar:
        tar.addfile(member, io.BytesIO(stored))
        tar.add("README")
    assert imported("a.tar") == content


def test_the_signature_of_openwrt_is_no_damage_but_other_bytes_may_be(content):
    def block(data):
        return data + struct.pack(">4s8xI", b"FWx0", len(data) + 16)

    packed = gzip.compress(content, 1)
    trailer = block(bytes(8) + b'{"metadata_version": "1.1"}\n') + block(b"# fake certificate")
    Path("a.img.gz").write_bytes(packed + trailer)
    assert imported("a.img.gz") == content
    Path("a.img.gz").write_bytes(packed + b"?" + gzip.compress(b"more")[1:] + trailer)
    error = refusal("a.img.gz")
    assert "other bytes after its compressed data" in error.message
    with pytest.raises(subprocess.CalledProcessError, match="status 2"):  # gzip's warning
        follow(error)
    assert imported("NEW") == content


@pytest.mark.parametrize("command", ["xz -0 < disk.raw > $F.xz", "zip -q $F.zip disk.raw"])
def test_the_format_is_that_of_the_image_inside_unless_only_the_content_is_packed(content, command):
    shell(f"F=a.raw; {command}")
    (packed,) = Path().glob("a.raw.*")
    assert imported(packed, "raw") == content
    assert "not a qcow2 image" in refusal(packed, "qcow2").message
    with prepare_image(str(packed.rename("guest.raw")), "raw") as image:
        assert image.source.size_bytes == Path("guest.raw").stat().st_size


SECRET = "printf word > KEY; qemu-img convert --object secret,id=s,file=KEY"
FLAT = "qemu-img convert -O vmdk -o subformat=monolithicFlat disk.raw"
CHILD = f"{QCOW2} base; qemu-img create -q -f qcow2 -F qcow2 -b base"
# By the file's name: how it is written, the cause in the message, and the file after the remedy.
REFUSED = {
    "it's a.lz4": ('lz4 -q disk.raw "$F"', "lz4", "NEW"),
    "lz4.zip": ("lz4 -q disk.raw ./-a.img.lz4; zip -q $F -- -a.img.lz4; rm ./-a*", "lz4", "NEW"),
    "kali.7z": (f"{QCOW2} a; 7z a -mx1 $F a; rm a", "7z archive", "a"),
    "deflate64.zip": (f"{VHDX} a; 7z a -mm=Deflate64 -mx1 $F a; rm a", "Deflate64", "a"),
    "lzma.zip": (f"{VHDX} a; 7z a -mm=LZMA -mx1 $F a; rm a", "method 14", "a"),
    "bzip2.zip": (f"{QCOW2} a; zip -qm -Z bzip2 $F a", "compressed with bzip2", "a"),
    "two.ova": (f"{VMDK} a; {VMDK} b; tar --remove-files -cf $F a b", "2 disks: a, b", "b"),
    "two.tgz": (f"{VMDK} a; {VMDK} b; tar --remove-files -czf $F a b", "2 disks: a, b", "b"),
    "vmware.zip": (f"mkdir v; {FLAT} v/a.vmdk; zip -qrm $F v", "several files", "NEW"),
    "flat.vmdk": (f"{FLAT} $F", "needs other files", "NEW"),
    "child.qcow2": (f"{CHILD} $F", "backing file", "NEW"),
    "child.qcow2.zst": (f"{CHILD} a; zstd -q --long=31 < a > $F", "backing file", "NEW"),
    "child.vmdk": (f"{VMDK} a; qemu-img create -q -f vmdk -F vmdk -b a $F", "parent", "NEW"),
    "old.qcow": ("qemu-img convert -O qcow disk.raw $F", "version 1", "NEW"),
    "a.hds": ("qemu-img convert -O parallels disk.raw $F", "Parallels", "NEW"),
    "qed.tar.xz": (
        "qemu-img convert -O qed disk.raw a.qed; tar --remove-files -cJf $F a.qed",
        "QED",
        "NEW",
    ),
    "secret.qcow2": (
        f"{SECRET} -O qcow2 -o encrypt.format=aes,encrypt.key-secret=s disk.raw $F",
        "encrypted",
        "NEW",
    ),
    "deep.gz": ("gzip < disk.raw | gzip | gzip | gzip | gzip > $F", "more than 4", "NEW"),
}


@pytest.mark.parametrize("name", REFUSED)
@pytest.mark.long
def test_the_command_of_a_refusal_leads_to_the_disk(content, name):
    command, cause, result = REFUSED[name]
    shell(f'F="{name}"; {command}')
    error = refusal(name)
    assert cause in error.message
    follow(error)
    assert imported(result) == content


def test_a_command_for_a_url_names_the_downloaded_file(content, tmp_path):
    shell("lz4 -qc disk.raw | gzip > 'a b.gz'")
    with ImageServer(tmp_path) as web:
        error = refusal(f"{web.url}/a%20b.gz?signature=hidden")
    assert "downloaded" in error.remedy
    assert "hidden" not in str(error)
    follow(error)
    assert imported("NEW") == content


def test_a_part_of_a_disk_can_be_extended_in_a_format_that_cannot_be_resized(content):
    shell(f"truncate -s 5M disk.raw; {VMDK} a.vmdk; zip -qm a.zip a.vmdk")
    follow(refusal("a.zip"))
    assert imported("NEW") == content


@pytest.mark.parametrize(
    ("command", "cause"),
    [
        ("mkdir -p r/etc r/usr; cp disk.raw r/usr; tar -C r -cJf a .", "root file system"),
        ("cp README b; tar -cf a README b", "no disk image, only README, b"),
        ("cp README ova.xml; tar -cf a ova.xml disk.raw", "XenServer"),
        ("cp README ova.xml; tar --format=v7 -cf a ova.xml disk.raw", "XenServer"),
        ("cp README ova.xml; tar --format=v7 --zstd -cf a ova.xml disk.raw", "XenServer"),
        (f"mkdir d; cd d; seq {MEMBERS_MAX} | xargs touch; tar -cf ../a .", "more than 1000"),
        (f"{VMDK} b; split -da9 -b99999 b b.vmdk.; rm b*01; tar -cf a b.vmdk.*", "chunk"),
        ("tar -cf a disk.raw README; truncate -s $((512 + 6 * 1048576)) a", "no end marker"),
        ("7z a -mx1 b.7z disk.raw; tar -cf a b.7z", "7z archive"),
        (f"{VMDK} b; split -da9 -b99999 b b.vmdk.; tar -cf a b.vmdk.*[01]", "truncated"),
        ("zip -q -P word a.zip disk.raw; mv a.zip a", "is encrypted"),
        ("zip -q -0 -s 2m a.zip disk.raw; mv a.z01 a", "split ZIP"),
        ("echo '<html>' > b.img; zip -q a.zip b.img; mv a.zip a", "HTML"),
        ("head -c 4096 /dev/zero > b.qcow2; tar -cf a b.qcow2", "ending .qcow2"),
        (r"printf 'VMA\0' | zstd -q > a", "Proxmox"),
        (r"printf '\276\272\376\312\0\0\0\0' > b.vmdk; tar -czf a b.vmdk", "ESXi snapshot"),
        (r"printf '\214\r\4\t\3\n' > a; truncate -s 4096 a", "OpenPGP"),
    ],
)
def test_an_archive_without_one_whole_disk_is_refused(command, cause):
    shell(command)
    assert cause in refusal("a").message


def write_descriptor(*files):
    references = "".join(f'<File ovf:id="f{n}" {each}/>' for n, each in enumerate(files))
    disks = "".join(f'<Disk ovf:fileRef="f{n}"/>' for n in range(len(files)))
    space = "http://schemas.dmtf.org/ovf/envelope/1"
    Path("a.ovf").write_text(
        f'<Envelope xmlns="{space}" xmlns:ovf="{space}"><References>{references}'
        f'<File ovf:id="n" ovf:href="a.nvram"/></References><DiskSection>{disks}</DiskSection>'
        "</Envelope>"
    )


def test_an_ova_must_have_the_disks_of_its_descriptor_but_needs_no_end_marker(content):
    pack = "cp disk.raw 'a b'; tar -b1 -cf a.ova ./a.ovf './a b'; truncate -s -1024 a.ova"
    write_descriptor('ovf:href="a%20b" ovf:size="99999999"')
    shell(pack)
    assert imported("a.ova") == content
    write_descriptor('ovf:href="a b"', 'ovf:href="second.vmdk"')
    shell(pack)
    assert "lacks the disk second.vmdk" in refusal("a.ova").message
    write_descriptor(f'ovf:href="b" ovf:size="{6 * MIB}" ovf:chunkSize="{4 * MIB}"')
    shell("split -da9 -b4M disk.raw b.; tar -cf a.ova a.ovf b.*; tar -cf cut.ova a.ovf b.*0")
    assert imported("a.ova") == content
    assert "lacks the last chunks" in refusal("cut.ova").message


@pytest.mark.parametrize("disk", ["disk.raw", "b.0*"])
@pytest.mark.parametrize("tool", ["sha1sum --tag", "openssl dgst -sha512"])
def test_a_disk_must_have_the_digest_in_the_manifest(content, disk, tool):
    shell(f"split -da9 -b4M disk.raw b.; {tool} README {disk} > a.mf; echo edited >> README")
    shell(f"tar -cf a.ova README {disk} a.mf")
    assert imported("a.ova") == content
    shell(f"for f in {disk}; do :; done; echo x | dd of=$f bs=1 seek=9999 conv=notrunc status=none")
    shell(f"tar -cf a.ova README {disk} a.mf; tar -cf cut.ova a.mf b.*0")
    assert "digest" in refusal("a.ova").message
    assert ("lacks b.000000001" in refusal("cut.ova").message) == (disk != "disk.raw")


def test_another_format_is_refused_before_all_of_it_is_decompressed():
    Path("a.vma.gz").write_bytes(gzip.compress(b"VMA\0".ljust(4096)) + b"never read")
    assert "`gzip -dc " in refusal("a.vma.gz").remedy
    assert "> a.vma && vma extract a.vma NEW`" in refusal("a.vma.gz").remedy
    assert "other bytes" in refusal("a.vma.gz", "raw").message


def test_a_damaged_archive_never_gives_another_disk(content):
    shell("tar -Scf a.tar README disk.raw; zip -q a.zip disk.raw README")
    with zipfile.ZipFile("a.zip") as zipped:
        places = {"a.tar": range(1024, 1536), "a.zip": range(zipped.start_dir, 1 << 30)}
    for name, offsets in places.items():
        data, chance = Path(name).read_bytes(), random.Random(1)
        for offset in chance.sample(range(offsets.start, min(offsets.stop, len(data))), 40):
            damaged = bytearray(data)
            damaged[offset] ^= 1 << chance.randrange(8)
            Path("b").write_bytes(damaged)
            try:
                found = imported("b")
            except (CorruptError, InvalidError):
                continue
            assert found == content


def test_joined_archives_do_not_hide_a_second_disk():
    shell("cp disk.raw b.raw; (tar -c disk.raw; tar -c b.raw) >a.tar")
    assert "another archive with b.raw" in refusal("a.tar").message


def test_a_damaged_header_does_not_hide_a_second_disk():
    shell("cp disk.raw b.raw; tar -cf a.tar disk.raw b.raw")
    with open("a.tar", "r+b") as file:
        os.pwrite(file.fileno(), b"?", 512 + 6 * MIB)
    assert "damaged" in refusal("a.tar").message
