"""Removes the compressions and archives around a disk image, one layer at a time.

A member of a tar archive is read in place, and every other layer gives a temporary copy. The
commands in remedies call their file IMAGE. `Unpacker` knows which file that is and how the usual
tools get to it, and so completes them. Calls block and raise CurveError.
"""

from __future__ import annotations

import io
import os
import re
import shlex
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from urllib.parse import unquote, urlsplit

from curve_py.errors import CurveError, InvalidError
from curve_py.transfers.sources import archives, staging
from curve_py.transfers.sources.compression import COMMANDS, decompressed
from curve_py.transfers.sources.file import FileSource
from curve_py.transfers.sources.formats import HEAD_BYTES, is_other, unwrapped_name, wrapping_of
from curve_py.transfers.sources.source import Source

LAYERS_MAX = 4
_PLAIN = " (decompressed)"


class Unpacker:
    """Stands for the innermost file so far. It begins with the one at `url`."""

    open: Callable[[], Source]  # set by the caller, or by `copy`

    def __init__(self, url: str, image_format: str) -> None:
        self._url = self.name = url  # for messages
        self._is_remote = not url.startswith("/")
        # Where the file is after the commands in `_steps`.
        self.path = os.path.basename(unquote(urlsplit(url).path)) if self._is_remote else url
        self._word = archives.shell_word(self.path) if self._is_remote else shlex.quote(url)
        self._steps: list[str] = []
        self._is_raw = image_format == "raw"
        self._copy: io.FileIO | None = None

    def wrapping(self, head: bytes) -> str:
        """The compression or archive of the file that begins with `head`; empty if it has none.

        A guest can write any signature to its disk, so one that is called raw needs the name too.
        """
        return "" if self._is_raw and not unwrapped_name(self.path) else wrapping_of(head)

    def copy(self, pieces: Iterator[bytes], compression: str = "") -> None:
        """Continues with a copy of the file, which `pieces` are. May be repeated after an error."""
        plain = decompressed(self.name, compression, pieces) if compression else pieces
        file = staging.temporary_copy(self.name, plain if self._is_raw else _until_refused(plain))
        self.close()
        self._copy = file
        if compression:
            base = os.path.basename(self.path)
            path = unwrapped_name(base) or f"{base}-unpacked"
            command = f"{COMMANDS[compression]} > {archives.shell_word(path)}"
            self._enter(command, path, self.name.removesuffix(_PLAIN) + _PLAIN)
        name = self.name
        self.open = lambda: FileSource(io.FileIO(os.dup(file.fileno())), name)

    def unpack(self, progress: Callable[[int, int], None]) -> None:
        """Removes all layers that are left."""
        while True:
            with closing(self.open()) as file:
                wrapping = self.wrapping(bytes(file.read(0, min(HEAD_BYTES, file.size_bytes))))
                if not wrapping:
                    return
                if len(self._steps) == LAYERS_MAX:
                    command = archives.UNPACK.get(wrapping) or f"{COMMANDS[wrapping]} > NEW"
                    raise InvalidError(
                        f"{self._url} has more than {LAYERS_MAX} compressions or archives.",
                        f"Unpack it with `{command}`.",
                    )
                if wrapping == "tar":
                    self._enter_tar(file, progress)
                elif wrapping == "zip":
                    with archives.disk_in_zip(file, self.name, progress) as (path, pieces):
                        self.copy(pieces)
                    self._enter(archives.UNPACK["zip"], path, archives.member_name(path, self.name))
                else:
                    self.copy(staging.windows_of(file, progress), wrapping)

    @contextmanager
    def completing_commands(self) -> Iterator[None]:
        def complete(found: re.Match[str]) -> str:
            return f"`{' && '.join([*self._steps, self._with_file(found[1])])}`"

        try:
            yield
        except CurveError as error:
            remedy, count = re.subn(r"`([^`]*\bIMAGE\b[^`]*)`", complete, error.remedy)
            if count:
                if self._is_remote:
                    remedy += " The command needs a downloaded copy."
                error.remedy = remedy
            raise

    def close(self) -> None:
        if self._copy:
            self._copy.close()

    def _enter_tar(self, file: Source, progress: Callable[[int, int], None]) -> None:
        member, open_archive = archives.disk_in_tar(file, self.name, progress), self.open
        self.open = lambda: archives.MemberSource(open_archive(), member)
        name = archives.member_name(member.path, self.name)
        self._enter(archives.UNPACK["tar"], member.path, name)

    def _enter(self, command: str, path: str, name: str) -> None:
        self._steps.append(self._with_file(command))
        self.path, self._word, self.name = path, archives.shell_word(path), name

    def _with_file(self, command: str) -> str:
        return command.replace("IMAGE", self._word, 1)


def _until_refused(pieces: Iterator[bytes]) -> Iterator[bytes]:
    """Ends early if the file's beginning is enough to refuse it, which saves a long copy."""
    head = b""
    for piece in pieces:
        yield piece
        if len(head := head + piece[: HEAD_BYTES - len(head)]) == HEAD_BYTES:
            break
    if not is_other(head):
        yield from pieces
