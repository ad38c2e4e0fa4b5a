"""Decompresses a published image in bounded memory.

The libraries' own file objects take a cut or damaged later stream for the end of the file. Here
every byte must belong to a whole stream, or be padding. Pure, any thread.
"""

from __future__ import annotations

import bz2
import lzma
import zlib
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import zstandard

from curve_py.errors import CorruptError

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
    stream = None
    step = _INPUT_BYTES.get(compression, _OUTPUT_BYTES_MAX)
    for data in (piece[at : at + step] for piece in pieces for at in range(0, len(piece), step)):
        rest = data
        while rest := rest if stream else rest.lstrip(b"\0"):
            stream = stream or _DECOMPRESSORS[compression]()
            try:
                yield from _feed(stream, rest, is_bounded=compression in _INPUT_BYTES)
            except (zlib.error, lzma.LZMAError, zstandard.ZstdError, OSError) as error:
                raise _damaged(
                    name, f"cannot be decompressed with {compression}: {error}"
                ) from None
            rest, stream = (stream.unused_data, None) if stream.eof else (b"", stream)
    if stream:
        raise _damaged(name, "is truncated: it ends inside its compressed data")


def _feed(stream: Any, data: bytes, *, is_bounded: bool) -> Iterator[bytes]:
    if is_bounded:
        yield stream.decompress(data)
        return
    yield stream.decompress(data, _OUTPUT_BYTES_MAX)
    while not (stream.eof or stream.needs_input):
        yield stream.decompress(b"", _OUTPUT_BYTES_MAX)


def _damaged(name: str, flaw: str) -> CorruptError:
    return CorruptError(f"The image {name} {flaw}.", "Copy the image again.")
