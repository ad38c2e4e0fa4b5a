"""Decompresses a published image in bounded memory.

The libraries' own file objects take a cut or damaged later stream for the end of the file. Here
every byte must belong to a whole stream, to padding, or to the signature that OpenWrt appends.
Pure, any thread.
"""

from __future__ import annotations

import bz2
import lzma
import zlib
from collections.abc import Callable, Generator, Iterable, Iterator
from itertools import chain
from typing import Any

import zstandard

from curve_py.errors import CorruptError
from curve_py.transfers.sources.formats import wrapping_of

COMMANDS = {
    "gzip": "gzip -dc IMAGE",
    "xz": "xz -dc IMAGE",
    "lzma": "xz -dc IMAGE",
    "bzip2": "bzip2 -dc IMAGE",
    "zstd": "zstd -dc --long=31 IMAGE",
}
_SIGNATURE_BYTES = 16  # enough to recognise a stream
_TRAILER_BYTES_MAX = 1024**2
_OUTPUT_BYTES_MAX = 1024**2
_INPUT_BYTES = {"gzip": 16 * 1024, "zstd": 512}  # these expand to 16 MiB at most
_DECOMPRESSORS: dict[str, Callable[[], Any]] = {
    "gzip": lambda: zlib.decompressobj(16 + zlib.MAX_WBITS),
    "xz": lzma.LZMADecompressor,
    "lzma": lzma.LZMADecompressor,
    "bzip2": bz2.BZ2Decompressor,
    "zstd": lambda: zstandard.ZstdDecompressor(max_window_size=2**31).decompressobj(),
}


def decompressed(name: str, compression: str, pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Raises CorruptError, at the latest in place of its end."""
    pieces, data, is_first = iter(pieces), b"", True
    while data := _next_stream(data, pieces):
        if not is_first and wrapping_of(data[:_SIGNATURE_BYTES]) != compression:
            _check_trailer(name, compression, data, pieces)
            return
        try:
            data = yield from _stream(compression, chain([data], pieces))
        except (zlib.error, lzma.LZMAError, zstandard.ZstdError, OSError) as error:
            raise _damaged(name, f"cannot be decompressed with {compression}: {error}") from None
        except EOFError:
            raise _damaged(name, "is truncated: it ends inside its compressed data") from None
        is_first = False


def _next_stream(data: bytes, pieces: Iterator[bytes]) -> bytes:
    """Skips padding. Returns at least a signature's bytes, unless the file ends before that."""
    while len(data := data.lstrip(b"\0")) < _SIGNATURE_BYTES:
        if (piece := next(pieces, None)) is None:
            break
        data += piece
    return data


def _stream(compression: str, pieces: Iterator[bytes]) -> Generator[bytes, None, bytes]:
    """Decompresses one stream, and returns the rest of the piece in which it ends."""
    stream, step = _DECOMPRESSORS[compression](), _INPUT_BYTES.get(compression, _OUTPUT_BYTES_MAX)
    for piece in pieces:
        for at in range(0, len(piece), step):
            if compression in _INPUT_BYTES:
                yield stream.decompress(piece[at : at + step])
            else:
                yield stream.decompress(piece[at : at + step], _OUTPUT_BYTES_MAX)
                while not (stream.eof or stream.needs_input):
                    yield stream.decompress(b"", _OUTPUT_BYTES_MAX)
            if stream.eof:
                return bytes(stream.unused_data) + piece[at + step :]
    raise EOFError


def _check_trailer(name: str, compression: str, data: bytes, pieces: Iterator[bytes]) -> None:
    """Any other bytes may be a stream whose beginning is damaged, which gzip only warns about."""
    while len(data) <= _TRAILER_BYTES_MAX and (piece := next(pieces, None)) is not None:
        data += piece
    # Each block of OpenWrt's fwtool ends with 16 bytes: a signature first, and its size last.
    end = len(data) if len(data) <= _TRAILER_BYTES_MAX else 1
    while end >= 16 and data.startswith(b"FWx0", end - 16):
        end -= max(16, int.from_bytes(data[end - 4 : end]))
    if end > 0:
        remedy = "Copy the image again."
        if compression in ("gzip", "bzip2"):  # the tools of the others fail too
            remedy += (
                " If its digest is the published one, unpack it with "
                f"`{COMMANDS[compression]} > NEW`, which ignores these bytes."
            )
        raise CorruptError(
            f"The image {name} has other bytes after its compressed data, so it may be damaged.",
            remedy,
        )


def _damaged(name: str, flaw: str) -> CorruptError:
    return CorruptError(f"The image {name} {flaw}.", "Copy the image again.")
