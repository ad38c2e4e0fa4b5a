"""A program that follows the user docs of the previous release still works, unless breaks.toml and
the changelog say otherwise. The servers also still understand that release's messages.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from cluster.released.documented import documented
from harness.paths import ROOT, python_path
from harness.releases import PREVIOUS

HERE = Path(__file__).parent


def parse(text):
    pairs = (line.partition(" =") for line in text.splitlines())
    return {name: value.strip() for name, _, value in pairs}


def breaks(released, today):
    """What a user of the release would notice, by name. A JSON field that is null has no known
    type. An internal message may lose a field, but the others must keep their encoding.
    """
    found = {}
    for name, value in released.items():
        if name.startswith("required "):
            continue
        if name not in today:
            if not name.startswith("wire "):
                found[name] = "is missing"
        elif value != today[name] and "null" not in (value, today[name]):
            found[name] = f"has changed from {value} to {today[name]}"
    for name in sorted(today.keys() - released.keys()):
        owner = name.removeprefix("required ").partition(":")[0]
        if name.startswith("required ") and owner in released:
            found[name] = "is new"
    return found


def upgrade_steps(changelog, release):
    """The items under "Before you upgrade" of the versions after that release."""
    later = changelog[: changelog.index(f"\n## {release} ")]
    sections = re.findall(r"^### Before you upgrade\n(.*?)(?=^##|\Z)", later, re.M | re.S)
    items = (item for each in sections for item in re.split(r"^(?:-|\d+\.) ", each, flags=re.M)[1:])
    return list(map(plain, items))


def plain(text):
    return " ".join(text.replace("**", "").split())


def faults(found, listed, steps):
    """A rolling upgrade needs the encoding of the messages, so no step can excuse a break of it."""
    left, said = dict(found), []
    for entry in listed:
        step = plain(entry["step"])
        if not (step.endswith(".") and any(f"{each} ".startswith(f"{step} ") for each in steps)):
            said.append(f'No item under "Before you upgrade" begins with the sentence: {step}')
        for name in entry["names"]:
            if name not in found:
                said.append(f"'{name}' is no break; remove it from breaks.toml")
            elif not name.startswith("wire "):
                covered = re.compile(rf"{re.escape(name)}($|[ :.\[])")
                left = {each: how for each, how in left.items() if not covered.match(each)}
    return said + [f"'{name}' {how}" for name, how in left.items()]


def test_programs_of_the_previous_release_still_work():
    done = subprocess.run(
        [sys.executable, "-P", HERE / "record_surface.py", ROOT],
        env={name: value for name, value in os.environ.items() if not name.startswith("CURVE_")}
        | {"PYTHONPATH": python_path()},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    found = breaks(parse((HERE / f"surface-{PREVIOUS}.txt").read_text()), parse(done.stdout))
    listed = tomllib.loads((HERE / "breaks.toml").read_text()).get("break", [])
    said = faults(found, listed, upgrade_steps((ROOT / "CHANGELOG.md").read_text(), PREVIOUS))
    assert not said, "\n".join([f"Since {PREVIOUS}; breaks.toml lists deliberate breaks:", *said])


def test_a_removal_a_change_and_a_new_requirement_are_breaks():
    released = parse("call a =\ncall a: x = 1\ncall a: y = 2\njson z = null\nrequired call a: x =")
    added = parse("json z = text\ncall b =\nrequired call b: x =")
    assert breaks(released, released | added) == {}
    today = parse("call a =\ncall a: x = 2\njson z = text\nrequired call a: w =")
    assert breaks(released, today) == {
        "call a: x": "has changed from 1 to 2",
        "call a: y": "is missing",
        "required call a: w": "is new",
    }


CHANGELOG = """# Changelog

## 2.0.0 (unreleased)

### Before you upgrade

- **`a` is gone, so
  call `b`.** It is faster.

### Fixed

- Call `c`.

## 1.0.0 (2027-01-05)

### Before you upgrade

- Call `d`.
"""
STEP, STEPS = "`a` is gone, so call `b`.", upgrade_steps(CHANGELOG, "1.0.0")


def test_a_listed_break_covers_its_parts_and_nothing_else():
    found = breaks(parse("call a =\ncall a: x =\ncall ab ="), {})
    assert faults(found, [{"names": ["call a"], "step": STEP}], STEPS) == ["'call ab' is missing"]


@pytest.mark.parametrize("step", ["Call `c`.", "Call `d`.", "It is faster.", "`a` is gone,", ""])
def test_a_listed_break_needs_its_step_before_the_upgrade_to_this_version(step):
    [said] = faults({"call a": "is missing"}, [{"names": ["call a"], "step": step}], STEPS)
    assert "Before you upgrade" in said


@pytest.mark.parametrize("name", ["call b", "call"])
def test_a_listed_name_must_be_broken_itself(name):
    listed = [{"names": ["call a", name], "step": STEP}]
    [said] = faults({"call a": "is missing"}, listed, STEPS)
    assert said.startswith(f"'{name}' is no break")


def test_an_internal_field_may_go_but_no_step_excuses_another_encoding():
    released = parse("wire M.gone = 1\nwire M.kept = 2")
    found = breaks(released, parse("wire M.kept = 1"))
    listed = [{"names": ["wire M.kept"], "step": STEP}]
    assert faults(found, listed, STEPS) == ["'wire M.kept' has changed from 2 to 1"]


def test_only_what_the_user_docs_show_is_recorded(tmp_path):
    (tmp_path / "docs/formats").mkdir(parents=True)
    (tmp_path / "docs/formats/wire.md").write_text("`curve debug --inner`, `inner`")
    (tmp_path / "README.md").write_text("`curve up --wide` shows `size_bytes` and `curve_seconds`.")
    shown = [
        "command curve up: --wide = flag",
        "required command curve up: --inner =",
        "json up: .volume.size_bytes = number",
        "library Volume.size_bytes = attribute",
        "metric agent: curve_seconds_bucket le = label",
        "service curve-agent: --size-bytes = flag",
    ]
    others = [
        "command curve debug =",
        "command curve up: --inner = flag",
        "json up: .volume.inner = number",
        "library Volume.inner: size_bytes = parameter",
        "metric agent: curve_seconds_created = gauge",
        "service curve-agent: inner = setting",
    ]
    assert list(documented("\n".join(shown + others), tmp_path)) == shown
