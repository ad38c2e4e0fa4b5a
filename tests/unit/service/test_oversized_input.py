"""Input that is too long or nested too deeply gets a short error that names the cause."""

from __future__ import annotations

import pytest

from chunkserver.settings import ChunkserverSettings
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import TEXT_CHARACTERS_MAX, ConfigError, CurveError, InvalidError
from curve_py.local.exports.vhost_user_record import VhostUserRecord
from curve_py.parsing.sizes import parse_size
from curve_py.parsing.user_files import DEPTH_MAX, read_json, read_toml
from curve_py.service.config import load_settings

DEEP_TOML = {
    "arrays": "log_level = " + "[" * 5000 + "]" * 5000,
    "few arrays": "log_level = " + "[" * DEPTH_MAX + "]" * DEPTH_MAX,
    "inline tables": "options = " + "{a = " * 5000 + "1" + "}" * 5000,
    "a table's name": "[metaservers" + ".a" * 3000 + "]",
    "a key": "options" + ".a" * 400_000 + " = 1",
    "a quoted key": "options" + """ . "\\"" . 'a'""" * 70_000 + " = 1",
}


@pytest.mark.parametrize("kind", DEEP_TOML)
def test_deep_settings_are_refused(tmp_path, kind):
    (file := tmp_path / "settings.toml").write_text(DEEP_TOML[kind])
    with pytest.raises(ConfigError, match="too deeply"):
        load_settings(ChunkserverSettings, "curve-chunkserver", "", ["--config", str(file)])


def test_many_dots_in_values_are_no_nesting(tmp_path):
    addresses = [f"10.0.0.{number}:7101" for number in range(200)]
    (file := tmp_path / "settings.toml").write_text(f"# {'.' * 100}\na.b = {addresses}")
    assert read_toml(file) == {"a": {"b": addresses}}


@pytest.mark.parametrize("depth", [DEPTH_MAX + 1, 100_000])
def test_deep_json_is_refused(tmp_path, depth):
    directory = ClusterDirectory(tmp_path)
    (file := directory.description_file).write_text("[" * depth + "]" * depth)
    with pytest.raises(ValueError, match="levels"):
        read_json(file)
    for load in (directory.load, lambda: VhostUserRecord.load(file)):
        with pytest.raises(CurveError, match=file.name):
            load()


def test_an_error_quotes_only_the_ends_of_long_input():
    with pytest.raises(InvalidError, match="is not a size") as caught:
        parse_size("x" * 100_000)
    assert len(caught.value.message) <= TEXT_CHARACTERS_MAX
