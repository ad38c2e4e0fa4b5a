"""The finding about volumes that stay in the trash because the leader doubts its clock."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.proto import meta_pb2 as pb
from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import do, investigate, otherwise, wait


def trash_findings(status: pb.ClusterStatus) -> Iterator[Draft]:
    if status.clock_doubt:
        address = status.leader.grpc_address
        yield finding(
            "clock_unconfirmed",
            address,
            f"Volumes in the trash have expired by the clock of the leading metaserver {address}, "
            f"but are not purged. {status.clock_doubt}",
            do(investigate("check the clock of its machine, and correct it", address)),
            otherwise(wait("until the time is confirmed, or purge them with `curve trash purge`")),
        )
