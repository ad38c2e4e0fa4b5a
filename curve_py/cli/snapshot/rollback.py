"""curve snapshot rollback VOLUME@NAME."""

from __future__ import annotations

from curve_py.cli.options import DirOption, JsonOption, YesOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import SnapshotArgument, time_text
from curve_py.cli.volume.fields import volume_fields
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.snapshots.operations import split_name
from curve_py.local.exports.exports import Exports
from curve_py.rules.data_loss import loss_problem
from curve_py.service.premises import assuming, premise


def run(
    name: SnapshotArgument,
    yes: YesOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Give a volume the content of one of its snapshots.

    The volume must not be in use. It keeps its size and all its snapshots, also newer ones. What
    was written since the last snapshot is lost, so take another one first if you may need that.
    """
    output, volume_name = Output(json), split_name(name)[0]
    with Cluster.connect(dir) as cluster:
        snapshot = cluster.snapshots().get(name)
        taken = time_text(snapshot.created_at_ms)
        output.confirm(f"Replace the content of '{volume_name}' with {name} of {taken}?", yes=yes)
        Exports(ClusterDirectory(dir)).release(volume_name)
        with assuming(premise("snapshot", snapshot.name, id=snapshot.snapshot_id)):
            volume = cluster.snapshots().rollback(name)
    output.result(
        {"volume": volume_fields(volume), "snapshot": name},
        f"Volume '{volume.name}' has the content of '{name}' now.",
    )
    if volume.lost_at_ms:
        output.note(loss_problem(volume.name, volume.lost_at_ms))
