"""tools/check-new-files finds faults in a tree that has no history, as in a tarball."""

from __future__ import annotations

import os
import shutil
import subprocess

import pytest
from harness.paths import ROOT

BAD_CPP = "void NAME(int& a) {\n  if (a);\n    a = 0;\n}\n"
BAD_SCRIPT = "#!/bin/sh\nunused=1\n"


@pytest.mark.system  # the tool installs clang-tidy and shellcheck
def test_checks_all_files_but_the_old_ones(tmp_path):
    new = {
        "native/wal/new.cc": BAD_CPP,
        "native/wal/new.h": BAD_CPP,
        "native/wal/new_test.cc": BAD_CPP,
        "native/wal/using_test.cc": "namespace a {\nstruct B;\n}\nusing a::B;\n",
        "tests/fuzz/new_fuzz.cc": BAD_CPP,
        "tools/new": BAD_SCRIPT,
    }
    exempt = {"native/wal/wal.cc": BAD_CPP, "tools/sim": BAD_SCRIPT, "build/made.cc": BAD_CPP}
    for number, (name, text) in enumerate((new | exempt).items()):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text.replace("NAME", f"function{number}"))
    for name in ("check-new-files", "old-files.txt", "lib.sh", "install-deps"):
        shutil.copy(ROOT / "tools" / name, tmp_path / "tools")
    shutil.copy(ROOT / ".clang-tidy", tmp_path)

    done = subprocess.run(
        [tmp_path / "tools/check-new-files"],
        env=os.environ | {"CURVE_BUILD": str(tmp_path / "build")},
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 1
    assert {name for name in new | exempt if name in done.stdout} == set(new), done.stderr
