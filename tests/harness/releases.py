"""The commit of each release by its version, oldest first. `tools/release record` adds to them."""

from harness.paths import ROOT

RELEASES = dict(map(str.split, (ROOT / "tools/releases.txt").read_text().splitlines()))
PREVIOUS = list(RELEASES)[-1]
