"""Keeps data off the disks of nodes that a provider replaces, unless the user has consented.

A provider can delete nodes faster than their data can be copied. A new cluster is therefore refused
there, and one that exists gets a finding. The chart refuses earlier where it can look at the
cluster (templates/_managed.tpl). A refusal blocks; the rest is pure.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence, Set

from lightkube.resources.storage_v1 import StorageClass

from curve_py.errors import ConfigError, ConflictError
from curve_py.rules.health.findings import Finding
from curve_py.rules.health.operator import reported
from curve_py.rules.health.remedies import do, investigate
from kube_operator.fitness import listed
from kube_operator.node_life import MANAGED_LABEL, NodeState
from kube_operator.objects import name_of
from kube_operator.places import Place
from kube_operator.release import Release

# The better choices come first: a class of a former in-tree driver may lack its CSI driver.
NETWORK_PROVISIONERS = (
    "pd.csi.storage.gke.io",
    "ebs.csi.aws.com",
    "ebs.csi.eks.amazonaws.com",
    "disk.csi.azure.com",
    "dobs.csi.digitalocean.com",
    "cinder.csi.openstack.org",
    "csi.vsphere.vmware.com",
    "csi.hetzner.cloud",
    "kubernetes.io/aws-ebs",
)
_GUIDE = "docs/guides/kubernetes.md#managed-nodes"


def refuse_places(
    release: Release, nodes: Mapping[str, NodeState], places: Sequence[Place]
) -> None:
    """Like `refuse`, but raises ConflictError while it is too early to say."""
    refuse(release, nodes, {place.node for place in places if place.is_local})
    managed = {name for name, node in nodes.items() if node.manager}
    if not managed:
        return
    for place in places:
        may_be_there = place.node in managed or (place.is_metaserver and not place.node)
        if may_be_there and not place.is_portable:
            raise ConflictError(f"The claim of {place.name} has no volume yet.")


def refuse(release: Release, nodes: Mapping[str, NodeState], with_data: Set[str]) -> None:
    """For a cluster that is not formed yet. Raises ConfigError if one of those nodes is managed."""
    if not (danger := _danger(nodes, with_data)):
        return
    found = network_class(release.api.list(StorageClass))
    start = "Uninstall, delete the servers' claims and volumes, and install"
    raise ConfigError(
        f"No cluster is formed. {danger}",
        f"{start if release.server_claims() else 'Install'} with metaserver.storageClassName and "
        f"chunkserver.storageClassName set to {found or 'a class of network disks'}. To accept the "
        f"risk instead, set acceptLocalDisks to true. If no program replaces these machines, give "
        f"their nodes the label {MANAGED_LABEL}=false. See {_GUIDE}.",
    )


def findings(nodes: Mapping[str, NodeState], places: Sequence[Place]) -> list[Finding]:
    if not (danger := _danger(nodes, {place.node for place in places if place.is_local})):
        return []
    remedy = (
        f"move the servers to network disks by the steps in {_GUIDE}, or accept the risk with the "
        f"chart's value acceptLocalDisks; label nodes that are never replaced {MANAGED_LABEL}=false"
    )
    return [reported("data_on_managed_nodes", "", danger, do(investigate(remedy)))]


def network_class(classes: Iterable[StorageClass]) -> str:
    known = [each for each in classes if each.provisioner in NETWORK_PROVISIONERS]
    ranked = [(NETWORK_PROVISIONERS.index(each.provisioner), name_of(each)) for each in known]
    return min(ranked)[1] if ranked else ""


def _danger(nodes: Mapping[str, NodeState], with_data: Set[str]) -> str:
    managed = sorted(name for name in with_data if name in nodes and nodes[name].manager)
    if not managed:
        return ""
    return (
        f"The servers use the local disks of {listed(managed)}, which {nodes[managed[0]].manager} "
        "replaces. All data is lost if it deletes nodes faster than Curve can copy them."
    )
