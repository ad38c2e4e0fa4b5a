"""Chooses which server Pods restart next after `helm upgrade`.

The StatefulSets are OnDelete, because Kubernetes knows nothing of replicas: it would restart one
Pod of every zone at once. Invariant: a running server is stopped only after all replicas have
caught up, and servers that stop together share no copyset. The choice depends only on the state of
the cluster, so an operator that restarts carries on. Pure, but for the CatchUp that it is given.
"""

from __future__ import annotations

from collections.abc import Sequence

from csi_driver.operator.catch_up import CatchUp, NotCaughtUpError, View
from csi_driver.operator.release import ServerPod


def next_to_restart(pods: Sequence[ServerPod], catch_up: CatchUp) -> list[ServerPod]:
    """An empty list means that the rollout is complete. Raises NotCaughtUpError."""
    outdated = [pod for pod in pods if pod.is_outdated]
    # Restarting these costs nothing, and it is how a corrected release replaces a broken one.
    if stopped := [pod for pod in outdated if not pod.is_running]:
        return stopped
    if stopped := [pod for pod in pods if not pod.is_running]:
        catch_up.reset()
        raise NotCaughtUpError(f"The Pod {stopped[0].name} is not running.")
    view = catch_up.check()
    for pod in pods:
        # A new version that cannot join stops the rollout, also after its replicas were rebuilt.
        is_absent = pod.component == "chunkserver" and pod.name not in view.copysets_by_host
        if is_absent and not pod.is_outdated:
            raise NotCaughtUpError(f"The chunkserver {pod.name} is not up; see its log.")
    if outdated and view.in_maintenance:  # it may be stopped at any moment, with its whole node
        raise NotCaughtUpError(
            f"The chunkserver {view.in_maintenance[0]} is in maintenance, so no server restarts."
        )
    if metaservers := [pod for pod in outdated if pod.component == "metaserver"]:
        return [min(metaservers, key=lambda pod: pod.name == view.leading_metaserver)]
    has_zones = len({pod.zone for pod in pods if pod.component == "chunkserver"}) > 1
    return _one_failure_domain(outdated, has_zones, view)


def _one_failure_domain(
    outdated: Sequence[ServerPod], has_zones: bool, view: View
) -> list[ServerPod]:
    """The chunkservers of the first zone or node, as far as they share no copyset."""
    ordered = sorted(outdated, key=lambda pod: (pod.zone, pod.node, pod.name))
    chosen: list[ServerPod] = []
    affected: set[int] = set()
    for pod in ordered:
        first = ordered[0]
        copysets = view.copysets_by_host.get(pod.name, set())
        is_beside = pod.zone == first.zone if has_zones else pod.node == first.node
        if is_beside and affected.isdisjoint(copysets):
            chosen.append(pod)
            affected |= copysets
    return chosen
