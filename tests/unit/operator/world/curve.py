"""A model of Curve's servers: which of them run, their replicas, and which one has the turn.

The real rule judges each request to stop. The stores move a replica at a time.
"""

import uuid
from dataclasses import dataclass, replace

from curve_py.client.members.operations import ListedMetaserver
from curve_py.errors import ConflictError, UnavailableError
from curve_py.proto import common_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.records.chunkservers import chunkserver_info, store_id_bytes
from curve_py.rules.stopping import Evidence, check_stop
from kube_operator.servers.leader import Metaservers
from kube_operator.servers.snapshot import Leader

CATCH_UP_SECONDS = 6
_MOVE_SECONDS = 8
_SILENCE_SECONDS = 20


@dataclass(eq=False)
class Server:
    id: str
    ordinal: int | None  # of a metaserver
    pod: str = ""
    node: str = ""
    life: str = "in_service"  # or draining, removed; and new or joining for a metaserver
    is_up: bool = False
    changed_at: float = 0.0
    stopped_at: float = 0.0  # by the operator or an eviction; 0 once it serves again
    stopped_on: str = ""  # with a network disk, it starts again on another node

    @property
    def key(self):
        return store_id_bytes(self.id) if self.ordinal is None else f"10.0.0.{self.ordinal}:7101"


class Curve(Metaservers):
    """It answers the calls of the real class, and stands in for the library beneath that."""

    def __init__(self, world, metaserver_count):
        self._world, self.cluster, self._client = world, self, self
        self.addresses = [f"10.0.0.{ordinal}:7101" for ordinal in range(metaserver_count)]
        self.servers, self.copysets, self.replica_counts = [], [], []
        self.holder, self.judging, self._moved_at = "", set(), 0.0

    def new_server(self, ordinal, server_id=None):
        server_id = server_id or str(uuid.UUID(int=self._world.random.getrandbits(128)))
        is_late = ordinal is not None and self.copysets
        self.servers.append(Server(server_id, ordinal, life="new" if is_late else "in_service"))
        return self.servers[-1]

    def create_pool(self, replica_count):
        stores = self.stores
        self.replica_counts.append(replica_count)
        for first in range(len(stores)):
            self.copysets.append([stores[(first + n) % len(stores)] for n in range(replica_count)])

    @property
    def stores(self):
        return [each for each in self.servers if each.ordinal is None and each.life != "removed"]

    @property
    def voters(self):
        return [s for s in self.servers if s.ordinal is not None and s.life == "in_service"]

    def serves(self, server):
        return server.is_up and self._world.now >= server.changed_at + CATCH_UP_SECONDS

    def has_majority(self, group):
        return 2 * sum(each.is_up and each.life != "removed" for each in group) > len(group)

    def tick(self):
        for server in self.servers:
            if self.serves(server) and server.changed_at > server.stopped_at:
                server.stopped_at = 0.0
            if server.life == "joining" and self.serves(server) and self.has_majority(self.voters):
                for old in (each for each in self.voters if each.ordinal == server.ordinal):
                    old.life = "removed"
                server.life = "in_service"
        if (move := self._next_move()) and self._world.now >= self._moved_at + _MOVE_SECONDS:
            copyset, source, target = move
            copyset[copyset.index(source)] = target
        if not move or self._world.now >= self._moved_at + _MOVE_SECONDS:
            self._moved_at = self._world.now

    def _next_move(self):
        for copyset in filter(self.has_majority, self.copysets if self.has_leader else ()):
            for source in (each for each in copyset if each.life != "in_service"):
                taken = {each.node for each in copyset if each is not source}
                for target in self.stores:
                    is_free = target.node not in taken and target not in copyset
                    if is_free and target.life == "in_service" and target.is_up:
                        return copyset, source, target
        return None

    @property
    def has_leader(self):
        return self.has_majority(self.voters)

    def _ask(self):
        self._world.before_call()
        if not self.has_leader:
            self._world.advance(5)
            raise UnavailableError("The metaservers have no leader.")

    def _message(self, store):
        return pb.Chunkserver(
            store_id=store.key,
            server=store.node,
            hostname=store.pod,
            state=pb.CHUNKSERVER_STATE_UP if store.is_up else pb.CHUNKSERVER_STATE_DOWN,
            assigned_count=sum(store in copyset for copyset in self.copysets),
        )

    def look(self):
        self._ask()
        stores = (each for each in self.servers if each.ordinal is None)
        leader = next(each for each in self.voters if each.is_up)
        members = [
            ListedMetaserver(s.id, s.key, "", state, s is leader, s.is_up)
            for s in self.servers
            if s.ordinal is not None and s.life in ("in_service", "joining")
            for state in ["learner" if s.life == "joining" else self._standing(s)]
        ]
        infos = [replace(chunkserver_info(self._message(s)), life=s.life) for s in stores]
        return Leader(infos, members, self.addresses, self.replica_counts, bool(self._next_move()))

    def _standing(self, voter):
        joining = (each for each in self.servers if each.life == "joining")
        return "leaving" if any(each.ordinal == voter.ordinal for each in joining) else "voter"

    def hear(self, nodes):
        heard = {s.node for s in self.servers if s.is_up or self._age(s) < _SILENCE_SECONDS}
        return {node: node in heard if self.has_leader else None for node in nodes}

    def _age(self, server):
        return self._world.now - server.changed_at

    def has_only_copy(self, _, node):
        return any(all(each.node == node for each in copyset) for copyset in self.copysets)

    def evidence(self):
        self._ask()
        reports = {}
        for number, copyset in enumerate(self.copysets, 1):
            up = [each for each in copyset if each.is_up]
            peers = [
                {"store_id": s.key, "active": s.is_up, "syncing": not self.serves(s)}
                for s in copyset
            ]
            for store in up:
                report = common_pb2.ReplicaReport(role=common_pb2.REPLICA_ROLE_FOLLOWER)
                if self.has_majority(copyset) and store is min(up, key=lambda s: s.changed_at):
                    report = common_pb2.ReplicaReport(
                        role=common_pb2.REPLICA_ROLE_LEADER, peers=peers
                    )
                reports.setdefault(store.key, {})[number] = report
        nodes = {
            s.key: pb.NodeStatus(
                leader_node_id=b"leader",
                role=pb.NODE_ROLE_FOLLOWER if self.serves(s) and s in self.voters else 0,
            )
            if s.is_up
            else UnavailableError("It does not answer.")
            for s in self.servers
            if s.ordinal is not None and s.life in ("in_service", "joining")
        }
        stores = {s.key: self._message(s) for s in self.servers if s.ordinal is None}
        voters = [(n, [s.key for s in each]) for n, each in enumerate(self.copysets, 1)]
        return Evidence(stores, reports, voters, nodes)

    def call(self, method, request, _):
        self._ask()
        if method == "EndTurn":
            self.holder = "" if self.holder == request.holder else self.holder
            return None
        if request.holder and self.holder not in ("", request.holder):
            raise ConflictError(f"It is the turn of {self.holder}.")
        stopping, leaving = (
            {*each.store_ids, *each.metaservers} for each in (request.stopping, request.leaving)
        )
        self.judging = stopping
        self._world.advance(0 if request.stays_open else 1)  # the leader awaits heartbeats
        self.judging = set()
        check_stop(self.evidence(), request.need, stopping, leaving)
        self.holder = self.holder if request.stays_open else request.holder or self.holder
        return pb.RequestStopResponse()

    def admit(self, _, ordinal, node_id):
        self._ask()
        if any(each.ordinal == ordinal and each.is_up for each in self.voters):
            raise ConflictError("Another metaserver answers at that address.")
        for each in (s for s in self.servers if s.ordinal == ordinal and s.life == "joining"):
            each.life = "removed"
        (self.find(node_id) or self.new_server(ordinal, node_id)).life = "joining"

    def find(self, server_id):
        return next((each for each in self.servers if each.id == server_id), None)

    def drain_chunkserver(self, store_id):
        self._ask()
        self.find(store_id).life = "draining"

    def undrain_chunkserver(self, store_id):
        self._ask()
        self.find(store_id).life = "in_service"

    def remove_chunkserver(self, store_id, lost):
        self._ask()
        store = self.find(store_id)
        for copyset in (each for each in self.copysets if store in each):
            if not (lost and self.has_majority([s for s in copyset if s is not store] + [_GONE])):
                raise ConflictError("The store has replicas that are needed.")
        store.life = "removed"


_GONE = Server("", None)
