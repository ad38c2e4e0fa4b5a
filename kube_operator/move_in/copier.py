"""The program of the copier's Pod. Its arguments are STEP OLD NEW.

It knows nothing of Kubernetes. If it fails, the end of its output reaches the user.
"""

from __future__ import annotations

import errno
import os
import sys

from curve_py.errors import CurveError, NoSpaceError
from kube_operator.move_in.devices import copy_device
from kube_operator.move_in.trees import TreeCopy

_LARGER = "Give up the move with --abort, and begin again with a larger --size."
_REMEDIES = {
    errno.ENOSPC: _LARGER,
    errno.EDQUOT: _LARGER,
    errno.ENOTSUP: "A share stores no extended attributes or ACLs. Remove them from these files.",
}


def main(step: str, old: str, new: str) -> int:
    try:
        if step == "probe":
            os.stat(new)
        elif not os.path.isdir(old):
            copy_device(old, new)
        elif step == "first":
            TreeCopy(old, new).first()
        else:
            TreeCopy(old, new).last()
    except (CurveError, OSError) as error:
        remedies = {text for code, text in _REMEDIES.items() if os.strerror(code) in str(error)}
        print(error, *([_LARGER] if isinstance(error, NoSpaceError) else remedies), file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
