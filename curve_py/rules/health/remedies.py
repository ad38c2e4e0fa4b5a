"""The remedies of findings, in a form that both people and programs can follow.

A finding has ordered alternatives, the harmless one first. Each has a condition and steps.
Invariant: rules give `Advice`, and never write a remedy's sentence. That is built once, from the
condition and the steps, so the two forms cannot disagree. A rule states a step as on hosts, and
platforms.py words it for the others. A step that names a host command needs `placed`. Pure.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import groupby

from curve_py.base.command_text import command_text
from curve_py.proto.health_pb2 import ServerPod


class Action(StrEnum):
    """What a step of a remedy asks for."""

    RUN = "run"
    START = "start"
    RESTART = "restart"
    STOP = "stop"
    REPAIR_DISK = "repair_disk"
    REPLACE_DISK = "replace_disk"
    PUT_BACK_DISK = "put_back_disk"
    FREE_SPACE = "free_space"
    REPAIR_NETWORK = "repair_network"
    ADD_CHUNKSERVER = "add_chunkserver"
    DELETE_DATA = "delete_data"
    RESCUE_METASERVER = "rescue_metaserver"
    RESTORE_METADATA = "restore_metadata"
    REATTACH = "reattach"
    WAIT = "wait"
    INVESTIGATE = "investigate"


# The words and the meaning of each action.
ACTIONS: dict[Action, tuple[str, str]] = {
    Action.RUN: ("run {}", "Run the command `argv`, on `host` if that is set."),
    Action.START: ("start {}", "Start the server, unless it runs."),
    Action.RESTART: ("restart {}", "Stop the server if it runs, and start it."),
    Action.STOP: ("stop {}", "Stop the server."),
    Action.REPAIR_DISK: ("repair {}", "Make the server's disk work again, with its data."),
    Action.REPLACE_DISK: ("replace {}", "Start the server with an empty disk."),
    Action.PUT_BACK_DISK: (
        "put back the current disk of {}",
        "Stop the server, and give it the disk with its newest data instead of an older copy.",
    ),
    Action.FREE_SPACE: ("free space {}", "Free space in the file system with the server's data."),
    Action.REPAIR_NETWORK: (
        "repair the network {} (firewalls, MTU, packet loss)",
        "Let the server and its peers communicate.",
    ),
    Action.ADD_CHUNKSERVER: ("add a chunkserver {}", "Add a chunkserver with an empty disk."),
    Action.DELETE_DATA: ("delete data {}", "Delete data of the pool, or of a pool on the store."),
    Action.RESCUE_METASERVER: (
        "rescue {}",
        "Start the metaserver with an empty data directory and `--rescue`.",
    ),
    Action.RESTORE_METADATA: (
        "restore the metadata {}",
        "Restore the metadata onto empty metaservers.",
    ),
    Action.REATTACH: (
        "attach {} again",
        "Detach the volume or snapshot by force, which fails its requests, and attach it again.",
    ),
    Action.WAIT: ("wait {}", "The cluster does the rest, once the other findings are resolved."),
    Action.INVESTIGATE: ("{}", "A person must look, decide or act, as `text` says."),
}


class Condition(StrEnum):
    """When a remedy applies."""

    NONE = "none"
    RUNNING = "running"
    PERSISTS = "persists"
    DISK_LOST = "disk_lost"
    WORK_DONE = "work_done"
    DECISION = "decision"


# The words and the meaning of each condition.
CONDITIONS: dict[Condition, tuple[str, str]] = {
    Condition.NONE: ("", "Always. Such a remedy discards no data."),
    Condition.RUNNING: ("if {} runs already", "The server's process runs."),
    Condition.PERSISTS: ("if that does not help", "The earlier remedies did not end the finding."),
    Condition.DISK_LOST: (
        "if {} lost for good",
        "The current data of all servers in `subjects` will never come back.",
    ),
    Condition.WORK_DONE: ("when the work is done", "The planned work on the server is finished."),
    Condition.DECISION: ("if {}", "A person must decide, as `text` says."),
}


@dataclass(frozen=True, slots=True)
class RemedyStep:
    """A command, or an action outside Curve."""

    action: str  # an `Action`
    text: str
    subject: str = ""  # a store id, a metaserver's address, or the name of a pool or a gateway
    argv: tuple[str, ...] = ()  # of `run`: complete, and beginning with "curve"
    host: str = ""  # of `run`; "": any host


@dataclass(frozen=True, slots=True)
class PlacedStep(RemedyStep):
    """Exists only between a rule and `Site.worded`."""

    on_kubernetes: str = ""


@dataclass(frozen=True, slots=True)
class Remedy:
    """One way to end a finding: if the condition holds, take all steps in their order."""

    condition: str  # a `Condition`
    text: str
    steps: tuple[RemedyStep, ...]
    subjects: tuple[str, ...] = ()  # the servers that the condition is about


@dataclass(frozen=True, slots=True)
class Advice:
    """A remedy as a rule states it, before it is worded for a platform."""

    condition: Condition
    steps: tuple[RemedyStep, ...]
    what: str = ""  # completes the condition's words
    subjects: tuple[str, ...] = ()

    def worded(self, steps: Sequence[RemedyStep]) -> Remedy:
        # Steps that differ only in their subject are printed once: "start them".
        *texts, last = (text for text, _ in groupby(each.text for each in steps))
        clause = CONDITIONS[self.condition][0].format(self.what)
        text = ", ".join(filter(None, (clause, *texts, f"then {last}" if texts else last)))
        return Remedy(self.condition, f"{text[:1].upper()}{text[1:]}.", tuple(steps), self.subjects)


def run(verb: str, *arguments: str, host: str = "", note: str = "") -> RemedyStep:
    """`verb` has the fixed words, as in run("chunkserver remove --lost", store_id)."""
    argv = ("curve", *verb.split(), *arguments)
    what = command_text("`{}`", list(argv))
    if host:
        what += f" on {host}"
    if note:
        what += f" ({note})"
    return RemedyStep(Action.RUN, ACTIONS[Action.RUN][0].format(what), argv=argv, host=host)


def step(action: Action, what: str = "", subject: str = "") -> RemedyStep:
    """`what` completes the action's words, as in step(Action.REPAIR_DISK, "its disk", store_id)."""
    return RemedyStep(action, ACTIONS[action][0].format(what).strip(), subject)


def wait(until: str = "") -> RemedyStep:
    return step(Action.WAIT, until)


def investigate(text: str, subject: str = "") -> RemedyStep:
    return step(Action.INVESTIGATE, text.rstrip("."), subject)


def placed(on_hosts: RemedyStep | None, on_kubernetes: str) -> RemedyStep:
    """For a step that names a host command. With None or "", that place has no such step.

    The words for Kubernetes may use `$kubectl` (with the namespace), `$operator` (the command
    `curve-operator` in its Pod), `$name` (as in ${name}-agent), `$text` (the words for hosts), and
    the `$pod` and `$node` of the step's subject, or else of the finding's.
    """
    own = on_hosts or investigate("")
    return PlacedStep(own.action, own.text, own.subject, own.argv, own.host, on_kubernetes)


def do(*steps: RemedyStep) -> Advice:
    return Advice(Condition.NONE, steps)


def otherwise(*steps: RemedyStep) -> Advice:
    return Advice(Condition.PERSISTS, steps)


def if_running(subject: str, *steps: RemedyStep) -> Advice:
    return Advice(Condition.RUNNING, steps, "it", (subject,))


def if_lost(subjects: Iterable[str], *steps: RemedyStep, disks: str = "its disk is") -> Advice:
    return Advice(Condition.DISK_LOST, steps, disks, tuple(subjects))


def when_done(subject: str, *steps: RemedyStep) -> Advice:
    return Advice(Condition.WORK_DONE, steps, subjects=(subject,))


def if_decided(clause: str, *steps: RemedyStep) -> Advice:
    return Advice(Condition.DECISION, steps, clause)


def after_plan(plan: str, *remedies: Advice) -> list[Advice]:
    """Puts the plan of the Kubernetes operator first, if it has reported one lately."""
    if not plan:
        return list(remedies)
    later = (otherwise(*r.steps) if r.condition is Condition.NONE else r for r in remedies)
    return [do(wait(f"for the operator, which {plan.rstrip('.')}")), *later]


def after_return(pod: ServerPod, *remedies: Advice) -> list[Advice]:
    """For an absent server. Nothing brings one back that the operator replaces as lost."""
    plan = pod.replacement or pod.restart
    is_lost = plan and pod.is_lost
    left = (each for each in remedies if not is_lost or each.condition is Condition.DISK_LOST)
    return after_plan(plan, *left)


def sentences(remedies: Iterable[Remedy]) -> str:
    return " ".join(each.text for each in remedies)
