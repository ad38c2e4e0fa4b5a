"""A Pod's own share of a quota does not count twice. tests/nodes has the real API server."""

import pytest

from kube_operator.quotas import share_of, shortage


def container(memory, **fields):
    return {"resources": {"requests": {"memory": memory}}, **fields}


def pod(memory, **fields):
    return share_of({"containers": [container(memory)], **fields})


def quota(hard, used, name="team", resource="requests.memory", **spec):
    status = {"hard": {resource: hard}, "used": {resource: used}}
    return {"metadata": {"name": name}, "spec": spec, "status": status}


@pytest.mark.parametrize("resource", ["memory", "requests.memory"])
def test_a_full_quota_admits_an_equal_pod_but_no_larger_one(resource):
    full = [quota("3Gi", "3Gi", resource=resource)]
    assert not shortage(full, [pod("1024Mi")], [pod("1Gi")])
    assert "1025Mi, and 1024Mi of 3Gi are left" in shortage(full, [pod("1025Mi")], [pod("1Gi")])


def test_a_quota_below_its_use_admits_only_a_pod_that_asks_nothing_of_it():
    assert shortage([quota("2", "3", resource="count/pods")], [pod("1Gi")], [pod("1Gi")])
    assert not shortage([quota("2", "3", resource="cpu")], [pod("1Gi")], [pod("1Gi")])


def test_pods_that_stop_together_must_fit_every_quota_together():
    both = [quota("9Gi", "2Gi", "wide"), quota("3Gi", "2Gi", "narrow")]
    assert not shortage(both, [pod("2Gi")], [pod("1Gi")])
    assert "narrow" in shortage(both, [pod("2Gi")] * 2, [pod("1Gi")] * 2)


def test_a_pod_frees_nothing_of_a_quota_that_does_not_cover_it():
    scope = {"scopeName": "PriorityClass", "operator": "In", "values": ["high"]}
    full = [quota("1Gi", "1Gi", scopeSelector={"matchExpressions": [scope]})]
    high, low = pod("1Gi", priorityClassName="high"), pod("1Gi")
    assert shortage(full, [high], [low])
    assert not shortage(full, [high], [high])
    assert not shortage(full, [low], [])


def test_a_share_has_defaults_init_containers_and_what_the_api_server_has_counted():
    initial = [container("1", restartPolicy="Always"), container("8")]
    spec = {"initContainers": initial, "containers": [container("2"), container("3")]}
    ranges = [{"spec": {"limits": [{"type": "Container", "default": {"memory": "10"}}]}}]
    assert share_of(spec, ranges).amounts == {"requests.memory": 9, "limits.memory": 30, "pods": 1}
    excess = "exceeded quota: team, requested: memory=12,pods=1, used: memory=1, limited: memory=2"
    assert share_of(spec, ranges, excess).amounts["requests.memory"] == 12
