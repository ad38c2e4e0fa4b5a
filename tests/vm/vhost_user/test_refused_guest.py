"""QEMU's start fails if its export cannot serve, and a running guest outlasts the same outage."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
import time
from pathlib import Path

import pytest
from harness.clients.qemu_io import end_exporter, refusal, started_as_unit
from harness.cluster import RunningCluster
from harness.wait import eventually
from vm.machines.machine import SECONDS, Machine, memory_size

from curve_py.local.exports.vhost_user_exports import VhostUserExports
from curve_py.local.exports.vhost_user_record import VhostUserRecord

pytestmark = [
    pytest.mark.timeout(900, method="signal"),
    pytest.mark.skipif("CURVE_VM" not in os.environ, reason="run tools/vm-test --vhost-user"),
]

MEMORY_MIB = 32
OUTAGE_SECONDS = 4  # several of QEMU's attempts to reconnect


def check_start_fails(options):
    command = ["qemu-system-x86_64", "-nodefaults", "-display", "none", *options]
    done = subprocess.run(command, capture_output=True, text=True, timeout=SECONDS, check=False)
    assert done.returncode == 1
    assert "Reconnecting after error" in done.stderr


def test_only_a_starting_guest_is_refused(tmp_path):
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="curve-")))
        cluster = RunningCluster(tmp_path / "c", "64MiB")
        stack.callback(cluster.remove)
        cluster.up("--metaservers", "1", "--chunkservers", "1")
        stack.callback(cluster.run, "down")
        client = stack.enter_context(cluster.connect())
        client.volumes().create("vm", "16MiB", sector_size=512)
        source = Path(__file__).parents[1] / "machines/slow_guest.s"
        subprocess.run(["as", "-o", folder / "o", source], check=True)
        subprocess.run(["objcopy", "-Obinary", "-j.text", folder / "o", folder / "bin"], check=True)
        with client.volumes().open("vm") as volume:
            volume.write(0, (folder / "bin").read_bytes())

        def has_copied_itself(sector):
            with client.volumes().open("vm", "read_only") as volume:
                return volume.read(512 * sector, 512) == volume.read(0, 512)

        exports = VhostUserExports(cluster.local.directory)
        own = VhostUserRecord("vm", f"{folder}/run/vm", "exclusive")
        said = cluster.curve("volume", "export", "vm", "--vhost-user", own.socket)
        options = [word.replace("2G", memory_size(MEMORY_MIB)) for word in said["qemu"]]
        [metaserver] = cluster.pids("meta")
        stack.callback(cluster.signal, metaserver, signal.SIGCONT)

        # The host boots while the cluster is down.
        end_exporter(exports, said["export"]["pid"])
        shutil.rmtree(folder / "run")
        cluster.signal(metaserver, signal.SIGSTOP)
        with started_as_unit(exports, own, "--refuse-after=3"):
            check_start_fails(options)
            cluster.signal(metaserver, signal.SIGCONT)
            eventually(exports.list)
            guest = Machine(tmp_path / "console", None, *options, memory_mib=MEMORY_MIB)
            stack.callback(guest.close)
            eventually(lambda: has_copied_itself(1))
            cluster.signal(metaserver, signal.SIGSTOP)

        # The export restarts in an outage, under a guest that then writes.
        with started_as_unit(exports, own, "--refuse-after=0"):
            eventually(lambda: not exports.stopped())
            time.sleep(OUTAGE_SECONDS)
            guest.ask("system_powerdown")
            cluster.signal(metaserver, signal.SIGCONT)
            eventually(lambda: has_copied_itself(2), seconds=60, pause_seconds=1)
            guest.close()

        client.volumes().open("vm", steal=True).close()  # another host has taken the volume
        with started_as_unit(exports, own):
            assert "has lost volume" in refusal(exports, own)
            check_start_fails(options)
