"""An object in S3 as a source.

In a bucket with versioning, reads name the object's version, so the object may be replaced during
a load. The ETag and the range of every response are checked in any case. Any thread; may block.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from curve_py.backup.blocks import Range
from curve_py.backup.location import NeedsVirtualHostError, parse_location
from curve_py.backup.s3 import Bucket
from curve_py.backup.unreadable import read_image
from curve_py.errors import (
    CorruptError,
    InvalidError,
    NotFoundError,
    UnauthenticatedError,
    UnavailableError,
)
from curve_py.proto.transfer_pb2 import TransferSecrets
from curve_py.transfers.sources.pin import Pin, changed_error

if TYPE_CHECKING:
    from types_boto3_s3.type_defs import GetObjectOutputTypeDef


class S3Source:
    """Opens the version `pin`, or else the present one."""

    def __init__(self, url: str, secrets: TransferSecrets | None, pin: Pin | None = None) -> None:
        location = parse_location(url)
        if not location.path:
            raise InvalidError(f"{location} names no object.", "Write s3://BUCKET/KEY.")
        self.bucket = Bucket(location, secrets)
        try:
            self.pin = pin or self._present()
        except NeedsVirtualHostError:
            self.bucket = Bucket(replace(location, addressing="virtual"), secrets)
            self.pin = self._present()
        self.name = str(self.bucket.location)
        self.size_bytes = self.pin.size_bytes

    def data_ranges(self, offset: int) -> Iterator[Range]:
        if offset < self.size_bytes:
            yield offset, self.size_bytes - offset

    def read(self, offset: int, size: int) -> bytes:
        return read_image(self._read, self.name, self.size_bytes, offset, size)

    def _read(self, offset: int, size: int) -> bytes:
        if not size:
            return b""
        byte_range = f"{offset}-{offset + size - 1}"
        try:
            response = self._get(self.pin.version_id, Range=f"bytes={byte_range}")
        except CorruptError:  # the object has become shorter
            raise changed_error(self.name) from None
        with self.bucket.errors(), closing(response["Body"]) as body:
            is_part = "ContentRange" in response  # a maintenance page has an ETag of its own
            if is_part and response.get("ETag", self.pin.tag) != self.pin.tag:
                raise changed_error(self.name)
            is_range = response.get("ContentRange") == f"bytes {byte_range}/{self.size_bytes}"
            if is_range and "ETag" in response and len(data := body.read(size + 1)) == size:
                return data
        raise UnavailableError(
            f"The server of {self.name} does not answer with the requested range and an ETag.",
            "Check the server and any proxy in front of it.",
        )

    def close(self) -> None:
        self.bucket.client.close()

    def _present(self) -> Pin:
        response = self._get("")  # the answer to a HEAD would not say why it fails
        response["Body"].close()
        size_bytes, tag = response.get("ContentLength", 0), response.get("ETag", "")
        if (version_id := response.get("VersionId", "null")) != "null":
            with suppress(UnauthenticatedError):  # s3:GetObjectVersion is a right of its own
                self._get(version_id)["Body"].close()
                return Pin(size_bytes, tag, version_id=version_id)
        return Pin(size_bytes, tag)

    def _get(self, version_id: str, **options: Any) -> GetObjectOutputTypeDef:
        at = self.bucket.location
        if version_id:
            options["VersionId"] = version_id
        try:
            with self.bucket.errors(at.path):
                return self.bucket.client.get_object(Bucket=at.bucket, Key=at.path, **options)
        except NotFoundError as error:
            raise NotFoundError(error.message, "Check the key, or upload the image.") from None
