"""One story: verbs, faults, and the four checks. launch.py runs it as a program.

1. If health says OK, the data equals the model, and a pool of three survives the loss of a server.
   So does a pool of two that breaks ties.
2. Otherwise a finding names the faulty part, and none claims anything false (truth.py).
3. The remedies lead back to OK (remedies.py), and nothing is lost without consent (losses.py).
4. Each request has ended, or a true finding says what it waits for (truth.py).
"""

from __future__ import annotations

import faulthandler
import os
import subprocess
import sys
import time
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path

from cluster.seams import runner
from cluster.seams.content import BLOCK, Content
from cluster.seams.model import Pool, Volume
from cluster.seams.stories.launch import STORY_SECONDS_MAX
from cluster.seams.stories.losses import Losses
from cluster.seams.stories.machines import CHUNKSERVER, COPYSETS, METASERVER, Defect, Machines
from cluster.seams.stories.plots import plot_of
from cluster.seams.stories.remedies import Operator
from cluster.seams.stories.truth import Truth
from cluster.seams.stories.users import User, Users
from cluster.seams.verbs import locality, metadata, snapshots, volumes
from cluster.seams.world import World
from harness import wait
from harness.faults import MIB
from harness.programs import forking
from harness.wait import eventually

from curve_py.client import HealthReport
from curve_py.errors import CurveTimeoutError, UnavailableError

VERBS = (
    volumes.create_volume,
    volumes.write,
    volumes.rename,
    volumes.attach,
    snapshots.take_snapshots,
    snapshots.delete_snapshots,
    snapshots.roll_back,
    snapshots.clone_snapshot,
    snapshots.clone_volume,
    locality.switch_locality,
)
VERB_COUNT = 5  # before the disks are copied for a revert, and again after that
TRUTH_SECONDS = 75  # health has 30 s to name a fault, and the machine may be busy
REMEDY_SECONDS = 300  # two dead disks need a dozen commands


class Story:
    world: World

    def __init__(self, seed: str, directory: Path) -> None:
        self.seed, self.plot, self.directory = seed, plot_of(seed), directory
        counts = self.plot.metaserver_count, self.plot.chunkserver_count
        self.servers = Machines(directory / "cluster", *counts)
        self.logs = self.servers.directory / "log"
        self._wide: list[Volume] = []
        self._noted: set[tuple[str, str]] | None = None

    def note(self, text: str, indent: str = "       ") -> None:
        line = f"{time.strftime('%T', time.gmtime())} {indent}{text}"  # the clock of the logs
        print(line, flush=True)
        with open(self.logs / "steps.txt", "a") as file:
            print(line, file=file)

    def tell(self) -> None:
        self.note(f"story {self.seed}: {self.plot}", "")
        self._start_cluster()
        for number, step in enumerate(self._steps(), 1):
            owner = getattr(step, "__self__", self)
            self.note(f"{number:2} {step.__name__} {'' if owner is self else owner}", "")
            self.world.random.seed(f"{self.seed} {number}")
            runner.take(step, self.world, REMEDY_SECONDS + TRUTH_SECONDS)

    def _steps(self) -> Iterator[Callable[[World], None]]:
        faults = self.plot.faults
        yield self.place_clients
        yield from (runner.wait_for_features, self.create_pools, self.expect_ok, self.do_verbs)
        yield from (each.prepare for each in faults)
        yield from (self.expect_ok, self.do_verbs, self.open_volumes)
        yield from (each.arm for each in faults)
        yield metadata.back_up_metadata
        for each in faults:
            yield from (self.let_users_work, each.strike)
        yield from (
            self.start_in_any_order,
            self.await_requests,
            self.obey_health,
            self.compare_data,
        )
        yield from (self.lose_servers, self.obey_health, self.compare_data)

    def _start_cluster(self) -> None:
        servers = self.servers
        for fault in self.plot.faults:
            for name in fault.names if fault.disk else ():
                servers.mount(servers[name], fault.disk)
        for each in servers.members(METASERVER):
            servers.configure(each.name, gone_after_seconds=self.plot.gone_after_seconds)
        servers.start()
        self.world = World(servers, servers.connect(), self.directory, None, self.note)
        for store in self.world.client.chunkservers():
            servers[store.data_address].id = store.store_id
        for each in servers.members():
            self.note(f"{each.name} is {each.id} at {' '.join(each.addresses)}")

    # --- Verbs and faults -----------------------------------------------------------------------

    def place_clients(self, world: World) -> None:
        """Usually beside a store that will fail, so that it then leads or serves near reads."""
        stores = [each.name for each in self.servers.members(CHUNKSERVER)]
        victims = [name for fault in self.plot.faults for name in fault.names if name in stores]
        choices = victims if victims and world.chance(0.8) else stores
        locality.move_beside(world, world.random.choice(choices))

    def create_pools(self, world: World) -> None:
        """Each pool gets a volume with stripes on all its stores, so that each fault hits it."""
        for count in self.plot.replica_counts[1:]:
            breaks_ties = count == 2 and self.plot.breaks_ties
            info = world.client.create_pool(
                f"r{count}",
                replica_count=count,
                min_replicas=1 if breaks_ties else None,
                copyset_count=COPYSETS,
                accept_risk=True,
            )
            world.pools.append(
                Pool(
                    info.pool_id, info.name, COPYSETS, replica_count=count, breaks_ties=breaks_ties
                )
            )
        stripes = {"stripe_unit_bytes": BLOCK, "stripe_count": MIB // BLOCK}
        for pool in world.pools:
            info = world.client.volumes().create(world.free_name(), MIB, pool=pool.name, **stripes)
            self._wide.append(world.add_volume(info, pool, MIB, Content()))
            world.scribble(self._wide[-1])

    def do_verbs(self, world: World) -> None:
        for verb in world.random.sample(VERBS, VERB_COUNT):
            self.note(verb.__name__, "   ")
            verb(world)

    def open_volumes(self, world: World) -> None:
        for volume in self._wide:
            locality.turn_on(world, volume.pool)
            world.scribble(volume)
            world.detach(volume)
            world.part(Users).extend([User(world, world.snapshot(volume)), User(world, volume)])
        handles = [user.handle for user in world.part(Users) if user.record in self._wide]
        if self.plot.chunkserver_count == 3:  # a fourth store may follow in none of the copysets
            eventually(lambda: any(map(locality.reads_near, handles)), "a near read")

    def let_users_work(self, world: World) -> None:
        """A server that an earlier fault has taken out misses these writes and this change."""
        metaservers = self.servers.members(METASERVER)
        if 2 * sum(bool(m.past_defects) or m.is_stopped for m in metaservers) < len(metaservers):
            volumes.limit(world)
        for user in () if self.plot.is_idle else world.part(Users):
            user.start()
        time.sleep(world.random.uniform(0.5, 3))

    def start_in_any_order(self, world: World) -> None:
        servers = self.servers
        names = {name for fault in self.plot.faults for name in fault.servers_to_start()}
        if self.plot.restarts_all:
            running = [each for each in servers.members() if not each.is_stopped]
            stoppable = [each for each in running if Defect.DISK_HANGS not in each.defects]
            servers.switch_off(*stoppable)
            names.update(each.name for each in stoppable)
        if any(each.is_stopped or each.past_defects for each in servers.members(METASERVER)):
            stores = servers.members(CHUNKSERVER)
            world.part(Losses).unwitnessed_count = sum(Defect.REVERTED in m.defects for m in stores)
        for name in world.random.sample(sorted(names), len(names)):
            time.sleep(world.random.choice((0, 0, 1, 4)))
            self.note(name)
            servers.launch(name)

    # --- The checks -----------------------------------------------------------------------------

    def true_report(self) -> HealthReport:
        reports = []

        def objections() -> list[str]:
            for user in self.world.part(Users):
                user.check()
            reports.append(self.world.client.health())
            self._note_changes(reports[-1])
            return list(Truth(self.world).objections(reports[-1]))

        eventually(
            objections,
            "health tells the truth",
            holds=lambda found: not found,
            seconds=TRUTH_SECONDS,
            pause_seconds=0.5,
            retry_on=(UnavailableError, CurveTimeoutError),
        )
        return reports[-1]

    def _note_changes(self, report: HealthReport) -> None:
        (self.logs / "health.txt").write_text(
            "".join(f"{each.code}: {each.message}\n    {each.remedy}\n" for each in report.findings)
        )
        found = {(each.code, each.subject): each for each in report.findings}
        if found.keys() != self._noted:
            self.note(" ".join(dict.fromkeys(code for code, _ in found)) or "OK", "  health ")
            for key, each in found.items():
                if key not in (self._noted or ()):
                    self.note(f"{each.code}: {each.message}")
        self._noted = set(found)

    def expect_ok(self, world: World) -> None:
        findings = self.true_report().findings
        assert not findings, f"a cluster without a fault has findings: {findings}"

    def await_requests(self, world: World) -> None:
        """Lets each user meet the faults, so that no remedy ends a wait before it is judged."""
        since = time.monotonic()
        eventually(lambda: not any(u.is_undecided(since) for u in world.part(Users)), "requests")

    def obey_health(self, world: World) -> None:
        operator = Operator(world)

        def remaining() -> list[str]:
            operator.obey(report := self.true_report())
            return [f"{each.code}: {each.message} {each.remedy}" for each in report.findings]

        eventually(
            remaining,
            "the remedies lead to OK",
            holds=lambda found: not found,
            seconds=REMEDY_SECONDS,
            pause_seconds=0.5,
        )
        for each in self.servers.members():
            each.defects -= {Defect.REVERTED, Defect.DATA_GONE}  # it has been brought up to date

    def compare_data(self, world: World) -> None:
        world.part(Losses).settle(world)
        volumes.check_volumes(world)
        snapshots.check_snapshots(world)
        for volume in [*self._wide, world.create_volume()]:
            world.scribble(volume)
            world.verify(volume)

    def lose_servers(self, world: World) -> None:
        """Kills a server that had no fault, so that the repaired ones are needed for a majority.

        The two roles have separate majorities, so one of each can be tried at once.
        """
        victims = {name for fault in self.plot.faults for name in fault.names}
        for role in (CHUNKSERVER, METASERVER)[: 2 if self.plot.metaserver_count > 1 else 1]:
            members = self.servers.members(role)
            spared = [each for each in members[:3] if each.name not in victims]
            self.note((lost := world.random.choice(spared or members)).name)
            self.servers.switch_off(lost)
        for record in world.volumes + world.snapshots:
            pool = getattr(record, "volume", record).pool
            if pool.replica_count == 3 or pool.breaks_ties:
                world.verify(record)
        world.scribble(self._wide[0])


def main() -> None:
    """Exits without cleaning up, which could hang. The namespaces take everything with them."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    forking.enable()
    faulthandler.dump_traceback_later(STORY_SECONDS_MAX - 30)  # shows where a story hangs
    story = Story(sys.argv[1], Path(sys.argv[2]))
    wait.clusters.clear()  # a failure keeps the whole logs, so its message need not quote them
    try:
        story.tell()
    except BaseException as error:
        traceback.print_exc()
        cause = "".join(traceback.format_exception(error, limit=-2, chain=False))
        (story.logs / "failure.txt").write_text(f"{story.plot}\n{cause}")
        story.note(f"FAILED: {error!r}", "")
        os._exit(1)
    story.note("passed", "")
    os._exit(0)


if __name__ == "__main__":
    main()
