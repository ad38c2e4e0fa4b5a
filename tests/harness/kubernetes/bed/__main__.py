"""The command line behind tools/kubernetes, which has the usage text."""

from __future__ import annotations

import argparse
import os
import sys
from typing import NoReturn

from harness.kubernetes.bed import e2e, images, network, programs, sharing, snapshots
from harness.kubernetes.bed.cluster import NAMESPACE, NODES_MAX, Bed
from harness.kubernetes.bed.commands import FAILURES, BedError, note

_HOW_TO_USE = f"""\
Kubernetes {programs.KUBERNETES_VERSION} is up.

  tools/kubernetes kubectl get pods -n {NAMESPACE}
  tools/kubernetes kubectl apply -f deploy/examples/statefulset-independent-volumes.yaml
  tools/kubernetes shell    # a shell in which kubectl and helm reach the cluster
  tools/kubernetes down     # stops the cluster and deletes its data

The cluster cannot pull images. Pods can use {images.BUSYBOX}."""


def _up(bed: Bed, arguments: list[str]) -> None:
    parser = argparse.ArgumentParser(prog="tools/kubernetes up")
    parser.add_argument("--bare", action="store_true", help="install no chart and no CRDs")
    parser.add_argument("--nodes", type=int, choices=range(1, NODES_MAX + 1), default=3)
    parser.add_argument("--ip-family", choices=network.IP_FAMILIES, default="ipv4")
    options = parser.parse_args(arguments)
    bed.up(options.nodes, options.ip_family)
    sharing.start_keeping()
    if not options.bare:
        note("   installing the snapshot controller and the chart")
        snapshots.install(bed)
        print(bed.install_chart("--set=snapshots.groups=true"))
        bed.wait_for_chart()
    sharing.mark_clean()
    print(_HOW_TO_USE)


def _replace_process(command: list[str]) -> NoReturn:
    os.execvp(command[0], command)


def main() -> None:
    bed = Bed()
    match sys.argv[1:]:
        case ["up", *arguments]:
            _up(bed, arguments)
        case ["down"]:
            sharing.stop_keeping()
            bed.down()
        case ["is-up"]:
            sys.exit(0 if bed.is_up else 1)
        case ["load"]:
            bed.load_checkout()
        case ["e2e", *arguments]:
            sys.exit(0 if e2e.run_suite(bed, arguments) else 1)
        case ["kubectl" | "helm", *_] as words:
            _replace_process(bed.command(*words))
        case ["shell"]:
            _replace_process(bed.command("bash", "--norc"))
        case ["shell", node, *words]:
            _replace_process(bed.node_command(node, *(words or ["bash", "--norc"])))
        case words:
            raise BedError(f"unknown command {' '.join(words)!r}; see tools/kubernetes --help")


if __name__ == "__main__":
    try:
        main()
    except FAILURES as error:
        sys.exit(f"kubernetes: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
