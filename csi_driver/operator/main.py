"""`curve-operator run | await-founding | create-pool | log-in`. The chart gives all arguments.

Each verb imports what it needs by itself: a metaserver's Pod does not load the Kubernetes client.
"""

from __future__ import annotations

import argparse
import logging
import signal
import sys
from collections.abc import Sequence
from dataclasses import fields
from pathlib import Path

from curve_py.addresses import parse_addresses
from curve_py.errors import ConfigError, CurveError
from curve_py.service.lifecycle import fail, run_service
from curve_py.service.structured_log import set_up_logging

PROGRAM = "curve-operator"
NOT_A_FOUNDER = 3
_POOL_SECONDS = 600.0


def main(arguments: Sequence[str] | None = None) -> int:
    """The console script; returns the exit code."""
    given = _parser().parse_args(arguments)
    set_up_logging("operator", "INFO")
    # The first process of a container ignores a signal for which it has no handler.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    try:
        code: int = given.verb(given)
    except (CurveError, OSError, MemoryError) as error:
        return fail(PROGRAM, error)
    return code


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog=PROGRAM, description="Installs and upgrades a Curve cluster for its Helm chart."
    )
    verbs = parser.add_subparsers(required=True)

    run = verbs.add_parser("run", help="provision host directories, form and upgrade the cluster")
    run.set_defaults(verb=_run)
    for flag in ("namespace", "release", "values-digest", "record", "secret", "driver-name"):
        run.add_argument(f"--{flag}", required=True)
    run.add_argument("--statefulsets", type=int, required=True)
    run.add_argument("--metaserver", action="append", required=True)
    run.add_argument("--create-secret", action="store_true")
    run.add_argument("--host-class", default="")
    run.add_argument("--host-directory", default="")
    run.add_argument("--pod-ip", required=True)
    run.add_argument("--http-port", type=int, required=True)
    run.add_argument("--keyring-secret", required=True)
    run.add_argument("--clients-secret", required=True)
    run.add_argument("--strict", action=argparse.BooleanOptionalAction)
    run.add_argument("--data-tls", action=argparse.BooleanOptionalAction)
    run.add_argument("--ca-secret", default="")
    run.add_argument("--secret-rotation", type=int, default=0)
    run.add_argument("--ca-rotation", type=int, default=0)
    run.add_argument("--force", action="store_true")

    login = verbs.add_parser("log-in", help="keep the credential of this Pod's service current")
    login.set_defaults(verb=_log_in)
    for flag in ("directory", "key-file", "output"):
        login.add_argument(f"--{flag}", type=Path, required=True)
    login.add_argument("--once", action="store_true")
    login.add_argument("--metaserver", action="append", required=True)

    wait = verbs.add_parser(
        "await-founding",
        help=f"exit with 0 if this volume may form the cluster, else {NOT_A_FOUNDER}",
    )
    wait.set_defaults(verb=_await_founding)
    wait.add_argument("--token-file", type=Path, required=True)
    wait.add_argument("--record-file", type=Path, required=True)
    wait.add_argument("--pod-ip", required=True)
    wait.add_argument("--http-port", type=int, required=True)

    pool = verbs.add_parser("create-pool", help="create the pool 'default' unless it exists")
    pool.set_defaults(verb=_create_pool)
    pool.add_argument("--secret-file", type=Path, required=True)
    pool.add_argument("--metaserver", action="append", required=True)
    for flag in ("copysets", "replicas", "chunkservers"):
        pool.add_argument(f"--{flag}", type=int, required=True)
    pool.add_argument("--failure-domain", default="")
    for flag in ("disk-class", "quota", "overcommit", "trash-time"):
        pool.add_argument(f"--{flag}")
    return parser


def _run(given: argparse.Namespace) -> int:
    try:
        import lightkube
    except ImportError:
        raise ConfigError(
            "The Kubernetes client is not installed.", "Run: pip install '.[kubernetes]'"
        ) from None
    from csi_driver.operator.founding import Founding
    from csi_driver.operator.keyring_plan import Wanted
    from csi_driver.operator.loop import Operator
    from csi_driver.operator.release import Release
    from csi_driver.operator.security import Security

    logging.getLogger("httpx2").setLevel(logging.WARNING)
    try:
        api = lightkube.Client(lightkube.KubeConfig.from_service_account(), trust_env=False)
    except lightkube.ConfigError as error:
        raise ConfigError(
            f"There is no service account: {error}.", "The operator runs in the chart's Pod."
        ) from None
    release = Release(api, given.namespace, given.release, given.values_digest, given.statefulsets)
    founding = Founding(release, given.record, given.secret, given.create_secret, given.driver_name)
    wanted = Wanted(**{each.name: getattr(given, each.name) for each in fields(Wanted)})
    security = Security(release, founding, given.keyring_secret, given.clients_secret, wanted)
    operator = Operator(
        release,
        founding,
        security,
        parse_addresses(given.metaserver),
        given.host_class,
        given.host_directory,
    )
    host = f"[{given.pod_ip}]" if ":" in given.pod_ip else given.pod_ip
    return run_service(PROGRAM, lambda stop: operator.run(f"{host}:{given.http_port}", stop))


def _log_in(given: argparse.Namespace) -> int:
    from csi_driver.operator.login import Login

    login = Login(given.directory, given.key_file, given.output, parse_addresses(given.metaserver))
    login.run(given.once)
    return 0


def _await_founding(given: argparse.Namespace) -> int:
    from csi_driver.operator.founder import is_founder

    print("This metaserver is empty, and waits for the operator to form the cluster.", flush=True)
    if is_founder(given.token_file, given.record_file, given.pod_ip, given.http_port):
        return 0
    print(
        "The cluster was formed without this volume. A metaserver with an empty volume joins it by "
        "the value metaserver.joined: see docs/guides/kubernetes-recovering.md, "
        "Replacing a metaserver."
    )
    return NOT_A_FOUNDER


def _create_pool(given: argparse.Namespace) -> int:
    from csi_driver.operator.first_pool import POOL_NAME, create_first_pool
    from curve_py.access.credential import Credential
    from curve_py.pool_settings import pool_settings
    from curve_py.proto import meta_pb2 as pb
    from curve_py.service.meta_client import MetaClient

    request = pb.CreatePoolRequest(
        name=POOL_NAME,
        copyset_count=given.copysets,
        auto_grow=not given.copysets,
        replica_count=given.replicas,
        failure_domain=given.failure_domain,
        settings=pool_settings(given.disk_class, given.quota, given.overcommit, given.trash_time),
    )
    with MetaClient(
        parse_addresses(given.metaserver), Credential.load(given.secret_file)
    ) as client:
        create_first_pool(client, request, given.chunkservers, _POOL_SECONDS)
    return 0
