"""Guards the deletion of a volume or share that cannot be undone, or that is of a claim."""

from __future__ import annotations

from curve_py.base.types import CLAIM_LABEL
from curve_py.cli.output import Output
from curve_py.client import Cluster, VolumeInfo
from curve_py.parsing.durations import format_duration
from curve_py.proto.common_pb2 import Premise
from curve_py.service.premises import premise


def confirm_deletion(
    output: Output, cluster: Cluster, volume: VolumeInfo, *, skip_trash: bool, yes: bool
) -> Premise:
    """Asks unless an ordinary volume goes to the trash, and names a claim also in a script.

    Returns what the deletion must assume, which includes the reasons for not asking. Raises
    InvalidError if a user at a terminal declines.
    """
    name, claim = volume.name, volume.labels.get(CLAIM_LABEL, "")
    facts = {"id": volume.volume_id, "claim": claim}
    if claim:
        output.warn(
            f"'{name}' holds the data of the Kubernetes claim {claim}. "
            "Kubernetes does not learn of this deletion, so delete the claim instead if it exists."
        )
    if output.asks(yes=yes):
        seconds = 0
        if not skip_trash:
            pools = (each for each in cluster.pools() if each.name == volume.pool)
            facts["trash_seconds"] = seconds = next((each.trash_seconds for each in pools), 0)
        if not seconds:
            output.confirm(f"Delete '{name}' for good?", yes=yes)
        elif claim:
            fate = f"It stays in the trash for {format_duration(seconds)}."
            output.confirm(f"{fate} Delete '{name}' anyway?", yes=yes)
    return premise("volume", name, **facts)
