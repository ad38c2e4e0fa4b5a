"""Curve: distributed block storage. The Python library: control plane and client."""

import os

# gRPC reads this when it is imported. curve_py/service/forks.py has the reason.
os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
