"""Two file system test suites, on a claim whose server is on another node."""

from __future__ import annotations

import re

import pytest
from vm.share.claims import MIB
from vm.share.share_bed import HERE


@pytest.fixture
def volume(host_servers, nodes, claim):
    shared = claim("suite", 1024 * MIB)
    return shared.target(shared.start_pod(nodes[1]))


def test_pjdfstest(nodes, volume):
    """It fails if its failures are not exactly those that pjdfstest.toml lists."""
    # The suite switches to other users, and the path of a socket must be short.
    said = nodes[1].shell(
        f"unshare --mount sh -ec 'mount --bind {volume} /mnt; "
        f"pjdfstest -c {HERE}/pjdfstest.toml -p /mnt -s /var/tmp' >{nodes[1].log('pjdfstest')} 2>&1"
        f" || grep -A2 -E 'FAILED|UNEXPECTEDLY' {nodes[1].log('pjdfstest')}\n"
        f"tail -n 1 {nodes[1].log('pjdfstest')}"
    )
    summary = re.search(r"Summary: 0 failed, \d+ skipped, (\d+) passed", said)
    assert summary, said
    assert int(summary[1]) > 300, said


@pytest.mark.parametrize("seed", [1, 2])
def test_fsx(nodes, volume, seed):
    said = nodes[1].shell(f"fsx -f {HERE}/fsx.toml -N 3000 -S {seed} -P /var/tmp {volume}/file")
    assert "A-OK" in said
