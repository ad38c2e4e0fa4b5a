"""Frames are age files: pyrage, which wrote and read them in 0.5.0, is the reference."""

import os

import pyrage
import pytest
from pyrage.x25519 import Identity

from curve_py.backup import age

CHUNK = 64 << 10


@pytest.mark.parametrize("size", [0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 2 * CHUNK, 16 * CHUNK + 9])
def test_each_side_reads_what_the_other_writes(size):
    data = os.urandom(size)
    for _ in range(20):  # the keys and pyrage's header are random
        key, other = Identity.generate(), str(Identity.generate())
        assert pyrage.decrypt(age.encrypt(data, str(key.to_public())), [key]) == data
        theirs = pyrage.encrypt(data, [key.to_public()])
        assert age.decrypt(theirs, [other, str(key)]) == data
        assert age.decrypt(theirs, [other]) is None


def test_a_changed_or_cut_file_is_refused():
    key = Identity.generate()
    whole = age.encrypt(bytes(2 * CHUNK), str(key.to_public()))
    start, sealed = len(whole) - 2 * (CHUNK + 16), CHUNK + 16
    wrong = [whole + b"\0", whole[:start] + whole[-sealed:] + whole[start:-sealed]]
    for at in (*range(start + 20), start + sealed, len(whole) - 1):
        wrong += [whole[:at], whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :]]
    assert {age.decrypt(each, [str(key)]) for each in wrong} == {None}


def test_no_two_files_share_a_key_or_a_nonce():
    recipient = str(Identity.generate().to_public())
    first, second = (age.encrypt(b"", recipient) for _ in range(2))
    assert first.split(b"\n")[1] != second.split(b"\n")[1]
    assert first[-32:-16] != second[-32:-16]
