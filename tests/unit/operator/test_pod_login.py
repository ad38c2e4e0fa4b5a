"""What a Pod's service gets without any call. tests/kubernetes logs in with real tokens."""

from dataclasses import replace

import pytest

from curve_py.access.credential import Credential
from curve_py.access.files import read_file, write_file
from curve_py.access.key import Key
from curve_py.client.login.pod import Login

KEY = Key("kubernetes:node/a", bytes(32), "old CA")


@pytest.fixture
def login(tmp_path):
    return Login(tmp_path, tmp_path / "login.key", tmp_path / "output", ())


def test_a_running_service_keeps_the_secret_until_it_has_a_key(login):
    (login.directory / "secret").write_text("ab" * 32)
    assert not login.pass_on()
    service = Credential.load(login.output)
    (login.directory / "secret").unlink()
    (login.directory / "ca.crt").write_text(KEY.trusted)
    assert login.pass_on()
    assert read_file(login.output).secret == b"\xab" * 32
    write_file(login.key_file, KEY)
    login.pass_on()
    service.reload()
    assert service.held() == KEY


def test_a_new_pod_gets_its_nodes_key_with_the_present_authority(login):
    (login.directory / "ca.crt").write_text("new CA")
    login.key_file.write_text("corrupt")
    assert login.pass_on()
    assert not login.output.exists()
    write_file(login.key_file, KEY)
    login.run(once=True)
    assert read_file(login.output) == replace(KEY, trusted="new CA")
