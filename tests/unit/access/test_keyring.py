"""The steps of a keyring, its text, and the files that hold it."""

import contextlib
import json
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from curve_py.access.certificates import create_authority
from curve_py.access.credential import Credential
from curve_py.access.encoding import decode, encode
from curve_py.access.files import write_file
from curve_py.access.key import Key
from curve_py.access.keyring import Adoption, Keyring
from curve_py.access.steps import Goal, advance, new_keyring, plan
from curve_py.errors import ConfigError, ConflictError
from curve_py.proto.transfer_pb2 import TransferSecrets
from curve_py.service.secret import create_secret
from metaserver.adapters.sealing import seal, unseal

BARE, STRICT = Keyring((b"s" * 32,)), new_keyring()
KEY = Key("ada", b"k" * 32, STRICT.trusted)
MAYBE = st.none() | st.booleans()
AUTHORITIES = st.sampled_from([None, create_authority(), create_authority()])
GOALS = st.builds(Goal, MAYBE, MAYBE, st.booleans(), AUTHORITIES)


def finished(keyring):
    return finished(advance(keyring)) if keyring.steps else keyring


def check_can_call(caller, server):
    assert caller.secret in server.secrets
    assert abs(caller.access - server.access) <= 1
    assert abs(caller.data_tls - server.data_tls) <= 1
    assert not caller.trusted or server.authorities[0].certificate in caller.trusted


def test_tls_for_data_comes_and_is_abandoned_with_strictness():
    begun = plan(BARE, Goal(strict=True))
    assert finished(begun).data_tls is Adoption.REQUIRED
    assert finished(plan(begun, Goal(strict=False))).data_tls is Adoption.OFF
    assert finished(plan(STRICT, Goal(strict=False))).data_tls is Adoption.REQUIRED
    without = finished(plan(STRICT, Goal(data_tls=False)))
    assert plan(without, Goal(strict=True)) is without


@given(st.lists(GOALS | st.none() | st.none(), min_size=10, max_size=30))
def test_neighbouring_generations_work_together_whatever_is_asked_meanwhile(goals):
    keyring = BARE
    for goal in [*goals, *[None] * 12]:
        before = keyring
        if goal:
            with contextlib.suppress(ConflictError):
                keyring = plan(keyring, goal)
                end = finished(keyring)
                assert not (goal.new_secret and end.secret in before.secrets)
                assert goal.strict in (None, end.is_strict)
                assert goal.data_tls in (None, end.data_tls is Adoption.REQUIRED)
        elif keyring.steps:
            keyring = advance(keyring)
        check_can_call(before, keyring)
        check_can_call(keyring, before)
        assert decode(encode(keyring), "") == keyring
    assert len(keyring.secrets) == 1
    assert not (keyring.is_strict and keyring.secret == BARE.secret)


def test_a_retired_secret_still_opens_what_it_has_sealed():
    stored = TransferSecrets(access_key_id="id")
    rotated = finished(plan(BARE, Goal(new_secret=True)))
    assert unseal(Credential(rotated), seal(Credential(BARE), stored)) == stored


JSON = st.recursive(
    st.none() | st.integers() | st.floats() | st.text(),
    lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner),
    max_leaves=4,
)


@given(st.sampled_from([STRICT, KEY]), st.data())
@pytest.mark.long
def test_a_damaged_text_is_read_or_refused(held, data):
    fields = json.loads(encode(held))
    text = json.dumps(fields | {data.draw(st.sampled_from(sorted(fields))): data.draw(JSON)})
    for damaged in (text, text[: data.draw(st.integers(0, len(text)))], data.draw(st.text())):
        with contextlib.suppress(ConfigError):
            read = decode(damaged, "")
            assert decode(encode(read), "") == read


def test_an_update_leaves_the_given_file_alone_and_never_goes_back(tmp_path):
    path = tmp_path / "secret"
    secret, later = create_secret(path), replace(STRICT, generation=2)
    first, second = Credential.load_for_server(path), Credential.load_for_server(path)
    first.update(later)
    second.update(STRICT)
    assert second.held() == Credential.load(path).held() == later
    assert path.read_text().strip() == secret.hex()
    assert Credential.load(first.file_in_use()).held() == later

    path.unlink()
    another = create_secret(path)
    first.reload()
    assert (first.held(), Credential.load(path).secret()) == (later, another)


def test_each_holder_of_a_shared_secret_gets_its_own_key(tmp_path):
    path = tmp_path / "secret"
    secret = create_secret(path)
    Credential.load(path, "agent").update(KEY)
    assert Credential.load(path, "agent").held() == KEY
    assert Credential.load(path, "gateway").secret() == secret


def test_an_update_goes_to_the_state_folder_if_it_cannot_be_beside_the_file(tmp_path, monkeypatch):
    path = tmp_path / ("s" * 250)  # a longer name is impossible, even for root
    create_secret(path)
    monkeypatch.setenv("STATE_DIRECTORY", str(path))
    with pytest.raises(ConfigError, match="cannot be stored"):
        Credential.load(path).update(STRICT)
    monkeypatch.setenv("STATE_DIRECTORY", str(tmp_path / "state"))
    Credential.load(path).update(STRICT)
    assert Credential.load(path).file_in_use().is_relative_to(tmp_path / "state")


def test_a_server_refuses_a_key(tmp_path):
    write_file(tmp_path / "key", KEY)
    with pytest.raises(ConfigError, match="the key 'ada'"):
        Credential.load_for_server(tmp_path / "key")


def test_a_broken_file_leaves_the_credential_in_use_and_is_logged_once(tmp_path, caplog):
    caplog.set_level("INFO", "curve_py.access.credential")
    write_file(path := tmp_path / "key", KEY)
    credential = Credential.load(path)
    path.write_text("broken")
    credential.reload()
    credential.reload()
    assert credential.held() == KEY
    assert caplog.messages.count("the last credential stays in use") == 1
