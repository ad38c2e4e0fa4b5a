"""Volumes that look like those of Kubernetes claims, for tests without the CSI driver."""


def claim_labels(name, claim):
    """The metaservers take the reserved labels only together with the driver's own."""
    return {"csi.name": name, "csi.request": "{}", "kubernetes.claim": claim}
