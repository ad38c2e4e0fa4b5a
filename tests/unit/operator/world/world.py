"""The real planner and executor among modelled nodes and servers, in virtual time.

Actors are generators that yield the seconds for which they sleep. They also run between any two
calls of the operator. One seed decides everything.
"""

import contextlib
import heapq
import itertools
import random
from dataclasses import dataclass
from datetime import UTC, datetime

import httpx2
from unit.operator.world.api import Api
from unit.operator.world.curve import Curve
from unit.operator.world.kubernetes import (
    CLAIM,
    SERVERS,
    Kubernetes,
    Machine,
    is_deleted,
    is_ready,
    kind_of,
    node_of,
)

from kube_operator.founding import Record
from kube_operator.node_life import HOSTNAME_LABEL, MANAGED_LABEL
from kube_operator.places import LEAVING, note_starts, places_of
from kube_operator.release import Release
from kube_operator.servers.keeper import Keeper

PATIENCE_SECONDS = 3000
_NOTICE_SECONDS = 30  # within which the operator must have noticed a death


class Killed(BaseException):
    pass


@dataclass(frozen=True)
class Setting:
    nodes: int = 3
    managed: bool = False
    network: bool = False  # the servers have network disks
    single: bool = False  # there is also a pool of one replica


class World:
    """It is also the source of `curve_py.base.clock`."""

    def __init__(self, setting, seed):
        self.setting, self.random, self.now = setting, random.Random(seed), 1e9
        self.diary, self.waiting, self.kills_operator = [], "The operator is starting.", False
        self._actors, self._order, self._names = [], itertools.count(), itertools.count()
        self.running = set()
        self.curve = Curve(self, 3)
        counts = {"metaserver": 3, "chunkserver": setting.nodes}
        self.kubernetes = Kubernetes(self, counts, not setting.network)
        self.objects = self.kubernetes.objects
        self.api = Api(self.objects, self.before_call, lambda pod: self.stops(pod, "the operator"))
        self.release = Release(self.api, "storage", "curve", "digest", 2)
        self.keeper = self._new_keeper()
        self._is_in_pass = False

    def begin(self):
        for _ in range(self.setting.nodes):
            self.add_node()
        heapq.heappush(self._actors, (self.now, next(self._order), self._ticks()))
        self.advance(20)
        for replica_count in (3, 1) if self.setting.single else (3,):
            self.curve.create_pool(replica_count)
        self.settle()

    def monotonic(self):
        return self.now

    def time_ns(self):
        return self.now * 1e9

    def note(self, text):
        self.diary.append(f"{self.now - 1e9:7.1f} {text}")

    def _ticks(self):
        while True:
            self.kubernetes.tick()
            self.curve.tick()
            yield 1

    def start(self, actor):
        self.running.add(actor)
        heapq.heappush(self._actors, (self.now, next(self._order), actor))

    def advance(self, seconds):
        until = self.now + seconds
        while self._actors[0][0] <= until:
            self.now, _, actor = heapq.heappop(self._actors)
            if (pause := next(actor, None)) is None:
                self.running.remove(actor)
            else:
                heapq.heappush(self._actors, (self.now + pause, next(self._order), actor))
        self.now = until

    # --- The operator ---------------------------------------------------------------------------

    def _new_keeper(self):
        record = Record(self.release, "curve-founding", [f"chart-{each}" for each in range(3)])
        nodes = self.kubernetes.node_states
        return Keeper(self.release, self.curve, record, "curve-servers", 60, nodes)

    def before_call(self):
        self.advance(self.random.expovariate(20))
        if self.kills_operator and self.random.random() < 0.1:
            raise Killed

    def run_pass(self):
        before, written = self.waiting, len(self.api.writes)
        try:
            note_starts(self.release, places_of(self.release.server_claims(), self.release.pods()))
            nodes = self.kubernetes.node_states()
            self.waiting = self.keeper.tend(nodes, is_formed=True, expects_node=False)
        except httpx2.HTTPError as error:
            self.waiting = str(error)
        except Killed:
            self.waiting, self.kills_operator = "The operator is killed.", False
            self.keeper = self._new_keeper()
            self.advance(self.random.choice([1, 1, 10]))
        if self.waiting != before or self.api.writes[written:]:
            self.note(f"{self.waiting} {self.api.writes[written:]}")
        self.advance(1 if self.waiting else 5)

    def run_until(self, holds, what):
        deadline = self.now + PATIENCE_SECONDS
        while not holds():
            self.check(self.now < deadline, f"in vain: {what}")
            self.run_pass()

    # --- The invariants -------------------------------------------------------------------------

    def check(self, holds, otherwise):
        if not holds:
            pods = {
                p["metadata"]["name"]: (node_of(p), is_ready(p)) for p in self.kubernetes.pods()
            }
            found = [str(pods), self.amiss(), *(each.message for each in self.keeper.plan.findings)]
            raise AssertionError("\n".join([otherwise, *self.diary[-40:], *found]))

    def stops(self, pod, who):
        """No Raft group of this server may lack a member on another node."""
        server, curve = self.kubernetes.process_of(pod), self.curve
        if not server or is_deleted(pod) or server.life == "removed":
            return
        self.note(f"{who} stops {server.pod} on {server.node}")
        for group in (each for each in (curve.voters, *curve.copysets) if server in each):
            for other in (each for each in group if each.node != server.node):
                was_stopped = other.stopped_at and other.stopped_on != server.node
                is_out = not other.is_up and self.now > other.changed_at + _NOTICE_SECONDS
                self.check(
                    not ((was_stopped or is_out) and curve.serves(server)),
                    f"a second failure domain stops, beside {other}",
                )
        server.stopped_at, server.stopped_on = self.now, server.node

    def amiss(self):
        """Empty if the cluster is whole."""
        curve, pods = self.curve, [p for p in self.kubernetes.pods() if kind_of(p) != "drain-guard"]
        count, in_use = self.setting.nodes + 3, [*curve.stores, *curve.voters]
        faults = {
            "Pods": len(pods) != count or not all(map(is_ready, pods)),
            "claims": len(self.objects[CLAIM]) != count or LEAVING in str(self.objects[CLAIM]),
            "servers": len(in_use) != count or not all(map(curve.serves, in_use)),
            "replicas": any(s.life != "in_service" for each in curve.copysets for s in each),
            "a drained store": any(each.life != "in_service" for each in in_use),
            "spread": len({each.node for each in curve.stores}) < 3,
        }
        return ", ".join(name for name, is_there in faults.items() if is_there)

    def settle(self):
        """Afterwards the operator must have nothing left to say or to change."""

        def is_quiet():
            return not (self.running or self.amiss() or self.waiting or self.kills_operator)

        for _ in range(5):
            self.run_until(is_quiet, "the cluster settles")
            self.run_pass()
        written = len(self.api.writes)
        self.run_pass()
        self.check(is_quiet() and not self.api.writes[written:], "the operator does not rest")
        self.check(not (self.keeper.plan.findings or self.curve.holder), "something is left")
        for pod in (each for each in self.kubernetes.pods() if kind_of(each) in SERVERS):
            wanted = self.objects["StatefulSet"][f"curve-{kind_of(pod)}"]["status"]
            revision = pod["metadata"]["labels"]["controller-revision-hash"]
            self.check(revision == wanted["updateRevision"], "a server is outdated")

    # --- Nodes ----------------------------------------------------------------------------------

    def add_node(self):
        name = f"node-{next(self._names)}"
        labels = {HOSTNAME_LABEL: name, MANAGED_LABEL: str(self.setting.managed)}
        created = datetime.fromtimestamp(self.now, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        metadata = {"name": name, "labels": labels, "creationTimestamp": created}
        self.objects.add("Node", {"metadata": metadata, "spec": {}})
        self.kubernetes.machines[name] = Machine()
        self.note(f"{name} joins")

    def mark(self, node, **spec):
        self.note(f"{node} gets {spec}")
        self.objects.change("Node", node, {"spec": spec})

    def switch(self, node, *, on):
        self.note(f"{node} is switched {'on' if on else 'off'}")
        self.kubernetes.machines[node] = Machine(on, self.now)

    def delete_node(self, node):
        is_needed = not self.setting.network and self.curve.has_only_copy(None, node)
        self.check(not is_needed, f"{node} is deleted with the only copy of some data")
        self.switch(node, on=False)
        del self.objects["Node"][node]

    def drain(self, node):
        """Like `kubectl drain`, it repeats a refused eviction by name."""
        pods, listed = self.objects["Pod"], self.kubernetes.pods(node)
        refused, uids = [[each["metadata"][key] for each in listed] for key in ("name", "uid")]
        self.note(f"{node} is being drained")
        pause_seconds = self.random.choice([5, 10])  # as kubectl, or the cluster autoscaler
        while refused or any(p["metadata"]["uid"] in uids for p in self.kubernetes.pods(node)):
            for name in self.random.sample(refused, len(refused)):
                with contextlib.suppress(KeyError):
                    self.check(node_of(pods[name]) in (node, None), f"a drain follows {name}")
                    if not self.kubernetes.may_evict(pods[name]):
                        continue
                    self.stops(pods[name], "an eviction")
                    self.objects.delete("Pod", name)
                refused.remove(name)
            yield pause_seconds
