"""The LUKS2 header at the start of an encrypted volume: its layout, its creation and its checks.

Invariant: a header is written only if the caller knows the volume to be new (decision 0011), and
the device could be read and has no signature, or only a header without any key slot. An interrupted
`luksFormat` leaves one of the two. Needs no device-mapper. Blocks; any thread.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from curve_py.base.files import device_sector_bytes
from curve_py.base.types import ENCRYPTED_LABEL, SECTOR_BYTES
from curve_py.errors import ConflictError, CurveIoError
from curve_py.linux.luks.cryptsetup import cryptsetup
from curve_py.linux.luks.passphrase import Passphrase
from curve_py.linux.signatures import foreign_content

HEADER_BYTES = 16 << 20  # cryptsetup's default, and one chunk, so the data stays aligned
SIGNATURE = "crypto_LUKS"  # as blkid names it
LABEL, LABEL_VALUE = ENCRYPTED_LABEL
_MAGIC = b"LUKS\xba\xbe"
_CIPHER = "aes-xts-plain64"
_FORMAT_OPTIONS = (
    "--type=luks2",
    f"--cipher={_CIPHER}",
    "--key-size=512",
    f"--offset={HEADER_BYTES // 512}",
    "--luks2-keyslots-size=2M",  # eight slots
    # By default cryptsetup takes up to 1 GiB, whatever the limit of its container is.
    "--pbkdf=argon2id",
    "--pbkdf-memory=32768",
    "--pbkdf-parallel=1",
    "--pbkdf-force-iterations=4",
)


def check_size(size_bytes: int) -> None:
    """Raises ConflictError if a volume would have no space beside the header."""
    if size_bytes <= HEADER_BYTES:
        raise ConflictError(
            "The volume is too small to be encrypted: the LUKS2 header alone takes 16 MiB.",
            "Grow it with `curve volume resize`.",
        )


def ensure_header(
    device: str, passphrase: Passphrase, *, is_new: bool, inherited: Sequence[int] = ()
) -> bool:
    """Checks the header, or creates it and returns True. Raises CurveError."""
    found = _signature(device)
    if found.startswith(SIGNATURE):
        metadata = _metadata(device)
        if metadata["keyslots"]:
            _check_layout(metadata)
            return False
        if not is_new:
            raise ConflictError(
                "The volume's LUKS2 header has no key: it was erased, or never completed.",
                "Restore a snapshot or a backup. If the volume was never used, create it again.",
            )
    elif found or not is_new:
        reason = f"holds {found}" if found else "is read-only here or may hold data"
        raise ConflictError(
            f"The volume is not encrypted. It {reason}, so it is left as it is.",
            "Only a new volume is encrypted, at its first attachment. Use this one "
            "without encryption, or copy its data into a new encrypted volume.",
        )
    sectors = f"--sector-size={device_sector_bytes(device) or SECTOR_BYTES}"
    cryptsetup(
        "luksFormat", *_FORMAT_OPTIONS, sectors, device, passphrase=passphrase, inherited=inherited
    )
    return True


def _signature(device: str) -> str:
    try:  # blkid would take a device that it cannot read for an empty one
        with open(device, "rb") as file:
            head = file.read(1 << 20)
    except OSError as error:
        raise CurveIoError(
            f"{device} cannot be read: {error.strerror}.", "See `curve health`."
        ) from None
    return SIGNATURE if head.startswith(_MAGIC) else foreign_content(Path(device))


def _metadata(device: str) -> Any:
    """cryptsetup prints only what it has validated."""
    try:
        return json.loads(cryptsetup("luksDump", "--dump-json-metadata", device))
    except CurveIoError as error:
        raise ConflictError(
            f"The volume has no readable LUKS2 header. {error.message}",
            "Curve needs cryptsetup 2.4 or later, and does not open LUKS1. If the header is "
            "corrupt, restore a snapshot or a backup.",
        ) from None


def _check_layout(metadata: Any) -> None:
    """Sizes depend on the offset, and a header may name a cipher that does not encrypt."""
    segments = [
        (each.get("encryption"), each["offset"], each["size"], each.get("integrity"))
        for each in metadata["segments"].values()
    ]
    ciphers = {each["area"].get("encryption") for each in metadata["keyslots"].values()}
    if segments != [(_CIPHER, str(HEADER_BYTES), "dynamic", None)] or ciphers != {_CIPHER}:
        raise ConflictError(
            f"The volume's LUKS2 header does not say {_CIPHER} for all data from 16 MiB on.",
            "Attach it with `curve volume attach --raw`, and see `cryptsetup luksDump`.",
        )
