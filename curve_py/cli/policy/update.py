"""curve policy update NAME."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import asdict
from typing import Annotated, cast

import typer

from curve_py.cli.backup.options import NoEncryptionOption
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption, YesOption
from curve_py.cli.output import Output
from curve_py.cli.policy import fields
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.client.core import calls
from curve_py.client.policies import operations
from curve_py.client.policies.options import PolicyOptions
from curve_py.errors import ConflictError
from curve_py.proto.common_pb2 import Premise
from curve_py.records.policies import PolicyInfo
from curve_py.service.premises import UNACCEPTED_LOSS, assuming, loses_only, premise


@verb(shared_options=fields.settings, refuses_increments=True, idle=[fields.ZONE_OF_INTERVAL])
def run(
    ctx: typer.Context,
    name: Annotated[str, Completes.POLICY],
    no_backup: Annotated[bool, typer.Option("--no-backup", help="Take only snapshots.")] = False,
    no_encryption: NoEncryptionOption = False,
    yes: YesOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Change a policy. Omitted settings stay.

    A new selector replaces the whole old one. A volume that leaves the policy keeps its snapshots
    and backups. After --no-backup, --backup-to continues with the earlier retention and key.
    """
    output, loss = Output(json), ""
    with Cluster.connect(dir) as cluster:
        options = {**ctx.obj, "no_backup": no_backup, "no_encryption": no_encryption}
        prepared = operations.prepare(name, cast(PolicyOptions, options), exists=True)
        request = calls.run(cluster.client, prepared)

        def update() -> PolicyInfo:
            request.ClearField("header")  # each try is a request of its own
            return calls.run(cluster.client, operations.send(request))

        try:
            with assuming(loses_only("")):
                policy = update()
        except ConflictError as error:
            if error.remedy != UNACCEPTED_LOSS:
                raise
            loss, told = error.message, []
            output.warn(f"Warning: {loss}")
            if output.asks(yes=yes):
                revision = cluster.policies().get(name).revision
                told = [premise("policy", name, revision=revision), loses_only(loss)]
                output.confirm(f"Change '{name}' anyway?", yes=yes)
            policy = _as_told(update, told)
    if policy.deletions and not loss:  # a leader of the previous release ignores premises
        output.warn(f"Warning: {policy.deletions.warning}")
    output.result({"policy": asdict(policy)}, *fields.policy_lines(policy))


def _as_told(update: Callable[[], PolicyInfo], told: Sequence[Premise]) -> PolicyInfo:
    try:
        with assuming(*told):
            return update()
    except ConflictError as error:
        if error.remedy == UNACCEPTED_LOSS:
            error.message = f"The loss has changed meanwhile. {error.message}"
            error.remedy = "Nothing was changed. Repeat the command if you still mean it."
        raise
