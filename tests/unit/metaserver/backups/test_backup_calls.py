"""The calls of backup workers over gRPC."""

import pytest

from curve_py.errors import BusyError
from curve_py.proto import transfer_pb2 as pb


async def test_a_task_that_does_not_run_gets_no_claim(cluster):
    await cluster.ready()
    request = pb.RenewBackupClaimRequest(transfer_id=7, place="0123abcd")
    with pytest.raises(BusyError, match="Task 7 is no running backup"):
        await cluster.client.ask(cluster.addresses[0], "RenewBackupClaim", request)
