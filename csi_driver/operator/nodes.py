"""Follows the cluster's Nodes with one watch, so that the operator learns of a change at once.

A watch whose connection has died says nothing, so the Nodes are also listed now and then. Both
have a thread. The answers may be read from any thread, and are empty until the first
list has arrived.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

import httpx2
from lightkube import Client
from lightkube.models.core_v1 import PodSpec, Taint, Toleration
from lightkube.resources.core_v1 import Node

HOSTNAME_LABEL = "kubernetes.io/hostname"
_WATCH_SECONDS = 300
_RETRY_SECONDS = 2.0
_LIST_SECONDS = 20.0
_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class NodeState:
    is_silent: bool  # its kubelet has stopped reporting
    is_cordoned: bool
    is_usable: bool = False  # ready, and not cordoned
    labels: Mapping[str, str] = field(default_factory=dict)


def state_of(node: Node) -> NodeState:
    conditions = (node.status.conditions if node.status else None) or []
    ready = next((each.status for each in conditions if each.type == "Ready"), "")
    is_cordoned = bool(node.spec and node.spec.unschedulable)
    labels = (node.metadata.labels if node.metadata else None) or {}
    return NodeState(ready == "Unknown", is_cordoned, ready == "True" and not is_cordoned, labels)


def admits(node: Node, pod: PodSpec) -> bool:
    """Whether the node's state, labels and taints let the scheduler put this Pod there."""
    state, taints = state_of(node), (node.spec.taints if node.spec else None) or []
    return (
        state.is_usable
        and (pod.nodeSelector or {}).items() <= state.labels.items()
        and all(
            any(_tolerates(each, taint) for each in pod.tolerations or ())
            for taint in taints
            if taint.effect != "PreferNoSchedule"
        )
    )


def _tolerates(toleration: Toleration, taint: Taint) -> bool:
    if toleration.effect and toleration.effect != taint.effect:
        return False
    if toleration.operator == "Exists":
        return not toleration.key or toleration.key == taint.key
    return (toleration.key, toleration.value or "") == (taint.key, taint.value or "")


class Nodes:
    def __init__(self, api: Client) -> None:
        self.states: dict[str, NodeState] = {}  # replaced as a whole
        self.changed = threading.Event()
        self._api = api

    def start(self) -> None:
        for job, seconds in ((self._watch, _RETRY_SECONDS), (self._list, _LIST_SECONDS)):
            threading.Thread(target=_repeat, args=(job, seconds), daemon=True).start()

    def _list(self) -> str | None:
        listed = self._api.list(Node)
        self._put({_name(node): state_of(node) for node in listed})
        return listed.resourceVersion

    def _watch(self) -> None:
        version = self._list()
        for kind, node in self._api.watch(
            Node, resource_version=version, server_timeout=_WATCH_SECONDS
        ):
            if kind == "DELETED":
                self._put({name: each for name, each in self.states.items() if name != _name(node)})
            elif self.states.get(_name(node)) != state_of(node):
                self._put({**self.states, _name(node): state_of(node)})

    def _put(self, states: dict[str, NodeState]) -> None:
        if states != self.states:
            self.states = states
            self.changed.set()


def _repeat(job: Callable[[], object], pause_seconds: float) -> None:
    while True:
        try:
            job()
        except httpx2.HTTPError as error:
            _log.info("the nodes cannot be read", extra={"error": str(error)})
        time.sleep(pause_seconds)


def _name(node: Node) -> str:
    return (node.metadata.name if node.metadata else None) or ""
