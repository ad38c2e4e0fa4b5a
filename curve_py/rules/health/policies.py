"""The findings of `curve health` about policies: one of each kind, for any number of volumes.

Owns: the wording of each finding. Does no I/O; any thread.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from curve_py.base.command_text import command_text
from curve_py.proto import policy_pb2 as pb
from curve_py.records.policies import PolicyTrouble, policy_trouble
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import Advice, do, if_decided, investigate, placed, run

_PREDICATES = {
    "paused": "is paused",
    "empty": "selects no volume",
    "uncovered": "cannot run",
    "failing": "fails",
    "late": "is late",
    "verify_failed": "could not verify the newest backup",
}


def trouble_text(policy: str, trouble: PolicyTrouble) -> str:
    text = f"Policy '{policy}' {_PREDICATES.get(trouble.kind, 'fails')}"
    if trouble.volumes:
        names = ", ".join(f"'{name}'" for name in trouble.volumes)
        more = trouble.volume_count - len(trouble.volumes)
        noun = "volumes" if trouble.volume_count > 1 else "volume"
        text += f" for {noun} {names}"
        if more:
            text += f" and {more:,} more"
    return f"{text}. {trouble.reason}".strip()


def policy_findings(troubles: Iterable[pb.PolicyTrouble]) -> Iterator[Draft]:
    for each in troubles:
        code = f"policy_{each.kind if each.kind in _PREDICATES else 'failing'}"
        text = trouble_text(each.policy, policy_trouble(each))
        yield finding(code, each.policy, text, *_remedies(each))


def _remedies(trouble: pb.PolicyTrouble) -> list[Advice]:
    name = trouble.policy
    look = investigate(command_text("see `curve protection --policy {}`", name))
    # The operator puts back what the chart's values declare.
    undeclare = placed(None, "take it off the chart's value policies if it is there")
    delete = if_decided("it is not needed", run("policy delete", name), undeclare)
    match trouble.kind:
        case "paused" if trouble.awaits_resume:
            unpause = placed(None, "remove `paused` from the chart's value policies if it is there")
            return [if_decided("the pause is over", unpause, run("policy resume", name)), delete]
        case "paused":
            adopt = run("backup adopt", "--key", trouble.owner)
            return [if_decided("you trust all that the key has set up", adopt), delete]
        case "empty":
            return [
                do(investigate(command_text("check its selector in `curve policy show {}`", name))),
                delete,
            ]
        case "uncovered":
            return [do(look, investigate("change the policy or the volumes' other schedules"))]
        case "late":
            faster = investigate("add workers, raise the rate limit or run it less often")
            tasks = investigate("see `curve task list`")
            return [do(tasks), if_decided("backups only take too long", faster)]
    return [do(look, investigate("remove the cause"), run("policy run", name))]
