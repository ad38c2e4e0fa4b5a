"""Damage, restores and copies of a cluster, on a real repository and the real state machine."""

import asyncio
import time
from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest
from harness.models.backup_history import FAR, History, at_each_step

from curve_py.backup import chains, metadata
from curve_py.backup.claims import Claim
from curve_py.backup.layout import COMPLETE
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.retention import Retention
from curve_py.errors import BusyError, ConflictError, CorruptError
from curve_py.proto import transfer_pb2 as pb
from curve_py.proto.meta_pb2 import ClusterInfo
from curve_py.service.incarnation import Incarnation
from metaserver.domain import machine
from metaserver.domain.codec import encode_command
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture, restore
from metaserver.features.backups.commands.notes import DAMAGED_MAX
from metaserver.features.backups.notes import BackupNotes
from metaserver.features.transfers.records import DamagedBackup

pytestmark = pytest.mark.real_time  # repositories are written by threads, and dated by the system

HOUR = 3600
MONTH_NS = 30 * 24 * HOUR * 10**9


def now_ms():
    return time.time_ns() // 1_000_000


class Site:
    """A cluster with an hourly schedule. Its log has one member, which applies at once."""

    def __init__(self, history, state, **incarnation):
        self.history, self.state, self.backed_up_at_ms = history, state, 0
        self.notes = BackupNotes(self, Incarnation(**incarnation))

    async def submit(self, command):
        machine.apply(self.state, encode_command(command))

    def clone(self, **incarnation):
        other = Site(self.history, restore(Capture(self.state).slices()), **incarnation)
        other.backed_up_at_ms = self.backed_up_at_ms
        return other

    def renew(self, request):
        token, own = asyncio.run(self.notes.renew_claim(0, request.place, request.found_tokens))
        return pb.BackupClaim(
            token=token,
            own_tokens=own,
            restored_at_ms=self.notes.incarnation().restored_at_ms,
            every_seconds=HOUR,
            backed_up_at_ms=self.backed_up_at_ms,
        )

    def run(self, keep=2, written=(0,)):
        history, repository = self.history, self.history.repository
        history.skipped_ns += HOUR * 10**9 // 2  # two sites run once an hour each
        snapshot, copied_at_ms = history.snapshot(written), self.notes.incarnation().copied_at_ms
        manifest = history.back_up(snapshot, schedule="1h", copied_at_ms=copied_at_ms)
        retention = Retention(repository, repository.find(snapshot.name), manifest, self.renew)
        retention.apply(keep, ClusterNotes(repository))
        self.backed_up_at_ms = now_ms()
        history.check(snapshot)
        return snapshot.name


@pytest.fixture
def history(tmp_path, monkeypatch):
    history, clock = History(tmp_path / "repository"), time.time_ns
    history.skipped_ns = 0
    monkeypatch.setattr(time, "time_ns", lambda: clock() + history.skipped_ns)
    return history


@pytest.fixture
def site(history):
    return Site(history, MetaState())


def names(history):
    return {each.name for each in history.catalog.list()}


def states(history):
    return [each.state for each in history.catalog.list()]


# --- Damage -------------------------------------------------------------------------------------


@pytest.mark.parametrize("finder", ["verify", "restore"])
def test_damage_is_marked_in_exactly_the_backups_that_share_it(history, tmp_path, finder):
    for written in ([0], [FAR], [1]):
        history.back_up(history.snapshot(written))
    (pack,) = history.files("000002-*/*.pack")
    good = pack.read_bytes()
    pack.write_bytes(good[::-1])
    if finder == "verify":
        assert history.catalog.verify("disk@s2")
    else:
        with pytest.raises(CorruptError):
            history.catalog.restore_to_file("disk@s2", tmp_path / "image")
    assert states(history) == ["complete", "damaged", "damaged"]
    healed = history.snapshot([2])
    assert history.back_up(healed).base == "disk@s1"
    history.check(healed)
    pack.write_bytes(good)
    assert history.catalog.verify("disk@s3") == []
    assert states(history) == ["complete", "damaged", "complete", "complete"]


@pytest.mark.long
def test_damage_that_is_found_at_any_step_of_a_backup_is_not_passed_as_complete(tmp_path):
    for step, history, _, second in at_each_step(tmp_path):
        for pack in history.files("*.pack"):
            pack.write_bytes(b"")
        repository = history.hooked(step, lambda h=history: h.catalog.verify("disk@s1"))
        try:
            history.back_up(second, repository)
        except BusyError:
            history.back_up(second)
        if not repository.has_acted:
            break
        if history.catalog.get(second.name).state != "damaged":
            history.check(second)


@pytest.mark.parametrize("pattern", ["*.pack", "*.index", COMPLETE])
def test_a_schedule_outgrows_damage_and_keeps_its_intact_backups(site, history, pattern):
    _, intact, damaged = (site.run(written=[16 * n]) for n in range(3))
    history.files(f"000003-*/{pattern}")[0].write_bytes(b"rot")
    assert history.catalog.verify(damaged)
    healed = site.run()
    assert names(history) == {intact, damaged, healed}
    assert {healed, site.run()} == names(history)


def test_a_corrupt_index_elsewhere_delays_retention_and_is_marked(site, history):
    history.back_up(manual := history.snapshot([0]))
    site.run(1)
    history.files("000001-*/*.index")[0].write_bytes(b"rot")
    site.run(1)
    assert states(history) == ["damaged", "deleting", "complete"]
    history.catalog.delete(manual.name)
    last = site.run(1)
    assert {last} == names(history)
    history.catalog.delete(last)
    assert len(history.files()) == 1


async def test_the_cluster_forgets_marked_damage_first(site):
    unmarked = DamagedBackup("disk@first", "disk@s", "file:///b", 1, 1)
    marked = [replace(unmarked, backup=f"disk@{n}", marked=True) for n in range(DAMAGED_MAX)]
    await site.notes.note([unmarked, *marked], ())
    await site.notes.note((), ["disk@1"])
    assert list(site.notes.damaged().values()) == [unmarked, *marked[2:]]
    assert site.clone().notes.damaged() == site.notes.damaged()


def test_either_a_restore_or_a_deletion_is_admitted(site):
    notes = site.notes
    with notes.starting_restore("url", "disk@1", "new"):
        assert [e.backup for e in notes.begin_deleting("url", {"disk@1", "disk@2"})] == ["disk@1"]
    with pytest.raises(ConflictError), notes.starting_restore("url", "disk@2", "new"):
        pass
    notes.spare("url", ["disk@2"])
    with notes.starting_restore("url", "disk@2", "new"):
        pass


# --- Copies of a cluster ------------------------------------------------------------------------


def test_a_copy_leaves_its_stopped_original_alone(site, history):
    before = {site.run(), site.run()}
    copy = site.clone(copied_at_ms=now_ms())
    last = [copy.run(1) for _ in range(5)][-1]
    assert names(history) == {*before, last}
    assert {site.run(), site.run(), last} == names(history)


@pytest.mark.parametrize("clone_first", [False, True])
def test_cloned_machines_keep_their_backups_apart(site, history, clone_first):
    common = [site.run(3) for _ in range(3)]
    clone = site.clone()
    if clone_first:
        clone.run(3)
    own = site.run(3)
    last = [clone.run(1) for _ in range(5)][-1]
    assert names(history) == {*common[1:], own, last}
    assert {site.run(1), last} == names(history)
    assert len(clone.state.claim_tokens[0].tokens) <= 3


def test_a_clone_spares_a_running_backup(site, history):
    site.run()
    clone = site.clone()
    order = chains.Order(history.snapshot([5]).description, {}, b"", schedule="1h")
    Retention(history.repository, *chains.begin(history.repository, order), site.renew)
    clone.run(1)
    assert states(history) == ["complete", "incomplete", "complete"]
    site.run()
    assert states(history) == ["complete"] * 3


@pytest.mark.parametrize("is_drill", [False, True])
def test_a_restored_cluster_takes_over_unless_the_original_runs(site, history, is_drill):
    site.run()
    stale = site.clone()
    newest = [site.run() for _ in range(3)][-1]
    restored = stale.clone(restored_at_ms=now_ms())
    restored.run(1)
    originals = {newest, site.run()} if is_drill else set()
    last = [restored.run(1) for _ in range(4)][-1]
    assert names(history) == {*originals, last}
    assert len(history.files("claims/**/*")) == 1 + is_drill


def test_a_drill_whose_clock_is_ahead_leaves_its_running_original_alone(site, history):
    site.run()
    drill = site.clone(restored_at_ms=now_ms() + MONTH_NS // 10**6)
    for _ in range(6):
        own = site.run(30)
        before = names(history)
        history.skipped_ns += MONTH_NS
        drill.run(1)
        history.skipped_ns -= MONTH_NS
        assert own in names(history)
        assert len(names(history)) >= len(before)


@pytest.mark.parametrize("wrong_days", [30, -30])
def test_metadata_backups_with_a_wrong_time_displace_no_later_ones(
    site, history, monkeypatch, wrong_days
):
    answers = {"GetClusterInfo": ClusterInfo(cluster_id=bytes(16), created_at_ms=1)}
    client = SimpleNamespace(call=lambda method, _: answers.get(method, pb.MetadataPiece()))

    def store(days):
        history.skipped_ns += HOUR * 10**9
        at = datetime.fromtimestamp(time.time_ns() / 1e9 + days * 24 * HOUR, UTC)
        dates = SimpleNamespace(now=lambda _: at, strptime=datetime.strptime)
        monkeypatch.setattr(metadata, "datetime", dates)
        return metadata.store(client, history.repository, keep=3, renew=site.renew).name

    for days in (0, 0, 0, wrong_days, wrong_days, wrong_days):
        store(days)
    later = [store(0)]
    if wrong_days > 0:
        with pytest.raises(ConflictError, match="future"):
            metadata.fetch(history.url)
    later += [store(0), store(0)]
    assert [each.name for each in metadata.list_backups(history.repository)] == later
    assert metadata.fetch(history.url)[0].name == later[-1]


def test_retention_goes_on_through_an_upgrade_and_a_corrupt_claim(site, history):
    for _ in range(3):
        history.back_up(history.snapshot([0]), schedule="1h")
    assert {"disk@s3", site.run()} == names(history)
    assert {"disk@s4", site.run()} == names(history)
    history.files("claims/**/*")[0].write_bytes(b"rot")
    assert {"disk@s5", site.run()} == names(history)


def test_twin_snapshots_of_the_same_millisecond_are_told_apart(history):
    clone = History(history.path)
    for nonce, each in enumerate((history, clone), 1):
        each.snapshot([nonce]).description.nonce = nonce
        each.back_up(each.snapshots[0], schedule="1h")
    assert states(history) == ["complete"] * 2
    second = history.snapshot([5])
    assert history.back_up(second, nonce_of=lambda _: 1).base == "disk@s1"
    history.check(second)


def test_the_metadata_of_a_drill_is_not_restored_by_default(site, history):
    directory = f"metadata/{'0' * 36}-1"

    def store(writer, day):
        history.skipped_ns += 10**9
        name = f"2026010{day}T000000.000Z-scheduled"
        Claim(history.repository, f"claims/{directory}/", writer.renew, name)
        history.repository.objects.put(f"{directory}/{name}.jsonl.zst", b"")
        return name

    store(site, 1)
    restored = site.clone(restored_at_ms=now_ms() + 1)
    assert store(restored, 2) == metadata.fetch(history.url)[0].name
    own = store(site, 3)
    store(restored, 4)
    with pytest.raises(ConflictError, match="copies") as refused:
        metadata.fetch(history.url)
    assert own in refused.value.remedy
    assert metadata.fetch(history.url, own)[0].name == own
