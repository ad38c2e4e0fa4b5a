"""What git says about a checkout: its commit, and whether some files still equal that commit."""

from __future__ import annotations

import hashlib
import re
import subprocess
from functools import cache
from pathlib import Path

from slow_tests import RefusedError


def git(root: Path, *arguments: str) -> str:
    done = subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True)
    if done.returncode:
        raise RefusedError(
            f"git {arguments[0]} has failed in {root}: {done.stderr.strip()}. "
            "The ledger names commits, so the slow tests need a clone with at least one."
        )
    return done.stdout.strip()


class Checkout:
    """A checkout as it was when this object was created. `paths` are git's pathspecs."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.commit = git(root, "rev-parse", "HEAD")
        source = git(root, "show", f"{self.commit}:curve_py/base/version.py")
        self.version: str = re.findall(r'(?m)^VERSION = "(.*)"', source)[0]

    def digest(self, paths: tuple[str, ...]) -> str:
        """Identifies the names, modes and content of these files in the commit."""
        return _digest(self.root, self.commit, paths)

    def is_committed(self, paths: tuple[str, ...]) -> bool:
        """Whether these files equal the commit now, and no untracked file is among them."""
        changed = git(self.root, "diff", "--name-only", self.commit, "--", *paths)
        added = git(self.root, "ls-files", "--others", "--exclude-standard", "--", *paths)
        return not (changed or added)


@cache
def _digest(root: Path, commit: str, paths: tuple[str, ...]) -> str:
    # `ls-tree` knows no patterns, so the listing is the difference from an empty tree.
    empty = git(root, "hash-object", "-t", "tree", "/dev/null")
    listing = git(root, "diff-tree", "-r", "-z", empty, commit, "--", *paths)
    return hashlib.sha256(listing.encode()).hexdigest()[:12]
