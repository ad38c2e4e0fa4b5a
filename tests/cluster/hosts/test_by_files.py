"""The commands and files of docs/guides/by-files.md, on hosts with a real systemd."""

from __future__ import annotations

import re
import textwrap
import uuid

import pytest
from cluster.hosts.systemd_hosts import healthy, metaservers
from harness.paths import ROOT
from harness.wait import eventually

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

GUIDE = (ROOT / "docs/guides/by-files.md").read_text()
FILES = re.findall(r"(?s)```toml\n# (\S+)\n(.*?)```", GUIDE)
SCRIPTS = re.findall(r"(?m)(?<=\n\n)(?:^    .*\n)+", re.sub(r"(?s)```.*?```", "", GUIDE))
IDS = {name: str(uuid.uuid4()) for name in ("CLUSTER-ID", "NODE-ID-1", "NODE-ID-2", "NODE-ID-3")}


def follow(host, words):
    """Runs the guide's one block of commands that has these words."""
    [script] = [each for each in SCRIPTS if words in each]
    host.run(f"set -e; exec </dev/null; cd /var/lib/work\n{textwrap.dedent(script)}")


def write_files(host, number):
    def own(line):
        return line[0].replace("10.0.0.1", f"10.0.0.{number}").replace("ID-1", f"ID-{number}")

    for path, text in FILES:
        text = re.sub(r".*# this host", own, text).replace("100GiB", "256MiB")
        (host.root / path[1:]).write_text(re.sub("|".join(IDS), lambda name: IDS[name[0]], text))


def set_up(three):
    """One host after the other, so no step may wait for a later host."""
    one = three[0]
    follow(one, "token_hex")
    for number, host in enumerate(three, 1):
        secret = (one.root / "var/lib/work/secret").read_text()
        (host.root / "var/lib/work/secret").write_text(secret)
        follow(host, "useradd")
        follow(host, "cp deploy/systemd")
        write_files(host, number)
        follow(host, "--bootstrap")
    follow(one, "pool create")


def identities(three):
    pids = "systemctl show --value -p MainPID curve-metaserver curve-chunkserver@1 curve-agent"
    stores = three[0].curve("chunkserver list")["chunkservers"]
    return [host.run(pids) for host in three], {each["store_id"] for each in stores}


def test_a_script_sets_a_cluster_up_and_a_repetition_changes_nothing(hosts):
    one, _, last = three = hosts[:3]
    for host in three:
        host.run(
            f"mkdir -p /var/lib/work /etc/systemd/system && cp -rL {ROOT}/deploy /var/lib/work"
        )
        host.run("ln -sT /opt/curve-venv /opt/curve")
    set_up(three)
    one.run("curve volume create data 16MiB")
    assert len(metaservers(one)) == 3
    before = identities(three)
    last.run("rm /etc/curve/initialized")  # as if the first run had been interrupted
    set_up(three)
    assert identities(three) == before
    assert one.curve("volume show data")
    healthy(one)

    # A later run must not create the stores of a lost disk again (R1).
    last.run("systemctl stop 'curve-*' && rm -r /var/lib/curve/meta/* /var/lib/curve/store-1/*")
    follow(last, "--bootstrap")
    assert last.run("find /var/lib/curve -type f -size +1M") == ""

    last.run("systemctl stop curve-metaserver curve-chunkserver@1")
    follow(last, "--format --no-serve")
    last.run("systemctl start curve-chunkserver@1")
    eventually(lambda: identities(three)[1] > before[1], pause_seconds=1)
    printed = one.run(f"curve metaserver replace {IDS['NODE-ID-3']} 10.0.0.3:7101")
    lines = re.search(r"(?ms)^\s*node_id = .*\"$", printed)[0]
    file = last.root / "etc/curve/metaserver.toml"
    kept = file.read_text().partition("[[members]]")[0]
    file.write_text(re.sub(r"(?m)^(node_id|grpc_listen|peer_listen) .*\n", "", kept) + lines)
    follow(last, "--join")

    def members():
        listed = one.curve("metaserver list")["metaservers"]
        return [each["state"] for each in listed if each["is_up"]]

    eventually(members, holds=lambda states: states == ["voter"] * 3, pause_seconds=1)
