"""The mount helper's commands for encrypted volumes, which curve_py/linux/luks carries out.

A passphrase arrives on the helper's private socket. Every call blocks; any thread.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from csi_driver.mounter.programs import CommandError
from curve_py.errors import CurveError, ErrorKind
from curve_py.linux.luks import mappings
from curve_py.linux.luks.passphrase import Passphrase

_KINDS = {
    ErrorKind.BUSY: "busy",
    ErrorKind.CONFLICT: "refused",
    ErrorKind.UNSUPPORTED: "refused",
    ErrorKind.TIMEOUT: "timeout",
    ErrorKind.HOST_EXHAUSTED: "host_exhausted",
}


@contextlib.contextmanager
def _as_command() -> Iterator[None]:
    try:
        yield
    except CurveError as error:
        raise CommandError(_KINDS.get(error.kind, "failed"), str(error)) from None


def luks_open(
    device: str, uuid: str, passphrase: Passphrase, is_new: bool, read_only: bool
) -> None:
    with _as_command():
        mappings.check_host()
        mappings.open_mapping(device, uuid, passphrase, is_new=is_new, read_only=read_only)


def luks_grow(device: str, uuid: str, passphrase: Passphrase | None) -> None:
    with _as_command():
        mappings.grow_mapping(device, uuid, passphrase)


def luks_close(mapping: mappings.Mapping, deferred: bool) -> None:
    with _as_command():
        mappings.close_mapping(mapping, deferred=deferred)
