"""Everything that the releases offered to scripts and programs is still there."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from harness.paths import python_path
from harness.releases import RELEASES

HERE = Path(__file__).parent


def parse(text):
    pairs = (line.partition(" =") for line in text.splitlines())
    return {name: value.strip() for name, _, value in pairs}


def breaks(released, today):
    """What a user of the release would notice. A JSON field that is null has no known type."""
    found = []
    for name, value in released.items():
        if name.startswith("required "):
            continue
        if name not in today:
            found.append(f"missing: {name}")
        elif value != today[name] and "null" not in (value, today[name]):
            found.append(f"changed: {name} from {value} to {today[name]}")
    for name in sorted(today.keys() - released.keys()):
        owner = name.removeprefix("required ").partition(":")[0]
        if name.startswith("required ") and owner in released:
            found.append(f"newly {name}")
    return found


def test_the_released_surface_is_still_there():
    done = subprocess.run(
        [sys.executable, "-P", HERE / "record_surface.py", HERE.parents[2]],
        env={name: value for name, value in os.environ.items() if not name.startswith("CURVE_")}
        | {"PYTHONPATH": python_path()},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    for version in RELEASES:
        found = breaks(parse((HERE / f"surface-{version}.txt").read_text()), parse(done.stdout))
        assert not found, "\n".join([f"since {version}:", *found])


def test_only_additions_are_compatible():
    released = parse("call a =\ncall a: x = 1\ncall a: y = 2\njson z = null\nrequired call a: x =")
    added = parse("json z = text\ncall b =\nrequired call b: x =")
    assert breaks(released, released | added) == []
    assert breaks(
        released, parse("call a =\ncall a: x = 2\njson z = text\nrequired call a: w =")
    ) == [
        "changed: call a: x from 1 to 2",
        "missing: call a: y",
        "newly required call a: w",
    ]
