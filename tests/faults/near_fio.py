"""fio verifies its writes beside a follower that is stopped and killed: `near_fio.py PATH`.

This is a program, because a process must enter the private network before it has threads.
"""

import os
import signal
import sys
import time

from curve_py.base.signals import ended_in_order
from curve_py.bench import fio
from curve_py.bench.network import delayed_network
from curve_py.bench.suites import IoPath, Job
from curve_py.bench.systems import CurveSystem
from curve_py.cli.output import Output

from bench.features.locality.zones import HOME, MIB, RARE_SAMPLE_SECONDS, ZONE_COUNT, three_zones

VOLUME_BYTES = 8 * MIB
OPTIONS = {"rw": "randwrite", "bsrange": "4k-128k", "iodepth": "8", "verify": "pattern"}
OPTIONS |= {"verify_backlog": "16", "verify_fatal": "1", "verify_state_save": "0"}
PASSES_MAX = 20


def verify_through_faults(zones, system, reached):
    description = zones.local.directory.load()
    follower = zones.local.processes.pid(description.chunkservers[HOME].name)

    def one_pass():
        """A block of an earlier pass would have a valid checksum, so each has its own pattern."""
        job = Job("verify", options=OPTIONS | {"verify_pattern": f"0x{os.urandom(8).hex()}%o"})
        assert "read" in fio.run(reached, job, VOLUME_BYTES, 0, system.directory).directions

    def pass_until_near():
        before = system.metrics("near_reads_total")[HOME]
        for _ in range(PASSES_MAX):
            one_pass()
            if system.metrics("near_reads_total")[HOME] > before + 200:
                return
            time.sleep(0.5)
        raise AssertionError("the follower serves too few reads")

    pass_until_near()
    os.kill(follower, signal.SIGSTOP)
    try:
        one_pass()
    finally:
        os.kill(follower, signal.SIGCONT)
    pass_until_near()
    os.kill(follower, signal.SIGKILL)
    one_pass()
    zones.local.start_missing(description)
    one_pass()
    zones.local.wait_ready(description, lambda *_: None)
    pass_until_near()


@ended_in_order()
def main(path):
    with (
        delayed_network(ZONE_COUNT, 0.001) as network,
        three_zones(Output(False), network, sample_seconds=RARE_SAMPLE_SECONDS) as zones,
    ):
        zones.cluster.update_pool(locality="zone")
        zones.create_far("v", VOLUME_BYTES)
        system = CurveSystem(zones.local, path)
        with zones.inside(HOME), system.reach(["v"], "") as reached:
            verify_through_faults(zones, system, reached)


if __name__ == "__main__":
    main(IoPath(sys.argv[1]))
