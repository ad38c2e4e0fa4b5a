"""An operator who follows the machine-readable remedies of `curve health` blindly (check 3).

The operator uses the truth only to answer a remedy's condition, and never interprets a finding's
code or text. Each physical action changes only what its step names.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable

from cluster.seams.stories.faults import Fillers
from cluster.seams.stories.losses import Losses
from cluster.seams.stories.machines import METASERVER, Defect
from cluster.seams.stories.users import User, Users
from cluster.seams.verbs import volumes
from cluster.seams.world import World

from curve_py.client import Finding, HealthReport
from curve_py.rules.health.remedies import Remedy, RemedyStep

PATIENCE_SECONDS = 15  # after which a remedy has not helped

Handler = Callable[[World, RemedyStep], None]
ACTIONS: dict[str, Handler] = {}


def action(*names: str) -> Callable[[Handler], Handler]:
    def register(function: Handler) -> Handler:
        ACTIONS.update(dict.fromkeys(names, function))
        return function

    return register


class Operator:
    def __init__(self, world: World) -> None:
        self._world = world
        self._followed_at: dict[tuple[object, ...], float] = {}

    def obey(self, report: HealthReport) -> None:
        """Follows remedies in order until one changes something, which outdates the report."""
        offered = [(finding, remedy) for finding in report.findings for remedy in finding.remedies]
        offered.sort(key=lambda each: any("--accept-loss" in step.argv for step in each[1].steps))
        for finding, remedy in offered:
            key = _key(finding, remedy)
            if key in self._followed_at or not self._applies(finding, remedy):
                continue
            if any(step.action != "wait" for step in remedy.steps):
                self._world.note(f"{finding.code}: {remedy.text}", "  obey ")
            before = self._hardware()
            for step in remedy.steps:
                ACTIONS[step.action](self._world, step)
            self._followed_at[key] = time.monotonic()
            if self._hardware() != before or any(step.argv for step in remedy.steps):
                return
        if time.monotonic() - max(self._followed_at.values(), default=0) > 2 * PATIENCE_SECONDS:
            self._followed_at.clear()  # a remedy may help now that the other fault is gone

    def _applies(self, finding: Finding, remedy: Remedy) -> bool:
        servers = self._world.servers
        match remedy.condition:
            case "none":
                return True
            case "running":
                return all(servers.runs(servers[each].name) for each in remedy.subjects)
            case "disk_lost":
                return all(Defect.DATA_GONE in servers[each].defects for each in remedy.subjects)
            case "persists":
                return self._has_tried_all_before(finding, remedy)
            case "decision" if remedy.steps[0].action == "delete_data":
                return self._has_tried_all_before(finding, remedy)
            case "decision" if _deletes_snapshot(remedy.steps[0]):
                return True  # the step checks that its loss was accepted
            case "decision" if finding.code == "data_lost":
                return True  # truth.py checks that its loss was accepted
            case "decision":  # which of two histories to keep; the first will do
                return any("--accept-loss" in step.argv for step in remedy.steps)
        return False

    def _has_tried_all_before(self, finding: Finding, remedy: Remedy) -> bool:
        earlier = finding.remedies[: finding.remedies.index(remedy)]
        times = [self._followed_at.get(_key(finding, each), 0) for each in earlier]
        return time.monotonic() - max(times, default=0) > PATIENCE_SECONDS

    def _hardware(self) -> object:
        servers = self._world.servers
        return servers.pids(), [set(each.defects) for each in servers.members()]


def _key(finding: Finding, remedy: Remedy) -> tuple[object, ...]:
    """Steps that several findings ask for are taken once, but each finding gets its own wait."""
    return tuple(
        (finding.code, finding.subject)
        if each.action == "wait"
        else (each.action, each.subject, each.argv)
        for each in remedy.steps
    )


def _deletes_snapshot(step: RemedyStep) -> bool:
    return step.argv[1:3] == ("snapshot", "delete")


@action("run")
def _run(world: World, step: RemedyStep) -> None:
    losses = world.part(Losses)
    if _deletes_snapshot(step):
        (snapshot,) = (each for each in world.snapshots if each.name in step.argv)
        losses.check_damaged(world, snapshot)
        world.snapshots.remove(snapshot)
    done = world.servers.run(*step.argv[1:])
    output = " ".join((done.stdout + done.stderr).split())
    world.note(output)
    assert done.returncode == 0, f"`{' '.join(step.argv)}` has failed: {output}"
    if "--accept-loss" in step.argv:
        losses.accept(world, json.loads(done.stdout))


@action("wait", "investigate")
def _do_nothing(world: World, step: RemedyStep) -> None:
    """A story fails if only a person could find the way out."""


@action("start")
def _start(world: World, step: RemedyStep) -> None:
    world.servers.launch(world.servers[step.subject].name)


@action("stop")
def _stop(world: World, step: RemedyStep) -> None:
    world.servers.switch_off(world.servers[step.subject])


@action("restart")
def _restart(world: World, step: RemedyStep) -> None:
    _stop(world, step)
    _start(world, step)


@action("repair_disk")
def _repair_disk(world: World, step: RemedyStep) -> None:
    world.servers.repair_disk(world.servers[step.subject])


@action("free_space")
def _free_space(world: World, step: RemedyStep) -> None:
    if Defect.DISK_FULL in world.servers[step.subject].defects:
        _repair_disk(world, step)


@action("put_back_disk")
def _put_back_disk(world: World, step: RemedyStep) -> None:
    machine = world.servers[step.subject]
    if Defect.REVERTED in machine.defects and Defect.DATA_GONE not in machine.defects:
        world.servers.swap_disk(machine, "current")


@action("repair_network")
def _repair_network(world: World, step: RemedyStep) -> None:
    if step.subject:  # the operator does not search the whole network
        world.servers.reconnect(world.servers[step.subject])


@action("add_chunkserver")
def _add_chunkserver(world: World, step: RemedyStep) -> None:
    world.servers.add_chunkserver()


@action("delete_data")
def _delete_data(world: World, step: RemedyStep) -> None:
    fillers = world.part(Fillers)
    while fillers:
        world.delete(fillers.pop())


@action("reattach")
def _reattach(world: World, step: RemedyStep) -> None:
    """Only a revert excuses a client that does not find its way by itself."""
    is_excused = any(Defect.REVERTED in each.past_defects for each in world.servers.members())
    assert is_excused, f"the client of {step.subject} finds no leader, although there is one"
    users = world.part(Users)
    (user,) = (each for each in users if each.record.name == step.subject)
    world.end_attachment(user.handle)
    user.stop()
    user.close(world)
    users[users.index(user)] = User(world, user.record)


@action("rescue_metaserver")
def _rescue_metaserver(world: World, step: RemedyStep) -> None:
    machine = world.servers[step.subject]
    world.servers.swap_disk(machine, None)
    world.servers.spawn(machine.name, "--rescue")


@action("restore_metadata")
def _restore_metadata(world: World, step: RemedyStep) -> None:
    for machine in world.servers.members(METASERVER):
        world.servers.swap_disk(machine, None)
    command = ("metadata", "restore", f"--from={world.url}", f"--key-file={world.key_file}")
    done = world.servers.run(*command)  # which starts all servers that can start
    if "add --allow-missing" in done.stderr and any(
        map(world.servers.is_out, world.servers.members())
    ):
        world.note(done.stderr)
        done = world.servers.run(*command, "--allow-missing", "--timeout=5")
    assert done.returncode == 0, done.stderr
    world.note(done.stdout)
    world.part(Losses).is_metadata_restored = True
    volumes.repeat_resizes_and_limits(world)
