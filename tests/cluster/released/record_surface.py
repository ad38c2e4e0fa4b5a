"""Prints what the installed Curve offers to scripts and programs, one `name = value` per line.

    RELEASE/bin/python -P record_surface.py SOURCE_TREE

It runs under the previous release and under today's code alike. A release's record keeps only the
lines that documented.py selects.
Declarations are read by introspection. JSON fields, metrics and HTTP routes are observed on a
small cluster with a block device, which needs root. The source tree supplies the chart's values.
test_stored_cluster.py checks the fields of `curve store`.
A line that begins with `required` names something that a caller must give, and one that
begins with `wire` gives the encoding of a message that servers of two versions exchange.
"""

from __future__ import annotations

import contextlib
import dataclasses
import enum
import importlib
import importlib.util
import inspect
import io
import json
import os
import pkgutil
import re
import socket
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request
from pathlib import Path

import typer.main
import yaml
from harness.wait import eventually
from prometheus_client.parser import text_string_to_metric_families

import curve_py.client
import curve_py.errors
import curve_py.proto
from curve_py.backup.catalog import BackupCatalog
from curve_py.cli.main import main as curve_main
from curve_py.cli.tree import app
from curve_py.client.agent import AgentClient, AsyncAgentClient
from curve_py.proto import agent_pb2
from curve_py.proto import meta_pb2 as pb

# Release 0.6.0 has the gateway and the worker directly in curve_py.
PROGRAMS = "curve_py.programs" if importlib.util.find_spec("curve_py.programs") else "curve_py"
SERVICES = {
    "curve-metaserver": ("metaserver.entrypoints.settings", "MetaserverSettings"),
    "curve-chunkserver": ("chunkserver.settings", "ChunkserverSettings"),
    "curve-agent": ("node_agent.settings", "AgentSettings"),
    "curve-csi": ("csi_driver.settings", "CsiSettings"),
    "curve-gateway": (f"{PROGRAMS}.gateway.settings", "GatewaySettings"),
    "curve-share-server": ("csi_driver.share_server.settings", "ShareServerSettings"),
    "curve-worker": (f"{PROGRAMS}.worker.settings", "WorkerSettings"),
}
JSON_TYPES = {dict: "object", list: "list", str: "text", bool: "boolean", type(None): "null"}
WAIT_SECONDS = 120.0

# --- Declarations ---------------------------------------------------------------------------------


def commands(command, name):
    yield f"command {name}", ""
    arguments = [one for one in command.params if one.param_type_name == "argument"]
    for one in command.params:
        if one in arguments:
            words, kind = [f"#{arguments.index(one) + 1}"], "argument"
        else:
            words, kind = [*one.opts, *one.secondary_opts], "flag" if one.is_flag else "value"
        for word in words:
            yield f"command {name}: {word}", kind
            for choice in type(one.default) if isinstance(one.default, enum.Enum) else ():
                yield f"command {name}: {word} {choice.value}", "choice"
        if one.required:
            yield f"required command {name}: {words[0]}", ""
    for verb in command.list_commands(None) if hasattr(command, "list_commands") else ():
        yield from commands(command.get_command(None, verb), f"{name} {verb}")


def services():
    for program, (module, model) in SERVICES.items():
        yield f"service {program}", ""
        command = [Path(sys.executable).with_name(program), "--help"]
        text = subprocess.run(command, check=True, capture_output=True, text=True).stdout
        for line in re.findall(r"^  (-\S.*?)(?:  |$)", text, re.MULTILINE):
            for flag in re.findall(r"--[a-z0-9-]+", line):
                yield f"service {program}: {flag}", "flag"
        settings = getattr(importlib.import_module(module), model)
        yield f"service {program}: variables", settings.model_config["env_prefix"]
        for key, field in settings.model_fields.items():
            yield f"service {program}: {key}", "setting"
            if field.is_required():
                yield f"required service {program}: {key}", ""


def library():
    for name in curve_py.client.__all__:
        yield from members(getattr(curve_py.client, name), f"library {name}")
    for kind in (BackupCatalog, AgentClient, AsyncAgentClient):
        yield from members(kind, f"library {kind.__name__}")
    for name, error in vars(curve_py.errors).items():
        if isinstance(error, type) and issubclass(error, curve_py.errors.CurveError):
            yield f"error {name}", str(error.kind)
            for base in error.__mro__[1:-3]:  # without Exception and its bases
                yield f"error {name}: is {base.__name__}", ""


def members(kind, title):
    yield title, ""
    if issubclass(kind, enum.Enum):
        yield from ((f"{title}.{member.name}", str(member.value)) for member in kind)
        return
    fields = dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ()
    yield from ((f"{title}.{field.name}", "attribute") for field in fields)
    for name, member in inspect.getmembers(kind):
        if name.startswith("_") and not re.fullmatch("__a?(enter|exit)__", name):
            continue
        if not callable(member):
            yield f"{title}.{name}", "attribute"
            continue
        yield f"{title}.{name}", "async call" if inspect.iscoroutinefunction(member) else "call"
        if not name.startswith("_"):
            yield from parameters(member, f"{title}.{name}")


def parameters(call, title):
    named = [one for one in inspect.signature(call).parameters.values() if one.name != "self"]
    for position, one in enumerate(named, 1):
        yield f"{title}: {one.name}", "parameter"
        if one.kind is one.POSITIONAL_OR_KEYWORD:
            yield f"{title}: {one.name} position", str(position)
        if one.default is one.empty and one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD):
            yield f"required {title}: {one.name}", ""
        elif not callable(one.default):
            yield f"{title}: {one.name} default", repr(one.default)


def protocol():
    """Only the agent's calls are offered to programs. The others matter to a rolling upgrade."""
    for rpc in agent_pb2.DESCRIPTOR.services_by_name["NodeAgent"].methods:
        sent, answered = rpc.input_type.name, rpc.output_type.name
        yield f"rpc {rpc.full_name}", f"{sent} {'stream ' * rpc.server_streaming}{answered}"
    for module in pkgutil.iter_modules(curve_py.proto.__path__, "curve_py.proto."):
        if module.name.endswith("_pb2"):
            file = importlib.import_module(module.name).DESCRIPTOR
            word = "proto" if file is agent_pb2.DESCRIPTOR else "wire"
            yield from messages(word, file.message_types_by_name, file.enum_types_by_name)


def messages(word, kinds, enums):
    for one in enums.values():
        yield from ((f"{word} {one.full_name}.{v.name}", str(v.number)) for v in one.values)
    for kind in kinds.values():
        for field in kind.fields:
            yield f"{word} {field.full_name}", str(field.number)
            encoding = f"{'repeated ' * field.is_repeated}type {field.type}"
            yield f"wire {kind.full_name} #{field.number}", encoding
        yield from messages(word, kind.nested_types_by_name, kind.enum_types_by_name)


def rest_api():
    from metaserver.entrypoints.rest import app as rest

    describe = getattr(rest, "openapi_document", None) or rest.build_app(None)._app.openapi
    document = describe()
    for path, methods in document["paths"].items():
        for method, route in methods.items():
            title = f"rest {method.upper()} {path}"
            yield title, min(route["responses"])
            for one in route.get("parameters", ()):
                yield f"{title}: {one['name']}", one["in"]
                if one["required"]:
                    yield f"required {title}: {one['name']}", ""
    for name, schema in document["components"]["schemas"].items():
        yield f"rest {name}", ""
        for key, field in schema.get("properties", {}).items():
            yield f"rest {name}: {key}", field.get("type", "")
        if schema.get("additionalProperties") is False:  # the body of a request
            yield from ((f"required rest {name}: {key}", "") for key in schema.get("required", ()))


def declared_names(source):
    """The reference lists all declared metrics, also those of services that do not run here."""
    from curve_py.rules.health.findings import CODES

    yield from ((f"finding {code}", "") for code in CODES)
    page = (source / "docs/reference/metrics.md").read_text()
    for name, kind in re.findall(r"^\| `(curve_\w+)[^`]*`(?: \((\w+)\))? \|", page, re.M):
        yield f"metric {name}", kind or ("counter" if name.endswith("_total") else "gauge")


def bench_report():
    """A report's JSON is these records as they are."""
    from curve_py.bench import report

    for kind in (report.Report, report.Result, report.Sample, report.Verdict):
        for field in dataclasses.fields(kind):
            yield f"json bench run: {kind.__name__}.{field.name}", ""


def fields(title, value):
    """Every path into a JSON value, with its type."""
    yield title, JSON_TYPES.get(type(value), "number")
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from fields(f"{title}.{'*' if re.match('[0-9a-f]{8}-', key) else key}", inner)
    elif isinstance(value, list):
        for inner in value:
            if isinstance(inner, dict):  # a list of sentences may be empty at any moment
                yield from fields(f"{title}[]", inner)


def chart(source):
    values = yaml.safe_load((source / "deploy/helm/curve/values.yaml").read_text())
    return ((name, "") for name, _ in fields("chart ", values) if "[]" not in name)


# --- A running cluster ----------------------------------------------------------------------------


class Session:
    """Runs commands on one cluster, and keeps the fields of their answers."""

    def __init__(self, directory):
        self.directory = directory
        self.seen = []

    def ask(self, verb, *words):
        """The command's lines of JSON. It runs in this process, which saves its start-up time."""
        with contextlib.redirect_stdout(io.StringIO()) as output:
            curve_main([*verb.split(), *map(str, words), "--json"])
        return [json.loads(line) for line in output.getvalue().splitlines()]

    def record(self, verb, *words):
        [answer] = self.ask(verb, *words)
        assert "error" not in answer, (verb, answer)
        self.seen += fields(f"json {verb}: ", answer)
        return answer

    def answer_when(self, condition, verb, *words):
        return eventually(lambda: self.ask(verb, *words)[0], verb, holds=condition)

    def scrape(self, service, address, routes=("/healthz", "/readyz")):
        for route in (*routes, "/metrics"):
            text = fetch(f"http://{address}{route}")
            self.seen.append((f"route {service}: {route}", ""))
        for family in text_string_to_metric_families(text):
            for sample in family.samples if family.name.startswith("curve_") else ():
                self.seen.append((f"metric {service}: {sample.name}", family.type))
                self.seen += [
                    (f"metric {service}: {sample.name} {x}", "label") for x in sample.labels
                ]


def fetch(url):
    """A route also exists when it answers that its service is not ready."""
    try:
        with urllib.request.urlopen(url, timeout=WAIT_SECONDS) as answer:
            return answer.read().decode()
    except urllib.error.HTTPError as error:
        if error.code != 503:
            raise
        return ""


def free_address():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return f"127.0.0.1:{probe.getsockname()[1]}"


def use_volumes(session):
    record = session.record
    record("volume create", "v", "16MiB")
    record("volume resize", "v", "32MiB")
    with curve_py.client.Cluster.connect() as cluster, cluster.volumes().open("v") as volume:
        volume.write(0, b"x" * 4096)
        volume.read(0, 4096)
        nbd = f"unix:{session.directory}/nbd.sock"
        options = ("--nbd", nbd, "--metrics", free_address(), "--steal")
        export = record("volume export", "v", *options)["export"]
    session.scrape("exporter", export["http_address"], routes=())
    for verb in ("volume show", "volume check"):
        record(verb, "v")
    record("volume list")
    record("volume trace", "v", "--seconds", "1")
    record("volume unexport", "v")


def publish(session, name):
    """Does what the CSI driver does for a Pod, and takes it back."""
    with curve_py.client.Cluster.connect() as cluster:
        cluster.client.call("RegisterNode", pb.RegisterNodeRequest(node_id="n", zone="z"))
        volume_id = cluster.volumes().get(name).volume_id
        request = pb.PublishVolumeRequest(
            volume_id=volume_id, node_id="n", mode=pb.ATTACH_MODE_EXCLUSIVE
        )
        cluster.client.call("PublishVolume", request)
    session.record("volume show", name)
    session.record("volume unpublish", name, "--node", "n")


def use_a_device(session, metaserver):
    directory, address = session.directory, free_address()
    (directory / "etc/agent.toml").write_text(
        f'secret_file = "{directory}/secret"\ndirectory = "{directory}/agent"\n'
        f'metaservers = ["{metaserver}"]\nhttp_listen = "{address}"\n'
    )
    session.record("volume attach", "v")
    session.record("volume attachments")
    session.record("node doctor")
    session.scrape("agent", address)
    session.record("volume detach", "v")


def change_servers(session):
    record = session.record
    record("up", "--chunkservers", "2")
    tasks = session.answer_when(lambda answer: answer["ended"], "task list")
    # Which tasks still run is a matter of timing. They have the fields of those that have ended.
    session.seen += fields("json task list: ", tasks | {"running": []})
    for verb in ("drain", "undrain", "drain"):
        record(f"chunkserver {verb}", "chunkserver-2")
    removed = session.answer_when(lambda x: "error" not in x, "chunkserver remove", "chunkserver-2")
    session.seen += fields("json chunkserver remove: ", removed)


def use_snapshots_and_backups(session):
    record, url, age = session.record, session.directory / "backups", session.directory / "age"
    for verb in ("create", "show", "rollback"):
        record(f"snapshot {verb}", "v@s")
    record("snapshot diff", "v@s")
    record("volume clone", "v@s", "clone")
    record("volume flatten", "clone")
    record("backup keygen", age)
    task = record("backup create", "v@s", "--to", url)["task"]
    record("task wait", task["task_id"])
    record("backup restore", "v@s", "restored", "--from", url, "--wait")
    (image := session.directory / "disk.raw").write_bytes(bytes(range(256)) * 16)
    record("volume import", "imported", image)
    for verb in ("show", "verify"):
        record(f"backup {verb}", "v@s", "--from", url)
    record("metadata backup", "--to", url)
    for noun in ("backup", "metadata"):
        record(f"{noun} list", "--from", url)
    record("backup delete", "v@s", "--from", url, "--force")
    record("metadata schedule", "--to", url, "--every", "1d")
    record("snapshot schedule", "v", "--every", "1d", "--keep", "1", "--backup-to", url)
    for verb in ("snapshot list", "snapshot schedules", "volume list", "metadata unschedule"):
        record(verb)
    record("snapshot unschedule", "v")
    record("snapshot delete", "v@s")


def administer(session):
    record = session.record
    record("volume qos", "clone", "--iops", "1000")
    record("volume rename", "clone", "renamed")
    record("pool update", "default", "--trash-time", "1d")
    for verb in ("restore", "purge"):
        record("volume delete", "renamed")
        record("trash list")
        record(f"trash {verb}", "renamed")
    record("pool delete", "second")
    record("key create", "k", "--role", "viewer", "--output", session.directory / "key")
    record("key revoke", "k")
    for verb in ("key list", "security status", "security ca", "metaserver list", "events"):
        record(verb)


def use_a_gateway(session, metaserver):
    record, address = session.record, free_address()
    command = [Path(sys.executable).with_name("curve-gateway"), f"--metaservers={metaserver}"]
    command += [f"--secret-file={session.directory}/secret", "--name=g"]
    command += [f"--nvme-listen={free_address()}", f"--http-listen={address}"]
    with subprocess.Popen(command, stdout=sys.stderr) as gateway:
        try:
            session.answer_when(lambda answer: "error" not in answer, "gateway export", "v")
            record("gateway export", "v")
            record("gateway allow", "v", "nqn.2026-01.example:host")
            record("gateway show", "v")
            record("gateway list")
            record("gateway unexport", "v")
        finally:
            gateway.kill()


def use_a_share(session):
    """No server takes the share, so `curve health` has a finding."""
    with curve_py.client.Cluster.connect() as cluster:
        cluster.shares().create("s", "1GiB")
    for verb in ("share list", "health"):
        session.record(verb)
    for verb in ("share show", "share delete"):
        session.record(verb, "s")


def use_a_mirror(session):
    record = session.record
    for verb in ("feature enable", "feature list"):
        record(verb)
    record("volume create", "m", "1MiB")
    record("volume sector-size", "m", "512")
    record("mirror enable", "m", "--to", session.directory / "mirrors")
    record("mirror list")
    for verb in ("sync", "show", "disable"):
        record(f"mirror {verb}", "m")
    record("pool show", "default")
    record("chunkserver show", "chunkserver-1")


def use_a_policy(session):
    record = session.record
    record("repository create", "r", session.directory / "named")
    record("volume label", "m", "tier=gold")
    record("policy create", "p", "--label", "tier=none", "--at", "02:00", "--backup-to", "r")
    record("policy update", "p", "--keep", "3")
    for verb in ("policy list", "repository list", "protection"):
        record(verb)
    for verb in ("show", "pause", "resume", "run", "delete"):
        record(f"policy {verb}", "p")
    for verb in ("show", "delete"):
        record(f"repository {verb}", "r")


def observe(directory):
    os.environ["CURVE_DIR"] = str(directory)
    session = Session(directory)
    record = session.record
    try:
        record("up", "--metaservers", "1", "--chunkservers", "1", "--store-size", "64MiB")
        metaserver, chunkserver = record("status")["services"]
        use_volumes(session)
        use_a_device(session, metaserver["address"])
        for verb in ("chunkserver list", "copyset list", "copyset recover", "pool list"):
            record(verb)
        record("copyset show", "1.0")
        record("scrub start")
        record("scrub status")
        # A new leader leaves out some metrics until it has listened for heartbeats.
        metrics = f"http://{metaserver['http_address']}/metrics"
        eventually(lambda: "curve_share_servers_up" in fetch(metrics), "all metrics are there")
        session.scrape("metaserver", metaserver["http_address"])
        session.scrape("chunkserver", chunkserver["http_address"])
        change_servers(session)
        record("pool create", "second", "--replicas", "1", "--copysets", "1", "--accept-risk")
        record("volume create", "w", "16MiB")
        publish(session, "w")
        record("volume delete", "w")
        session.seen += fields("json failure: ", session.ask("volume show", "w")[0])
        use_snapshots_and_backups(session)
        administer(session)
        use_a_gateway(session, metaserver["address"])
        use_a_share(session)
        use_a_mirror(session)
        use_a_policy(session)
    finally:
        record("down")
    return session.seen


def main(source):
    found = [*commands(typer.main.get_command(app), "curve"), *services(), *library()]
    found += [*protocol(), *bench_report(), *chart(source), *rest_api(), *declared_names(source)]
    with tempfile.TemporaryDirectory(prefix="curve-surface-") as directory:
        found += observe(Path(directory))
    surface = {}
    for name, value in found:
        if surface.get(name, "null") == "null":
            surface[name] = value
    for name, value in sorted(surface.items()):
        print(f"{name.strip()} = {value}".strip())


if __name__ == "__main__":
    if "PYTEST_CURRENT_TEST" in os.environ:  # the fork server knows only today's modules
        importlib.import_module("harness.programs.forking").enable()
    main(Path(sys.argv[1]))
