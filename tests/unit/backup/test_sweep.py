"""The sweep beside its naive twin, which reads every index of every backup."""

import contextlib
import os

import pytest
from harness.models.backup_history import FAR, History

from curve_py.backup.layout import BEGUN, COMPLETE
from curve_py.backup.repository import MARKER
from curve_py.errors import BusyError, ConflictError, ExistsError, NotFoundError

PLACES = [0, 1, 16, 32, FAR, FAR + 16]


class Killed(BaseException):
    pass


@pytest.fixture(autouse=True)
def no_sync(monkeypatch):
    monkeypatch.setattr(os, "fsync", lambda _: None)


def data_of(repository, directory):
    return set(repository.objects.keys(f"data/{directory}/"))


def needed(repository, backups):
    keys = set()
    for backup in (each for each in backups if each.state != "deleting"):
        keys.update(repository.objects.keys(backup.data_key(f"{backup.backup_id}/")))
        if backup.files & {BEGUN, COMPLETE}:
            manifest = repository.manifest(backup, COMPLETE if COMPLETE in backup.files else BEGUN)
            for segment in manifest.segments.values():
                packs = repository.index(backup, segment).pack_blocks
                keys.update(map(backup.data_key, (segment.name, *packs)))
    return keys


class Story:
    """Random work on one volume. Each step may be killed, or overtaken by other steps."""

    def __init__(self, path, seed):
        self.history = History(path, born=seed + 1)
        self.random, self.repository = self.history.random, self.history.repository

    def step(self, disturbed=True):
        def kill():
            raise Killed

        def overtake():
            for _ in range(2):
                self.step(disturbed=False)

        at = self.random.randrange(25) if disturbed and self.random.random() < 0.4 else -1
        user = self.history.hooked(at, self.random.choice([kill, overtake]))
        is_crowded = len(self.repository.backups()) > self.random.randrange(4, 12)
        with contextlib.suppress(Killed, BusyError, ConflictError, ExistsError, NotFoundError):
            (self.delete if is_crowded else self.back_up)(user)

    def back_up(self, user):
        history, random = self.history, self.random
        if random.random() < 0.1:
            history.rename(random.choice(["disk", "new", "newer"]))
        if not history.snapshots or random.random() < 0.8:  # or else the last one resumes
            snapshot = history.snapshot(random.sample(PLACES, 2), random.sample(PLACES, 1))
            if random.random() < 0.15:  # a rollback
                snapshot.blocks = dict(random.choice(history.snapshots).blocks)
        # A chain branches when the snapshot of its newest backup is gone.
        self.write(user, [each for each in history.snapshots if random.random() < 0.7])

    def write(self, user, bases):
        if self.random.random() < 0.2:
            user.mark_link = lambda *_: None  # as in versions before 0.4.0
        self.history.back_up(self.history.snapshots[-1], user, bases)

    def delete(self, user):
        repository, thorough = self.repository, self.random.random() < 0.4
        directory = self.random.choice(repository.backups()).volume
        stored = repository.stored(directory)
        victims = list(dict.fromkeys(self.random.choices(stored, k=self.random.choice([1, 1, 2]))))
        before = data_of(repository, directory)
        kept = needed(repository, set(stored) - set(victims))
        freed = before if thorough else needed(repository, victims)
        user.delete(victims, thorough=thorough)
        if not user.has_acted:
            assert kept <= data_of(repository, directory) <= before - (freed - kept)

    def run(self, steps):
        repository = self.repository
        for _ in range(steps):
            self.step()
            backups = repository.backups()
            assert not any(each.is_damaged for each in backups)
            assert needed(repository, backups) <= set(repository.objects.keys("data/"))
        for backup in (each for each in backups if each.is_complete):
            snapshot = self.history.snapshots[int(backup.snapshot[1:]) - 1]
            snapshot.name = backup.unique_name
            self.history.check(snapshot)


@pytest.mark.parametrize(
    "seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 30))]
)
@pytest.mark.long
def test_the_sweep_frees_what_a_full_one_does(tmp_path, seed):
    Story(tmp_path, seed).run(60)


def test_a_base_whose_manifest_a_second_writer_has_replaced_does_not_stand_for_its_child(tmp_path):
    history = History(tmp_path)
    repository = history.repository
    for written in ([0, FAR], [1], [2]):
        history.back_up(history.snapshot(written))
    base = repository.find("disk@s2")
    manifest = repository.manifest(base)
    del manifest.segments[1]
    repository.objects.put(base.key(COMPLETE), manifest.encode())
    history.catalog.delete("disk@s1")
    history.check(history.snapshots[2])


def test_a_quick_sweep_spares_older_backups_and_leaves_orphans_to_a_thorough_one(tmp_path):
    history = History(tmp_path)
    repository = history.repository
    for written in ([0, FAR], [1], [2], [3], [4], [5], [FAR]):
        history.back_up(history.snapshot(written))
    for name in ("disk@s2", "disk@s4"):
        history.catalog.delete(name)
    repository.objects.put(orphan := "data/disk/000009-00000000/late.pack", b"")
    repository.delete([repository.find(f"disk@s{n}") for n in (6, 7)], thorough=False)
    assert data_of(repository, "disk") == {*needed(repository, repository.backups()), orphan}
    repository.delete(repository.backups())
    assert history.names() == [MARKER]
