"""A local file or block device as a source.

The version is what stat(2) says. It is checked after each read, because Linux updates a file's
times before it changes the data. A block device has no such record, so it is opened exclusively,
which keeps it from being mounted. Any thread; may block.
"""

from __future__ import annotations

import errno
import io
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager

from curve_py.backup.blocks import Range
from curve_py.base.host_errors import explain
from curve_py.errors import BusyError, ClosedError, InvalidError, NotFoundError
from curve_py.transfers.sources.pin import Pin, changed_error


def open_file(path: str, pin: Pin | None = None) -> FileSource:
    """Opens the version `pin`, or else the present one."""
    try:
        mode = os.stat(path).st_mode
        if not stat.S_ISREG(mode) and not stat.S_ISBLK(mode):
            raise InvalidError(
                f"{path} is neither a regular file nor a block device.",
                "Name an image file. Save the output of a pipe to a file first.",
            )
        file = io.FileIO(os.open(path, os.O_RDONLY | (os.O_EXCL if stat.S_ISBLK(mode) else 0)))
    except (FileNotFoundError, NotADirectoryError):
        raise NotFoundError(
            f"There is no file {path}.", "Give a path, or an http://, https:// or s3:// URL."
        ) from None
    except OSError as error:
        if error.errno == errno.EBUSY:
            raise BusyError(
                f"The device {path} is in use, so it could change during the import.",
                "Unmount it, or import a snapshot of it.",
            ) from None
        raise explain(error) from None
    return FileSource(file, path, pin)


class FileSource:
    """Owns `file`. Errors call it `name`."""

    def __init__(self, file: io.FileIO, name: str, pin: Pin | None = None) -> None:
        self._file, self._name = file, name
        self.pin = pin or self._present()
        self.size_bytes = self.pin.size_bytes

    def data_ranges(self, offset: int) -> Iterator[Range]:
        while offset < self.size_bytes:
            with self._unchanged():
                start, offset = self._next_data(offset)
            if offset > start:
                yield start, offset - start

    def read(self, offset: int, size: int) -> bytes:
        with self._unchanged():
            data = os.pread(self._file.fileno(), size, offset)
            while len(data) < size:  # after a short read, the next one reports the disk's error
                more = os.pread(self._file.fileno(), size - len(data), offset + len(data))
                if not more:
                    raise changed_error(self._name)
                data += more
        return data

    def close(self) -> None:
        self._file.close()

    def _next_data(self, offset: int) -> tuple[int, int]:
        try:
            start = self._file.seek(offset, os.SEEK_DATA)
            return start, self._file.seek(start, os.SEEK_HOLE)
        except OSError as error:
            if error.errno == errno.ENXIO:  # only a hole follows
                return self.size_bytes, self.size_bytes
            if error.errno == errno.EINVAL:  # a block device has no holes
                return offset, self.size_bytes
            raise

    def _present(self) -> Pin:
        status = os.fstat(self._file.fileno())
        if stat.S_ISBLK(status.st_mode):
            return Pin(self._file.seek(0, os.SEEK_END), tag=str(status.st_rdev))
        return Pin(status.st_size, tag=f"{status.st_ino}-{status.st_mtime_ns}-{status.st_ctime_ns}")

    @contextmanager
    def _unchanged(self) -> Iterator[None]:
        try:
            yield
            if self._present() != self.pin:
                raise changed_error(self._name)
        except OSError as error:
            error.filename = self._name
            raise explain(error) from None
        except ValueError:
            raise ClosedError(f"The image {self._name} was closed.") from None
