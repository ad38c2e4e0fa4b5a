"""The key of a repository on real files, also in repositories that recorded none."""

import json
from functools import partial

import pytest
from harness.models.backup_history import History, at_each_step

from curve_py.backup.encryption import key_of
from curve_py.backup.keys import new_key
from curve_py.backup.layout import MARKER, UNKNOWN_KEY
from curve_py.backup.repository import Repository
from curve_py.errors import ConflictError, InvalidError
from curve_py.transfers.mirror.documents import Site
from curve_py.transfers.mirror.requests import enable_request
from curve_py.transfers.mirror.store import MirrorStore

KEY, OTHER = new_key(), new_key()


@pytest.fixture
def history(tmp_path):
    return History(tmp_path / "repository")


def back_up(history, key=None, **options):
    """Opens the repository anew, as each worker does."""
    snapshot, recipient = history.snapshot([len(history.snapshots)]), key.recipient if key else ""
    history.back_up(snapshot, Repository(history.url), recipient=recipient, **options)
    return snapshot


def set_marker(history, **fields):
    (history.path / MARKER).write_text(json.dumps({"version": 1, **fields}))


def test_the_first_key_is_the_only_one_and_earlier_backups_stay(history):
    plain, encrypted = back_up(history), back_up(history, KEY)
    before = history.names()
    for key, why in ((None, "has a key"), (OTHER, f"another key, {KEY.recipient}")):
        for schedule in ("", "1d"):
            with pytest.raises(ConflictError, match=why):
                back_up(history, key, schedule=schedule)
    assert history.names() == before
    history.check(plain)
    history.check(encrypted, KEY)


def test_a_backup_by_hand_gives_no_key_that_would_stop_a_schedule(history):
    back_up(history, schedule="1d")
    with pytest.raises(ConflictError, match="would fail"):
        back_up(history, KEY)
    history.check(back_up(history, schedule="1d"))


@pytest.mark.parametrize("keys", [[KEY], [KEY, None], [None, KEY, OTHER]])
def test_a_repository_of_an_earlier_version_takes_any_key_but_no_plain_data(history, keys):
    written = []
    for key in keys:
        set_marker(history, recipient="")
        written.append((back_up(history, key), key))
    set_marker(history)
    with pytest.raises(ConflictError, match="has a key"):
        back_up(history)
    written += [(back_up(history, key), key) for key in (OTHER, KEY)]
    for snapshot, key in written:
        history.check(snapshot, key)


@pytest.mark.parametrize(("name", "key"), [("a.jsonl.zst", ""), ("a.jsonl.zst.age", UNKNOWN_KEY)])
def test_an_earlier_version_s_metadata_counts_too_and_is_searched_once(history, name, key):
    back_up(history)
    history.repository.objects.put(f"metadata/cluster/{name}", b"")
    set_marker(history)
    assert key_of(Repository(history.url)) == key
    assert Repository(history.url).recipient == key


@pytest.mark.parametrize("planted", [OTHER.recipient, "nonsense", 5], ids=["key", "text", "number"])
def test_a_planted_key_gets_no_data_and_stops_no_restore(history, planted):
    snapshot = back_up(history)
    set_marker(history, recipient=planted)
    with pytest.raises(ConflictError):
        back_up(history)
    assert [each.name for each in Repository(history.url).backups()] == [snapshot.name]


@pytest.mark.long
def test_a_plain_backup_does_not_complete_behind_the_first_encrypted_one(tmp_path):
    refused = []
    for step, history, _, second in at_each_step(tmp_path):
        other = History(history.path, born=2000)
        other.snapshot([0]).description.volume_uuid = "other"
        other.rename("other")
        encrypt = partial(other.back_up, other.snapshots[0], recipient=KEY.recipient)
        hooked = history.hooked(step, encrypt)
        try:
            history.back_up(second, hooked)
        except ConflictError:
            refused.append(step)
            assert not any(each.is_complete for each in history.repository.backups(second.name))
        if not hooked.has_acted:
            break
        assert Repository(history.url).recipient == KEY.recipient
    assert refused
    assert refused == list(range(len(refused)))  # at every step up to its last check


def test_a_mirror_may_have_its_own_key_but_not_none(history):
    back_up(history, KEY)
    with pytest.raises(ConflictError, match="has a key"):
        enable_request("m", history.url, None, None, 0, exists=False)
    with pytest.raises(ConflictError, match="has a key"):
        MirrorStore(Repository(history.url), "m", None).check_encryption()
    enable_request("m", history.url, None, OTHER, 0, exists=False)
    assert Repository(history.url).recipient == KEY.recipient


def test_an_encrypted_mirror_keeps_plain_data_out(history):
    enable_request("m", history.url, None, OTHER, 0, exists=False)
    with pytest.raises(ConflictError, match="has a key"):
        back_up(history)
    history.check(back_up(history, KEY), KEY)


def test_a_plain_mirror_keeps_a_key_out(history):
    site = Site(mirror_id="0" * 16, cluster="a", role="primary", since_ms=0, every_seconds=30)
    MirrorStore(history.repository, "m", None).publish("1" * 16, site, is_new=True)
    with pytest.raises(ConflictError, match="Mirror 'm'"):
        back_up(history, KEY)


@pytest.mark.parametrize("url", ["file:///keyed?region=a", "s3://keyed?region=a&region=b"])
def test_a_url_whose_options_would_be_dropped_is_refused(url):
    with pytest.raises(InvalidError, match="option"):
        Repository(url)
