"""The small Kubernetes bed: a real control plane with imitated kubelets.

Tests use `cluster.SmallBed`. docs/development.md says what is real and what is imitated.
"""
