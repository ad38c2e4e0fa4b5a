"""What a step may lose, and the operation that asks the metaservers about it (R21)."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from curve_py.base.command_text import command_text
from curve_py.client.core.calls import Operation, Rpc
from curve_py.errors import ConflictError
from curve_py.proto import meta_pb2 as pb
from curve_py.records.chunkservers import store_id_bytes

_NAMES_IN_ERROR_MAX = 5


@dataclass(frozen=True, slots=True)
class Loss:
    """The volumes and snapshots that may lose acknowledged writes. Each list has at most 5,000."""

    copyset_count: int  # 0: nothing can be lost
    volumes: tuple[str, ...] = ()
    volume_count: int = 0
    snapshots: tuple[str, ...] = ()
    snapshot_count: int = 0
    trashed: tuple[str, ...] = ()  # volumes in the trash
    shares: tuple[str, ...] = ()  # of `volumes`

    def lines(self, names_max: int | None = None) -> list[str]:
        """One sentence for each kind of object."""
        kinds = (
            ("Volumes", self.volumes[:names_max], self.volume_count),
            ("Snapshots", self.snapshots[:names_max], self.snapshot_count),
            ("In the trash", self.trashed[:names_max], len(self.trashed)),
            ("Shares, whose NFS clients need a restart", self.shares[:names_max], len(self.shares)),
        )
        lines = []
        for kind, names, count in kinds:
            if names:
                more = f" and {count - len(names)} more" if count > len(names) else ""
                lines.append(f"{kind}: {', '.join(names)}{more}.")
        return lines

    def refusal(self, store_ids: Collection[str]) -> ConflictError:
        """The error for giving up these stores without consent."""
        ids = sorted(each[:8] for each in store_ids)
        cause = (
            f"Chunkserver {', '.join(ids)} may hold the only copy of acknowledged writes in "
            f"{self.copyset_count} copysets."
        )
        command = command_text("curve chunkserver remove --lost --accept-loss {}", ids[0])
        return ConflictError(
            " ".join([cause, *self.lines(_NAMES_IN_ERROR_MAX)]),
            f"Start the chunkservers that are down. If the data is gone for good, run `{command}`.",
        )


def loss_of(message: pb.Loss) -> Loss:
    return Loss(
        message.copyset_count,
        tuple(message.volumes),
        message.volume_count,
        tuple(message.snapshots),
        message.snapshot_count,
        tuple(message.trashed),
        tuple(message.shares),
    )


def assess(store_ids: Collection[str], copyset_ids: Sequence[int]) -> Operation[Loss]:
    request = pb.AssessLossRequest(
        store_ids=map(store_id_bytes, store_ids), copyset_ids=copyset_ids
    )
    return loss_of((yield Rpc("AssessLoss", request)))
