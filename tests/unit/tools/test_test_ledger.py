"""tools/test repeats only the parts that are missing, stale or failed.

The real scripts run in a small checkout, whose stages only note that they have run.
"""

import os
import shutil
import subprocess

import pytest
from harness.paths import ROOT

STAGES = """
noted() { echo "$1" >>"$CURVE_BUILD/ran"; [ ! -e "$CURVE_BUILD/fails-$1" ]; }
for each in prepare package; do eval "stage_$each() { :; }"; done
for each in native sim_short python lint sim python_system newest; do
  eval "stage_$each() { noted ci; }"
done
for each in sanitize_sim sanitize fuzz tsan mutants long vm aarch64; do
  eval "stage_$each() { :; }"
done
stage_seeds() { noted "$1"; }
stage_kubernetes() { noted "$1"; }
stage_models() { noted models && [ ! -e build/edits ] || echo more >>docs/models/raft; }
id() { echo 0; }
micromamba() { :; }
"""
FILES = "native/a.cc curve_py/a.py docs/models/raft README.md"
FOLDERS = "long nodes basic unit cluster csi faults deploy vm/share aarch64"
TESTS = "tests/kubernetes/test_one.py tests/kubernetes/test_two.py"


class Checkout:
    def __init__(self, root):
        self.root = root
        (root / "tools").mkdir()
        for name in ("test", "lib.sh", "test-stages.sh", "test-parts.sh"):
            shutil.copy(ROOT / "tools" / name, root / "tools")
        self.edit("tools/test-stages.sh", STAGES)
        self.edit(".gitignore", "/build/\n")
        for name in f"{FILES} {TESTS} build/ran".split():
            self.edit(name, "")
        for folder in FOLDERS.split():
            (root / "tests" / folder).mkdir(parents=True)
        subprocess.run(["git", "init", "--quiet", root], check=True)

    def edit(self, name, text="changed\n"):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        with (self.root / name).open("a") as file:
            file.write(text)

    def ran(self, arguments, status=0):
        (self.root / "build/ran").write_text("")
        environment = {"PATH": os.environ["PATH"], "SIM_SEEDS_LONG": "1500"}
        command = [self.root / "tools/test", *arguments.split()]
        self.done = subprocess.run(
            command, env=environment, capture_output=True, text=True, check=False
        )
        assert self.done.returncode == status, self.done.stderr
        return set((self.root / "build/ran").read_text().split())


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


def test_a_change_repeats_only_the_parts_that_cover_it(checkout):
    slow, seeds = "--only seeds --only models --only kubernetes", {"1-1000", "1001-1500"}
    assert checkout.ran(slow) == seeds | {"models", "one", "two"}
    for name, stale in {
        "README.md": set(),
        "tests/kubernetes/test_two.py": {"two"},
        "curve_py/new.py": {"one", "two"},
        "native/a.cc": seeds | {"one", "two"},
    }.items():
        checkout.edit(name)
        assert checkout.ran(slow) == stale, name


def test_a_failed_part_runs_again_and_the_others_do_not(checkout):
    checkout.edit("build/fails-one")
    assert checkout.ran("--only kubernetes", 1) == {"one", "two"}
    assert checkout.ran("--only kubernetes --only seeds/1-1000 --list") == set()
    states = [line.split()[1] for line in checkout.done.stdout.splitlines()]
    assert states == ["missing", "failed", "passed"]
    (checkout.root / "build/fails-one").unlink()
    assert checkout.ran("--only kubernetes") == {"one"}


def test_a_part_whose_files_change_meanwhile_is_not_recorded(checkout):
    checkout.edit("build/edits")
    checkout.ran("--only models")
    assert not (checkout.root / "build/ledger/models/all").exists()


def test_all_builds_on_a_run_of_ci_but_ci_always_runs(checkout):
    assert checkout.ran("--system") == checkout.ran("--system") == {"ci"}
    assert checkout.ran("--all") == {"1-1000", "1001-1500", "models", "one", "two"}
    assert checkout.ran("--all") == set()
    checkout.edit("README.md")
    checkout.edit("build/fails-ci")
    assert checkout.ran("--all", 1) == checkout.ran("--all", 1) == {"ci"}


def test_an_unknown_part_is_refused(checkout):
    checkout.ran("--only seeds/1-7", 1)
    assert "1-1000 1001-1500" in checkout.done.stderr


def test_the_parts_of_the_long_stage_have_every_test_file_once():
    script = "source tools/test-parts.sh; for p in $(parts_of long); do long_files $p; done"
    listed = subprocess.check_output(["bash", "-c", script], cwd=ROOT, text=True).split()
    apart = {"kubernetes", "vm", "aarch64"}  # stages of their own
    files = (path.relative_to(ROOT) for path in (ROOT / "tests").glob("*/**/test_*.py"))
    assert sorted(listed) == sorted(str(path) for path in files if path.parts[1] not in apart)
