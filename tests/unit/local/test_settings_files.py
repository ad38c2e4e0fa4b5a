"""Commands change single values in files that operators have edited."""

import tomllib
from pathlib import Path

import pytest

from curve_py.errors import ConfigError
from curve_py.host.diagnostics.redaction import Redactor
from curve_py.host.moving import with_hosts
from curve_py.local.settings_files import set_key, with_key, with_strings


@pytest.mark.parametrize(
    "line",
    [
        "",
        'key = "1GiB" # mine',
        "  key=5\r",
        "key = [\n  '[::1]:7101', # the first ] one\n  \"b:1\",\n]",
        "# key = 1",
        '"key" = 1',
        "text = '''\nkey = 1\n'''\nkey = 1",
    ],
)
def test_one_key_changes_and_the_rest_stays(line):
    rest = "other = 1 # why\n[table]\nkey = 2\n"
    edited = with_key(Path("f"), f"{line}\n{rest}", "key", ["a"])
    assert tomllib.loads(edited) == tomllib.loads(f"{line}\n{rest}") | {"key": ["a"]}
    assert set(rest.splitlines()) < set(edited.splitlines())
    assert ("# mine" in edited) == ("# mine" in line)


def test_a_file_that_only_tomllib_reads_is_refused():
    with pytest.raises(ConfigError, match="cannot change"):
        with_key(Path("f"), f"deep = {'[' * 120}{']' * 120}", "key", 3)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize(
    "text",
    [
        'a = 1 # why\n\n[[members]]\nid = "old"\n\n[[members]]\nid = "other"',
        "a = 1 # why\n  [[ members ]]\n  id = 'old'\n[options]\nb = 2\n[[members]]\nid = 'other'\n",
        'members = [{id = "old"}, {id = "other"}]\na = 1 # why',
    ],
)
def test_members_change_however_an_editor_has_saved_them(tmp_path, text, newline, encoding):
    (path := tmp_path / "f.toml").write_text(text, encoding, newline=newline)
    path.chmod(0o640)
    expected = tomllib.loads(text.replace("old", "new"))
    assert tomllib.loads(with_strings(path, lambda value: value.replace("old", "new"))) == expected
    expected["members"].append({"id": "third", "leaving": True})
    set_key(path, "members", expected["members"])
    assert tomllib.loads(path.read_text()) == expected
    assert "a = 1 # why" in path.read_text()
    assert path.stat().st_mode & 0o777 == 0o640


def test_an_edit_that_would_change_another_value_is_refused(tmp_path, monkeypatch):
    (path := tmp_path / "f.toml").write_text(text := "key = 1\nother = 2\n")
    monkeypatch.setattr("tomlkit.TOMLDocument.as_string", lambda _: "key = 3\n")
    with pytest.raises(ConfigError, match="cannot change"):
        set_key(path, "key", 3)
    assert path.read_text() == text


def test_a_file_that_has_the_value_is_not_written(tmp_path):
    (path := tmp_path / "f.toml").write_bytes(content := "key = 0x10".encode("utf-16"))
    set_key(path, "key", 16)
    assert path.read_bytes() == content


def test_only_whole_addresses_move():
    text = '["10.0.0.1:1", "10.0.0.11:1", "110.0.0.1:1", "[fd00::1]:1"] # 10.0.0.1'
    assert (
        with_hosts(text, {"10.0.0.1": "fd00::2", "fd00::1": "10.0.0.2"})
        == '["[fd00::2]:1", "10.0.0.11:1", "110.0.0.1:1", "10.0.0.2:1"] # 10.0.0.1'
    )


@pytest.mark.parametrize(
    "text",
    [
        'aws_secret_access_key = "hunter2"',
        '{"password": "hunter2"}',
        '{"message": "{\\"token\\": \\"hunter2\\"}"}',
        "Environment=AWS_SESSION_TOKEN=hunter2",
        "https://example.org/image?X-Amz-Signature=hunter2",
        "Authorization: Bearer hunter2hunter2",
        "-----BEGIN PRIVATE KEY-----\nhunter2\n-----END PRIVATE KEY-----",
    ],
)
def test_secrets_are_redacted(text):
    assert "hunter2" not in Redactor(None)(text)
