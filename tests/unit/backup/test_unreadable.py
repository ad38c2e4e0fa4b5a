"""One object that keeps failing is damage. An outage, a throttle or a passing error is not."""

import errno
from contextlib import closing
from pathlib import Path

import pytest
from harness.faulty_proxy import FAULTS, FaultyProxy, s3_error
from harness.models.backup_history import BLOCK, FAR, History

from curve_py.backup import objects, patience, unreadable
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.repository import MARKER
from curve_py.backup.unreadable import SuspectError, UnreadableError
from curve_py.errors import CorruptError, CurveIoError, HostDeniedError, UnavailableError
from curve_py.programs.worker.backups import BackupJob
from curve_py.proto import transfer_pb2 as pb
from curve_py.transfers.jobs.stalls import Turns
from curve_py.transfers.mirror.store import MirrorStore
from curve_py.transfers.sources.backup import BackupSource
from curve_py.transfers.sources.images import inspect_image, open_image

TRIES = 2 * unreadable._FAILURES_MIN


@pytest.fixture(autouse=True)
def _only_failures_count(monkeypatch):
    for name in ("SUSPECT_SECONDS", "LOAD_SUSPECT_SECONDS", "_PAUSE_SECONDS_MIN"):
        monkeypatch.setattr(unreadable, name, 0)
    monkeypatch.setattr(patience, "_PAUSE_SECONDS_MIN", 0)
    monkeypatch.setattr("botocore.retries.standard.ExponentialBackoff.delay_amount", lambda *_: 0)


@pytest.fixture
def bad(monkeypatch):
    """The ends of the paths that give EIO."""
    ends, unlink = set(), Path.unlink

    def failing(call):
        def checked(path, *arguments, **options):
            if str(path).endswith(tuple(ends)):
                raise OSError(errno.EIO, "Input/output error")
            return call(path, *arguments, **options)

        return checked

    monkeypatch.setattr(objects, "open", failing(open), raising=False)
    monkeypatch.setattr(Path, "unlink", failing(unlink))
    return ends


@pytest.fixture
def proxy(minio):
    with FaultyProxy(minio.address) as proxy:
        proxy.bucket = minio.new_bucket()
        yield proxy


def two_backups(place):
    history = History(place)
    history.back_up(history.snapshot([0, FAR]))
    history.back_up(history.snapshot([FAR]))
    return history


def shared(history, ending):
    """An object of the first segment, which both backups need."""
    backup = history.repository.find("disk@s2")
    segment = history.repository.manifest(backup).segments[0]
    [pack] = history.repository.index(backup, segment).pack_blocks
    return backup.data_key(pack if ending == "pack" else segment.name)


def states(history):
    return [each.state for each in history.catalog.list()]


def check_found(history, key):
    [problem] = history.catalog.verify("disk@s2")
    assert f"{key} cannot be read" in problem
    assert states(history) == ["damaged", "damaged"]
    snapshot = history.snapshot([1])
    assert history.back_up(snapshot).base == ""
    history.check(snapshot)


def as_a_load_does(request):
    for _ in range(TRIES):
        try:
            return request()
        except UnavailableError as error:
            last = error
    raise last


def load_of(history):
    source = pb.LoadSource(url=history.url, version="disk@s2")
    return BackupSource(source, pb.Transfer(name="new"), None)


@pytest.mark.parametrize("ending", ["pack", "index"])
def test_a_bad_file_marks_its_backups_and_is_not_inherited(tmp_path, bad, ending):
    history = two_backups(tmp_path)
    bad.add(key := shared(history, ending))
    check_found(history, key)


@pytest.mark.system
@pytest.mark.parametrize("fault", ["500", "cut off"])
def test_so_does_an_object_that_the_server_cannot_deliver(proxy, fault):
    history = two_backups(f"s3://{proxy.bucket}?endpoint={proxy.url}")
    key = shared(history, "pack")
    proxy.choose = lambda request: request.path.endswith(key) and FAULTS[fault]
    check_found(history, key)


def test_a_bad_manifest_stops_no_listing_backup_or_deletion(tmp_path, bad):
    history = two_backups(tmp_path)
    bad.add("@s2/complete.json.zst")
    assert states(history) == ["complete", "damaged"]
    snapshot = history.snapshot([1])
    assert history.back_up(snapshot).base == "disk@s1"
    with pytest.raises(UnreadableError, match=r"complete\.json\.zst cannot be deleted"):
        history.catalog.delete("disk@s2")
    assert states(history) == ["complete", "deleting", "complete"]
    history.check(snapshot)


def test_a_deletion_frees_all_but_the_bad_file(tmp_path, bad):
    history = two_backups(tmp_path)
    bad.add(key := shared(history, "pack"))
    with pytest.raises(UnreadableError, match=f"{key} cannot be deleted"):
        history.repository.delete(history.repository.backups())
    assert history.names() == [MARKER, key]


def test_a_mirror_ends_despite_a_bad_file(tmp_path, bad):
    history = History(tmp_path)
    for name in "ab":
        history.repository.objects.put(f"mirrors/m/rounds/000001/{name}.pack", b"")
    bad.add("a.pack")
    MirrorStore(history.repository, "m", None).leave("0" * 16)
    assert history.names() == [MARKER, "mirrors/m/rounds/000001/a.pack"]


def test_a_restore_can_skip_a_bad_file(tmp_path, bad):
    history = two_backups(tmp_path / "repository")
    bad.add(shared(history, "pack"))
    [(offset, _)] = history.catalog.restore_to_file("disk@s2", tmp_path / "f", skip_damaged=True)
    assert offset == 0


def test_a_load_names_the_object_while_it_waits_and_then_fails(tmp_path, bad, monkeypatch):
    history = two_backups(tmp_path)
    bad.add(key := shared(history, "pack"))
    with monkeypatch.context() as patch:
        patch.setattr(unreadable, "LOAD_SUSPECT_SECONDS", 600)
        patient = load_of(history)
    with pytest.raises(SuspectError, match=key):
        as_a_load_does(lambda: patient.read(0, BLOCK))
    assert states(history) == ["complete", "complete"]
    with pytest.raises(CorruptError, match=key):
        load_of(history).read(0, BLOCK)
    assert states(history) == ["damaged", "damaged"]


@pytest.mark.parametrize("ends", [(".pack", ".index", MARKER), (".pack",)])
def test_an_outage_marks_nothing_even_if_small_objects_pass(tmp_path, bad, ends):
    history = two_backups(tmp_path)
    (load := load_of(history)).read(0, BLOCK)
    bad.update(ends)
    with pytest.raises(UnavailableError) as caught:
        as_a_load_does(lambda: load.read(0, BLOCK))
    assert not isinstance(caught.value, SuspectError)
    bad.clear()
    assert states(history) == ["complete", "complete"]


@pytest.mark.parametrize("is_outage", [False, True])
def test_only_an_outage_lets_a_verification_hold_up_its_schedule(
    tmp_path, bad, monkeypatch, is_outage
):
    history = two_backups(tmp_path)
    backup = history.repository.find("disk@s2")
    job = BackupJob(None, pb.TransferAssignment(target={"url": history.url}), Turns(1))
    monkeypatch.setattr(patience, "PATIENCE_SECONDS", 0)
    bad.add(".pack")
    if is_outage:  # which begins after the job has opened the repository
        monkeypatch.setattr(job._throttle, "admit", lambda: bad.add(MARKER))
    with pytest.raises(UnavailableError if is_outage else CurveIoError):
        job._verify(ClusterNotes(history.repository), backup)
    bad.clear()
    assert states(history) == ["complete", "complete"]


@pytest.mark.parametrize("interruption", ["success", "outage"])
def test_failures_must_be_unbroken_to_count(tmp_path, bad, interruption):
    history = two_backups(tmp_path)
    load, key = load_of(history), shared(history, "pack")
    for _ in range(TRIES):
        bad.add(key)
        with pytest.raises(SuspectError):
            load.read(0, BLOCK)
        if interruption == "outage":
            bad.add(MARKER)
            with pytest.raises(UnavailableError):
                load.read(0, BLOCK)
        bad.clear()
        if interruption == "success":
            load.read(0, BLOCK)


@pytest.mark.system
def test_a_throttled_prefix_marks_nothing(proxy):
    history = two_backups(f"s3://{proxy.bucket}?endpoint={proxy.url}")
    load, key = load_of(history), shared(history, "pack")
    proxy.choose = lambda request: request.path.endswith(key) and s3_error(503, "SlowDown")
    with pytest.raises(UnavailableError, match="SlowDown"):
        as_a_load_does(lambda: load.read(0, BLOCK))


@pytest.mark.system
@pytest.mark.parametrize("scheme", ["s3", "http"])
def test_a_bad_part_of_an_image_fails_its_load_and_an_outage_does_not(proxy, minio, scheme):
    minio.client.put_object(Bucket=proxy.bucket, Key="disk", Body=bytes(range(256)) * 64)
    path = f"{proxy.bucket}/disk"
    minio.client.put_bucket_policy(
        Bucket=proxy.bucket,
        Policy='{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": "*", '
        f'"Action": "s3:GetObject", "Resource": "arn:aws:s3:::{path}"}}]}}',
    )
    url = f"{proxy.url}/{path}" if scheme == "http" else f"s3://{path}?endpoint={proxy.url}"
    with closing(open_image(inspect_image(url))) as image:
        proxy.choose = lambda _: FAULTS["500"]
        with pytest.raises(UnavailableError, match=r"500|InternalError"):
            as_a_load_does(lambda: image.read(4096, 4096))
        proxy.choose = lambda request: "=4096-" in request.headers["Range"] and FAULTS["500"]
        with pytest.raises(CorruptError, match="4096 bytes at offset 4096"):
            as_a_load_does(lambda: image.read(4096, 4096))


def test_a_pod_without_the_directory_is_told_the_values_that_mount_it(monkeypatch):
    monkeypatch.setenv("POD_RELEASE", "storage/curve")
    with pytest.raises(HostDeniedError) as refusal:
        objects.open_objects("file:///repository", guard=read_only).put("a", b"", replace=False)
    assert "backups.volumeMounts" in refusal.value.remedy


def read_only():
    raise OSError(errno.EROFS, "Read-only file system")
