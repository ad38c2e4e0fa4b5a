"""When a LUKS2 header is written, with the real cryptsetup on files. tests/vm/luks has the rest."""

from __future__ import annotations

import os

import pytest
from hypothesis import given
from hypothesis import strategies as st

from curve_py.errors import ConflictError, CurveIoError, InvalidError, UnsupportedError
from curve_py.linux.luks.cryptsetup import cryptsetup, need_program
from curve_py.linux.luks.header import HEADER_BYTES, ensure_header
from curve_py.linux.luks.passphrase import Passphrase, parse_passphrase, read_passphrase
from curve_py.linux.programs import run_program

KEY = Passphrase(b"open sesame\r\n")
QUICK = ("--pbkdf=pbkdf2", "--pbkdf-force-iterations=1000")


@pytest.fixture
def disk(tmp_path):
    path = tmp_path / "disk"
    path.touch()
    os.truncate(path, HEADER_BYTES + (1 << 20))
    yield path
    path.unlink()


def assert_refused(disk, text, *, is_new):
    before = hash(disk.read_bytes())
    with pytest.raises(ConflictError, match=text):
        ensure_header(str(disk), KEY, is_new=is_new)
    assert hash(disk.read_bytes()) == before


def try_key(disk, key):
    cryptsetup("open", "--test-passphrase", str(disk), passphrase=Passphrase(key))


def test_what_may_hold_data_is_not_formatted(disk):
    assert_refused(disk, "may hold data", is_new=False)
    run_program("mkfs.ext4", "-q", disk)
    assert_refused(disk, "holds ext4", is_new=True)
    with pytest.raises(CurveIoError, match="cannot be read"):
        ensure_header(str(disk.parent), KEY, is_new=True)


def test_only_a_new_volumes_header_without_a_key_is_replaced(disk):
    assert ensure_header(str(disk), KEY, is_new=True)
    with disk.open("r+b") as file:
        file.write(bytes(4096))  # the second copy is left
    assert not ensure_header(str(disk), Passphrase(b"another"), is_new=True)
    try_key(disk, b"open sesame")
    cryptsetup("erase", str(disk))  # as luksFormat leaves it before its last step
    assert_refused(disk, "has no key", is_new=False)
    assert ensure_header(str(disk), KEY, is_new=True)


@pytest.mark.parametrize("option", ["--type=luks1", "--offset=8192", "--cipher=aes-cbc-plain64"])
def test_another_layout_is_refused(disk, option):
    cryptsetup("luksFormat", *QUICK, option, str(disk), passphrase=KEY)
    assert_refused(disk, "LUKS2 header", is_new=True)


def test_a_key_that_was_set_by_hand_may_include_its_line_end(disk, tmp_path):
    ensure_header(str(disk), KEY, is_new=True)
    (tmp_path / "new").write_bytes(b"new\n")
    cryptsetup("luksChangeKey", *QUICK, str(disk), str(tmp_path / "new"), passphrase=KEY)
    try_key(disk, b"new\n")
    with pytest.raises(ConflictError, match="does not open"):
        try_key(disk, KEY.given)


def test_a_bad_key_file_and_a_missing_program_are_named(tmp_path):
    for path, text in (("/dev/null", "empty"), ("/dev/zero", "8192"), ("none", "cannot be read")):
        with pytest.raises(InvalidError, match=text):
            read_passphrase(tmp_path / path)
    with pytest.raises(UnsupportedError, match="cryptsetup-bin"):
        need_program("no-such-cryptsetup")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_passphrase_from_windows_opens_new_volumes_and_old_ones(disk, encoding):
    saved = "open sesame\r\n".encode(encoding)
    of_old_volume = saved.removesuffix(b"\r\n")
    for slot in (Passphrase(saved).normal, of_old_volume):
        (key_file := disk.with_name("key")).write_bytes(slot)
        cryptsetup("luksFormat", *QUICK, f"--key-file={key_file}", str(disk))
        cryptsetup("open", "--test-passphrase", str(disk), passphrase=Passphrase(saved))
    assert Passphrase(saved).normal == KEY.normal
    assert Passphrase(b"\xff\xfeNoText").normal == b"\xff\xfeNoText"


@given(st.binary().filter(lambda key: key.strip(b"\r\n")))
def test_a_passphrase_loses_only_line_ends_and_is_never_shown(key):
    passphrase = parse_passphrase(key, "The key")
    is_marked = key.startswith((b"\xef\xbb\xbf", b"\xff\xfe", b"\xfe\xff"))
    assert is_marked or passphrase.normal in (key, key.rstrip(b"\r\n"))
    assert key in passphrase.spellings
    assert repr(passphrase) == "Passphrase()"
