"""Creates the ConfigMap whose deletion Kubernetes denies to `helm uninstall` while claims are used.

The chart cannot create it, because it has the name of a hook (templates/uninstall.yaml). An
operator creates it only once, so that it does not return while Helm replaces it by that hook.
Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

from http import HTTPStatus

from lightkube import ApiError
from lightkube.resources.core_v1 import ConfigMap

from kube_operator.release import Release


def create_uninstall_guard(release: Release, name: str, owner_name: str) -> bool:
    """Returns whether it exists. It is deleted with `owner_name`, a ConfigMap of the chart."""
    if not (metadata := release.owned(name, owner_name)):
        return False
    try:
        release.api.create(ConfigMap(metadata=metadata))
    except ApiError as error:
        return error.status.code == HTTPStatus.CONFLICT  # a full quota must not end the pass
    return True
