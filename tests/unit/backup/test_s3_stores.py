"""The repository in real S3 servers, and behind a proxy that plays other stores and faults."""

import functools
import json
import re
import socket
from contextlib import closing

import pytest
from harness.faulty_proxy import FAULTS, FaultyProxy, s3_error
from harness.models.backup_history import BLOCK, FAR, History
from harness.seaweed_server import Seaweed

from curve_py.backup import patience, s3
from curve_py.backup.catalog import BackupCatalog
from curve_py.backup.documents import SEGMENT_BYTES
from curve_py.backup.location import parse_location
from curve_py.backup.named import bind
from curve_py.backup.patience import PROOFS
from curve_py.backup.repository import MARKER, Repository
from curve_py.backup.requests import backup_target
from curve_py.errors import (
    CorruptError,
    CurveError,
    NoSpaceError,
    UnauthenticatedError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.proto import transfer_pb2 as pb
from curve_py.proto.repository_pb2 import NamedRepository, SignedRequest
from curve_py.transfers.sources.backup import BackupSource
from curve_py.transfers.sources.images import inspect_image, open_image

pytestmark = pytest.mark.system

READS = ("get curve", "list", "get complete", "get index", "get pack")
WRITES = ("put begun", "put progress", "put pack", "put index", "put complete", "delete progress")


@pytest.fixture(scope="module")
def seaweed(module_directory):
    server = Seaweed(module_directory("seaweed"))
    yield server
    server.kill()


@pytest.fixture(params=["minio", "seaweed"])
def server(request, monkeypatch):
    server = request.getfixturevalue(request.param)
    server.start()
    for variable, value in server.environment.items():
        monkeypatch.setenv(variable, value)
    return server


@pytest.fixture
def proxy(minio, monkeypatch):
    monkeypatch.setattr("botocore.retries.standard.ExponentialBackoff.delay_amount", lambda *_: 0)
    monkeypatch.setattr(patience, "_PAUSE_SECONDS_MIN", 0)
    with FaultyProxy(minio.address) as proxy:
        proxy.bucket = minio.new_bucket()
        proxy.repository = f"s3://{proxy.bucket}/backups?endpoint={proxy.url}"
        yield proxy


def new_bucket(server, kind):
    bucket = server.new_bucket(ObjectLockEnabledForBucket=kind == "locked")
    if kind == "locked":
        rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
        lock = {"ObjectLockEnabled": "Enabled", "Rule": rule}
        server.client.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)
    return bucket


@pytest.mark.parametrize("kind", ["plain", "locked"])  # a locked bucket is versioned too
def test_a_chain_is_written_verified_and_deleted_in_any_order(server, kind):
    history = History(backup_target(server.url(f"{new_bucket(server, kind)}/a prefix")).url)
    places = [*range(40), *range(FAR - 10, FAR + 10)]
    for _ in range(3):
        history.back_up(history.snapshot(*(history.random.sample(places, n) for n in (20, 5))))
    assert history.catalog.verify("disk@s3") == []
    assert [each.base for each in history.catalog.list()] == ["", "disk@s1", "disk@s2"]
    stored_bytes = sum(each.stored_bytes for each in history.catalog.list())
    left = history.random.sample(history.snapshots, 3)
    while left:
        for snapshot in left:
            history.check(snapshot)
        stored_bytes -= history.catalog.delete(left.pop().name)
    assert (history.names(), stored_bytes) == ([MARKER], 0)
    assert history.catalog.keeps_versions == (kind != "plain")


def test_pages_have_each_backup_once_where_names_begin_alike(server):
    repository = History(server.url(f"{server.new_bucket()}/a prefix")).repository
    places = [f"{v}/00000{n}-00000000@s" for v in ("a", "a-b", "a.b", "a0", "b") for n in (1, 2)]
    for place in places:
        for file in ("begun.json.zst", "complete.json.zst"):
            repository.objects.put(f"backups/{place}/{file}", b"")
    found = repository.page("", "", 1)
    for _ in places:
        found += repository.page("", found[-1].place, 1)
    assert sorted(found) == repository.backups()


def test_damage_is_found_and_not_inherited(server):
    history = History(server.url(server.new_bucket()))
    history.back_up(history.snapshot([0, FAR]))
    objects = history.repository.objects
    first, second = (key for key in history.names() if key.endswith(".pack"))
    objects.delete(first)
    objects.put(second, b"")
    assert len(history.catalog.verify("disk@s1")) == 2
    snapshot = history.snapshot([1])
    assert history.back_up(snapshot).base == ""
    history.check(snapshot)


def archive(proxy, storage_class, answer, is_moved):
    """Plays a lifecycle rule. `answer` is for the reads of the objects that it has moved."""

    def relabel(entry):
        label = storage_class.encode() if is_moved(entry[0].decode()) else b"STANDARD"
        return entry[0].replace(b"STANDARD", label)

    def listing(request):
        status, headers, body = request.forward()
        request.reply(status, headers, re.sub(b"<Contents>.*?</Contents>", relabel, body))

    proxy.choose = lambda r: (
        listing if r.kind == "list" else r.kind == "get pack" and is_moved(r.path) and answer
    )


def restored_for_a_while(request):
    status, headers, body = request.forward()
    restore = 'ongoing-request="false", expiry-date="Fri, 21 Dec 2040 00:00:00 GMT"'
    request.reply(status, headers | {"x-amz-restore": restore}, body)


ARCHIVED = s3_error(403, "InvalidObjectState")


@pytest.mark.parametrize(
    ("storage_class", "answer", "number"),
    [
        ("GLACIER", ARCHIVED, 2),
        ("INTELLIGENT_TIERING", ARCHIVED, 2),
        ("Archive", s3_error(409, "NotRestored"), 2),
        ("STANDARD", ARCHIVED, 1),  # the store's listing does not tell
        ("DEEP_ARCHIVE", restored_for_a_while, 2),
    ],
)
def test_no_backup_builds_on_an_archived_object(proxy, storage_class, answer, number):
    history = History(proxy.repository)
    for block in range(3):
        history.back_up(history.snapshot([block]))
    archive(proxy, storage_class, answer, lambda key: f"/00000{number}-" in key and ".pack" in key)
    assert history.back_up(history.snapshot([9])).base == "disk@s1" * (number - 1)
    history.check(history.snapshots[-1])
    assert history.catalog.get("disk@s3").state == "damaged"
    problems = history.catalog.verify("disk@s3")
    assert ["is archived" in each for each in problems] == [True] * (answer != restored_for_a_while)


@pytest.mark.parametrize("storage_class", ["GLACIER_IR", "ARCHIVE"])
def test_a_class_that_can_be_read_is_no_damage_and_costs_few_reads(proxy, storage_class):
    history = History(proxy.repository)
    history.back_up(history.snapshot([0]))
    for number in range(20):
        history.back_up(history.snapshot([100 + 16 * number]))
    archive(proxy, storage_class, None, lambda _: True)
    proxy.seen.clear()
    assert history.back_up(history.snapshot([99])).base == "disk@s21"
    assert proxy.seen.count("get pack") <= 16


def test_a_store_that_archives_at_once_fails_the_backup(proxy):
    history = History(proxy.repository)
    archive(proxy, "GLACIER", ARCHIVED, lambda key: ".pack" in key)
    with pytest.raises(CorruptError, match="is archived"):
        history.back_up(history.snapshot([0]))
    assert history.catalog.list() == []


def shorten_pages(objects):
    objects._client.meta.events.register(
        "provide-client-params.s3.ListObjectsV2", lambda params, **_: params.update(MaxKeys=2)
    )


def test_an_object_is_written_once_and_listings_have_pages(server):
    objects = Repository(server.url(server.new_bucket()), create=True).objects
    objects.put("once", b"first", replace=False)
    objects.put("once", b"second", replace=False)
    assert objects.get("once") == b"first"
    shorten_pages(objects)
    for key in (keys := [f"many/{number}/x" for number in range(5)]):
        objects.put(key, b"")
    assert sorted(objects.keys("many/")) == keys


def test_a_deletion_spans_several_pages_and_batches(minio, monkeypatch):
    monkeypatch.setattr("curve_py.backup.repository.BATCH_KEYS_MAX", 8)
    history = History(minio.url(minio.new_bucket()))
    history.back_up(history.snapshot([0]))
    history.back_up(second := history.snapshot())
    repository = history.repository
    first = repository.find("disk@s1")
    for number in range(18):  # a listing that ended among these would miss the second backup
        repository.objects.put(first.key(f"x{number}"), b"")
    shorten_pages(repository.objects)
    assert [each.name for each in repository.backups()] == ["disk@s1", "disk@s2"]
    repository.delete(repository.backups("disk@s1"))
    history.check(second)
    assert not list(repository.objects.keys(first.key("")))


def test_requests_that_another_process_has_signed(server, monkeypatch):
    def leader(method, request):
        if method == "GetRepository":
            return NamedRepository(url=direct.url, has_credentials=True)
        return SignedRequest(url=direct.objects.signed_url(request.action, request.key))

    direct = Repository(server.url(f"{new_bucket(server, 'locked')}/a prefix"), create=True)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "wrong")
    objects = Repository(bind("name", leader)).objects
    objects.put("metadata/a@b", b"probe")
    assert objects.get("metadata/a@b", 1, 3) == b"rob"
    assert list(objects.keys("metadata/")) == ["metadata/a@b"]
    objects.delete("metadata/a@b")
    assert not list(objects.keys("metadata/"))


def test_a_signed_listing_continues_after_a_short_page(server):
    def leader(method, request):
        if method == "GetRepository":
            return NamedRepository(url=direct.url, has_credentials=True)
        tokens.add(request.continuation)
        url = direct.objects.signed_url(
            request.action, request.key, request.continuation, request.after
        )
        return SignedRequest(url=url)

    direct, tokens = Repository(server.url(f"{server.new_bucket()}/a prefix"), create=True), set()
    shorten_pages(direct.objects)
    for key in (keys := [f"data/v/{number}@x" for number in range(5)]):
        direct.objects.put(key, b"")
    objects = Repository(bind("name", leader)).objects
    assert list(objects.keys("data/")) == keys
    assert len(tokens) == 3
    assert list(objects.keys("data/", after=keys[1])) == keys[2:]


def test_a_private_authority_must_be_named(seaweed, monkeypatch):
    seaweed.start()
    monkeypatch.delenv("AWS_CA_BUNDLE", raising=False)
    monkeypatch.delenv("REQUESTS_CA_BUNDLE", raising=False)
    keys = pb.TransferSecrets(
        access_key_id=seaweed.access_key, secret_access_key=seaweed.secret_key
    )
    with pytest.raises(UnavailableError, match="AWS_CA_BUNDLE"):
        backup_target(seaweed.url(seaweed.new_bucket()), keys)
    monkeypatch.setenv("SSL_CERT_FILE", seaweed.environment["AWS_CA_BUNDLE"])  # the host's store
    backup_target(seaweed.url(seaweed.new_bucket()), keys)


# --- Other stores -------------------------------------------------------------------------------


def as_ceph(request):
    status, headers, body = request.forward()
    is_missing = b"NoSuchKey" in body
    s3_error(404, "NoSuchKey", "")(request) if is_missing else request.reply(status, headers, body)


QUIRKS = {
    "errors without a message": lambda _: as_ceph,
    "uploads need a checksum": lambda r: (
        r.command == "PUT" and "Content-MD5" not in r.headers and s3_error(400, "InvalidRequest")
    ),
    **{
        f"conditions are {code}": lambda r, refusal=s3_error(status, code): (  # noqa: B008
            "If-None-Match" in r.headers and refusal
        )
        for status, code in ((400, "NotImplemented"), (501, "Unknown"), (400, "InvalidArgument"))
    },
}


@pytest.mark.parametrize("quirk", QUIRKS)
def test_a_store_with_a_quirk_takes_backups(proxy, quirk):
    proxy.choose = QUIRKS[quirk]
    history = History(backup_target(proxy.repository).url)
    history.back_up(snapshot := history.snapshot([0]))
    history.check(snapshot)


def test_a_store_that_wants_the_bucket_in_the_host_name_is_recognized(proxy, monkeypatch):
    resolve, asked = socket.getaddrinfo, []
    monkeypatch.setattr(socket, "getaddrinfo", lambda _, *rest: resolve("127.0.0.1", *rest))

    def choose(request):
        asked.append(is_virtual := request.headers["Host"].startswith(proxy.bucket))
        if not is_virtual:
            return s3_error(403, "SecondLevelDomainForbidden")
        return lambda _: request.reply(200, {"ETag": '"1"'}, b'{"version": 1}')

    proxy.choose = choose
    url = Repository(proxy.repository.replace("127.0.0.1", "store.test")).url
    assert parse_location(url).addressing == "virtual"
    Repository(url)
    assert asked == [False, True, True]


def empty_listing(request):
    request.reply(200, {}, b"<ListBucketResult></ListBucketResult>")


@pytest.mark.parametrize(
    ("kind", "fault", "error"),
    [
        ("delete probe", FAULTS["denied"], UnauthenticatedError),
        ("list", FAULTS["denied"], UnauthenticatedError),
        ("list", empty_listing, UnsupportedError),
    ],
)
def test_what_a_store_lacks_shows_before_the_first_upload(proxy, kind, fault, error):
    proxy.fail(kind, fault)
    with pytest.raises(error):
        backup_target(proxy.repository)


# --- Passing errors -----------------------------------------------------------------------------


@pytest.fixture
def one_client(monkeypatch):
    """Each attempt opens the repository anew, and creating boto3's client costs many requests."""
    connect = functools.cache(s3.Bucket)
    monkeypatch.setattr(s3, "Bucket", lambda location, *_: connect(location))


def until_it_passes(work):
    """As the worker of a load does."""
    for _ in range(9):
        try:
            return work()
        except CurveError as error:
            assert error.kind not in PROOFS, error  # noqa: PT017
    return work()


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.usefixtures("one_client")
def test_no_passing_error_fails_a_load_a_verification_or_a_restore(proxy, fault, tmp_path):
    history = History(proxy.repository)
    history.back_up(snapshot := history.snapshot([3, FAR]))
    source = pb.LoadSource(url=history.url, version=snapshot.name)

    def load():
        return BackupSource(source, pb.Transfer(name="new"), None).read(3 * BLOCK, BLOCK)

    for number, kind in enumerate(READS):
        proxy.fail(kind, FAULTS[fault])
        assert until_it_passes(load) == snapshot.blocks[3]
        assert proxy.injected
        if kind == "get curve":  # a command reports at once that it cannot open the repository
            continue
        proxy.fail(kind, FAULTS[fault])
        assert history.catalog.verify(snapshot.name) == []
        proxy.fail(kind, FAULTS[fault])
        history.catalog.restore_to_file(snapshot.name, path := tmp_path / str(number))
        with path.open("rb") as file:
            file.seek(SEGMENT_BYTES)
            assert file.read(BLOCK) == snapshot.blocks[FAR]
    assert not any(key.endswith("damaged") for key in history.names())


@pytest.mark.long
@pytest.mark.parametrize("fault", FAULTS)
def test_no_passing_error_spoils_a_backup_or_a_deletion(proxy, fault):
    history = History(proxy.repository)
    history.back_up(history.snapshot([0, 1]))
    for kind in (*READS[:-1], *WRITES):
        snapshot = history.snapshot([1])
        proxy.fail(kind, FAULTS[fault])
        until_it_passes(lambda snapshot=snapshot: history.back_up(snapshot))
        assert proxy.injected
    for victim, kind in zip(history.snapshots, ("list", "get complete", "get index"), strict=False):
        backups = history.repository.backups(victim.name)
        proxy.fail(kind, FAULTS[fault])
        until_it_passes(lambda backups=backups: history.repository.delete(backups))
        proxy.choose = lambda _: None
        history.check(snapshot)
    assert not any(key.endswith("damaged") for key in history.names())


@pytest.mark.parametrize("fault", [each for each in FAULTS if each != "flipped bit"])
@pytest.mark.parametrize("scheme", ["s3", "http"])
def test_no_passing_error_fails_the_load_of_an_image(proxy, minio, fault, scheme):
    content = bytes(range(256)) * 64
    minio.client.put_object(Bucket=proxy.bucket, Key="disk", Body=content)
    path = f"{proxy.bucket}/disk"
    if scheme == "http":
        readable = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
        policy = {
            "Version": "2012-10-17",
            "Statement": [readable | {"Resource": f"arn:aws:s3:::{path}"}],
        }
        minio.client.put_bucket_policy(Bucket=proxy.bucket, Policy=json.dumps(policy))
    url = f"{proxy.url}/{path}" if scheme == "http" else f"s3://{path}?endpoint={proxy.url}"
    with closing(open_image(inspect_image(url))) as image:
        proxy.fail("", FAULTS[fault])
        assert until_it_passes(lambda: image.read(4096, 4096)) == content[4096:8192]
        assert proxy.injected


def test_one_broken_download_does_not_keep_a_repository_from_opening(proxy):
    Repository(proxy.repository, create=True)
    proxy.fail("get curve", FAULTS["cut off"], 1)
    assert BackupCatalog(proxy.repository).list() == []
    assert proxy.injected


def test_trouble_with_a_role_passes(proxy, tmp_path, monkeypatch):
    (tmp_path / "token").write_text("token")
    for variable in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.delenv(variable)
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(tmp_path / "token"))
    monkeypatch.setenv("AWS_ROLE_ARN", "arn:aws:iam::000000000000:role/test")
    monkeypatch.setenv("AWS_ENDPOINT_URL_STS", proxy.url)
    body = b"<ErrorResponse><Error><Code>IDPCommunicationError</Code></Error></ErrorResponse>"
    proxy.choose = lambda _: lambda request: request.reply(400, {}, body)
    with pytest.raises(UnavailableError, match="cannot be fetched: IDPCommunicationError"):
        BackupCatalog(proxy.repository)


def test_a_full_bucket_lets_an_unfinished_backup_go(proxy):
    history, full = History(proxy.repository), s3_error(403, "QuotaExceeded")
    proxy.fail("put index", full)
    with pytest.raises(NoSpaceError):
        history.back_up(history.snapshot(range(8)))
    [unfinished] = history.catalog.list()
    assert unfinished.stored_bytes > 8 * BLOCK
    proxy.fail("put deleting", full, 1)
    assert history.catalog.delete(unfinished.name) == unfinished.stored_bytes
    assert history.names() == [MARKER]
