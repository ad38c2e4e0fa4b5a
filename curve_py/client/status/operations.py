"""The operation that reads the state of the servers, pools and copysets."""

from __future__ import annotations

from curve_py.client.core.calls import Operation, Rpc
from curve_py.proto import meta_pb2 as pb
from curve_py.records.status import ClusterStatus, cluster_status


def status() -> Operation[ClusterStatus]:
    answer = yield Rpc("GetClusterStatus", pb.GetClusterStatusRequest())
    return cluster_status(answer)
