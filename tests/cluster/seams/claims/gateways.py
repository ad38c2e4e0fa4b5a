"""An export on a real gateway."""

from cluster.seams.claims.report import report
from cluster.seams.registry import STEP_SECONDS_MAX, claim
from harness.clients.nvme_host import HOST_NQN
from harness.nodes.gateway import Gateway
from harness.wait import eventually


@claim(
    *(f"gateway {each}" for each in ("export", "allow", "disallow", "move", "unexport", "remove"))
)
def report_an_export(world):
    def change(verb, *arguments):
        said, found = report(world, f"gateway {verb}", name, *arguments), gateways.get(name)
        assert [each["nqn"] for each in said["export"]["hosts"]] == [h.nqn for h in found.hosts]
        assert (said["export"]["any_host"], said["export"]["pinned"]) == (
            found.any_host,
            found.pinned,
        )
        return said

    def states():
        return [each.state for each in gateways.list().gateways]

    name, gateways = world.create_volume().name, world.client.gateways()
    gateway, patient = (
        Gateway(world.servers, world.client, "claimed"),
        ["--timeout", STEP_SECONDS_MAX],
    )
    gateway.start()
    try:
        eventually(lambda: states() == ["up"], seconds=STEP_SECONDS_MAX)
        assert change("export", "--allow-any-host", *patient)["export"]["ready"]
        assert change("move", "--gateway", "claimed", *patient)["export"]["active"] == "claimed"
        said = change("allow", HOST_NQN, "--no-wait")
        assert ("yet" in said.text) != said["export"]["ready"]
        assert "Only named hosts" in change("disallow", "--any-host").text
        assert not change("disallow", HOST_NQN)["export"]["hosts"]
        assert report(world, "gateway unexport", name)["was_exported"]
        assert not world.client.volumes().get(name).attachments
        assert not report(world, "gateway unexport", name)["was_exported"]
    finally:
        gateway.stop()
    eventually(lambda: states() == ["down"], seconds=STEP_SECONDS_MAX)
    assert (report(world, "gateway remove", "claimed")["removed"], states()) == ("claimed", [])
