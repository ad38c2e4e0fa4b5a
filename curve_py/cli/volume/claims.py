"""Guards the deletion of a volume or share that Kubernetes has created for a claim."""

from __future__ import annotations

from collections.abc import Mapping

from curve_py.cli.output import Output
from curve_py.types import CLAIM_LABEL


def confirm_deletion(output: Output, name: str, labels: Mapping[str, str], *, yes: bool) -> None:
    """Names the claim, also in a script. Raises InvalidError if a user at a terminal declines."""
    if claim := labels.get(CLAIM_LABEL):
        output.warn(
            f"'{name}' holds the data of the Kubernetes claim {claim}. "
            "Kubernetes does not learn of this deletion, so delete the claim instead if it exists."
        )
        output.confirm(f"Delete '{name}' anyway?", yes=yes)
