"""The version of an image file, as `LoadSource.version` records it.

The metaservers store the text and a later release may read it, so fields may only be added.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, fields

from curve_py.errors import ConflictError, InvalidError


@dataclass(frozen=True, slots=True)
class Pin:
    size_bytes: int  # of the file, which for qcow2 is not the size of the disk
    tag: str = ""  # a strong ETag, or a file's inode and times
    modified: str = ""  # HTTP's Last-Modified
    host: str = ""  # the HTTP server that gave the ETag, after redirects
    version_id: str = ""  # in a bucket that keeps versions
    nonce: str = ""  # without a validator, so that an import never resumes another one
    format: str = ""  # of an image that QEMU decodes, unless it is qcow2
    sha256: str = ""  # if the import has checked it

    def is_same_version(self, present: Pin) -> bool:
        """Whether the validators show that the file is unchanged. Mirrors of an HTTP server compute
        ETags in their own ways, but they keep a file's date.
        """
        if self.size_bytes != present.size_bytes:
            return False
        if self.tag and (self.host == present.host or self.tag == present.tag):
            return self.tag == present.tag
        return bool(self.modified) and self.modified == present.modified

    def text(self) -> str:
        known = {name: value for name, value in asdict(self).items() if value != ""}
        return json.dumps(known, separators=(",", ":"))

    @classmethod
    def parse(cls, text: str) -> Pin:
        try:
            found = json.loads(text)
            return cls(
                **{each.name: found[each.name] for each in fields(cls) if each.name in found}
            )
        except (ValueError, TypeError):
            raise InvalidError(
                f"{text!r} is not the version of an image.", "Import the image again."
            ) from None


def changed_error(name: str) -> ConflictError:
    return ConflictError(
        f"The image {name} has changed since the import began.",
        "Import it into a new volume. Or put the original back, with its ETag or date.",
    )
