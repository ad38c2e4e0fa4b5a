"""Tab in a real bash, against a real cluster."""

from __future__ import annotations

import os
import pty
import re
import socket
import subprocess
from pathlib import Path

import pytest

from curve_py.local.processes import clean_environment, console_script
from curve_py.proto.names_pb2 import ListNamesRequest

CURVE = Path(console_script("curve"))


@pytest.fixture(scope="module")
def named(cluster):
    with cluster.connect() as client:
        for name in ("tab-one", "tab-two"):
            client.volumes().create(name, "1MiB")
        client.snapshots().create("tab-one@monday")
        yield client


def test_bash_completes_names(cluster, named, tmp_path):
    lines = {
        "volume resize tab-t\t2G": "volume resize tab-two 2G",
        "snapshot delete tab-\t": "snapshot delete tab-one@monday",
        "volume clone tab-one@m\tnew --pool=d\t": "volume clone tab-one@monday new --pool=default",
        "snapshot create tab-t\tx": "snapshot create tab-two@x",
    }
    # Tab runs the program, and Enter this function.
    setup = 'eval "$(_CURVE_COMPLETE=source_bash curve)"; curve() { echo "<$*>"; }\n'
    (tmp_path / "rc").write_text(setup)
    variables = {"CURVE_DIR": cluster.directory, "HOME": tmp_path, "TERM": "dumb"}
    ours, theirs = pty.openpty()
    with open(ours, "wb", buffering=0) as keyboard, open(theirs, "rb") as terminal:
        keyboard.write("".join(f"curve {line}\n" for line in lines).encode() + b"exit\n")
        printed = subprocess.check_output(
            ["bash", "--rcfile", tmp_path / "rc", "-i"],
            stdin=terminal,
            stderr=terminal,
            env={**clean_environment(), **variables, "PATH": f"{CURVE.parent}:{os.defpath}"},
            cwd=tmp_path,
            start_new_session=True,
            text=True,
        )
    assert re.findall("<(.*)>", printed) == list(lines.values())


def test_a_silent_metaserver_gives_no_error_and_hides_no_name(cluster, named):
    def complete(addresses):
        options = f"--metaservers {addresses} --secret {cluster.local.directory.secret_file}"
        words = f"curve volume show {options} tab-".split()
        asked = {"COMP_WORDS": "\n".join(words), "COMP_CWORD": str(len(words) - 1)}
        variables = {**clean_environment(), **asked, "_CURVE_COMPLETE": "complete_bash"}
        done = subprocess.run([CURVE], env=variables, capture_output=True, text=True, check=True)
        return (done.stdout + done.stderr).split()

    follower = min(set(named.metaservers) - {named.status().leader_address})
    with socket.create_server(("127.0.0.1", 0)) as server:
        silent = f"127.0.0.1:{server.getsockname()[1]}"
        assert complete(silent) == []
        assert complete(f"{silent},{follower}") == ["tab-one", "tab-two"]


@pytest.mark.parametrize("noun", ["chunkserver", "metaserver", "host", "feature", "pool"])
def test_the_commands_accept_the_offered_names(cluster, named, noun):
    offered = named.client.call("ListNames", ListNamesRequest(kind=noun)).names
    assert cluster.curve(noun, "show", offered[-1])
