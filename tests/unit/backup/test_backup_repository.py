"""The repository format on real files: chains, interruptions, and deletions that race with writers.

The snapshots are held in memory, so that a test can act between any two steps of a backup.
"""

import hashlib
import os
import shutil
import tracemalloc
from pathlib import Path

import pytest
from harness.models.backup_history import BLOCK, FAR, History, at_each_step

from csi_driver.controller.backups import remote
from csi_driver.request.handle import BackupHandle
from curve_py.backup import chains, writer
from curve_py.backup.catalog import BackupCatalog
from curve_py.backup.documents import (
    DOCUMENT_BYTES_MAX,
    SEGMENT_BYTES,
    SEGMENTS_MAX,
    Manifest,
    checksum,
    compress,
)
from curve_py.backup.keys import create_key_file, new_key, read_key
from curve_py.backup.layout import COMPLETE
from curve_py.backup.location import parse_location
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.repository import MARKER, Repository
from curve_py.backup.retention import Retention
from curve_py.errors import (
    BusyError,
    ConflictError,
    CorruptError,
    ExistsError,
    InvalidError,
    NotFoundError,
    UnauthenticatedError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.proto.transfer_pb2 import BackupClaim, BackupNotes


@pytest.fixture
def history(tmp_path):
    return History(tmp_path / "repository")


def test_backups_are_deleted_in_any_order(history):
    places = [*range(60), *range(FAR - 20, FAR + 40)]
    for _ in range(7):
        history.back_up(history.snapshot(*(history.random.sample(places, n) for n in (30, 10))))
    left = history.random.sample(history.snapshots, 7)
    while left:
        for snapshot in left:
            history.check(snapshot)
        history.catalog.delete(left.pop().name)
    assert [path.name for path in history.files()] == [MARKER]


@pytest.mark.long
def test_a_long_chain_sends_little_and_leaves_little_outdated_data(history):
    history.back_up(history.snapshot(range(128)))
    for number in range(40):  # it leaves one block in each pack of the first backup
        changed = history.random.sample([block for block in range(128) if block % 16], 16)
        snapshot = history.snapshot(changed)
        assert history.back_up(snapshot).stored_bytes < 1.6 * 16 * BLOCK
        assert snapshot.read_bytes <= 1.5 * 16 * BLOCK
        history.catalog.delete(history.snapshots[number].name)
    history.check(snapshot)
    assert not history.files("000001-*/*")
    assert sum(path.stat().st_size for path in history.files()) < 2.5 * 128 * BLOCK


@pytest.mark.long
def test_an_interrupted_backup_is_incomplete_and_resumes(tmp_path, monkeypatch):
    monkeypatch.setattr(writer, "_SAVE_SECONDS", 0)
    read_again = set()

    def crash():
        raise UnavailableError("crash")

    for step, history, first, _ in at_each_step(tmp_path):
        history.pack_bytes = 2 * BLOCK  # three packs in the first segment, and two in the second
        snapshot = history.snapshot([0, 1, 16, 17, 32, 40, FAR + 1, FAR + 16, FAR + 17, FAR + 32])
        try:
            history.back_up(snapshot, history.hooked(step, crash))
            break
        except UnavailableError:
            if any(backup.is_complete for backup in history.repository.backups(snapshot.name)):
                history.check(snapshot)
        snapshot.read_bytes = 0
        history.back_up(snapshot)
        read_again.add(snapshot.read_bytes)
        history.catalog.delete(first.name)
        history.check(snapshot)
        assert [each.state for each in history.catalog.list()] == ["complete"]
    assert len(read_again) > 3


@pytest.mark.parametrize("victims", [["disk@s1"], ["disk@s2"], ["disk@s2", "disk@s1"]])
@pytest.mark.long
def test_a_deletion_at_any_step_of_a_backup_harms_nothing(tmp_path, victims):
    for step, history, _, second in at_each_step(tmp_path):

        def delete(repository=history.repository):
            for name in victims:
                repository.delete(repository.backups(name))

        repository = history.hooked(step, delete)
        try:
            history.back_up(second, repository)
        except (BusyError, ConflictError, NotFoundError) as error:
            assert second.name in victims or isinstance(error, BusyError)  # noqa: PT017
        complete = {each.name for each in history.repository.backups() if each.is_complete}
        for snapshot in (each for each in history.snapshots if each.name in complete):
            history.check(snapshot)
        history.back_up(second)
        history.check(second)
        if not repository.has_acted:
            break


@pytest.mark.long
def test_a_chain_that_moves_on_at_any_step_of_a_deletion_stays_whole(tmp_path):
    for step, history, first, second in at_each_step(tmp_path):
        history.back_up(second)
        third = history.snapshot([2])

        def move_on(history=history):
            history.back_up(history.snapshots[2])
            history.catalog.delete("disk@s2")

        repository = history.hooked(step, move_on)
        repository.delete(history.repository.backups(first.name))
        if not repository.has_acted:
            break
        history.check(third)


@pytest.mark.long
def test_a_second_writer_at_any_step_of_the_same_backup_does_no_harm(tmp_path):
    for step, history, first, second in at_each_step(tmp_path):
        repository = history.hooked(step, lambda h=history: h.back_up(h.snapshots[1]))
        history.back_up(second, repository)
        history.catalog.delete(first.name)
        history.check(second)
        if not repository.has_acted:
            break


def test_a_cluster_that_repeats_the_uuids_shares_and_expires_nothing(history):
    history.back_up(history.snapshot([0, 1]), schedule="1h")
    reborn = History(history.path, born=5000)
    with pytest.raises(ExistsError, match="another snapshot"):
        reborn.back_up(reborn.snapshot([0, 1]))
    assert reborn.back_up(reborn.snapshot([2]), schedule="1h").base == ""
    reborn.back_up(reborn.snapshot([3]))
    manifest = reborn.back_up(reborn.snapshot([4]), schedule="1h")
    newest = reborn.repository.find("disk@s4")
    repository = reborn.repository

    def left(keep):
        retention = Retention(repository, newest, manifest, lambda _: BackupClaim())
        retention.apply(keep, ClusterNotes(repository))
        return [each.snapshot for each in repository.backups()]

    assert left(2) == ["s1", "s2", "s3", "s4"]
    repository.mark_reader(repository.find("disk@s2"), "1@copy")
    assert left(1) == ["s1", "s2", "s3", "s4"]
    repository.unmark_reader(repository.find("disk@s2"), "1@copy")
    assert left(1) == ["s1", "s3", "s4"]


def test_encryption_follows_the_key_and_refuses_a_planted_one(history):
    key, other = new_key(), new_key()
    history.back_up(first := history.snapshot([0, 1]), recipient=key.recipient)
    assert history.back_up(history.snapshot([2]), recipient=key.recipient).base == first.name
    assert not any(first.blocks[0][:64] in path.read_bytes() for path in history.files())
    history.check(history.snapshots[1], key)
    assert history.catalog.verify(first.name) == []
    for wrong in (None, other):
        with pytest.raises(UnauthenticatedError):
            history.check(first, wrong)
    for path in history.files(COMPLETE):
        manifest = Manifest.decode(path.read_bytes(), "")
        manifest.encryption.recipient = other.recipient
        path.write_bytes(manifest.encode())
    for recipient in (key.recipient, other.recipient, ""):
        history.repository.write_marker(recipient)
        assert history.back_up(history.snapshot([3]), recipient=recipient).base == ""


def test_damage_is_not_inherited_and_frees_nothing(history, tmp_path):
    history.back_up(history.snapshot([0, FAR]))
    history.back_up(second := history.snapshot([1]))
    history.files("000002-*/*.index")[0].write_bytes(b"rot")
    assert history.back_up(history.snapshot([2])).base == "disk@s1"
    packs = history.files("*.pack")
    with pytest.raises(CorruptError, match="No space was freed"):
        history.catalog.delete("disk@s1")
    assert history.files("*.pack") == packs
    with pytest.raises(CorruptError):
        history.catalog.restore_to_file(second.name, tmp_path / "image")
    assert list(tmp_path.glob("image*")) == []
    lost = history.catalog.restore_to_file(second.name, tmp_path / "image", skip_damaged=True)
    assert lost == [(0, SEGMENT_BYTES)]
    with open(tmp_path / "image", "rb") as image:
        image.seek(SEGMENT_BYTES)
        assert image.read(BLOCK) == second.blocks[FAR]


def test_a_backup_that_lacks_a_pack_is_no_base(history):
    history.back_up(history.snapshot([0]))
    history.files("*.pack")[0].unlink()
    history.back_up(second := history.snapshot([1]))
    history.check(second)


def test_a_backup_that_loses_a_pack_on_the_way_starts_again(history, monkeypatch):
    complete = chains.complete
    with monkeypatch.context() as patch:
        patch.setattr(
            chains, "complete", lambda *a: (history.files("*.pack")[0].unlink(), complete(*a))
        )
        with pytest.raises(BusyError, match="vanished"):
            history.back_up(history.snapshot([0, 20]))
    history.back_up(history.snapshots[0])
    history.check(history.snapshots[0])


def test_a_repeated_backup_does_not_pass_an_old_one_off_as_new(history):
    manifest = history.back_up(snapshot := history.snapshot([0]))
    assert history.back_up(snapshot) == manifest
    with pytest.raises(ExistsError, match="does not replace"):
        history.back_up(snapshot, not_before_ms=manifest.written_at_ms + 1)
    history.files("*.pack")[0].unlink()
    with pytest.raises(ExistsError, match="damaged"):
        history.back_up(snapshot)


@pytest.mark.parametrize("by_csi", [False, True])
async def test_a_deletion_spares_a_running_backup_of_the_same_name(history, by_csi):
    other = History(history.path, born=5000).snapshot([0]).description
    running, _ = chains.begin(history.repository, chains.Order(other, {}, b"other"))
    history.back_up(history.snapshot([0]))
    if by_csi:
        await remote.delete(BackupHandle(history.url, "disk@s1"), None, "")
    else:
        history.catalog.delete("disk@s1")
    assert [each.backup_id for each in history.catalog.list()] == [running.backup_id]


def test_a_newer_format_is_refused(history):
    history.back_up(history.snapshot([0]))
    history.files(COMPLETE)[0].write_bytes(compress(b'{"version": 2}'))
    with pytest.raises(UnsupportedError):
        history.catalog.verify("disk@s1")
    (history.path / MARKER).write_text('{"version": 2}')
    with pytest.raises(UnsupportedError):
        Repository(history.url, create=True)


@pytest.mark.parametrize(
    ("text", "url"),
    [
        (" S3://bucket/a b/ ", "s3://bucket/a%20b"),
        (
            "s3://b/?region=r&endpoint=http://[::1]:9000/",
            "s3://b?endpoint=http://[::1]:9000&region=r",
        ),
        ("file://localhost/mnt/a%20b/", "file:///mnt/a%20b"),
        ("/mnt/100%25?", "file:///mnt/100%2525%3F"),
    ],
)
def test_a_url_has_one_form(text, url):
    assert str(parse_location(text)) == url
    assert parse_location(url) == parse_location(text)


@pytest.mark.parametrize(
    "text",
    ["", "bucket/x", "s3://", "s3://id:hush@b", "s3://b?key=hush", "s3://b?endpoint=h:1", "/a\0"],
)
def test_a_wrong_url_is_refused_without_its_password(text):
    with pytest.raises(InvalidError) as refused:
        parse_location(text)
    assert refused.value.remedy
    assert "hush" not in str(refused.value)


def test_no_backup_builds_on_a_truncated_pack(history):
    history.back_up(history.snapshot([0, FAR]))
    history.back_up(history.snapshot([1]))
    [pack] = history.files("000002-*/*.pack")
    os.truncate(pack, pack.stat().st_size - 1)
    assert history.back_up(history.snapshot([2])).base == "disk@s1"
    history.check(history.snapshots[-1])
    assert [each.state for each in history.catalog.list()] == ["complete", "damaged", "complete"]


@pytest.mark.parametrize(
    ("given", "others_may"), [(None, 0), (0o755, 0), (0o777, 0), (0o770, 0o70), (0o2777, 0o70)]
)
def test_a_directory_is_private_whatever_the_umask(tmp_path, given, others_may):
    top, before = tmp_path / "repository", os.umask(0)
    try:
        if given:
            top.mkdir()
            top.chmod(given)
            if not os.geteuid():
                os.chown(top, 7100, 7100)
        history = History(top)
        history.back_up(history.snapshot([0]))
        history.catalog.restore_to_file("disk@s1", tmp_path / "image")
    finally:
        os.umask(before)
    found = [each.stat() for each in top.rglob("*") if each.name != MARKER]
    assert {each.st_mode & 0o77 for each in found} == {others_may, others_may & 0o60}
    assert {each.st_uid for each in found} == {top.stat().st_uid}
    assert (tmp_path / "image").stat().st_mode & 0o77 == 0
    assert given or top.stat().st_mode & 0o77 == 0


def test_key_files(tmp_path):
    path = tmp_path / "key"
    key = create_key_file(path)
    assert path.stat().st_mode & 0o777 == 0o600
    with pytest.raises(ExistsError):
        create_key_file(path)
    path.write_bytes(path.read_text().replace("\n", "\r\n").encode("utf-16"))
    assert read_key(path) == key
    path.write_text(key.recipient)
    assert (read_key(path).recipient, read_key(path).identities) == (key.recipient, ())
    for content in (b"", b"password", bytes(range(256))):
        path.write_bytes(content)
        with pytest.raises(InvalidError, match="keygen"):
            read_key(path)


@pytest.mark.parametrize("kind", ["plain", "encrypted"])
def test_stored_backups_of_format_1_still_open(tmp_path, kind):
    """When this fails, change the code and not the archive."""
    shutil.unpack_archive(Path(__file__).with_name("backups-format-1.tar.xz"), tmp_path)
    history, key = History(tmp_path / kind), read_key(tmp_path / "test.key")
    for values in ({0: 1, 1: 2, 2: 3, FAR: 4}, {0: 1, 1: 5, FAR: 4}):
        snapshot = history.snapshot()
        snapshot.blocks = {block: bytes([value]) * BLOCK for block, value in values.items()}
        history.check(snapshot, key)
        history.catalog.delete(snapshot.name)


def test_an_encrypted_backup_of_0_6_0_still_opens(tmp_path):
    """That release wrote its frames without pyrage. The first one has two chunks of age."""
    shutil.unpack_archive(Path(__file__).with_name("backups-0.6.0.tar.xz"), tmp_path)
    history = History(tmp_path / "encrypted")
    snapshot = history.snapshot()
    snapshot.blocks = {0: hashlib.shake_128(b"block").digest(BLOCK), FAR: bytes([4]) * BLOCK}
    history.check(snapshot, read_key(tmp_path / "test.key"))


def test_a_renamed_volume_keeps_its_chain(history):
    history.back_up(history.snapshot(range(40)))
    for volume in ("new", "newer", "disk"):
        base = history.snapshots[-1].name
        history.rename(volume)
        manifest = history.back_up(snapshot := history.snapshot([1]))
        assert (manifest.base, manifest.read_bytes) == (base, BLOCK)
        history.check(snapshot)
    names = ["disk@s1", "new@s2", "newer@s3", "disk@s4"]
    assert [each.name for each in history.catalog.list()] == names
    assert [each.name for each in history.catalog.list("new")] == ["new@s2"]
    for name in names[:-1]:
        history.catalog.delete(name)
    history.check(snapshot)


def test_another_volume_takes_the_former_name_of_a_renamed_one(history):
    history.back_up(history.snapshot([0]))
    history.rename("old")
    history.back_up(kept := history.snapshot([1]))
    successor = History(history.path, born=2000)
    successor.snapshot()
    successor.back_up(namesake := successor.snapshot([2]))
    assert (kept.name, namesake.name) == ("old@s2", "disk@s2")
    history.check(kept)
    successor.check(namesake)
    history.catalog.delete(namesake.name)
    history.check(kept)


def test_a_volume_stands_for_its_newest_complete_backup(history, tmp_path):
    with pytest.raises(NotFoundError, match="no complete and intact backup of volume 'disk'"):
        history.catalog.newest("disk")
    first, second, third, fourth = (history.snapshot([number]) for number in range(4))
    for snapshot in (second, third, fourth, first):  # the last one that is written is the oldest
        history.back_up(snapshot)
    assert history.catalog.newest("disk").name == fourth.name
    repository = history.repository
    (history.path / repository.find(fourth.name).key(COMPLETE)).unlink()
    (history.path / repository.find(third.name).key("damaged")).touch()
    assert history.catalog.newest("disk").name == second.name
    history.catalog.restore_to_file("disk", tmp_path / "raw")
    with (tmp_path / "raw").open("rb") as raw:
        assert raw.read(3 * BLOCK) == second.blocks[0] + second.blocks[1] + bytes(BLOCK)


def test_only_volumes_that_had_one_name_at_the_same_time_have_no_newest_backup(history):
    history.back_up(history.snapshot([0]))
    successor = History(history.path, born=2000)
    successor.snapshot()
    successor.back_up(later := successor.snapshot([1]))
    assert history.catalog.newest("disk").name == later.name
    twin = history.snapshot([2])
    twin.name = twin.description.name = "disk@twin"
    twin.description.taken_at_ms = 3000
    history.back_up(twin)
    with pytest.raises(ConflictError, match="Several volumes"):
        history.catalog.newest("disk")


def test_an_interrupted_restore_into_a_file_resumes(history, tmp_path):
    history.back_up(snapshot := history.snapshot([0, 40, FAR + 1]))
    history.back_up(other := history.snapshot([0, 41]))
    path, told, seen = tmp_path / "disk.raw", [], []

    def interrupt(done_bytes, _):
        if done_bytes > 40 * BLOCK:
            raise KeyboardInterrupt

    for wanted, resumes in ((snapshot, True), (other, False)):
        with pytest.raises(KeyboardInterrupt):
            history.catalog.restore_to_file(snapshot.name, path, progress=interrupt)
        assert not path.exists()
        catalog = BackupCatalog(history.url, tell=told.append)
        catalog.restore_to_file(wanted.name, path, progress=lambda done, _: seen.append(done))
        assert (seen[0] > SEGMENT_BYTES, bool(told)) == (resumes, resumes)
        with path.open("rb") as file:
            found = {b: os.pread(file.fileno(), BLOCK, b * BLOCK) for b in wanted.blocks}
        assert (found, path.stat().st_size) == (wanted.blocks, wanted.description.size_bytes)
        path.unlink()
        del told[:], seen[:]
    assert [each.name for each in tmp_path.iterdir()] == ["repository"]


BOMBS = {
    "blanks": lambda: b" " * (2 * DOCUMENT_BYTES_MAX),
    "values": lambda: b'{"other": [' + b"0," * (DOCUMENT_BYTES_MAX // 3) + b"0]}",
    "errors": lambda: (
        b'{"segments": {' + b"".join(b'"%d":0,' % n for n in range(50_000)) + b'"a":0}}'
    ),
    "labels": lambda: b'{"snapshot": {"labels": {"a": "' + b"a" * (1 << 24) + b'"}}}',
}


@pytest.mark.parametrize("bomb", BOMBS)
@pytest.mark.long
def test_manifests_that_unpack_to_much_take_little_memory_in_sum(history, bomb):
    # The ballast keeps the ratio of compression from giving the document away.
    ballast = b'{"ballast": "%s", ' % os.urandom(400_000).hex().encode()
    data = compress(ballast + BOMBS[bomb]()[1:])
    for _ in range(6):
        history.back_up(history.snapshot([0]))
    for path in history.files(COMPLETE):
        path.write_bytes(data)
    tracemalloc.start()
    try:
        assert {each.state for each in history.catalog.list()} == {"damaged"}
        assert tracemalloc.get_traced_memory()[1] < 3 * DOCUMENT_BYTES_MAX
    finally:
        tracemalloc.stop()


def test_the_largest_manifest_is_read(history):
    history.back_up(snapshot := history.snapshot([0]))
    repository, backup = history.repository, history.repository.find(snapshot.name)
    manifest = repository.manifest(backup)
    [segment] = manifest.segments.values()
    manifest.segments = {
        n: segment._replace(sha256=checksum(b"%d" % n)) for n in range(SEGMENTS_MAX)
    }
    repository.objects.put(backup.key(COMPLETE), manifest.encode())
    assert repository.manifest(backup) == manifest


def test_a_mark_that_its_own_cluster_has_forgotten_keeps_no_backup(history):
    history.back_up(snapshot := history.snapshot([0]))
    repository = history.repository
    repository.mark_reader(repository.find(snapshot.name), "1@gone", "first")

    def delete(**noted):
        notes = ClusterNotes(repository, lambda *_: BackupNotes(**noted))
        notes.delete(repository.backups())

    for noted in ({"incarnation": "second", "has_all_restores": True}, {"incarnation": "first"}):
        with pytest.raises(ConflictError, match="still being loaded"):
            delete(**noted)
    delete(incarnation="first", has_all_restores=True)
    assert history.names() == [MARKER]
