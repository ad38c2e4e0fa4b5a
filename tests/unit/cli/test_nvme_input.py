"""NQNs, keys and addresses of NVMe exports, as people type and save them."""

from __future__ import annotations

import base64
import zlib

import pytest

from curve_py.cli.nvme_options import access_of
from curve_py.errors import InvalidError
from curve_py.local.exports.exports import parse_nvme_address
from curve_py.records.nvme import read_key

SECRET = bytes(range(32))
ENCODED = base64.b64encode(SECRET + zlib.crc32(SECRET).to_bytes(4, "little")).decode()
KEY = f"DHHC-1:01:{ENCODED}:"
A, B = "nqn.2026-01.org.example:A", "nqn.2026-01.org.example:b"


@pytest.mark.parametrize(
    "content",
    [
        f"{KEY}\r\n".encode("utf-8-sig"),
        KEY.encode("utf-16"),
        f'# of host1\n\n  "{KEY}" \n'.encode(),
        KEY[:-1].encode(),
    ],
)
def test_a_key_as_editors_save_it(tmp_path, content):
    (tmp_path / "key").write_bytes(content)
    assert read_key(tmp_path / "key") == KEY


@pytest.mark.parametrize("text", ["", KEY[:-5], KEY[:-2], KEY.replace("AAEC", "AAED"), KEY * 2])
def test_a_wrong_key_is_refused_and_not_shown(tmp_path, text):
    (tmp_path / "key").write_text(text)
    with pytest.raises(InvalidError, match="gen-dhchap-key") as refused:
        read_key(tmp_path / "key")
    assert ENCODED[8:24] not in str(refused.value)


def test_hosts_may_be_listed_or_repeated():
    access = access_of([f"{A}, {B}\n", A], False, None, None)
    assert [host.nqn for host in access.hosts] == [A, B]


@pytest.mark.parametrize(
    ("options", "words"),
    [
        (([""], False, None, None), "show-hostnqn"),
        ((["host1"], False, None, None), "show-hostnqn"),
        (([A + "x" * 200], False, None, None), "223"),
        (([A], True, None, None), "exclude"),
        ((None, True, "key", None), "--allow-host"),
        (([A], False, None, "key"), "--host-key"),
        (([A], False, KEY, None), "as a file"),
    ],
)
def test_options_that_cannot_work(options, words):
    with pytest.raises(InvalidError, match=words):
        access_of(*options)


@pytest.mark.parametrize("text", ["tcp:localhost:4420", "TCP://127.0.0.1:4420", " 127.0.0.1:4420"])
def test_addresses(text):
    assert parse_nvme_address(text) == "127.0.0.1:4420"


@pytest.mark.parametrize("text", ["tcp:127.0.0.1", "unix:/run/x", "rdma:127.0.0.1:4420"])
def test_wrong_addresses(text):
    with pytest.raises(InvalidError, match="tcp:HOST:PORT"):
        parse_nvme_address(text)
