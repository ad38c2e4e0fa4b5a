"""R1: only the volumes that were empty together, before there was a cluster, may form it."""

import socket
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.wait import TEST_SECONDS, eventually

from kube_operator.founder import is_founder
from kube_operator.founding import HAS_LOG, ask_token, founders


@pytest.mark.parametrize(
    ("answers", "expected"),
    [
        (["a", "b", "c"], ["a", "b", "c"]),
        (["a", "b", None], None),  # The silent one may have the cluster.
        ([None], None),
        (["a", "b", HAS_LOG], []),
        ([None, None, HAS_LOG], []),
    ],
)
def test_founders(answers, expected):
    assert founders(answers) == expected


@pytest.mark.parametrize(
    ("host", "family"), [("127.0.0.1", socket.AF_INET), ("::1", socket.AF_INET6)]
)
def test_a_volume_is_a_founder_until_it_is_lost(tmp_path, host, family):
    token_file, record = tmp_path / "token", tmp_path / "founders"
    with socket.create_server((host, 0), family=family) as probe:
        port = probe.getsockname()[1]
    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(is_founder, token_file, record, host, port)
        token = eventually(
            lambda: ask_token(host, port), holds=lambda x: x or waiting.done(), seconds=TEST_SECONDS
        )
        (tmp_path / "new").write_text(f"other\n{token}")
        (tmp_path / "new").rename(record)
        assert waiting.result()
    assert is_founder(token_file, record, host, 0)  # Its first start was cut off.
    token_file.unlink()
    assert not is_founder(token_file, record, host, 0)
