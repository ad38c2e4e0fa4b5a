"""Input is obeyed or refused, and an update changes only what it names.

These tests walk the real tree of commands, the real table of routes and the services' settings,
so they cover a new verb, route or setting by themselves.
"""

import ast
import inspect
import re
from enum import EnumType
from typing import Literal, get_args, get_origin

import pytest
import typer.main
from harness.models.bystanders import metered_cluster
from harness.models.metaserver_cluster import SECRET
from harness.virtual import network
from harness.virtual.simulation import run

from chunkserver.settings import ChunkserverSettings
from csi_driver.settings import CsiSettings
from csi_driver.share_server.settings import ShareServerSettings
from curve_py.cli.idle_options import Takes
from curve_py.cli.main import main
from curve_py.cli.tree import app
from curve_py.errors import ConfigError
from curve_py.programs.gateway.settings import GatewaySettings
from curve_py.programs.worker.settings import WorkerSettings
from curve_py.service.config import load_settings
from curve_py.service.tokens import issue_token
from metaserver.entrypoints.rest.app import openapi_document
from metaserver.entrypoints.settings import MetaserverSettings
from node_agent.settings import AgentSettings

pytestmark = pytest.mark.real_time  # each walk of the routes has a simulation of its own


def verbs(group, noun=""):
    for name in group.list_commands(None):
        command = group.get_command(None, name)
        if hasattr(command, "list_commands"):
            yield from verbs(command, name)
        else:
            yield f"{noun} {name}".strip(), command


VERBS = dict(verbs(typer.main.get_command(app)))
DOCUMENT = openapi_document()
ROUTES = {
    (method.upper(), path): operation
    for path, operations in DOCUMENT["paths"].items()
    for method, operation in operations.items()
}


def value_for(parameter):
    """A text that the parser accepts."""
    kind = parameter.type_descriptor.annotation
    if isinstance(kind, EnumType):
        return str(next(iter(kind)).value)
    return get_args(kind)[0] if get_origin(kind) is Literal else str(parameter.min or 1)


def refusal_of(verb, *words):
    """Parses the command line, and runs nothing."""
    required = []
    for each in verb.params:
        if each.required and not set(each.opts) & set(words):
            required += [*each.opts[: each.opts[0].startswith("-")], value_for(each)]
    try:
        verb.make_context(verb.name, [*required, *words])
    except typer.TyperException as error:
        return error.format_message()
    return ""


def test_no_verb_drops_a_value():
    assert len(VERBS) > 150
    for title, verb in VERBS.items():
        assert not refusal_of(verb), title
        assert "--colour" in refusal_of(verb, "--colour"), title
        for option in (each for each in verb.params if each.opts[0].startswith("-")):
            first, last, value = option.opts[0], option.opts[-1], value_for(option)
            if option.secondary_opts:
                said = refusal_of(verb, first, option.secondary_opts[0])
                assert "exclude each other" in said, (title, first)
            elif not option.is_flag:
                said = refusal_of(verb, first, value, last, value)
                assert ("given 2 times" in said) != option.multiple, (title, first, said)
                may_be_empty = Takes.EMPTY_VALUE in verb.marks.get(option.name, ())
                assert (first in refusal_of(verb, first, "")) != may_be_empty, (title, first)


def test_every_verb_reads_each_of_its_parameters():
    for title, verb in VERBS.items():
        source = inspect.getsource(function := inspect.unwrap(verb.callback))
        nodes = (node for each in ast.parse(source).body[0].body for node in ast.walk(each))
        read = {node.id for node in nodes if isinstance(node, ast.Name)}
        assert not inspect.signature(function).parameters.keys() - read, title


def test_every_idle_rule_names_parameters_of_its_verb():
    for title, verb in VERBS.items():
        for rule in verb.declared.idle:
            assert set(rule.parameters) <= {each.name for each in verb.params}, title


def test_a_refused_command_line_has_the_exit_code_2(capsys):
    for line in ("policy create p --all --at 02:00 --at 14:00 --json", "--version status"):
        assert main(line.split()) == 2
    assert "--at is given 2 times" in capsys.readouterr().out


@pytest.mark.parametrize(
    "kind",
    [
        *(AgentSettings, ChunkserverSettings, CsiSettings, GatewaySettings),
        *(MetaserverSettings, ShareServerSettings, WorkerSettings),
    ],
)
def test_no_service_drops_a_setting(kind, tmp_path, capsys):
    for name, field in {"config": None, **kind.model_fields}.items():
        flag = name.replace("_", "-")
        if field and field.annotation is bool:
            words, said = [f"--{flag}", f"--no-{flag}"], "exclude each other"
        elif field and "list[" in str(field.annotation):
            continue
        else:
            words, said = [f"--{flag}=1", f"--{flag}=2"], "several times|unrecognized"
        with pytest.raises(SystemExit):
            load_settings(kind, "service", "", words)
        assert re.search(said, capsys.readouterr().err), name
    for text, said in (("colour = 1", "unknown key"), ("a = " + "[" * 10_000, "too deeply")):
        (tmp_path / "file").write_text(text)
        with pytest.raises(ConfigError, match=said):
            load_settings(kind, "service", "", [f"--config={tmp_path}/file"])


def in_cluster(story, directory):
    async def told(patch):
        async with metered_cluster(directory, patch) as meter:
            await story(meter)

    with pytest.MonkeyPatch.context() as patch:
        run(told(patch))


def test_no_route_drops_a_part_of_its_request(tmp_path):
    async def story(meter):
        async def refusal(method, path, query="", body=None):
            headers = {"Authorization": f"Bearer {issue_token(SECRET, 2**32)}"}
            answer = await network.current.request(
                method,
                meter.cluster.http[0],
                f"{re.sub('{.*?}', '1', path)}?{query}",
                content=body,
                headers=headers | {"Content-Type": "application/json"},
            )
            return answer.json()["error"]["message"] if answer.status_code == 400 else ""

        for route, operation in ROUTES.items():
            assert "no parameter 'colour'" in await refusal(*route, "colour=red"), route
            for each in operation.get("parameters", ()):
                if each["in"] == "query":
                    said = await refusal(*route, f"{each['name']}=1&{each['name']}=2")
                    assert ("takes one value" in said) != ("array" in str(each["schema"])), route
            if "requestBody" in operation:
                assert "'colour'" in await refusal(*route, body='{"colour": 1}'), route
                said = await refusal(*route, body='{"a": {"b": 1, "b": 2}}')
                assert "'b' is given several times" in said, route
                assert await refusal(*route, body="[" * 10_000), route
            else:
                assert "reads no body" in await refusal(*route, body='{"dry_run": true}'), route
        await meter.rest("POST /volumes", "", {"name": "v", "size": "1MiB"})
        await meter.rest("DELETE /volumes/v", dry_run=True)
        assert (await meter.rest("GET /volumes/v", "", {}))["name"] == "v"

    assert len({each["operationId"] for each in ROUTES.values()}) == len(ROUTES) > 70
    in_cluster(story, tmp_path)
