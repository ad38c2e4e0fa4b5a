"""Deletes the keys of Pods and nodes that no longer exist, and those of Pods on a barred node.

Deleting a key fences its attachments. A node's key therefore stays as long as the Node or one of
its Pods does. A node's key that an administrator has revoked stays too, because it bars that node.
The cluster adopts the backups of a Pod that is gone. Those of a Pod on a barred node are paused.
Blocks, and raises CurveError and the Kubernetes client's errors.
"""

from __future__ import annotations

import logging

from lightkube import ApiError
from lightkube.resources.core_v1 import Node, Pod

from curve_py.access.pod_keys import NODE_PREFIX, POD_PREFIX, pod_key_name
from curve_py.client.access import keys
from curve_py.client.core import calls
from curve_py.service.meta_client import MetaClient
from kube_operator.objects import meta, name_of, node_of
from kube_operator.release import Release

_log = logging.getLogger(__name__)


def delete_unused_keys(release: Release, client: MetaClient) -> None:
    known = calls.run(client, keys.list_keys())  # First, so that no key is newer than the Pods.
    revoked = {key.name for key in known if key.revoked_at_ms}
    used, barred = set[str](), set[str]()
    # A Pod that has lost the release's labels still runs. An empty list lacks even the operator.
    if not (pods := list(release.api.list(Pod, namespace=release.namespace))):
        return
    for pod in pods:
        of_node = f"{NODE_PREFIX}{node_of(pod)}"
        of_pod = pod_key_name(name_of(pod), meta(pod).uid or "")
        (barred if of_node in revoked else used).update((of_pod, of_node))
    for key in (each for each in known if each.name not in used):
        is_of_node = key.name == NODE_PREFIX + key.subject and not key.revoked_at_ms
        if key.name.startswith(POD_PREFIX) or (is_of_node and _is_gone(release, key.subject)):
            calls.run(client, keys.revoke_key(key.name, forget=True, adopt=key.name not in barred))
            _log.info("deleted an unused key", extra={"key": key.name})


def _is_gone(release: Release, node: str) -> bool:
    try:
        release.api.get(Node, node)
    except ApiError as error:
        return error.status.code == 404
    return False
