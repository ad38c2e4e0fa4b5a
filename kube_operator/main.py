"""`curve-operator` and its verbs.

The chart gives all arguments, except to the verbs that a person runs.

Each verb imports what it needs by itself: a metaserver's Pod does not load the Kubernetes client.
"""

from __future__ import annotations

import argparse
import json
import logging
import os
import signal
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import fields
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from curve_py.base.chart import RECOVERING, in_operator_pod
from curve_py.errors import ConfigError, CurveError, UnavailableError
from curve_py.parsing.addresses import parse_addresses
from curve_py.parsing.arguments import Parser
from curve_py.service.lifecycle import fail, run_service
from curve_py.service.structured_log import set_up_logging
from kube_operator.move_in.command import add_arguments as add_move_in

if TYPE_CHECKING:
    import lightkube

    from kube_operator.founding import Record

PROGRAM = "curve-operator"
NOT_A_FOUNDER = 3
_POOL_SECONDS = 600.0
_RESTORE_SECONDS = 60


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
    parser: argparse.ArgumentParser = Parser(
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
    run.add_argument("--claim-size", default="")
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
    run.add_argument("--replace-after-seconds", type=float)
    run.add_argument("--metaserver-ids", type=str.split, default=[])
    run.add_argument("--pod-name", required=True)
    run.add_argument("--budget", required=True)
    run.add_argument("--guard-resources", type=json.loads)
    run.add_argument("--uninstall-guard", default="")
    run.add_argument("--auto-stores", type=json.loads, action="append", default=[])
    for flag, field in (("--repository", "repositories"), ("--policy", "policies")):
        run.add_argument(flag, dest=field, type=json.loads, action="append", default=[])
    run.add_argument("--node-failover", action="store_true")
    run.add_argument("--replace-pods", action="store_true")

    _add_checks(verbs, run)

    replace = verbs.add_parser(
        "replace-node", help="discard a node's data, and start its servers elsewhere"
    )
    replace.set_defaults(verb=_replace_node)
    replace.add_argument("node", help="a node that is down, drained or deleted")
    replace.add_argument(
        "--in-place", action="store_true", help="the node stays, and its servers start empty on it"
    )
    replace.add_argument(
        "--accept-risk", action="store_true", help="also if two replicas would then share a node"
    )

    _add_restore(verbs)

    promote = verbs.add_parser(
        "promote", help="promote a namespace's mirrors, and print their volumes and claims"
    )
    promote.set_defaults(verb=_promote)
    promote.add_argument("namespace", help="a namespace, or a share whose directories are claims")
    promote.add_argument(
        "--force", action="store_true", help="go on with the last complete round, after a disaster"
    )

    add_move_in(verbs.add_parser("move-in", help="move a claim of another driver to Curve"))

    login = verbs.add_parser("log-in", help="keep renewing this Pod's credential")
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

    pool = verbs.add_parser("create-pool", help="create a pool, or apply these settings to it")
    pool.set_defaults(verb=_create_pool)
    pool.add_argument("--secret-file", type=Path, required=True)
    pool.add_argument("--metaserver", action="append", required=True)
    for flag in ("copysets", "replicas", "chunkservers"):
        pool.add_argument(f"--{flag}", type=int, required=True)
    pool.add_argument("--name", default="default")
    pool.add_argument("--min-replicas", type=int)
    pool.add_argument("--accept-risk", action="store_true")
    pool.add_argument("--failure-domain", default="")
    for flag in ("disk-class", "quota", "overcommit", "trash-time", "locality"):
        pool.add_argument(f"--{flag}")
    return parser


def _add_restore(verbs: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    restore = verbs.add_parser(
        "restore-metadata", help="start new metaservers, and restore the metadata from the stores"
    )
    restore.set_defaults(verb=_restore_metadata)
    for flag, meaning in (
        ("--dry-run", "start the metaservers, but only print the report"),
        ("--allow-missing", "go on without chunkservers that are down"),
        ("--accept-loss", "also delete claims that may still have a metaserver's log"),
    ):
        restore.add_argument(flag, action="store_true", help=meaning)


def _add_checks(
    verbs: argparse._SubParsersAction[argparse.ArgumentParser], run: argparse.ArgumentParser
) -> None:
    preflight = verbs.add_parser("preflight", help="refuse an installation that could not start")
    preflight.set_defaults(verb=_preflight)
    for flag in ("namespace", "release", "pod-name"):
        preflight.add_argument(f"--{flag}", required=True)
    preflight.add_argument("--priority-class", action="append", default=[])
    preflight.add_argument("--workload", type=json.loads, action="append", default=[])
    for verb in (run, preflight):
        verb.add_argument("--node-checks", default="", required=verb is preflight)
        verb.add_argument("--accept-local-disks", action="store_true")

    check = verbs.add_parser("check-node", help="check that this node can run Curve")
    check.set_defaults(verb=_check_node)
    check.add_argument("role", choices=("servers", "agent", "plugin"))
    check.add_argument("--report-file", type=Path, required=True)
    check.add_argument("--host-root", type=Path, default=Path("/"))
    check.add_argument("--kubelet-dir", default="/var/lib/kubelet")
    check.add_argument("--host-directory", default="")
    check.add_argument("--pod-uid", default="")


def _kubernetes() -> lightkube.Client:
    try:
        import lightkube
    except ImportError:
        raise ConfigError(
            "The Kubernetes client is not installed.", "Run: pip install '.[kubernetes]'"
        ) from None
    logging.getLogger("httpx2").setLevel(logging.WARNING)
    try:
        return lightkube.Client(lightkube.KubeConfig.from_service_account(), trust_env=False)
    except lightkube.ConfigError as error:
        raise ConfigError(
            f"There is no service account: {error}.", "The operator runs in the chart's Pod."
        ) from None


@contextmanager
def _kubernetes_errors(remedy: str = "Repeat the command.") -> Iterator[None]:
    import httpx2

    try:
        yield
    except httpx2.HTTPError as error:
        raise UnavailableError(f"A call of the Kubernetes API failed: {error}", remedy) from None


def _run(given: argparse.Namespace) -> int:
    api = _kubernetes()
    from kube_operator.founding import Founding, Record
    from kube_operator.keyring_plan import Wanted
    from kube_operator.loop import Operator, Settings
    from kube_operator.release import Release
    from kube_operator.security import Security

    release = Release(api, given.namespace, given.release, given.values_digest, given.statefulsets)
    record = Record(release, given.record, given.metaserver_ids)
    founding = Founding(release, record, given.secret, given.create_secret, given.driver_name)
    wanted = Wanted(**{each.name: getattr(given, each.name) for each in fields(Wanted)})
    security = Security(release, founding, given.keyring_secret, given.clients_secret, wanted)
    settings = Settings(**{each.name: getattr(given, each.name) for each in fields(Settings)})
    operator = Operator(release, founding, security, parse_addresses(given.metaserver), settings)
    host = f"[{given.pod_ip}]" if ":" in given.pod_ip else given.pod_ip
    return run_service(PROGRAM, lambda stop: operator.run(f"{host}:{given.http_port}", stop))


def _preflight(given: argparse.Namespace) -> int:
    api = _kubernetes()
    from kube_operator.fitness import Plan
    from kube_operator.preflight import preflight
    from kube_operator.release import Release

    logging.disable(logging.WARNING)  # Helm shows this output to the user.
    release, plan = (
        Release(api, given.namespace, given.release, "", 0),
        Plan.parse(given.node_checks),
    )
    with _kubernetes_errors("Repeat the command as `helm upgrade --install`."):
        warnings = preflight(
            release,
            plan,
            given.pod_name,
            given.priority_class,
            given.accept_local_disks,
            given.workload,
        )
    print("\n".join(f"WARNING: {each}" for each in warnings) or "No node has failed its check.")
    return 0


def _check_node(given: argparse.Namespace) -> int:
    from kube_operator import node_probe

    if given.role == node_probe.PLUGIN:
        problem = node_probe.kubelet_problem(given.host_root, given.kubelet_dir, given.pod_uid)
    else:
        problem = node_probe.io_problem()
    if given.host_directory and not problem:
        problem = node_probe.directory_problem(given.host_root, given.host_directory)
    given.report_file.write_text(problem)
    return node_probe.UNFIT if problem else 0


def _own_record() -> Record:
    """For a verb that a person runs in the operator's Pod."""
    api = _kubernetes()
    from kube_operator.founding import Record
    from kube_operator.release import Release

    if "OPERATOR_RELEASE" not in (known := os.environ):
        raise ConfigError("This is not the operator's Pod.", "Run the command there.")
    release = Release(api, known["OPERATOR_NAMESPACE"], known["OPERATOR_RELEASE"], "", 0)
    return Record(release, known["OPERATOR_RECORD"], known["OPERATOR_METASERVER_IDS"].split())


def _replace_node(given: argparse.Namespace) -> int:
    record, known = _own_record(), os.environ
    from curve_py.client import Cluster
    from kube_operator.servers.command import Replacement
    from kube_operator.servers.leader import Metaservers

    addresses = known["CURVE_METASERVERS"].split(",")
    with Cluster.connect(metaservers=addresses, secret=known["CURVE_SECRET_FILE"]) as cluster:
        replacement = Replacement(record.release, cluster, Metaservers(cluster, addresses), record)
        with _kubernetes_errors():
            pods = replacement.replace(given.node, given.in_place, given.accept_risk)
    print(f"The data on {given.node} is given up.")
    if pods:
        print(f"{', '.join(pods)} start with empty claims. `curve health` shows the progress.")
    return 0


def _restore_metadata(given: argparse.Namespace) -> int:
    record, known = _own_record(), os.environ
    from curve_py.access.credential import Credential
    from curve_py.proto.restore_pb2 import RestoreMetadataRequest
    from curve_py.rules.restore_report import STORES, report_lines
    from curve_py.service.meta_client import MetaClient
    from kube_operator.restoring import Restore

    addresses = parse_addresses(known["CURVE_METASERVERS"].split(","))
    request = RestoreMetadataRequest(
        wait_seconds=_RESTORE_SECONDS, dry_run=given.dry_run, allow_missing=given.allow_missing
    )
    with MetaClient(addresses, Credential.load(known["CURVE_SECRET_FILE"])) as client:
        restore = Restore(client, addresses, record, partial(print, flush=True))
        with _kubernetes_errors():
            report = restore.run(request, given.accept_loss)
    print("\n".join(report_lines(report, STORES, given.dry_run)))
    return 0


def _promote(given: argparse.Namespace) -> int:
    api, known = _own_record().release.api, os.environ
    from lightkube.resources.core_v1 import PersistentVolume
    from lightkube.resources.storage_v1 import StorageClass

    from csi_driver.controller.mirrors.manifests import Manifest
    from csi_driver.controller.mirrors.promotion import manifests_of, promote_namespace
    from curve_py.client import Cluster

    with _kubernetes_errors():
        classes = [each.to_dict() for each in api.list(StorageClass)]
        bound = {
            each.spec.csi.volumeHandle
            for each in api.list(PersistentVolume)
            if each.spec and each.spec.csi and each.status and each.status.phase == "Bound"
        }
    addresses, tell = known["CURVE_METASERVERS"].split(","), partial(print, file=sys.stderr)
    with Cluster.connect(metaservers=addresses, secret=known["CURVE_SECRET_FILE"]) as cluster:
        items: list[Manifest] = []
        for mirror in promote_namespace(cluster, given.namespace, tell, force=given.force):
            items += manifests_of(cluster, mirror, known["OPERATOR_DRIVER"], classes, bound, tell)
    if not items:
        tell("All of these volumes have their claims already.")
    print(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}, indent=2))
    return 0


def _log_in(given: argparse.Namespace) -> int:
    from curve_py.client.login.pod import Login

    login = Login(given.directory, given.key_file, given.output, parse_addresses(given.metaserver))
    login.run(given.once)
    return 0


def _await_founding(given: argparse.Namespace) -> int:
    from kube_operator.founder import is_founder

    print("This metaserver is empty, and waits for the operator to form the cluster.", flush=True)
    if is_founder(given.token_file, given.record_file, given.pod_ip, given.http_port):
        return 0
    operator_health = in_operator_pod("curve health")
    print(
        "The cluster was formed without this volume. The remedy depends on how many metaservers "
        f"are lost, and `{operator_health}` names it. {RECOVERING} has the runbooks for one, most "
        "and all of them."
    )
    return NOT_A_FOUNDER


def _create_pool(given: argparse.Namespace) -> int:
    from curve_py.access.credential import Credential
    from curve_py.proto import meta_pb2 as pb
    from curve_py.rules.pool_settings import pool_settings
    from curve_py.service.meta_client import MetaClient
    from kube_operator.first_pool import create_first_pool

    request = pb.CreatePoolRequest(
        name=given.name,
        copyset_count=given.copysets,
        auto_grow=not given.copysets,
        replica_count=given.replicas,
        failure_domain=given.failure_domain,
        settings=pool_settings(
            given.disk_class, given.quota, given.overcommit, given.trash_time, given.min_replicas
        ),
        locality=given.locality,
        accept_risk=given.accept_risk,
    )
    with MetaClient(
        parse_addresses(given.metaserver), Credential.load(given.secret_file)
    ) as client:
        create_first_pool(client, request, given.chunkservers, _POOL_SECONDS)
    return 0
