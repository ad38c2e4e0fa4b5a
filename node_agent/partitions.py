"""The partitions of a device, for every type of device alike.

A volume's partitions belong to its user, which may be a guest, so the host sees them only on
request. partx reads the table and tells the kernel. Blocks.
"""

from __future__ import annotations

import contextlib
from pathlib import Path

from curve_py.errors import UnavailableError
from curve_py.programs import find_program
from node_agent.programs import succeeds


def listed(device: str) -> dict[int, str]:
    """The paths of the partitions that the kernel knows, by number."""
    name = Path(device).name
    entries = Path("/sys/block", name).glob(f"{name}p[0-9]*") if device else ()
    return dict(sorted((int(e.name.rpartition("p")[2]), f"/dev/{e.name}") for e in entries))


def show(device: str) -> None:
    """Follows the present table; a device without one gets no partitions. Raises CurveError."""
    succeeds(find_program("partx"), "--update", device)


def hide(device: str) -> None:
    if listed(device):
        with contextlib.suppress(UnavailableError):  # without partx, `show` has added none
            succeeds(find_program("partx"), "--delete", device)
