"""The check before an installation removes its Pods, and no others."""

from unittest.mock import Mock

import pytest
from lightkube.models.core_v1 import PodSpec
from lightkube.models.meta_v1 import ObjectMeta, OwnerReference
from lightkube.resources.core_v1 import Pod

from curve_py.errors import ConfigError
from kube_operator.fitness import Need, Plan
from kube_operator.node_checks import NodeChecks
from kube_operator.node_life import NodeState
from kube_operator.preflight import preflight
from kube_operator.release import COMPONENT_LABEL, Release


def pod(name, component, owner="job"):
    owners = [OwnerReference("v1", "Pod", owner, "uid", controller=True)]
    labels = {COMPONENT_LABEL: component}
    return Pod(metadata=ObjectMeta(name=name, labels=labels, ownerReferences=owners))


def test_a_refusal_deletes_its_unfinished_checks_and_earlier_attempts(monkeypatch):
    pods = [pod("own", "preflight"), pod("earlier", "preflight"), pod("other", "operator")]
    checks = [pod("stuck", "node-check", "own"), pod("foreign", "node-check", "other")]

    def listed(kind, labels=(), **_):
        return [] if kind is not Pod else checks if "curve.storage/check-for" in labels else pods

    api = Mock(list=listed, create=lambda pod, **_: pod)
    monkeypatch.setattr(Release, "nodes", lambda _: {"a": NodeState()})
    monkeypatch.setattr(NodeChecks, "tend", lambda *_: {})  # No check finishes.
    monkeypatch.setattr("kube_operator.preflight._SECONDS_MAX", 0)
    plan = Plan("x", {"containers": []}, [Need("metaservers", "servers", 3, PodSpec([]), True)])
    with pytest.raises(ConfigError, match="need 3"):
        preflight(Release(api, "storage", "curve", "", 0), plan, "own", [], True, [])
    assert [call.args[1] for call in api.delete.call_args_list] == ["earlier", "stuck"]
