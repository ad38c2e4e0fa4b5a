"""The command as a whole: every verb is there, and only what it needs is loaded."""

from __future__ import annotations

import errno
import importlib
import json
import os
import signal
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
import typer
from harness.paths import ROOT

from curve_py.base.launch import launch
from curve_py.base.native_errors import native_error
from curve_py.base.version import VERSION
from curve_py.cli import tree
from curve_py.cli.main import main
from curve_py.client import Cluster
from curve_py.errors import ConfigError
from curve_py.host import doctor
from curve_py.service.config import ServiceSettings, load_settings

VERBS = [[verb] for verb in tree._Root.verbs] + [
    [group, verb] for group, made in tree._GROUPS.items() for verb in made.info.cls.verbs
]


@pytest.mark.parametrize("verb", VERBS, ids=" ".join)
def test_every_verb_has_help(verb: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    assert main([*verb, "--help"]) == 0
    assert f"Usage: curve {' '.join(verb)}" in capsys.readouterr().out


def test_a_command_loads_only_what_it_needs() -> None:
    program = (
        "import sys; from curve_py.cli.main import main; main(['volume', 'list', '--dir', '/-']);"
        "print(*(m for m in ('fastapi', 'uvicorn', 'prometheus_client', 'pyroute2', 'rich',"
        " 'pydantic_settings', 'curve_py.cli.bench.run') if m in sys.modules))"
    )
    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=True
    )
    assert done.stdout.strip() == ""
    assert "There is no cluster in /-." in done.stderr


_SLOW_TO_LOAD = ("curve_py.rules.health.diagnosis", "curve_py.client.backups")


@pytest.mark.parametrize(
    ("line", "own_modules_max", "unwanted"),
    [
        ("--help", 15, ("grpc", "asyncio", "pydantic")),
        ("volume --help", 15, ("grpc", "asyncio")),
        ("volume lsit", 15, ("grpc", "asyncio")),
        ("volume <TAB>", 15, ("grpc", "asyncio")),
        ("<TAB>", 15, ("grpc", "asyncio")),
        ("volume show <TAB>", 120, ()),
        ("volume list --pool p -l a=b --metaservers {address} --secret {secret}", 145, ()),
        ("health --help", 130, ()),
        ("status --help", 190, ()),
    ],
)
def test_everyday_commands_import_little(line, own_modules_max, unwanted, tmp_path):
    (secret := tmp_path / "secret").touch(0o600)
    secret.write_text("ab" * 32)
    words = line.format(address="127.0.0.1:1", secret=secret).replace("<TAB>", "").split(" ")
    environment = {"HOME": str(tmp_path), "CURVE_DIR": str(tmp_path), "XDG_STATE_HOME": ""}
    if "<TAB>" in line:
        environment["_CURVE_COMPLETE"], environment["COMP_CWORD"] = "complete_bash", str(len(words))
        environment["COMP_WORDS"], words = "\n".join(["curve", *words]), []
    # The command ends where it would first call a server.
    program = """if True:
        import os, sys
        def end(*_):
            os.write(1, " ".join(["\\n", *sys.modules]).encode())
            leave(0)
        def trace(frame, *_):
            if frame.f_code.co_qualname == "MetaClient.call":
                end()
        leave, os._exit = os._exit, end
        sys.settrace(trace)
        from curve_py.cli.main import main
        main()
        sys.stdout.flush()
        end()
    """
    command = [sys.executable, "-c", program, *words]
    printed = subprocess.check_output(command, env=os.environ | environment, text=True)
    modules = printed.splitlines()[-1].split()
    assert "curve_py.cli.tree" in modules
    assert ("curve_py.client.volumes.api" in modules) == line.startswith("volume list")
    assert not {*_SLOW_TO_LOAD, *unwanted}.intersection(modules)
    assert sum(each.startswith("curve_py") for each in modules) <= own_modules_max


@pytest.mark.parametrize("verb", VERBS, ids=" ".join)
def test_a_group_lists_the_help_of_each_verb(verb):
    group = typer.main.get_command(tree.app)
    group = group.commands[verb[0]] if verb[1:] else group
    command = group.get_command(None, verb[-1])
    assert group._listed(verb[-1]).help == command.help


def test_an_interrupt_is_quiet_while_modules_load(tmp_path: Path) -> None:
    (tmp_path / "interrupted.py").write_text("import os, signal; os.kill(os.getpid(), 2)")
    program = (
        # A test run that a shell put in the background inherits an ignored SIGINT.
        "import signal; signal.signal(signal.SIGINT, signal.default_int_handler);"
        "from curve_py.base.launch import load; load('interrupted')"
    )
    environment = {**os.environ, "PYTHONPATH": str(tmp_path)}
    done = subprocess.run(
        [sys.executable, "-c", program], env=environment, capture_output=True, check=False
    )
    assert (done.returncode, done.stderr) == (-signal.SIGINT, b"")


@pytest.mark.parametrize(
    ("arguments", "verb"),
    [
        (["volume", "create", "a", "--json"], "curve volume create"),
        (["volume", "lst", "--json"], "curve volume"),
        (["status", "--json", "--no-such-option"], "curve status"),
    ],
)
def test_a_wrong_command_line_is_json_too(
    arguments: list[str], verb: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(arguments) == 2
    error = json.loads(capsys.readouterr().out)["error"]
    assert (error["kind"], error["remedy"]) == ("invalid", f"See: {verb} --help")


def test_a_report_that_cannot_be_written_is_noticed_before_anything_runs(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["bench", "run", "burst", "--json", str(tmp_path / "none" / "x")]) == 1
    assert "cannot be written" in capsys.readouterr().err


def test_a_missing_setting_says_where_it_is_given(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("CURVE_SECRET_FILE", raising=False)
    with pytest.raises(ConfigError) as missing:
        load_settings(ServiceSettings, "curve-x", "A service.", [])
    assert "CURVE_SECRET_FILE" in missing.value.remedy


def test_another_users_cluster_is_said_to_be_that(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(path: Path) -> bytes:
        raise PermissionError(errno.EACCES, "Permission denied", str(path))

    monkeypatch.setattr(Path, "read_bytes", refuse)
    assert main(["volume", "list", "--dir", str(tmp_path)]) == 1
    assert "is another user's.\ncurve: Run this as that user" in capsys.readouterr().err


@pytest.mark.parametrize("options", [[], ["--json"]])
def test_an_argument_that_is_not_utf8_is_an_error_in_order(
    options: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["volume", "create", "a\udcff", "1GiB", *options]) == 2
    printed = capsys.readouterr()
    assert r"'a\xff' is not UTF-8." in printed.err
    if options:
        assert json.loads(printed.out)["error"]["kind"] == "invalid"


@pytest.mark.parametrize("verb", ["up", "down"])
def test_a_cluster_elsewhere_is_none_that_up_and_down_know(
    verb: str,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("CURVE_METASERVERS", "10.0.0.1:7101")
    monkeypatch.setenv("CURVE_DIR", str(tmp_path / "cluster"))
    assert main([verb]) == 1
    assert "CURVE_METASERVERS names a cluster that" in capsys.readouterr().err
    assert not (tmp_path / "cluster").exists()


@pytest.mark.parametrize(
    ("verb", "options"),
    [
        ("pool", ["create", "p", "--replicas", "0"]),
        ("pool", ["create", "p", "--copysets", "0"]),
        ("volume", ["create", "v", "1GiB", "--stripe-count", "0"]),
        ("volume", ["create", "v", "1GiB", "--stripe-unit", "0"]),
    ],
)
def test_a_zero_that_was_given_is_not_taken_for_a_default(
    verb: str,
    options: list[str],
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def connect(*_: object) -> Cluster:
        return Cluster(["127.0.0.1:1"], b"s" * 32)

    monkeypatch.setattr(Cluster, "connect", connect)
    monkeypatch.setenv("CURVE_DIR", "/-")
    assert main([verb, *options]) == 1
    assert "is 1 or more, not 0." in capsys.readouterr().err


def test_only_sentences_begin_with_a_capital_letter() -> None:
    assert native_error(19, "the store is in use").message == "The store is in use"
    for place in ("data/x: in use", "unix:/x.sock: no"):
        assert native_error(19, place).message == place


def test_missing_rights_are_not_taken_for_a_missing_module(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(path: str, _: int) -> int:
        raise PermissionError(errno.EACCES, "Permission denied", path)

    monkeypatch.setattr(os, "open", refuse)
    found = doctor._device("fuse", "/dev/fuse", "modprobe fuse")
    assert (found.ok, found.remedy) == (False, "Run this as root.")


def test_every_service_starts_by_launch(monkeypatch: pytest.MonkeyPatch) -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    services = {name: entry for name, entry in project["scripts"].items() if name != "curve"}
    assert services
    for name, entry in services.items():
        module, _, function = entry.partition(":")
        script = importlib.import_module(module)
        assert script.launch is launch, name
        launched: list[str] = []
        monkeypatch.setattr(script, "launch", launched.append)
        getattr(script, function)()
        assert [callable(importlib.import_module(each).main) for each in launched] == [True]


def test_the_version_is_printed(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--version"]) == 0
    assert capsys.readouterr().out == f"curve {VERSION}\n"


def test_health_never_fails_with_the_exit_code_of_a_warning(tmp_path: Path) -> None:
    assert main(["health", "--dir", str(tmp_path)]) == 2
    assert main(["health", "--metaservers", "127.0.0.1:1", "--secret", str(tmp_path / "no")]) == 2
