"""Installs the snapshot CRDs and the snapshot controller, which a distribution usually provides.

The manifests come from external-snapshotter's Go modules. A bare bed has none of this, so the tests
that install the chart there show that it needs no CRDs.
"""

from __future__ import annotations

import json
from pathlib import Path

from harness.kubernetes.bed import images, programs
from harness.kubernetes.bed.cluster import Bed
from harness.kubernetes.bed.commands import eventually_on_bed


def install(bed: Bed) -> None:
    """Can be repeated. Returns when the controller runs, with group snapshots turned on."""
    definitions = Path(programs.go_download(images.SNAPSHOT_CLIENT)["Dir"]) / "config/crd"
    for file in sorted(definitions.glob("*.k8s.io_*.yaml")):
        definition = json.loads(bed.kubectl("create", "--dry-run=client", "-ojson", "-f", file))
        # The webhook converts objects of an older version, which the bed never has.
        definition["spec"].pop("conversion", None)
        bed.apply(definition)
        # kubectl fails at once while a definition has no conditions yet.
        wait = ("wait", "--for=condition=Established", "crd", definition["metadata"]["name"])
        eventually_on_bed(lambda wait=wait: bed.kubectl(*wait), file.stem, seconds=120)
    source = Path(programs.go_download(images.SNAPSHOTTER)["Dir"])
    rights = source / "deploy/kubernetes/snapshot-controller/rbac-snapshot-controller.yaml"
    bed.kubectl("apply", "-f", rights)
    labels = {"app": "snapshot-controller"}
    container = {
        "name": "controller",
        "image": images.SNAPSHOT_CONTROLLER,
        "args": ["--feature-gates=CSIVolumeGroupSnapshot=true"],
    }
    pod = {"serviceAccountName": "snapshot-controller", "containers": [container]}
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "snapshot-controller"},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod},
        },
    }
    bed.apply(deployment, "kube-system")
    bed.kubectl("rollout", "status", "deploy/snapshot-controller", "-nkube-system", "--timeout=5m")


def enable(bed: Bed) -> None:
    """Installs all this and the chart, or upgrades the chart so that it creates its classes."""
    install(bed)
    bed.ensure_chart()
    bed.upgrade_chart("--set=snapshots.groups=true")
