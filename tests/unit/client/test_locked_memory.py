"""Many event loops of one user fit under RLIMIT_MEMLOCK, as the Pods of a node must."""

from __future__ import annotations

import errno
import json
import subprocess
import sys
from pathlib import Path

import pytest

SECCOMP_RUN = Path(__file__).parents[3] / "tools" / "seccomp-run"
# The user is one that no other process has, because the kernel counts for each user.
LOOPS = """
import os, resource, sys
from curve_py.client.core.native import start_node
from curve_py.errors import CurveError
import curve_py._native.volume

soft, hard, wanted = map(int, sys.argv[1:])
resource.setrlimit(resource.RLIMIT_MEMLOCK, (soft * 1024, hard * 1024))
os.setuid(2_000_000_000 + os.getpid())
nodes = []
try:
    while len(nodes) < wanted:
        nodes.append(start_node(bytes(32)))
except CurveError as error:
    print(error, file=sys.stderr)
rings = [line.split()[0].split("-") for line in open("/proc/self/maps") if "[io_uring]" in line]
print(len(nodes), sum(int(end, 16) - int(start, 16) for start, end in rings) // 1024, flush=True)
os._exit(0)
"""

pytestmark = pytest.mark.system  # only root can become another user


def start_loops(soft_kib, hard_kib, wanted, prefix=()):
    command = [*prefix, sys.executable, "-c", LOOPS, str(soft_kib), str(hard_kib), str(wanted)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    started, rings_kib = map(int, done.stdout.split())
    return started, rings_kib, done.stderr


@pytest.mark.parametrize(("soft_kib", "hard_kib", "wanted"), [(64, 64, 8), (0, 8192, 64)])
def test_the_loops_of_a_node_fit_the_limit_of_a_container(soft_kib, hard_kib, wanted):
    """Not every kernel enforces the limit, so the size of the rings is checked too."""
    started, rings_kib, said = start_loops(soft_kib, hard_kib, wanted)
    assert (started, said) == (wanted, "")
    assert hard_kib / 2 < rings_kib <= hard_kib


def test_a_refused_ring_names_the_limit(tmp_path):
    """A seccomp filter answers as a kernel does that enforces the limit, so any kernel will do."""
    refusal = {"names": ["io_uring_setup"], "action": "SCMP_ACT_ERRNO", "errnoRet": errno.ENOMEM}
    profile = tmp_path / "profile.json"
    profile.write_text(json.dumps({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [refusal]}))
    started, _, said = start_loops(64, 64, 1, prefix=[sys.executable, SECCOMP_RUN, profile])
    assert started == 0
    assert "RLIMIT_MEMLOCK, which is 64 KiB" in said
    assert "LimitMEMLOCK=" in said
