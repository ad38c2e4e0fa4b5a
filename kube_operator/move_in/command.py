"""The command line of `curve-operator move-in`. Only running it loads the Kubernetes client."""

from __future__ import annotations

import argparse
import importlib.util
import logging
import re
import signal
from dataclasses import fields
from functools import partial

from curve_py.errors import ConfigError, InvalidError
from curve_py.parsing.durations import parse_seconds


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.set_defaults(verb=_run)
    add, switch = parser.add_argument, partial(parser.add_argument, action="store_true")
    add("claim", metavar="NAMESPACE/CLAIM")
    add("--storage-class", default="", help="of the new volume (default: curve)")
    add("--size", default="", help="of the new volume (default: that of the old one)")
    add("--memory", default="", help="the copier's limit (default: 2Gi)")
    add("--context", help="of the kubeconfig")
    add("--timeout", type=_seconds, default=600, help="for each step other than a copy, like 10m")
    switch("--ignore-budget", help="stop the Pods in spite of a PodDisruptionBudget")
    mode = partial(parser.add_mutually_exclusive_group().add_argument, action="store_true")
    mode("--copy-only", help="copy while the Pods run, and leave the stop for later")
    mode("--offline", help="stop the Pods for the whole copy")
    mode("--abort", help="give up a move, and delete its copy")


def _seconds(text: str) -> float:
    try:
        return parse_seconds(text)
    except InvalidError as error:
        raise argparse.ArgumentTypeError(f"{error.message} {error.remedy}") from None


def _run(given: argparse.Namespace) -> int:
    if not re.fullmatch(r"[a-z0-9-]+/[a-z0-9][a-z0-9.-]*", given.claim):
        raise InvalidError(f"'{given.claim}' names no claim.", "Write NAMESPACE/CLAIM.")
    for field in ("storage_class", "size", "memory", "ignore_budget"):
        if given.abort and getattr(given, field):
            flag = f"--{field.replace('_', '-')}"
            raise InvalidError(f"{flag} has no effect with --abort.", "Leave it out.")
    if given.copy_only and given.ignore_budget:
        raise InvalidError(
            "--ignore-budget has no effect with --copy-only, which stops no Pod.", "Leave it out."
        )
    if not importlib.util.find_spec("lightkube"):
        raise ConfigError(
            "The Kubernetes client is not installed.", "Run: pip install '.[kubernetes]'"
        )
    from kube_operator.move_in.api import REPEAT, Api, connect
    from kube_operator.move_in.checks import Options
    from kube_operator.move_in.move import abort, move_in

    logging.getLogger("httpx2").setLevel(logging.WARNING)
    namespace, name = given.claim.split("/")
    options = Options(**{each.name: getattr(given, each.name) for each in fields(Options)})
    tell = partial(print, flush=True)
    with connect(given.context) as http:
        api = Api(http, namespace, given.timeout)
        try:
            if given.abort:
                abort(api, name, tell)
            else:
                move_in(api, name, options, tell)
        except KeyboardInterrupt:
            tell(f"Interrupted. {REPEAT}")
            return 128 + signal.SIGINT
    return 0
