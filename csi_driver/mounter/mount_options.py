"""Adds default options, finds out which option made a mount fail, and keeps values out of messages.

mount(8) reports a refused option in the same words as a bad superblock. The kernel's mount API
(fsopen, fsconfig) takes options one at a time, and can open a file system without attaching it
anywhere, so the options can be tried without a mount that anybody sees. The CSI specification says
that mount flags may hold secrets: a message names an option, never its value. Calls may block.
"""

from __future__ import annotations

import errno
import re
from collections.abc import Sequence

from csi_driver.mounter.mount_api import configured

_OPTION = re.compile(r'(?:"[^"]*"|[^,])+')  # a comma in quotes belongs to the value
# mount(8) handles these itself; the file system never sees them.
_OF_THE_PROGRAM = re.compile(
    r"(no)?(atime|diratime|relatime|strictatime|dev|exec|suid|auto|users?|iversion|symfollow)|"
    r"defaults|nofail|_netdev|owner|group|silent|loud|comment|[xX]-.*|(fs|def|root)?context|"
    r"r?(private|shared|slave|unbindable)"
)


def split_options(flags: list[str]) -> list[str]:
    """Splits mount flags into single options, because one flag may hold several."""
    return [option for flag in flags for option in _OPTION.findall(flag)]


def with_discard(flags: Sequence[str]) -> list[str]:
    """Deleted files return their space to the pool, unless the flags say otherwise."""
    return [*flags] if discard_choice(flags) else ["discard", *flags]


def discard_choice(flags: Sequence[str]) -> str:
    """`discard` or `nodiscard`, whichever comes last; empty if the flags have neither."""
    named = (each for each in reversed(split_options([*flags])) if each in ("discard", "nodiscard"))
    return next(named, "")


def name_of(option: str) -> str:
    name, equals, _ = option.partition("=")
    return f"{name}=..." if equals else name


def without_values(text: str, options: list[str]) -> str:
    """`text`, which a program has printed, with every value of `options` replaced."""
    values = {option.partition("=")[2].strip('"') for option in options} - {""}
    for value in sorted(values, key=len, reverse=True):
        text = re.sub(rf"(?<![\w/]){re.escape(value)}(?!\w)", "...", text)
    return text


def refused_option(device: str, kind: str, options: list[str]) -> str | None:
    """The first option that the file system refuses, by itself or with the others. None if the
    options are not the cause, or if the kernel cannot tell.
    """
    always = [option for option in options if option in ("ro", "rw", "nouuid")]
    tried = [option for option in _for_the_kernel(options) if option not in always]
    if unknown := unknown_option(kind, tried):
        return unknown
    if not tried or _try(kind, always, device) or not _try(kind, [*always, *tried], device):
        return None
    # Some options are valid only with a later one, so the longest list that works is looked for.
    while len(tried) > 1 and _try(kind, [*always, *tried[:-1]], device):
        tried.pop()
    return tried[-1]


def load_file_system(kind: str) -> None:
    """Makes the kernel load the file system's module, as a mount would."""
    _try(kind, [], None)


def unknown_option(kind: str, options: list[str]) -> str | None:
    """The first option that the file system refuses by itself. No file system is opened."""
    return next(
        (each for each in _for_the_kernel(options) if _try(kind, [each], None) == errno.EINVAL),
        None,
    )


def _for_the_kernel(options: list[str]) -> list[str]:
    return [each for each in options if not _OF_THE_PROGRAM.fullmatch(each.partition("=")[0])]


def _try(kind: str, options: list[str], device: str | None) -> int:
    """The errno of giving the options to the kernel, 0 for success. With a device, the file system
    is also opened and closed again.
    """
    try:
        with configured(kind, options, device):
            return 0
    except OSError as error:
        return error.errno or errno.EIO
