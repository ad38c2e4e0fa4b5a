"""The phrases that the findings of several subjects share."""

from __future__ import annotations

from collections.abc import Sequence

from curve_py.base.command_text import command_text
from curve_py.base.types import uuid_text
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import Advice, RemedyStep, investigate, placed, run

OWN_MACHINE = {"127.0.0.1", "::1", "localhost"}
NEW_STORE = (  # on Kubernetes, where nobody can stop a server to work on its files
    "move the node's servers away, by adding a node and running `kubectl taint node $node "
    "curve.storage/doomed:NoSchedule` and `kubectl drain $node --ignore-daemonsets "
    "--delete-emptydir-data`, or follow 'Removing a chunkserver' in "
    "docs/guides/kubernetes-operating.md"
)
_NAMES_MAX = 5


def about(store: pb.Chunkserver, code: str, predicate: str, *remedies: Advice) -> Draft:
    message = f"Chunkserver {store.data_address} on {store.server} {predicate}."
    return finding(code, store_id(store), message, *remedies)


def called(store: pb.Chunkserver) -> str:
    return f"chunkserver {store.data_address} on {store.server}"


def store_id(store: pb.Chunkserver) -> str:
    """The subject of findings and steps."""
    return uuid_text(store.store_id)


def short_id(store: pb.Chunkserver) -> str:
    """For command lines."""
    return store_id(store)[:8]


def host_of(address: str) -> str:
    return address.rpartition(":")[0].strip("[]")


def is_own_machine(address: str) -> bool:
    """Only `curve up` makes servers listen on such an address."""
    return host_of(address) in OWN_MACHINE


def in_its_log(text: str, subject: str = "") -> RemedyStep:
    return placed(investigate(text, subject), "$text (`$kubectl logs $pod`)")


def in_their_logs(text: str, component: str) -> RemedyStep:
    pods = ["-l", f"app.kubernetes.io/component={component}"]
    return placed(
        investigate(text), command_text("$text (`$kubectl logs --prefix --tail=100 {}`)", pods)
    )


def disk_growth(store: pb.Chunkserver) -> RemedyStep:
    return placed(
        run("disk grow", host=store.server),
        "raise the chart's value chunkserver.dataBytes (chunkserver.storage for a claim that can "
        "expand), after which the operator restarts the chunkservers in turn",
    )


def disk_replacement(what: str, subject: str = "") -> RemedyStep:
    return placed(
        investigate(f"replace {what} with `curve disk replace OLD NEW`", subject), NEW_STORE
    )


def copysets_of(count: int, pool: pb.Pool) -> str:
    return f"{count} of {pool.copyset_count} copysets of pool '{pool.name}'"


def counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def some(names: Sequence[str]) -> str:
    more = len(names) - _NAMES_MAX
    return ", ".join(names[:_NAMES_MAX]) + (f" and {more} more" if more > 0 else "")
