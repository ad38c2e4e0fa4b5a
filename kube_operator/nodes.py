"""Follows the cluster's Nodes with one watch, so that the operator learns of a change at once.

A watch whose connection has died says nothing, so the Nodes are also listed now and then. Both
have a thread. The answers may be read from any thread, and are None until the first
list has arrived.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable

import httpx2
from lightkube import Client
from lightkube.resources.core_v1 import Node

from curve_py.base import supervisor
from kube_operator.node_life import NodeState, state_of
from kube_operator.objects import name_of

_WATCH_SECONDS = 300
_RETRY_SECONDS = 2.0
_LIST_SECONDS = 20.0
_log = logging.getLogger(__name__)


class Nodes:
    def __init__(self, api: Client) -> None:
        self.states: dict[str, NodeState] | None = None  # replaced as a whole
        self.changed = threading.Event()
        self._api = api

    def start(self) -> None:
        for job, seconds in ((self._watch, _RETRY_SECONDS), (self._list, _LIST_SECONDS)):
            supervisor.keep_in_thread("nodes", _repeat, job, seconds)

    def _list(self) -> str | None:
        listed = self._api.list(Node)
        self._put({name_of(node): state_of(node) for node in listed})
        return listed.resourceVersion

    def _watch(self) -> None:
        version = self._list()
        for kind, node in self._api.watch(
            Node, resource_version=version, server_timeout=_WATCH_SECONDS
        ):
            known = self.states or {}
            if kind == "DELETED":
                self._put({name: each for name, each in known.items() if name != name_of(node)})
            elif known.get(name_of(node)) != state_of(node):
                self._put({**known, name_of(node): state_of(node)})

    def _put(self, states: dict[str, NodeState]) -> None:
        if states != self.states:
            self.states = states
            self.changed.set()


def _repeat(job: Callable[[], object], pause_seconds: float) -> None:
    while True:
        try:
            job()
        except (httpx2.HTTPError, ValueError) as error:  # or a watch has ended within a line
            _log.info("the nodes cannot be read", extra={"error": str(error)})
        time.sleep(pause_seconds)
