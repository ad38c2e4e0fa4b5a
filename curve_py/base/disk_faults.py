"""The words for a faulty disk, which logs, events and findings share. Pure."""

from __future__ import annotations

from curve_py.proto.common_pb2 import DiskFault

_PREDICATES = {DiskFault.KIND_HUNG: "does not answer", DiskFault.KIND_MISSING: "has vanished"}


def describe_fault(fault: DiskFault) -> str:
    """Returns a clause, such as "the disk of /dev/sdb2 does not answer"."""
    text = f"the disk of {fault.path} {_PREDICATES.get(fault.kind, 'has failed')}"
    if fault.error:
        text += f" with {fault.error}"
    if fault.reopen_error and fault.kind == DiskFault.KIND_ERROR:
        text += f", and reopening the store failed ({fault.reopen_error.rstrip('.')})"
    return text
