"""The ledger of the slow parts, and what `tools/test` chooses and refuses by it.

The real scripts run in a small clone, whose stages only note that they have run.
"""

import dataclasses
import os
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.paths import ROOT
from harness.programs.exits import has_exited
from harness.wait import eventually

from slow_tests import catalog
from slow_tests.checkout import Checkout
from slow_tests.ledger import Ledger, Result

STAGES = """
noted() {
  echo "$*" >>"$NOTES/ran"
  [ ! -e "$NOTES/hook-$1" ] || source "$NOTES/hook-$1"
}
set_up() { noted "up-$1"; }
tear_down() { noted "down-$1"; }
stage_prepare() { :; }
for each in native sanitize_sim sanitize fuzz tsan mutants vm aarch64 newest models; do
  eval "stage_$each() { noted $each; }"
done
stage_seeds() { noted "seed$1"; }
stage_long() { noted "$(basename "$1" .py)"; }
stage_kubernetes() { noted "$(basename "$1" .py)"; }
"""
FILES = """
    README.md native/a.cc native/sim/b.cc curve_py/a.py docs/models/raft
    tests/long/test_rolling_upgrade.py tests/cluster/hosts/test_upgrade.py
    tests/cluster/hosts/test_packages.py tests/kubernetes/test_life_cycle.py
    tests/kubernetes/test_upgrade_from_release.py tests/kubernetes/test_qos.py
"""
FINAL_NATIVE = {"native", "seeds/1-1000", "seeds/1001-2000", "sanitize", "sanitize-sim", "tsan"}
FINAL_NATIVE |= {f"mutants/{number}" for number in range(1, 13)}
FINAL_PRODUCT = {
    "long/rolling_upgrade",
    "long/cluster/hosts/upgrade",
    "long/cluster/hosts/packages",
}
FINAL_PRODUCT |= {"kubernetes/life_cycle", "kubernetes/upgrade_from_release"}
FINAL_PRODUCT |= {"vm/nbd", "vm/ublk", "vm/nvme"}


class Clone:
    def __init__(self, directory):
        self.root, self.notes = directory / "clone", directory
        self.ledger = Ledger(self.root / "tests/records")
        shutil.copytree(ROOT / "tools/slow_tests", self.root / "tools/slow_tests")
        for name in ("test", "lib.sh", "test-stages.sh", "test-slow-stages.sh"):
            shutil.copy(ROOT / "tools" / name, self.root / "tools")
        self.edit("tools/test-slow-stages.sh", STAGES)
        self.edit(".gitignore", "/build/\n__pycache__/\n")
        self.edit("tests/in-ci.txt", "")
        self.edit("curve_py/base/version.py", 'VERSION = "0.7.0"\n')
        for name in FILES.split():
            self.edit(name, "first\n")
        self.environment = {"PATH": os.environ["PATH"], "NOTES": str(directory)}
        self.git("init", "--quiet")
        self.commit()

    def git(self, *words):
        command = ["git", "-c", "user.name=Test", "-c", "user.email=test@localhost", *words]
        return subprocess.check_output(command, cwd=self.root, env=self.environment, text=True)

    def edit(self, name, text="changed\n"):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        with (self.root / name).open("a") as file:
            file.write(text)

    def commit(self, *changed):
        for name in changed:
            self.edit(name)
        self.git("add", ".")
        self.git("commit", "--quiet", "--allow-empty", "--message=Change")

    def hook(self, step, script):
        (self.notes / f"hook-{step}").write_text(script)

    def start(self, arguments, **variables):
        (self.notes / "ran").write_text("")
        return subprocess.Popen(
            [self.root / "tools/test", *arguments.split()],
            env=self.environment | variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def steps(self):
        return (self.notes / "ran").read_text().split()

    def run(self, arguments, status=0, **variables):
        """Returns the parts that have run, in their order."""
        process = self.start(arguments, **variables)
        self.output = process.communicate()[0]
        assert process.returncode == status, self.output
        return [step for step in self.steps() if not step.startswith(("up-", "down-"))]

    def pass_all(self):
        digest = Checkout(self.root).digest
        results = (
            Result(part.name, True, "2020-01-09", "0.7.0", "abc", digest(part.covered), 1)
            for part in catalog.parts_of(self.root)
        )
        (self.root / "tests/records").mkdir(exist_ok=True)
        (self.root / "tests/records/ledger.txt").write_text("\n".join(map(str, results)))

    def change(self, part, **fields):
        self.ledger.record(dataclasses.replace(self.ledger.read()[part], **fields))

    def required(self):
        process = self.start("--check-release")
        lines = process.communicate()[0].splitlines()[:-1]
        assert process.returncode == bool(lines)
        return {line.split()[0] for line in lines}


@pytest.fixture
def clone(tmp_path):
    return Clone(tmp_path)


def test_a_result_names_its_commit_and_outlasts_the_build_directory(clone):
    assert clone.run("--only models") == ["models"]
    result = clone.ledger.read()["models"]
    assert result.has_passed
    assert clone.git("rev-parse", "HEAD").startswith(result.commit)
    clone.commit()
    shutil.rmtree(clone.root / "build")
    clone.run("--list --only models")
    assert clone.output.split()[:2] == ["models", "passed"]


def test_a_stage_resumes_but_a_part_that_is_named_runs_again(clone):
    clone.hook("test_qos", "false")
    assert len(clone.run("--only kubernetes", 1)) == 3
    assert clone.steps().count("up-kubernetes") == clone.steps().count("down-kubernetes") == 1
    clone.hook("test_qos", "true")
    assert clone.run("--only kubernetes") == ["test_qos"]
    assert clone.run("--only kubernetes") == []
    assert clone.run("--only kubernetes/qos") == ["test_qos"]


def test_ci_runs_the_native_tests_unless_they_have_passed_on_the_same_code(clone):
    assert clone.run("--only native-if-due") == ["native"]
    clone.commit("curve_py/a.py")
    assert clone.run("--only native-if-due") == []
    clone.edit("native/a.cc")
    clone.hook("native", "false")
    assert clone.run("--only native-if-due", 1) == ["native"]
    clone.commit()
    for _ in range(2):
        assert clone.run("--only native-if-due", 1) == ["native"]


def test_a_release_requires_each_part_on_the_code_that_matters_to_it(clone):
    everything = clone.required()
    assert everything == {part.name for part in catalog.parts_of(clone.root)}
    for changed, required in {
        "README.md": set(),
        "docs/models/raft": set(),
        "tests/records/mutant-seeds.txt": set(),
        "tests/kubernetes/test_qos.py": set(),
        "tests/kubernetes/test_life_cycle.py": {"kubernetes/life_cycle"},
        "native/sim/b.cc": FINAL_NATIVE,
        "curve_py/new.py": FINAL_PRODUCT,
        "deploy/helm/values.yaml": FINAL_PRODUCT,
        "native/a.cc": FINAL_NATIVE | FINAL_PRODUCT,
    }.items():
        clone.pass_all()
        clone.commit(changed)
        assert clone.required() == required, changed
    clone.pass_all()
    clone.change("fuzz", has_passed=False)
    assert clone.required() == {"fuzz"}
    (clone.root / "curve_py/base/version.py").write_text('VERSION = "0.8.0"\n')
    clone.commit()
    assert clone.required() == everything - FINAL_NATIVE


def test_a_required_part_cannot_vanish(clone):
    clone.pass_all()
    clone.git("rm", "--quiet", "tests/long/test_rolling_upgrade.py")
    clone.run("--check-release", 1)
    assert "requires long/rolling_upgrade, but there is no such part" in clone.output


def test_next_takes_failed_parts_then_required_ones_then_the_oldest(clone):
    clone.pass_all()
    clone.change("models", digest="old", ended="2020-01-02")
    clone.change("fuzz", digest="old", ended="2020-01-01")
    clone.change("tsan", digest="old")
    clone.change("seeds/2001-3000", version="0.6.0", ended="2019-01-01")
    clone.change("sanitize", version="0.6.0", digest="old")
    clone.change("newest", has_passed=False)
    clone.ledger.record(dataclasses.replace(clone.ledger.read()["fuzz"], part="long/deleted"))
    assert clone.run("--next") == ["newest", "sanitize", "seed2001", "tsan", "fuzz", "models"]
    assert "long/deleted" not in clone.ledger.read()
    assert clone.run("--next") == []
    assert clone.required() == set()


def test_next_runs_only_what_fits(clone):
    clone.pass_all()
    clone.change("models", has_passed=False, seconds=3000)
    clone.change("fuzz", digest="old", seconds=100)
    assert clone.run("--next 1") == []
    assert "longer run: 2. The shortest takes 2 min" in clone.output
    assert clone.run("--next 5") == ["fuzz"]
    assert clone.run("--next 55") == ["models"]


def test_next_tests_the_last_commit_at_low_priority_while_the_checkout_changes(clone):
    commit = clone.git("rev-parse", "HEAD")
    clone.edit("docs/models/raft", "uncommitted")
    clone.edit("tools/test-slow-stages.sh", "stage_models() { false; }")
    clone.hook(
        "models",
        f"""
        [ "$(nice)" -gt {os.nice(0)} ]
            [ -z "${{SEAMS_SEED:-}}" ]
        [ "$(cat docs/models/raft)" = first ]
        git -C {clone.root} -c user.name=Test -c user.email=test@localhost commit -qam Meanwhile
        """,
    )
    clone.run("--next --only models", SEAMS_SEED="7")
    assert commit.startswith(clone.ledger.read()["models"].commit)
    clone.hook("models", "true")
    clone.run("--next --only models", 1)  # The copy follows the new commit.


@pytest.mark.parametrize(
    ("before", "during", "variables"),
    [
        ("docs/models/raft", "", {}),
        ("tests/harness/wait.py", "", {}),
        ("docs/models/untracked", "", {}),
        ("README.md", "echo more >>docs/models/raft", {}),
        ("README.md", "", {"PYTEST_ADDOPTS": "-k one"}),
    ],
)
def test_a_run_that_does_not_show_the_commit_is_not_recorded(clone, before, during, variables):
    clone.edit(before)
    clone.hook("models", during)
    assert clone.run("--only models", **variables) == ["models"]
    assert "is not recorded, because" in clone.output
    assert clone.ledger.read() == {}


def test_no_part_is_recorded_that_uses_a_build_of_uncommitted_code(clone):
    clone.edit("native/a.cc")
    clone.hook("seed1", "git checkout native")
    assert len(clone.run("--only seeds/1-1000 --only seeds/1001-2000")) == 2
    assert clone.ledger.read() == {}


def test_a_part_that_skips_all_its_tests_has_not_passed(clone):
    clone.hook("models", "count 0 0 2")
    clone.hook("fuzz", "count 1 0 2")
    clone.run("--only models --only fuzz", 1)
    assert list(clone.ledger.read()) == ["fuzz"]


def test_next_in_a_git_hook_leaves_the_checkout_alone(clone):
    clone.run("--next --only models", GIT_DIR=str(clone.root / ".git"))
    assert clone.git("branch", "--show-current").strip()


def test_a_stage_that_cannot_run_here_gets_no_result(clone):
    clone.hook("up-kubernetes", "unavailable a bed is up")
    assert clone.run("--next 999 --only kubernetes --only models") == ["models"]
    assert "cannot run here: a bed is up" in clone.output
    assert "down-kubernetes" not in clone.steps()  # The bed belongs to its user.
    assert list(clone.ledger.read()) == ["models"]
    clone.run("--only kubernetes", 1)


def test_a_failed_set_up_fails_one_part_and_is_torn_down(clone):
    clone.hook("up-kubernetes", "echo no image; false")
    assert clone.run("--next 999 --only kubernetes", 1) == []
    assert clone.steps() == ["up-kubernetes", "down-kubernetes"]
    assert "no image" in clone.output
    assert [each.has_passed for each in clone.ledger.read().values()] == [False]


def test_an_interrupt_ends_the_part_and_the_bed_and_keeps_earlier_results(clone):
    pid = clone.notes / "pid"
    clone.hook("test_qos", f"sh -c 'echo $$ >{pid}; exec sleep 300'")
    running = clone.start("--next 999 --only kubernetes")
    try:
        eventually(lambda: pid.exists() and pid.read_text(), "the third part")
        clone.run("--next", 1)
        assert "another tools/test --next is running" in clone.output
    finally:
        running.send_signal(signal.SIGTERM)
        running.communicate()
    assert running.returncode == 130
    assert has_exited(int(pid.read_text()))
    assert clone.steps() == ["down-kubernetes"]
    assert set(clone.ledger.read()) == {"kubernetes/life_cycle", "kubernetes/upgrade_from_release"}


def test_writers_at_once_lose_no_result_and_a_merge_hides_no_failure(tmp_path):
    results = [Result(f"p{n}", True, "2020-01-02", "1", "c", "d", n) for n in range(50)]
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(Ledger(tmp_path).record, results))
    with (tmp_path / "ledger.txt").open("a") as file:
        results[0] = dataclasses.replace(results[0], has_passed=False, ended="2020-01-01")
        print(results[0], dataclasses.replace(results[1], ended="2020-01-01"), sep="\n", file=file)
    assert set(Ledger(tmp_path).read().values()) == set(results)


def test_bad_input_is_refused_with_its_cause(clone):
    for arguments, cause in {
        "--only seeds/1-7": "no stage or part seeds/1-7",
        "--only unit --only kube": "no stage or part kube",
        "--only": "wants a stage",
        "--next soon": "whole minutes",
        "--next 0": "whole minutes",
        "--next 5 --system": "only for the slow parts",
        "--check-release --only models": "checks all parts",
    }.items():
        assert clone.run(arguments, 1) == []
        assert cause in clone.output
    clone.edit("tests/records/ledger.txt", "models passed\n")
    clone.run("--list", 1)
    assert "line 1 of" in clone.output
