"""The URLs of backup repositories and of objects in S3. Pure, any thread."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass
from urllib.parse import parse_qsl, quote, unquote, urlencode, urlsplit

from curve_py.base.types import URL_CHARACTERS_MAX
from curve_py.errors import InvalidError
from curve_py.parsing.user_files import expand_home

_EXAMPLES = "Write s3://BUCKET/PREFIX, s3://BUCKET?endpoint=http://HOST:9000 or file:///DIRECTORY."
_OPTIONS = ("endpoint", "region", "addressing")
_BUCKET = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,254}")


class NeedsVirtualHostError(InvalidError):
    """The server takes the bucket only as a part of the host name."""


@dataclass(frozen=True, slots=True)
class Location:
    """`str()` gives its URL, which holds no secret."""

    bucket: str  # empty: `path` is a directory
    path: str  # in a bucket, a key or a prefix without a slash at either end
    endpoint: str = ""
    region: str = ""
    addressing: str = ""  # "virtual": the bucket is part of the host name

    def __str__(self) -> str:
        if not self.bucket:
            return f"file://{quote(self.path)}"
        options = {key: getattr(self, key) for key in _OPTIONS}
        query = urlencode({key: value for key, value in options.items() if value}, safe=":/[]")
        url = f"s3://{self.bucket}/{quote(self.path)}".rstrip("/")
        return f"{url}?{query}" if query else url


def is_name(text: str) -> bool:
    """Whether it has the form of a repository's name, which no URL and no accepted path has."""
    return bool(re.fullmatch("[A-Za-z0-9][A-Za-z0-9._-]{0,127}", text))


def absolute_location(text: str) -> Location:
    """Parses a URL that another machine has sent. Raises InvalidError."""
    location = parse_location(text)
    if not location.bucket and not text.startswith(("/", "file:///")):
        raise InvalidError("The directory is not an absolute path.", "Write file:///DIRECTORY.")
    return location


def parse_location(text: str) -> Location:
    """Also takes the path of a directory that begins with "/", "." or "~". Raises InvalidError."""
    text = text.strip()
    if len(text) > URL_CHARACTERS_MAX or not unquote(text).isprintable():
        raise InvalidError(
            f"A URL has at most {URL_CHARACTERS_MAX} characters, all printable.", _EXAMPLES
        )
    scheme, _, rest = text.partition(":")
    if scheme.lower() == "s3" and rest.startswith("//"):
        return _in_bucket(rest[2:])
    is_file_url = scheme.lower() == "file"
    if is_file_url and "?" in rest:
        raise InvalidError("A file URL takes no options.", "Omit them, or write ? as %3F.")
    path = unquote(re.sub("^//(localhost(?=/))?", "", rest)) if is_file_url else text
    if not path.startswith(("/", ".", "~")):
        remedy = _EXAMPLES
        if is_name(text):
            remedy += " Only a running cluster knows the names of its repositories."
        raise InvalidError(f"'{text}' names neither a bucket nor a directory.", remedy)
    return Location("", os.path.abspath(expand_home(path)))


def _in_bucket(text: str) -> Location:
    address, _, query = text.partition("?")
    bucket, _, path = address.partition("/")
    if not _BUCKET.fullmatch(bucket):  # not quoted, because it may hold a password
        raise InvalidError(
            "An S3 URL begins with the name of a bucket, without a host or credentials.",
            f"{_EXAMPLES} Credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.",
        )
    options = dict(pairs := parse_qsl(query, keep_blank_values=True))
    if len(options) < len(set(pairs)):
        raise InvalidError("An option of the S3 URL has several values.", "Give one of them.")
    if unknown := sorted(options.keys() - _OPTIONS):
        raise InvalidError(
            f"An S3 URL has no option '{unknown[0]}'.", "Use endpoint, region or addressing."
        )
    if (addressing := options.get("addressing", "").lower()) not in ("", "path", "virtual"):
        raise InvalidError(
            f"'{addressing}' is no style of addressing.",
            "Write addressing=virtual to put the bucket into the host name, or addressing=path.",
        )
    endpoint, region = checked_endpoint(options.get("endpoint", "")), options.get("region", "")
    return Location(bucket, unquote(path).strip("/"), endpoint, region, addressing)


def checked_endpoint(endpoint: str) -> str:
    """Returns it without a final slash. Raises InvalidError."""
    try:
        parts = urlsplit(endpoint)
        is_good = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0
    except ValueError:
        is_good = False
    if endpoint and (not is_good or "@" in endpoint):
        raise InvalidError(
            "The S3 endpoint is not the URL of a server.",
            "Write it like https://HOST or http://HOST:9000, without credentials.",
        )
    return endpoint.rstrip("/")
