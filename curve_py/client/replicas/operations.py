"""The operations that list copysets and replica moves, and recover a lost majority."""

from __future__ import annotations

from collections.abc import Sequence

from curve_py.client.core.calls import Operation, Rpc
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.transfer_pb2 import TransferPage
from curve_py.records.chunkservers import store_id_bytes
from curve_py.records.replicas import (
    CopysetInfo,
    LostMajority,
    TaskList,
    copyset_info,
    lost_majority,
    task_list,
)

_TRANSFERS_PER_PAGE = 1000


def tasks() -> Operation[TaskList]:
    answer = page = yield from task_page()
    while page.next_after_id:
        page = yield from task_page(page.next_after_id)
        answer.transfers.extend(page.transfers)
    return task_list(answer)


def task_page(
    after_id: int = 0, limit: int = _TRANSFERS_PER_PAGE, volume: str = ""
) -> Operation[pb.ListTasksResponse]:
    """All moves and a page of the transfers."""
    page = TransferPage(after_id=after_id, limit=limit, volume_name=volume)
    answer: pb.ListTasksResponse = yield Rpc("ListTasks", pb.ListTasksRequest(page=page))
    return answer


def copysets(copyset_id: int) -> Operation[list[CopysetInfo]]:
    answer = yield Rpc("ListCopysets", pb.ListCopysetsRequest(copyset_id=copyset_id))
    return [copyset_info(message) for message in answer.copysets]


def recover_copysets(
    copyset_ids: Sequence[int], accept_loss: bool, keep: str = ""
) -> Operation[list[LostMajority]]:
    request = pb.RecoverCopysetsRequest(
        copyset_ids=copyset_ids,
        accept_loss=accept_loss,
        keep_store_id=store_id_bytes(keep) if keep else b"",
    )
    answer = yield Rpc("RecoverCopysets", request)
    return [lost_majority(message) for message in answer.copysets]
