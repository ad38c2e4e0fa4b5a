"""Looks at pools of two replicas that go on with one."""

from __future__ import annotations

from curve_py.client import Cluster
from curve_py.errors import CurveError
from curve_py.proto import meta_pb2 as pb
from harness.wait import eventually


def alone(cluster: Cluster) -> int:
    """How many replicas are away, or on their way back."""
    return len(cluster.client.call("ListTasks", pb.ListTasksRequest()).running)


def wait_until_whole(cluster: Cluster) -> None:
    eventually(lambda: not alone(cluster), "two voters in each copyset", retry_on=CurveError)
