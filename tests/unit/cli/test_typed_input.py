"""Settings, sizes, lists and files as people type and save them."""

from __future__ import annotations

import json
import os
import subprocess
import uuid
from pathlib import Path

import pytest

from chunkserver import main as chunkserver_main
from chunkserver.settings import ChunkserverSettings
from chunkserver.store import format_store, open_store
from chunkserver.store_options import StoreOptions
from csi_driver.request.parameters import parse_parameters
from csi_driver.settings import CsiSettings
from curve_py.access.credential import Credential
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.resolve import choose
from curve_py.errors import ConfigError, InvalidError
from curve_py.local.elsewhere import directory_for
from curve_py.local.exports.exports import Export, Exports, parse_nbd_address
from curve_py.local.processes import console_script
from curve_py.parsing.sizes import parse_sector_size, parse_size
from curve_py.service.config import load_settings
from curve_py.service.incarnation import INCARNATION_FILE, Incarnation
from curve_py.service.secret import create_secret, load_secret
from metaserver.entrypoints.settings import MetaserverSettings
from node_agent.settings import AgentSettings

NODE = str(uuid.UUID(int=1))
REQUIRED = {
    ChunkserverSettings: {
        "store_path": "~/store",
        "data_listen": "localhost:0",
        "admin_listen": "localhost:0",
        "metaservers": "127.0.0.1:1",
        "cluster_id": NODE,
        "data_bytes": "20MB",
        "wal_bytes": "70MB",
    },
    AgentSettings: {"directory": "~/agent", "metaservers": "127.0.0.1:1"},
    CsiSettings: {"endpoint": "unix:///csi.sock", "node_id": "n", "metaservers": "127.0.0.1:1"},
    MetaserverSettings: {
        "data_dir": "~/meta",
        "node_id": NODE,
        "grpc_listen": "localhost:1",
        "peer_listen": "localhost:2",
    },
}
MEMBER = f'[[members]]\nnode_id = "{NODE}"\npeer_address = "localhost:2"\ngrpc_address = "h:1"\n'
LISTS = [
    "a:1,[::1]:2",
    " a:1, ::1:2, ",
    "a:1 [::1]:2",
    "a:1;[::1]:2;a:1",
    "\ufeffa:1\r\n[::1]:2\r\n",
    '["a:1", "[::1]:2"]',
]


@pytest.fixture(autouse=True)
def home(tmp_path_factory, monkeypatch):
    """The home directory, with a secret in it. The current directory is `here` below it."""
    home = tmp_path_factory.mktemp("home")
    (home / "here").mkdir()
    monkeypatch.chdir(home / "here")
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.delenv("XDG_STATE_HOME", raising=False)
    create_secret(home / "secret")
    return home


def write(kind, tables="", encoding="utf-8", newline="\n", **keys):
    keys = {"secret_file": "~/secret", **REQUIRED[kind], **keys}
    text = "".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items())
    text += MEMBER * (kind is MetaserverSettings) + tables
    (Path.home() / "c.toml").write_text(text, encoding, newline=newline)
    return ["--config=~/c.toml"]


def load(kind, *flags, **keys):
    return load_settings(kind, "program", "", [*write(kind, **keys), *flags])


@pytest.mark.parametrize("text", LISTS)
def test_a_list_is_read_alike_everywhere(text, home, monkeypatch):
    found = []
    for kind in (ChunkserverSettings, AgentSettings, CsiSettings):
        found.append(load(kind, metaservers=text).metaservers)
        found.append(load(kind, metaservers=[text]).metaservers)
        found.append(load(kind, "--metaservers", "a:1", "--metaservers", text).metaservers)
    with Cluster.connect(metaservers=text, secret="~/secret") as cluster:
        found.append(list(cluster.metaservers))
    by_flag = choose(None, [text], Path("~/secret")).addresses
    found.append([each.grpc_address for each in directory_for(by_flag).load().metaservers])
    monkeypatch.setenv("CURVE_METASERVERS", text)
    found.append(load(AgentSettings).metaservers)
    assert choose(None, None, home / "secret").addresses == by_flag
    assert found == [["a:1", "[::1]:2"]] * 12


@pytest.mark.parametrize("text", ["a,b:1", "http://a:1", "'a:1'", "a:1|b:2", "[a:1,b:2]", ","])
def test_a_wrong_list_is_refused(text):
    with pytest.raises(ConfigError, match=r"'metaservers' is wrong.*(not an address|is empty)"):
        load(AgentSettings, "--metaservers", text)


@pytest.mark.parametrize(
    ("text", "size_bytes", "in_sectors"),
    [
        ("10GB", 10**10, 10_000_003_072),
        ("10 gb", 10**10, 10_000_003_072),
        ("500MB", 500_000_000, 500_002_816),
        ("1000000000", 10**9, 1_000_001_536),
        ("1e9", 10**9, 1_000_001_536),
        ("67.72Gi", 72_713_796_322, 72_713_797_632),
        (".5G", 1 << 29, 1 << 29),
        ("20", 20, 20),
    ],
)
def test_sizes_are_rounded_up(text, size_bytes, in_sectors):
    assert (parse_size(text), parse_sector_size(text)) == (size_bytes, in_sectors)
    settings = load(MetaserverSettings, wal_bytes=text, sync_bytes_per_second=f"{text}/s")
    assert (settings.sync_bytes_per_second, settings.wal_bytes) == (size_bytes, in_sectors)
    assert parse_parameters({"autoGrowLimit": text}).auto_grow.limit_bytes == size_bytes


@pytest.mark.parametrize(
    ("text", "kept"), [("1.5Gi", "1.5Gi"), ("1.2Gi", "1288490189"), ("1e9", "1000000000")]
)
def test_a_step_is_kept_as_it_is_written_or_in_bytes(text, kept):
    assert parse_parameters({"autoGrowLimit": "1Ti", "autoGrowStep": text}).auto_grow.step == kept


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_files_from_windows_are_read(encoding, home):
    settings = load(MetaserverSettings, encoding=encoding, newline="\r\n")
    assert settings == load(MetaserverSettings)
    secret = load_secret(home / "secret")
    (home / "secret").write_text(secret.hex().upper() + "\r\n", encoding)
    assert load_secret(home / "secret") == secret


def test_a_file_in_a_legacy_encoding_names_the_line():
    with pytest.raises(ConfigError, match="line 4 is not UTF-8"):
        load(AgentSettings, tables="# größer\n", encoding="cp1252")


def test_words_need_no_particular_case_and_numbers_no_quotes():
    settings = load(ChunkserverSettings, "--preallocation=FULL", log_level="info", zone=1)
    assert (settings.preallocation, settings.log_level, settings.zone) == ("full", "INFO", "1")
    assert load(CsiSettings, log_level="Warn").log_level == "WARNING"


def test_every_path_may_begin_at_home(home):
    for kind in REQUIRED:
        paths = [key for key, field in kind.model_fields.items() if "Path" in str(field.annotation)]
        settings = load(kind, **{key: f"~/{key}" for key in paths})
        assert len(paths) >= 2
        assert [getattr(settings, key) for key in paths] == [home / key for key in paths]
    assert ClusterDirectory("~/cluster").path == home / "cluster"
    assert parse_nbd_address("unix:~/a") == f"unix:{home}/a"
    with pytest.raises(ConfigError, match="home directory in ~nobody-here/a is not known"):
        load(AgentSettings, directory="~nobody-here/a")


def test_a_store_in_a_directory_named_tilde_stays_in_use():
    Path("~/store").mkdir(parents=True)
    assert load(ChunkserverSettings).store_path == Path("~/store")


def test_a_setting_declares_a_copy_unless_a_later_one_is_recorded(home):
    assert load(MetaserverSettings).incarnation() == Incarnation()
    settings = load(MetaserverSettings, "--copied-at=2001-09-09T03:46:40+02:00")
    for recorded_ms in (1, 2 * 10**12):
        (home / INCARNATION_FILE).write_text(Incarnation(recorded_ms, 5).encode())
        assert settings.incarnation() == Incarnation(max(recorded_ms, 10**12), 5)


@pytest.mark.parametrize("time", ["2999-01-01T00:00Z", "1960-01-01T00:00Z", "2020-01-01", "now"])
def test_the_time_of_a_copy_is_past_and_has_a_zone(time):
    with pytest.raises(ConfigError, match="copied_at"):
        load(MetaserverSettings, copied_at=time)


def test_a_metaserver_resolves_the_names_that_the_native_code_needs():
    settings = load(MetaserverSettings)
    assert (settings.peer_listen, settings.members[0].peer_address) == (
        "127.0.0.1:2",
        "localhost:2",
    )


@pytest.mark.parametrize(
    ("line", "sentence"),
    [
        ("leavin = true", "no setting 'members.0.leavin'"),
        ('log_level = "DEBUG"', "Move log_level above the first table"),
    ],
)
def test_a_key_after_the_members_is_not_ignored(line, sentence):
    with pytest.raises(ConfigError, match=sentence):
        load(MetaserverSettings, tables=line)


def test_the_native_store_takes_what_the_settings_accept(home):
    options = StoreOptions().model_dump() | {"scrub_bytes_per_second": "9MiB"}
    table = "".join(f"{key} = {json.dumps(value)}\n" for key, value in options.items())
    settings = load(ChunkserverSettings, tables=f"[options]\n{table}")
    assert settings.options["scrub_bytes_per_second"] == 9 << 20
    store_id = format_store(settings)
    store = open_store(settings, Credential.load(settings.secret_file))
    assert (store.store_id, store.address.partition(":")[0]) == (store_id, "127.0.0.1")
    assert (home / "store" / "data").exists()
    assert os.listdir() == []


@pytest.mark.parametrize(
    ("keys", "sentence"),
    [
        ({"tables": "[options]\nlease_msec = 1"}, "no setting 'options.lease_msec'"),
        ({"tables": '[options]\nchecksum_cache_bytes = "1MiB"'}, "Give at least 16 MiB, or 0"),
        ({"tables": "[options]\nlease_ms = 50"}, "beat_ms (50) must be less than lease_ms"),
        ({"tables": "[options]\nelection_min_ms = 171"}, "election_max_ms (170) must be"),
        ({"tables": "[options]\nwal_inflight_appends_max = 65"}, "less than or equal to 64"),
        ({"tables": "[options]\nbackground_blocks_max = 0"}, "greater than or equal to 1"),
        ({"tables": '[options]\nscrub_bytes_per_second = "4GiB"'}, "less than 4294967296"),
        ({"tables": "[options]\nlayer_bytes_per_second = 64"}, "at least 1MiB, or 0"),
        ({"heartbeat_interval_ms": 10_000}, "less than or equal to 4000"),
        ({"zone": ""}, "'zone' is wrong"),
        ({"data_bytes": 100}, "data_bytes is too small: 100 B"),
        ({"data_bytes": "256TiB"}, "data_bytes is too large"),
        ({"wal_bytes": "64MB"}, "at least 64 MiB"),
    ],
)
def test_a_mistake_is_found_before_anything_is_formatted(keys, sentence, home, capsys, monkeypatch):
    monkeypatch.setattr(chunkserver_main, "set_up_logging", lambda *_: None)  # pytest's stays
    assert chunkserver_main.main([*write(ChunkserverSettings, **keys), "--format", "--force"]) == 1
    assert sentence in capsys.readouterr().err
    assert not (home / "store").exists()


def test_the_agent_imports_nothing_from_the_current_directory():
    Path("grpc.py").write_text("raise SystemExit('imported from the current directory')")
    environment = {key: value for key, value in os.environ.items() if key != "PYTHONSAFEPATH"}
    command = [console_script("curve-agent"), "--config", "none.toml"]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert "There is no configuration file none.toml" in done.stderr


def test_exports_of_another_cluster_are_not_taken_for_ours(home):
    def exports(metaservers, cluster_id="ours"):
        directory = directory_for(choose(None, [metaservers], home / "secret").addresses)
        (directory.path / "cluster-id").write_text(cluster_id)
        return Exports(directory)

    first = exports("a:1,b:1")
    first.folder.mkdir()
    export = Export("v", "unix:/v", 1, "exclusive", "")
    first.record(first.name_of(export.address), [export])
    assert exports("b:1,c:1").ended() == [export]
    assert exports("b:1,d:1", "other").ended() == []
    with pytest.raises(InvalidError, match="list of metaservers is empty"):
        exports(",")
