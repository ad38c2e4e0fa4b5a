"""The values `repositories` and `policies`, as they reach the operator."""

import json

import pytest
from harness.chart import pods, render, template

VAULT = {"name": "vault", "url": "s3://b/p?endpoint=http://s3:9000&region=r", "secret": "aws"}
NIGHTLY = {"name": "nightly", "labels": {"tier": "gold"}, "at": "02:00", "backupTo": "vault"}


def test_only_the_operator_gets_them_and_may_read_their_secrets():
    objects = render({"repositories": [VAULT], "policies": [NIGHTLY], "backups": {"url": "vault"}})
    now, before = pods(objects), pods(render())
    flags = dict(
        each.partition("=")[::2] for each in now["curve-operator"]["containers"][0]["args"]
    )
    assert [json.loads(flags[each]) for each in ("--repository", "--policy")] == [VAULT, NIGHTLY]
    changed = [name for name in now if now[name] != before[name]]
    assert changed == ["curve-operator", "curve-preflight"]  # which tries the operator's Pod
    rules = objects["Role", "curve-operator"]["rules"]
    assert [each["verbs"] for each in rules if "aws" in each.get("resourceNames", ())] == [["get"]]


@pytest.mark.parametrize(
    ("values", "cause"),
    [
        ({"repositories": [VAULT, VAULT]}, "twice"),
        ({"repositories": [VAULT | {"publicKey": "AGE-SECRET-KEY-1"}]}, "publicKey"),
        ({"policies": [NIGHTLY | {"every": "1h"}]}, "one of at, cron and every"),
        ({"policies": [NIGHTLY | {"labels": {}}]}, "all: true"),
        ({"policies": [NIGHTLY | {"namespace": "prod"}]}, "namespace"),
    ],
)
def test_a_mistake_is_refused(values, cause):
    done = template(values)
    assert done.returncode
    assert cause in done.stderr
