"""X.509 certificates: the cluster's authority (CA), and those that servers issue to themselves.

Curve's clients verify SERVER_NAME and not the address that they call, which may be an alias or a
tunnel. They trust the authority itself, so the root above a user's intermediate cannot vouch for a
server. Importing this module is slow. Any thread.
"""

from __future__ import annotations

import contextlib
import ipaddress
import re
import secrets
import ssl
from collections.abc import Iterable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import TypeVar

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from curve_py.access.keyring import Authority
from curve_py.access.server_name import SERVER_NAME
from curve_py.base import clock
from curve_py.base.files import file_in_memory
from curve_py.errors import InvalidError

Extension = TypeVar("Extension", bound=x509.ExtensionType)
PrivateKey = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey

AUTHORITY_LIFETIME = timedelta(days=3650)
SERVER_LIFETIME = timedelta(days=7)
EARLIER_AUTHORITIES_MAX = 8
PEM_BYTES_MAX = 16 * 1024
# The start of validity protects nothing, and would shut out every machine whose clock is behind the
# issuer's, also the issuer itself once its clock is corrected.
_VALID_FROM = datetime(1970, 1, 1, tzinfo=UTC)
_RSA_BITS = range(2048, 8192 + 1)
_CURVES = (ec.SECP256R1, ec.SECP384R1, ec.SECP521R1)
_HOST_NAME = re.compile(r"(\*\.)?[A-Za-z0-9_-]{1,63}(\.[A-Za-z0-9_-]{1,63})*")
_SIGNS_CERTIFICATES = x509.KeyUsage(
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    key_cert_sign=True,
    crl_sign=True,
    encipher_only=False,
    decipher_only=False,
)


def create_authority() -> Authority:
    key = ec.generate_private_key(ec.SECP256R1())
    name = _name(f"Curve CA {secrets.token_hex(4)}")
    draft = _authority_draft(name, key, _now() + AUTHORITY_LIFETIME)
    draft = draft.add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), False)
    return Authority(_pem([draft.issuer_name(name).sign(key, hashes.SHA256())]), _key_pem(key))


def cross_sign(old: Authority, new: Authority) -> Authority:
    """Returns `new` with a chain that leads to `old` and its predecessors, so that key files which
    trust only those keep working. Returns `new` itself if `old` may not sign an authority.
    """
    signer, signed = _certificate(old), _certificate(new)
    constraints = _extension(signer, x509.BasicConstraints)
    if constraints is None or constraints.path_length == 0:
        return new
    links = _certificates(old.chain)
    is_renewal = (signer.subject, signer.public_key()) == (signed.subject, signed.public_key())
    if not is_renewal:
        draft = _authority_draft(signed.subject, _private_key(new), signed.not_valid_after_utc)
        links.insert(0, _issue(old, draft.add_extension(_identifier(signed), False)))
    return replace(new, chain=_pem(links[:EARLIER_AUTHORITIES_MAX]) + new.chain)


def prolong(trusted: str, *, keep_end: bool = False) -> str:
    """Returns stand-ins for these CA certificates, with their names, keys and constraints, but the
    earliest start and a later end. They serve only as trust anchors, whose own signature nobody
    verifies.
    """
    key, standing_in = ec.generate_private_key(ec.SECP256R1()), []
    for certificate in _certificates(trusted):
        end = certificate.not_valid_after_utc if keep_end else _now() + AUTHORITY_LIFETIME
        draft = x509.CertificateBuilder(
            certificate.issuer,
            certificate.subject,
            certificate.public_key(),
            certificate.serial_number,
            _VALID_FROM.replace(tzinfo=None),
            end.replace(tzinfo=None),
            list(certificate.extensions),
        )
        standing_in.append(draft.sign(key, hashes.SHA256()))
    return _pem(standing_in)


def load_authority(certificate_pem: str | bytes, key_pem: str | bytes) -> Authority:
    """Takes a user's own CA. The certificates above an intermediate may come with its own.

    Raises InvalidError.
    """
    key = _parse_key(_bounded(key_pem, "key"))
    try:
        given = x509.load_pem_x509_certificates(_bounded(certificate_pem, "certificate"))
        own = next((each for each in given if each.public_key() == key.public_key()), None)
        if own is None:
            raise InvalidError(
                "The CA's key does not belong to its certificate.", "Give the two files of one CA."
            )
        _check_may_issue(own)
        authority = Authority(_pem([own]), _key_pem(key), _pem(c for c in given if c != own))
        _try_handshake(authority)
    except (
        ValueError,
        TypeError,
        KeyError,
        UnsupportedAlgorithm,
        x509.InvalidVersion,
        x509.DuplicateExtension,
        x509.UnsupportedGeneralNameType,
    ):
        raise InvalidError(
            "The CA's certificate cannot be parsed.",
            "Give a PEM file, which has a line -----BEGIN CERTIFICATE-----.",
        ) from None
    return authority


def expires_at_ms(authority: Authority) -> int:
    return int(_certificate(authority).not_valid_after_utc.timestamp() * 1000)


def server_context(authority: Authority, hosts: Iterable[str] = ()) -> ssl.SSLContext:
    """Returns a TLS 1.3 context with a new key and certificate, which never reach a disk.

    `hosts` are names and addresses for browsers; those that X.509 cannot hold are left out.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    names = list(dict.fromkeys(filter(None, map(_general_name, [SERVER_NAME, *hosts]))))
    draft = (
        _draft(_name(SERVER_NAME), key, _now() + SERVER_LIFETIME)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), True)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), False)
        .add_extension(x509.SubjectAlternativeName(names), False)
    )
    sent, issuer = [_issue(authority, draft)], _certificate(authority)
    # OpenSSL follows only the first issuer that it finds. Browsers need the path to the user's
    # root, and Curve's clients need the path to earlier authorities.
    if len(names) > 1 and issuer.issuer != issuer.subject:
        sent.append(issuer)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.num_tickets = 0
    with file_in_memory((_key_pem(key) + _pem(sent) + authority.chain).encode()) as file:
        context.load_cert_chain(f"/proc/self/fd/{file.fileno()}")
    return context


def client_context(trusted: str) -> ssl.SSLContext:
    """For HTTPS calls to servers. Raises ssl.SSLError if `trusted` holds no certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.load_verify_locations(cadata=trusted)
    return context


def _bounded(pem: str | bytes, what: str) -> bytes:
    if len(pem) > PEM_BYTES_MAX:
        raise InvalidError(
            f"The CA's {what} is larger than {PEM_BYTES_MAX // 1024} KiB.",
            "Give a PEM file that holds nothing else.",
        )
    return pem.encode(errors="replace") if isinstance(pem, str) else pem


def _parse_key(pem: bytes) -> PrivateKey:
    try:
        key = serialization.load_pem_private_key(pem, None)
    except TypeError:
        raise InvalidError(
            "The CA's key has a passphrase.", "Remove it: openssl pkey -in KEY -out PLAIN_KEY"
        ) from None
    except (ValueError, UnsupportedAlgorithm):
        raise InvalidError(
            "The CA's key cannot be parsed.", "Give a PEM file with an RSA or EC private key."
        ) from None
    if isinstance(key, rsa.RSAPrivateKey) and key.key_size in _RSA_BITS:
        return key
    if isinstance(key, ec.EllipticCurvePrivateKey) and isinstance(key.curve, _CURVES):
        return key
    raise InvalidError(
        "The CA's key has an unsupported type or size.",
        "Use RSA with 2048 to 8192 bits, or EC with P-256, P-384 or P-521.",
    )


def _check_may_issue(certificate: x509.Certificate) -> None:
    constraints = _extension(certificate, x509.BasicConstraints)
    usage = _extension(certificate, x509.KeyUsage)
    if not (constraints and constraints.ca) or (usage and not usage.key_cert_sign):
        raise InvalidError(
            "The certificate is not that of a CA, so servers cannot issue their own with it.",
            "Give one with basicConstraints CA:TRUE and keyUsage keyCertSign.",
        )
    first, last = certificate.not_valid_before_utc, certificate.not_valid_after_utc
    if not first <= _now() < last:
        raise InvalidError(
            f"The CA's certificate is valid only from {first:%F %R} to {last:%F %R} UTC.",
            "Renew it, or set this machine's clock.",
        )


def _try_handshake(authority: Authority) -> None:
    """Lets OpenSSL find the other obstacles, such as name constraints, before a cluster does."""
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    try:
        client = client_context(authority.certificate).wrap_bio(down, up, False, SERVER_NAME)
        server = server_context(authority).wrap_bio(up, down, True)
        for side in (client, server):
            with contextlib.suppress(ssl.SSLWantReadError):
                side.do_handshake()
        client.do_handshake()
    except ssl.SSLError as error:
        reason = getattr(error, "verify_message", None) or error.strerror
        raise InvalidError(
            f"Clients would refuse the certificates of this CA: {reason}.",
            f"Give a CA that may issue TLS server certificates for the name {SERVER_NAME}.",
        ) from None


def _draft(subject: x509.Name, key: PrivateKey, until: datetime) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(_VALID_FROM)
        .not_valid_after(until)
    )


def _authority_draft(name: x509.Name, key: PrivateKey, until: datetime) -> x509.CertificateBuilder:
    return (
        _draft(name, key, until)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), True)
        .add_extension(_SIGNS_CERTIFICATES, True)
    )


def _issue(authority: Authority, draft: x509.CertificateBuilder) -> x509.Certificate:
    issuer = _certificate(authority)
    identifier = x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(_identifier(issuer))
    draft = draft.issuer_name(issuer.subject).add_extension(identifier, False)
    return draft.sign(_private_key(authority), hashes.SHA256())


def _identifier(certificate: x509.Certificate) -> x509.SubjectKeyIdentifier:
    stated = _extension(certificate, x509.SubjectKeyIdentifier)
    return stated or x509.SubjectKeyIdentifier.from_public_key(certificate.public_key())


def _extension(certificate: x509.Certificate, kind: type[Extension]) -> Extension | None:
    return next((e.value for e in certificate.extensions if isinstance(e.value, kind)), None)


def _name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _general_name(host: str) -> x509.GeneralName | None:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host) if _HOST_NAME.fullmatch(host) else None


def _certificate(authority: Authority) -> x509.Certificate:
    return x509.load_pem_x509_certificate(authority.certificate.encode())


def _certificates(pem: str) -> list[x509.Certificate]:
    return x509.load_pem_x509_certificates(pem.encode()) if pem else []


def _private_key(authority: Authority) -> PrivateKey:
    # load_authority has validated the key, which can take seconds with RSA.
    key = serialization.load_pem_private_key(
        authority.private_key.encode(), None, unsafe_skip_rsa_key_validation=True
    )
    assert isinstance(key, PrivateKey)
    return key


def _pem(certificates: Iterable[x509.Certificate]) -> str:
    return "".join(each.public_bytes(serialization.Encoding.PEM).decode() for each in certificates)


def _key_pem(key: PrivateKey) -> str:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    ).decode()


def _now() -> datetime:
    return datetime.fromtimestamp(clock.now(), UTC)
