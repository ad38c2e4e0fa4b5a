"""The two forms of an attachment's holder, which tell a restarted program from another one.

A holder with the words "pid NUMBER" names one process, and the rest of it names the program. Any
other holder is a name that the caller has chosen for its program. Pure, any thread.
"""

from __future__ import annotations

import re

from curve_py.base.types import EXPORT_HOLDER, NVME_EXPORT_HOLDER, VHOST_USER_EXPORT_HOLDER

_PID = re.compile(r" pid ([0-9]{1,9})(?= |$)")


def pid_of(holder: str) -> int | None:
    found = _PID.search(holder)
    return int(found[1]) if found else None


def is_task(holder: str) -> bool:
    """Whether a worker holds the attachment for a backup, a load or a mirror."""
    return bool(re.match(r"task [0-9]+ \(", holder))


def is_exporter(holder: str) -> bool:
    """Whether a process of `curve volume export` holds the attachment."""
    return holder.startswith((EXPORT_HOLDER, NVME_EXPORT_HOLDER, VHOST_USER_EXPORT_HOLDER))


def is_same_program(holder: str, other: str) -> bool:
    return _PID.sub(" pid", holder) == _PID.sub(" pid", other)
