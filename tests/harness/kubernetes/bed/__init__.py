"""A real Kubernetes on one machine, in namespaces with no route out. See docs/development.md.

`cluster.Bed` is the interface for tests, and `__main__` is the command line of tools/kubernetes.
"""
