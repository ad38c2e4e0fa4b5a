"""Repositories and policies in the chart's values, through an installation and two upgrades."""

import pytest

from curve_py.backup.keys import new_key

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]


def test_the_cluster_follows_the_values_and_the_secret(bed):
    def named(noun, field):
        return {each["name"]: each for each in bed.curve(noun, "list")[field]}

    def wait_for_key(key):
        bed.wait(
            lambda: (
                bed.curve("repository", "show", "vault")["repository"]["recipient"] == key.recipient
            ),
            "the repository has the Secret's key",
            pause_seconds=4,
        )

    first, second = new_key(), new_key()
    vault = {"name": "vault", "url": "file:///tmp/vault", "secret": "vault"}
    nightly = {"name": "nightly", "all": True, "at": "02:00", "keep": 3, "backupTo": "vault"}
    hourly = {"name": "hourly", "namespaces": ["prod"], "every": "1h"}
    content = {"stringData": {"privateKey": first.identities[0]}}
    bed.api.create("secrets", {"metadata": {"name": "vault"}} | content)
    bed.add_node(*"abc")
    bed.install({"repositories": [vault], "policies": [nightly, hourly]})
    wait_for_key(first)
    bed.wait(lambda: len(named("policy", "policies")) == 2, "both policies", pause_seconds=4)
    bed.curve("policy", "create", "mine", "--all", "--every=1d")
    servers = {pod["metadata"]["uid"] for pod in bed.servers().values()}

    bed.api.patch("secrets", "vault", {"stringData": {"privateKey": second.identities[0]}})
    wait_for_key(second)

    bed.upgrade({"repositories": [], "policies": [nightly | {"at": "03:30"}]})
    bed.wait(
        lambda: "in use by" in bed.run("sh", "-c", "curve health --json; true"),
        "a finding",
        pause_seconds=4,
    )
    times = {name: each["at"] for name, each in named("policy", "policies").items()}
    assert times == {"nightly": "03:30", "mine": ""}

    bed.upgrade({"policies": []})
    bed.wait(lambda: not named("repository", "repositories"), "no repository", pause_seconds=4)
    assert list(named("policy", "policies")) == ["mine"]
    assert {pod["metadata"]["uid"] for pod in bed.servers().values()} == servers
    assert "AGE-SECRET-KEY" not in bed.log("curve-")
