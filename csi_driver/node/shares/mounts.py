"""Recognises the mounts of shares in the mount table, and removes them without hanging.

The source of a mount is `<CSI id>:/SHARE` or `<CSI id>:/SHARE/DIRECTORY`. The kernel connects to
the option `addr`, and uses the host name only as a label. So the mount table alone says whose a
mount is, also while the server, the agent and the metaservers are away. Invariant: the last mount
of a volume is removed only after its data is flushed, or after its server has stayed silent for
longer than a takeover lasts. Thread: the asyncio loop.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable
from enum import Enum, auto

from csi_driver.failures import unavailable
from csi_driver.mounter.client import Mounter, MountError
from csi_driver.mounter.nfs import FILE_SYSTEM
from csi_driver.request.handle import ShareHandle, parse_share_handle
from curve_py.linux.mount_table import Mount, mounts_at
from curve_py.proto import share_pb2 as pb

_log = logging.getLogger(__name__)

# Together these stay below the two minutes that the kubelet waits for a call.
_TAKEOVER_SECONDS = 35.0
_FLUSH_SECONDS = 45.0
_UNMOUNT_SECONDS = 5.0
_ANSWER_SECONDS = 5.0
_LOOK_SECONDS = 3.0


class Answer(Enum):
    """How a share's server answers a request on a mount."""

    WORKS = auto()
    STALE = auto()
    FAILS = auto()  # with another error
    NONE = auto()


_ANSWERS = {"dead": Answer.STALE, "failed": Answer.FAILS, "timeout": Answer.NONE}


def source_of(share: pb.Share, handle: ShareHandle) -> str:
    """`share` is the metaservers' record for `handle`."""
    directory = f"/{share.directories[0].name}" if handle.directory_id else ""
    return f"{handle}:/{share.name}{directory}"


def owner_of(mount: Mount) -> ShareHandle | None:
    """None for a mount that is not a share's."""
    if mount.file_system != FILE_SYSTEM:
        return None
    return parse_share_handle(mount.source.partition(":")[0])


def share_name_of(mount: Mount) -> str:
    """Empty for a mount that is not a share's."""
    return mount.source.partition(":/")[2].partition("/")[0] if owner_of(mount) else ""


def mounts_of(mounts: Iterable[Mount], handle: ShareHandle) -> list[Mount]:
    """The mounts of this volume, including the bind mounts of Pods and of their subPaths."""
    return [mount for mount in mounts if owner_of(mount) == handle]


async def unmount_share(mounter: Mounter, handle: ShareHandle, path: str) -> Mount | None:
    """Removes the volume's mounts at `path`. Returns the mount of something else that is there.

    Raises CsiError if the server answers, but the mount is in use or is still being flushed.
    """
    while found := mounts_at(mounts := await mounter.mounts(), path):
        mount = found[-1]
        if owner_of(mount) != handle:
            return mount
        is_last = sum(each.device == mount.device for each in mounts) == 1
        is_away = is_last and not await _flush(mounter, mount)
        try:
            await _unmount(mounter, mount, lazily=is_away)
        except MountError as error:
            # A process that waits for an absent server cannot be expected to let go.
            if error.kind != "busy" or await _answers(mounter, path, _ANSWER_SECONDS):
                raise
            await _unmount(mounter, mount, lazily=True)
    return None


async def _flush(mounter: Mounter, mount: Mount) -> bool:
    """Returns whether the server answers. After the unmount, the node soon loses its access."""
    if "ro" in mount.state:
        return True
    extra = {"volume": str(owner_of(mount))}
    if not await _answers(mounter, mount.target, _TAKEOVER_SECONDS):
        _log.warning(
            "the share does not answer; writes that were not synced may be lost", extra=extra
        )
        return False
    try:
        await mounter.sync(mount.target, _FLUSH_SECONDS)
    except MountError as error:
        if error.kind == "timeout":
            raise unavailable(f"{mount.target} is still writing to its share; try again.") from None
        if error.kind != "failed":
            raise
        # The kernel has dropped those pages, so another attempt would save nothing.
        _log.warning("the share refused writes", extra={**extra, "error": error.message})
    return True


async def answer_of(mounter: Mounter, path: str, seconds: float = _LOOK_SECONDS) -> Answer:
    try:
        await mounter.ask_nfs_server(path, seconds)
    except MountError as error:
        if error.kind not in _ANSWERS:
            raise
        return _ANSWERS[error.kind]
    return Answer.WORKS


async def _answers(mounter: Mounter, path: str, seconds: float) -> bool:
    """An error is an answer too."""
    return await answer_of(mounter, path, seconds) is not Answer.NONE


async def _unmount(mounter: Mounter, mount: Mount, *, lazily: bool) -> None:
    try:
        await mounter.unmount(mount.target, lazily=lazily, seconds=_UNMOUNT_SECONDS)
    except MountError as error:
        # The kernel removes the mount first. It then ends the NFS session, which takes minutes
        # without a server, and occupies only that one thread of the mount helper.
        if error.kind not in ("timeout", "missing") or mount in await mounter.mounts():
            raise
