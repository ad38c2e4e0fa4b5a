"""Projects."""

from cluster.seams.claims.report import report
from cluster.seams.registry import claim
from harness.models.volume import MIB


@claim("project create", "project update", "project delete")
def report_projects(world):
    projects, pool = world.client.projects(), world.pick(world.pools)
    said = report(world, "project create", "team", "--pool", pool.name, "--volume-quota", 2)
    assert tuple(said["project"]["pools"]) == projects.get("team").pools == (pool.name,)
    said = report(world, "project update", "team", "--quota", "8MiB")
    assert (said["project"]["quota_bytes"], said["project"]["volume_quota"]) == (8 * MIB, 2)
    assert projects.get("team").quota_bytes == 8 * MIB
    report(world, "project delete", "team")
    assert "team" not in [each.name for each in projects.list()]
