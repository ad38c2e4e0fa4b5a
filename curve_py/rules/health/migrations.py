"""The finding about a live migration that has left a volume with two writers."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.rules.health.findings import Draft, finding
from curve_py.rules.health.remedies import do, investigate, run
from curve_py.rules.health.survey import Survey


def migration_findings(survey: Survey) -> Iterator[Draft]:
    return map(_long_migration, survey.status.long_migrations)


def _long_migration(name: str) -> Draft:
    return finding(
        "migration_unfinished",
        name,
        f"Two hosts can still write volume '{name}', long after its live migration began.",
        do(
            run("volume show", name),
            investigate("detach, unexport or unpublish it on the host without the guest"),
        ),
    )
