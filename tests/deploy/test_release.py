"""tools/release, in a new repository with copies of the files that it uses."""

import os
import re
import shlex
import subprocess

import pytest
import yaml
from harness.paths import BUILD, ROOT

from curve_py.base.version import VERSION

FILES = """
    .gitignore README.md curve_py/base/version.py deploy/helm deploy/image docs/guides
    tools/lib.sh tools/package tools/release cinder_driver
"""
RECORD = f"mkdir -p tests/deploy && touch tests/deploy/values-{VERSION}.yaml"


@pytest.fixture
def run(tmp_path):
    """Runs a line of shell in the repository. Returns its output, or its errors if it `fails`."""
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "GIT_CONFIG_NOSYSTEM": "1"}

    def run(script, fails=False):
        command = ["bash", "-ec", script]
        done = subprocess.run(
            command, cwd=tmp_path, env=environment, capture_output=True, text=True
        )
        assert bool(done.returncode) == fails, done.stderr
        return (done.stderr if fails else done.stdout).strip()

    subprocess.run(["cp", "-r", "--parents", *FILES.split(), tmp_path], cwd=ROOT, check=True)
    (tmp_path / "CHANGELOG.md").write_text(
        f"## {VERSION} (unreleased)\n\n### Before you upgrade\n\n- News\n\n"
        "### After you upgrade\n\n### Downgrading\n\n## 0.1.0\n- A\n"
    )
    run(f"""
        echo 0.1.0 0366fcb >tools/releases.txt
        echo 'echo "$@" >>build/tested' | install /dev/stdin tools/test
        mkdir -p build/bin && ln -s {shlex.quote(str(BUILD))}/bin/{{helm,.helm}} build/bin
        git init -qb main && git config user.name Test && git config user.email test@localhost
        git add . && git commit -qm Start
    """)
    return run


def test_this_checkout_names_one_version():
    assert subprocess.run([ROOT / "tools/release", "check"]).returncode == 0


def test_the_tag_is_on_a_commit_with_a_dated_changelog(run):
    run("tools/release tag")
    assert run("cat build/tested") == "--check-release\n--system"
    assert run("git describe --dirty") == f"v{VERSION}"
    assert re.match(rf"## {VERSION} \(\d{{4}}-\d\d-\d\d\)\n", run("git show HEAD:CHANGELOG.md"))
    assert "exists already" in run("tools/release tag", fails=True)


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        ("touch forgotten", "uncommitted"),
        ("git switch -c other", "on main"),
        ("sed -i '/News\\|###/d' CHANGELOG.md", "is empty"),
        ("sed -i 1d CHANGELOG.md", "does not begin with"),
        ("sed -i /Before/d CHANGELOG.md", "Before you upgrade"),
        ("sed -i /After/d CHANGELOG.md", "After you upgrade"),
        ("sed -i /Downgrading/d CHANGELOG.md", "Downgrading"),
        ("sed -i 's/- News/### News/' CHANGELOG.md", "then only Security"),
        ("sed -i '/^appVersion/s/ .*/ 0.1.0/' deploy/helm/curve/Chart.yaml", "Chart.yaml"),
        ("echo REGISTRY/curve:0.1.0 >>README.md", "README.md"),
        ("echo 'test $1 != --check-release' >tools/test", "the ledger lacks"),
        ("echo 'test $1 != --system' >tools/test", "failed in: the tests of CI"),
        ("echo 'test $1 != --system || git commit --allow-empty -m New' >tools/test", "has moved"),
    ],
)
def test_a_checkout_that_is_not_ready_is_not_tagged(run, change, cause):
    run(f"{change} && git commit --allow-empty -am Change")
    assert cause in run("tools/release tag", fails=True)
    assert run("git tag && git diff HEAD") == ""


def test_a_build_has_checksums_and_is_a_trial_without_the_tag(run):
    trial = f"{VERSION}-trial-{run('git rev-parse --short HEAD')}"
    run("tools/release build chart && tools/release tag")
    run(f"mkdir dist/{VERSION} && touch dist/{VERSION}/stale && tools/release build chart")
    for name in (trial, VERSION):
        assert run(f"cd dist/{name} && sha256sum -c SHA256SUMS") == f"curve-{VERSION}.tgz: OK"


def test_a_failed_build_has_no_checksums(run):
    run("echo : [ >deploy/helm/curve/values.yaml && git commit -am Break")
    assert "failed in: chart" in run("tools/release build chart", fails=True)
    assert run("find dist -type f") == ""


def test_the_next_version_reaches_every_copy_but_not_the_history(run):
    run(f"echo Since {VERSION} >docs/history.txt && {RECORD}")
    run("tools/release begin v10.0.0 && tools/release check")
    chart = yaml.safe_load(run("cat deploy/helm/curve/Chart.yaml"))
    assert chart["version"] == chart["appVersion"] == "10.0.0"
    assert '"10.0.0"' in run("cat cinder_driver/curve_cinder/__init__.py")
    assert "curve:10.0.0 " in run("cat deploy/image/Dockerfile")
    assert run("cat CHANGELOG.md").startswith(f"## 10.0.0 (unreleased)\n\n## {VERSION} (")
    assert run("cat docs/history.txt") == f"Since {VERSION}"


def test_a_wrong_command_changes_nothing(run):
    for words, cause in {
        "": "--help",
        "tag --tested": "--help",
        "begin": "--help",
        "build msi": "no part msi",
        "record": "not tagged",
        "begin 10.0.0": "not recorded",
        "begin 10.0": "not a version",
        "begin 0.1.0": "later than",
        f"begin {VERSION}": "later than",
    }.items():
        assert cause in run(f"tools/release {words}", fails=True)
    assert run("git status --porcelain && git tag") == ""
