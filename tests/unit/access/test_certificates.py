"""A user's own CA, as the openssl command creates it."""

import contextlib
import ssl
import subprocess
from datetime import UTC, datetime, timedelta
from unittest.mock import Mock

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from curve_py.access import certificates
from curve_py.access.anchors import anchors, first_expiry
from curve_py.access.certificates import (
    client_context,
    create_authority,
    cross_sign,
    load_authority,
    server_context,
)
from curve_py.access.key import Key
from curve_py.access.keyring import Keyring
from curve_py.access.server_name import SERVER_NAME
from curve_py.errors import InvalidError

EC = "-newkey ec -pkeyopt ec_paramgen_curve:P-384"
OWN = create_authority()


@pytest.fixture
def openssl(tmp_path):
    def create(name, options):
        command = f"openssl req -x509 -subj /CN={name} -out {name} -keyout {name}.key {options}"
        subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
        return (tmp_path / name).read_text(), (tmp_path / f"{name}.key").read_text()

    return create


def verifies(trusted, authority, *hosts):
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = client_context(trusted).wrap_bio(down, up, False, (*hosts, SERVER_NAME)[0])
    for side in (client, server_context(authority, hosts).wrap_bio(up, down, True), client):
        with contextlib.suppress(ssl.SSLWantReadError, ssl.SSLCertVerificationError):
            side.do_handshake()
    return client.version() == "TLSv1.3"


def test_an_intermediate_serves_browsers_and_old_key_files(openssl):
    root = openssl("root", "-nodes -newkey rsa:2048")
    last = "-addext basicConstraints=critical,CA:TRUE,pathlen:0"
    certificate, key = openssl("team", f"-nodes {EC} -CA root -CAkey root.key {last}")
    team = cross_sign(OWN, load_authority(root[0] + certificate, key))
    assert verifies(root[0], team, "10.0.0.1")
    assert verifies(OWN.certificate, team)
    assert not verifies(team.certificate, load_authority(*root))
    assert cross_sign(team, OWN) == OWN


@pytest.mark.parametrize(
    ("options", "words"),
    [
        (f"{EC} -passout pass:word", "passphrase"),
        ("-nodes -newkey ed25519", "unsupported type"),
        ("-nodes -newkey rsa:1024", "unsupported type or size"),
        (f"-nodes {EC} -addext basicConstraints=CA:FALSE", "not that of a CA"),
        (f"-nodes {EC} -addext keyUsage=digitalSignature", "not that of a CA"),
        (f"-nodes {EC} -addext nameConstraints=permitted;DNS:example.com", SERVER_NAME),
    ],
)
def test_an_unfit_ca_is_refused(openssl, options, words):
    with pytest.raises(InvalidError, match=words):
        load_authority(*openssl("ca", options))


def test_certificates_from_a_clock_that_is_ahead_are_valid(monkeypatch):
    ahead = datetime.now(UTC) + timedelta(days=400)
    monkeypatch.setattr(certificates, "_now", lambda: ahead)
    first = create_authority()
    assert verifies(first.certificate, first)
    assert verifies(first.certificate, cross_sign(first, create_authority()))


@pytest.mark.parametrize("kind", [Key, Keyring])
def test_a_stored_ca_that_starts_in_the_future_is_trusted_until_its_own_end(monkeypatch, kind):
    with monkeypatch.context() as earlier:
        earlier.setattr(certificates, "_VALID_FROM", datetime.now(UTC) + timedelta(days=2))
        earlier.setattr(certificates, "AUTHORITY_LIFETIME", timedelta(days=30))
        early = create_authority()
    assert not verifies(early.certificate, early)
    trusted = anchors(Mock(kind, trusted=early.certificate))
    assert verifies(trusted, early)
    assert not verifies(trusted, OWN)
    assert first_expiry(trusted) == first_expiry(early.certificate)
    assert anchors(Mock(kind, trusted=OWN.certificate)) == OWN.certificate


def test_wrong_files_are_refused(monkeypatch):
    monkeypatch.setattr(certificates, "AUTHORITY_LIFETIME", timedelta(hours=-1))
    expired = create_authority()
    for certificate, key, words in (
        (expired.certificate, expired.private_key, "valid only from"),
        (OWN.certificate, expired.private_key, "does not belong"),
        (OWN.private_key, OWN.certificate, "key cannot be parsed"),
        (OWN.certificate * 100, OWN.private_key, "larger than"),
    ):
        with pytest.raises(InvalidError, match=words):
            load_authority(certificate, key)


@pytest.mark.filterwarnings("ignore")  # about the certificates' oddities
@settings(deadline=None)
@given(st.integers(0, 400), st.binary(min_size=1, max_size=3))
def test_a_corrupt_certificate_is_refused_or_works(offset, noise):
    content = bytearray(ssl.PEM_cert_to_DER_cert(OWN.certificate))
    content[offset : offset + len(noise)] = noise
    with contextlib.suppress(InvalidError):
        loaded = load_authority(ssl.DER_cert_to_PEM_cert(content), OWN.private_key)
        assert verifies(loaded.certificate, loaded)
