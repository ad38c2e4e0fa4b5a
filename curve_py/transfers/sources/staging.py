"""Reads an image from start to end before it is used: to check its digest, to decompress it, or
because its server has no ranges. The result is a sparse temporary file without a name, so nothing
stays behind. Calls block and raise CurveError.
"""

from __future__ import annotations

import hashlib
import io
import os
import re
import shutil
import tempfile
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import ExitStack, closing
from functools import partial

from curve_py.backup.blocks import WINDOW_BYTES, write_sparse
from curve_py.backup.parallel import in_order
from curve_py.backup.patience import Patience
from curve_py.base.host_errors import explain
from curve_py.base.types import VOLUME_BYTES_MAX
from curve_py.errors import CorruptError, HostExhaustedError, InvalidError, UnsupportedError
from curve_py.parsing.sizes import format_size
from curve_py.transfers.sources.source import Source

_PIECE_BYTES = 4 * WINDOW_BYTES
_THREADS = 4
_SPARED_SHARE, _SPARED_BYTES_MAX = 0.05, 1024**3  # of the file system, for its other users


def parse_sha256(text: str) -> str:
    """Also takes "sha256:DIGITS" and a line of sha256sum. Empty stays empty."""
    digests = re.findall(r"(?<![0-9a-z])[0-9a-f]{64}(?![0-9a-z])", text.lower())
    if text and len(digests) != 1:
        raise InvalidError(
            f"{text!r:.80} is not a SHA-256 digest.", "Give the 64 digits that sha256sum prints."
        )
    return digests[0] if text else ""


def pieces_of(file: Source, patience: Patience) -> Generator[bytes]:
    def read(offset: int) -> bytes:
        size = min(_PIECE_BYTES, file.size_bytes - offset)
        return bytes(patience(partial(file.read, offset, size)))

    with closing(in_order(read, range(0, file.size_bytes, _PIECE_BYTES), _THREADS)) as pieces:
        try:
            yield from pieces
        finally:
            patience.stopped.set()


def windows_of(file: Source, progress: Callable[[int, int], None]) -> Iterator[bytes]:
    """Reads a local file in order, without the threads and repetitions of `pieces_of`."""
    for offset in range(0, file.size_bytes, WINDOW_BYTES):
        progress(offset, file.size_bytes)
        yield bytes(file.read(offset, min(WINDOW_BYTES, file.size_bytes - offset)))


def verified(
    name: str, pieces: Iterable[bytes], sha256: str, progress: Callable[[int], None]
) -> Iterator[bytes]:
    """Passes the pieces on. With `sha256`, it raises in place of their end if they have another."""
    digest, done_bytes = hashlib.sha256(), 0
    for piece in pieces:
        if sha256:
            digest.update(piece)
        progress(done_bytes := done_bytes + len(piece))
        yield piece
    if sha256 and digest.hexdigest() != sha256:
        raise CorruptError(
            f"The image {name} has the SHA-256 digest {digest.hexdigest()}, not {sha256}.",
            "Give the digest of the file as it is published, or copy the image again.",
        )


def temporary_copy(name: str, pieces: Iterable[bytes]) -> io.FileIO:
    directory = _directory()
    with ExitStack() as on_failure:
        try:
            file = on_failure.enter_context(tempfile.TemporaryFile(buffering=0, dir=directory))
            size_bytes = checked_bytes = 0
            for piece in filter(None, pieces):
                if size_bytes + len(piece) > checked_bytes:
                    _check_room(name, directory, size_bytes + len(piece))
                    checked_bytes = size_bytes + WINDOW_BYTES
                write_sparse(file.fileno(), size_bytes, piece)
                size_bytes += len(piece)
            file.truncate(size_bytes)
        except OSError as error:
            error.filename = error.filename or directory
            raise explain(error) from None
        on_failure.pop_all()
    return file


def _directory() -> str:
    """Many systems keep /tmp in memory."""
    is_usable = not os.environ.get("TMPDIR") and os.access("/var/tmp", os.W_OK)
    return "/var/tmp" if is_usable else tempfile.gettempdir()


def _check_room(name: str, directory: str, size_bytes: int) -> None:
    if size_bytes > VOLUME_BYTES_MAX:
        raise UnsupportedError(f"The disk in {name} is larger than a volume can be.")
    disk = shutil.disk_usage(directory)
    if disk.free < min(_SPARED_BYTES_MAX, _SPARED_SHARE * disk.total):
        raise HostExhaustedError(
            f"{name} needs a temporary copy, but {directory} has only {format_size(disk.free)} "
            f"free after its first {format_size(size_bytes)}.",
            "Name a larger directory in TMPDIR.",
        )
