"""The console script `curve-operator`."""

from curve_py.base.launch import launch


def main() -> int:
    return launch("kube_operator.main")
