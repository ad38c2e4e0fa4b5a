"""The class parameters and the Secret keys that name a repository or an image.

Invariant: the normal forms, which become labels, hold no secret. Errors do not quote a value that
may be one. Pure functions that raise CsiError (INVALID_ARGUMENT); any thread.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from csi_driver.failures import invalid
from curve_py.backup.keys import parse_key
from curve_py.backup.location import is_name, parse_location
from curve_py.base.types import URL_CHARACTERS_MAX
from curve_py.errors import CurveError
from curve_py.parsing.sizes import parse_rate
from curve_py.parsing.user_files import secret_value
from curve_py.proto import transfer_pb2 as pb
from curve_py.transfers.sources.formats import FORMAT_WORDS, FORMATS

# Every parameter of a VolumeSnapshotClass; tools/gen-docs makes a table of it.
SNAPSHOT_MEANINGS = {
    "backupTo": "Also [backs up](#backups) the class's snapshots, to the name of a repository, "
    "`s3://BUCKET/PREFIX`, "
    "`s3://BUCKET/PREFIX?endpoint=URL&region=NAME` or `file:///DIRECTORY`. Default: no backups.",
    "backupPublicKey": "Encrypts the backups for this public age key (`age1...`). Default: the "
    "named repository's.",
    "backupRate": "The bytes per second that one backup may use, such as `50MiB`. Default: no "
    "limit.",
}
SECRET_PRIVATE_KEY = "privateKey"
_CREDENTIALS = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")


@dataclass(frozen=True, slots=True)
class BackupClass:
    url: str
    public_key: str
    bytes_per_second: int
    credentials: pb.TransferSecrets = field(repr=False, compare=False)

    def target(self, keep: int = 0) -> pb.BackupTarget:
        return pb.BackupTarget(
            url=self.url,
            secrets=self.credentials,
            recipient=self.public_key,
            bytes_per_second=self.bytes_per_second,
            keep=keep,
        )

    def normal(self) -> dict[str, str]:
        return {"backupTo": self.url, "backupPublicKey": self.public_key}


@dataclass(frozen=True, slots=True)
class SourceImage:
    url: str = field(repr=False)  # it may have a password or a signature
    image_format: str  # empty: it is detected

    def normal(self) -> dict[str, str]:
        public = re.sub(r"(?<=://)[^/]*@|[?#].*", "", self.url)
        return {"sourceImage": public, "sourceImageFormat": self.image_format}


def parse_backup_class(given: Mapping[str, str], secrets: Mapping[str, str]) -> BackupClass | None:
    if "backupTo" not in given:
        for key in sorted(given.keys() & {*SNAPSHOT_MEANINGS, "backupKeep"}):
            raise invalid(f"The parameter {key} needs backupTo, the URL of a repository.")
        return None
    with _naming("backupRate"):
        bytes_per_second = parse_rate(given.get("backupRate", "0"))
    return BackupClass(
        repository_url("backupTo", given["backupTo"]),
        _public_key(given["backupPublicKey"]) if "backupPublicKey" in given else "",
        bytes_per_second,
        credentials_of(secrets),
    )


def repository_url(what: str, text: str) -> str:
    """Returns the normal form. A relative path would mean another directory in each Pod."""
    if is_name(text.strip()):
        return text.strip()
    if not text.strip().lower().startswith(("s3://", "file:///")):
        raise invalid(f"{what} is a URL like s3://BUCKET/PREFIX or file:///DIRECTORY, or a name.")
    with _naming(what):
        url = str(parse_location(text))
        return str(parse_location(url))  # the limit on its length applies after escaping, too


def parse_source_image(given: Mapping[str, str]) -> SourceImage | None:
    if not given.keys() & {"sourceImage", "sourceImageFormat"}:
        return None
    url = given.get("sourceImage", "").strip()
    if not url.lower().startswith(("http://", "https://", "s3://")) or url[URL_CHARACTERS_MAX:]:
        raise invalid(
            f"sourceImage is an http://, https:// or s3:// URL of at most {URL_CHARACTERS_MAX} "
            "characters. Put a local file on a web server or into a bucket."
        )
    image_format = given.get("sourceImageFormat", "").lower()
    if image_format not in ("", *FORMATS):
        raise invalid(f"sourceImageFormat is {FORMAT_WORDS}, not {image_format!r:.80}.")
    return SourceImage(url, image_format)


def credentials_of(secrets: Mapping[str, str]) -> pb.TransferSecrets:
    """Empty without a Secret: the driver and the worker then each use their own environment."""
    key_id, key, token = (secret_value(secrets.get(name, "")) for name in _CREDENTIALS)
    is_only_for_decrypting = SECRET_PRIVATE_KEY in secrets and not (key_id or key or token)
    if secrets and not is_only_for_decrypting and not (key_id and key):
        raise invalid(f"The class's Secret needs the keys {' and '.join(_CREDENTIALS[:2])}.")
    if not re.fullmatch("[ -~]*", key_id + token):  # the HTTP client would quote the bad header
        raise invalid("The AWS credentials in the class's Secret must be one line of ASCII each.")
    return pb.TransferSecrets(access_key_id=key_id, secret_access_key=key, session_token=token)


def _public_key(text: str) -> str:
    with _naming("backupPublicKey"):
        key = parse_key(text)
    if key.identities:
        raise invalid(
            "backupPublicKey holds a private key, which every reader of the class can see. Create "
            "a new key, and give its public half (age1...)."
        )
    return key.recipient


@contextlib.contextmanager
def _naming(what: str) -> Iterator[None]:
    try:
        yield
    except CurveError as error:
        raise invalid(f"{what}: {error}") from None
