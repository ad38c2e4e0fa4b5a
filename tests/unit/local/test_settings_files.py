"""Commands change single values in files that operators have edited."""

import tomllib
from pathlib import Path

import pytest

from curve_py.diagnostics.redaction import Redactor
from curve_py.errors import ConfigError
from curve_py.host.settings_files import with_hosts, with_key


@pytest.mark.parametrize(
    "line",
    [
        "",
        'key = "1GiB" # mine',
        "  key=5\r",
        "key = [\n  '[::1]:7101', # the first ] one\n  \"b:1\",\n]",
        "# key = 1",
    ],
)
def test_one_key_changes_and_the_rest_stays(line):
    rest = "other = 1 # why\n[table]\nkey = 2\n"
    edited = with_key(Path("f"), f"{line}\n{rest}", "key", ["a"])
    assert tomllib.loads(edited) == {"key": ["a"], "other": 1, "table": {"key": 2}}
    assert edited.endswith(rest)


def test_a_key_that_cannot_be_changed_is_refused():
    with pytest.raises(ConfigError, match="cannot change"):
        with_key(Path("f"), '"key" = 1\n[table]\nkey = 2\n', "key", 3)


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
