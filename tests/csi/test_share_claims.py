"""Claims that are shares or directories, with real metaservers, agents and a share server.

The NFS client is nfs_client.py, because the kernel may have none. tools/vm-test --share has real
mounts.
"""

from __future__ import annotations

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import grpc
import pytest
from harness.loads.moving import Sectors, Writing, move_under
from harness.nodes.csi import GIB, MIB, Mode, block_capability, mount_capability, refusal
from harness.nodes.shares import GANESHA, share_cluster
from harness.wait import eventually

from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.handle import Handle, ShareHandle, parse_share_handle
from csi_driver.request.volume_request import volume_name
from curve_py.client.agent import AgentClient
from curve_py.errors import NotFoundError

Status = grpc.StatusCode
MANY = mount_capability("ext4", Mode.MULTI_NODE_MULTI_WRITER, ("discard",))
ONE = mount_capability("", Mode.SINGLE_NODE_SINGLE_WRITER)
SHARE_BYTES = 320 * MIB
HOMES = {"share": "homes", "shareSize": "320Mi", "autoGrowLimit": "1Gi", "enforceSize": "false"}


@pytest.fixture(scope="module")
def shares():
    """node-1 has the share server, and node-2 the driver."""
    with share_cluster() as cluster:
        cluster.nodes["node-1"].start_agent()
        cluster.nodes["node-2"].start_agent()
        cluster.nodes["node-2"].start_driver()
        yield cluster


@pytest.fixture
def driver(shares):
    shares.nodes["node-1"].start()
    return shares.nodes["node-2"]


def record(shares, volume_id):
    handle = parse_share_handle(volume_id)
    return shares.call("GetShare", volume_id=handle.volume_id, directory_id=handle.directory_id)


def expand(driver, volume_id, size_bytes):
    wanted = {"volume_id": volume_id, "capacity_range": {"required_bytes": size_bytes}}
    answer = driver.call("ControllerExpandVolume", csi.ControllerExpandVolumeRequest(**wanted))
    assert not answer.node_expansion_required
    return answer.capacity_bytes


def published_to(driver, volume_id):
    answer = driver.call("ControllerGetVolume", csi.ControllerGetVolumeRequest(volume_id=volume_id))
    return list(answer.status.published_node_ids)


def listed(driver, max_entries=0, token=""):
    entries = []
    while True:
        request = csi.ListVolumesRequest(max_entries=max_entries, starting_token=token)
        page = driver.call("ListVolumes", request)
        assert len(page.entries) <= (max_entries or 1000)
        entries += [(e.volume.volume_id, list(e.status.published_node_ids)) for e in page.entries]
        if not (token := page.next_token):
            return entries


def client_of(shares, node, share):
    """It connects as the node's kernel would."""
    with AgentClient(node.agent_socket) as agent:
        address = agent.route_share(share.volume_id).address
    return shares.mount(share, node.node_id, address=address)


def test_events_say_that_no_share_server_runs(shares):
    server, driver = shares.nodes.values()
    if server.runs("share-server"):
        server.stop_server()
    volume_id = driver.create("unserved", MANY, MIB)
    driver.publish(volume_id, MANY)
    with ThreadPoolExecutor() as pool:
        calls = [
            pool.submit(refusal, Status.UNAVAILABLE, driver.stage, volume_id, MANY, {}),
            pool.submit(refusal, Status.UNAVAILABLE, driver.create, "early", ONE, MIB, **HOMES),
        ]
    for each in calls:
        assert "No share server is running" in each.result()
    driver.end_use(volume_id)
    driver.delete(volume_id)
    server.start()
    driver.delete(driver.create("early", ONE, MIB, **HOMES))


def test_the_life_of_a_read_write_many_claim(shares, driver):
    parameters = {"mkfsOptions": "-m 1", "trimInterval": "1h", "stripeCount": "2"}
    volume_id = driver.create("data", MANY, MIB, **parameters)
    assert driver.create("data", MANY, MIB, **parameters) == volume_id
    refusal(Status.ALREADY_EXISTS, driver.create, "data", MANY, GIB, **parameters)
    refusal(Status.ALREADY_EXISTS, driver.create, "data", ONE, MIB, **parameters)
    share = shares.served(record(shares, volume_id))
    assert (share.size_bytes, share.for_directories) == (SHARE_BYTES, False)
    assert shares.call("GetVolume", name="data").stripe_count == 2
    assert "not published" in refusal(Status.FAILED_PRECONDITION, driver.stage, volume_id, MANY, {})

    driver.publish(volume_id, MANY)
    driver.publish(volume_id, MANY)
    assert published_to(driver, volume_id) == ["node-2"]  # and not its server
    refusal(Status.ALREADY_EXISTS, driver.publish, volume_id, MANY, readonly=True)
    refusal(Status.FAILED_PRECONDITION, driver.delete, volume_id)
    with client_of(shares, driver, share) as client:
        client.write_file("file", b"text")
    said = refusal(Status.OUT_OF_RANGE, expand, driver, volume_id, 9999999 * GIB)
    assert "curve share resize data" in said
    assert expand(driver, volume_id, 400 * MIB) == expand(driver, volume_id, MIB) == 400 * MIB
    assert shares.show(share).report.total_bytes > share.report.total_bytes + 70 * MIB

    try:
        target = driver.use(volume_id, MANY)
    except grpc.RpcError as error:
        refused = error
    else:
        refused = None
        assert driver.read(target / "file") == b"text"
    if refused is not None:
        assert refused.code() is Status.FAILED_PRECONDITION
        assert "has no NFS 4 client" in refused.details()
    driver.end_use(volume_id)
    assert (driver.mounts(), published_to(driver, volume_id)) == ([], [])
    for _ in range(2):
        driver.delete(volume_id)
        driver.unpublish(volume_id)
    refusal(Status.NOT_FOUND, published_to, driver, volume_id)


def test_a_share_is_restored_and_cloned_beside_itself(shares, driver):
    def client(volume_id, capability):
        driver.publish(volume_id, capability)
        return client_of(shares, driver, shares.served(record(shares, volume_id)))

    source = driver.create("original", MANY, MIB, snapshotEvery="1d", snapshotKeep="7")
    assert [each.keep for each in shares.call("GetVolume", name="original").schedules] == [7]
    with client(source, MANY) as original:
        original.write_file("file", b"before")
        snapshot = driver.snapshot("of-a-share", source)
        original.write_file("file", b"after!")
        restored = driver.create("restored", MANY, 640 * MIB, snapshot)
        cloned = driver.create("cloned", ONE, MIB, source)  # a share, whatever its access mode
        assert driver.create("cloned", ONE, MIB, source) == cloned
        for copy, capability, text in ((restored, MANY, b"before"), (cloned, ONE, b"after!")):
            with client(copy, capability) as other:
                assert other.read_file("file") == text
                other.write_file("file", b"a copy")
        assert original.read_file("file") == b"after!"
    log = (shares.nodes["node-1"].directory / "share-server.log").read_text()
    assert '"share": "restored", "may_reclaim": 0' in log  # no client of its source is waited for
    eventually(lambda: record(shares, restored).report.total_bytes > 500 * MIB)
    assert [each.source_volume_id for each in driver.snapshots(snapshot_id=snapshot)] == [source]

    wrong = Status.INVALID_ARGUMENT
    assert "is a share" in refusal(wrong, driver.create, "raw", block_capability(), MIB, snapshot)
    assert "A directory" in refusal(wrong, driver.create, "part", ONE, MIB, snapshot, **HOMES)
    directory = driver.create("part", ONE, MIB, **HOMES)
    assert "curve snapshot create homes@" in refusal(wrong, driver.snapshot, "part", directory)
    refusal(wrong, driver.create, "of-a-part", MANY, MIB, directory)
    whole = driver.create("all-parts", MANY, MIB, directory.rpartition("-")[0])
    for volume_id in (source, restored, cloned, directory, whole):
        driver.unpublish(volume_id)
        driver.delete(volume_id)
    driver.delete_snapshot(snapshot)


@pytest.mark.long
def test_shares_move_while_they_are_served(shares, driver):
    def client(volume_id, capability=MANY):
        driver.publish(volume_id, capability)
        return client_of(shares, driver, shares.served(record(shares, volume_id)))

    shares.curve("pool", "create", "old", "--copysets", "2", "--trash-time", "0")
    source = driver.create("moved", MANY, MIB, pool="old")
    with client(source) as original:
        original.write_file("before", b"one")
        driver.move(source, pool="default")
        original.write_file("after", b"two")
    assert record(shares, source).pool_name == "default"
    clone = driver.create("back", MANY, MIB, source, pool="old")
    with client(clone) as other:
        assert (other.read_file("before"), other.read_file("after")) == (b"one", b"two")

    # A class of directories follows its share, also when the pool that it names is gone.
    near = {**HOMES, "share": "moved-homes", "pool": "old", "accessibleFrom": "pool-zones"}
    first = driver.create("first-home", ONE, MIB, **near)
    assert "whole share" in refusal(Status.INVALID_ARGUMENT, driver.modify, first, pool="default")
    shares.curve("volume", "move", "moved-homes", "--pool", "default")
    for volume_id in (source, clone):
        driver.unpublish(volume_id)
        driver.delete(volume_id)
    eventually(lambda: shares.run("pool", "delete", "old").returncode == 0)
    second = driver.create("second-home", ONE, MIB, **near)
    assert driver.call("GetCapacity", csi.GetCapacityRequest(parameters=near)).available_capacity
    for volume_id in (first, second):
        driver.delete(volume_id)
    shares.delete(shares.call("GetShare", name="moved-homes"))


@pytest.mark.long
def test_an_open_file_is_written_while_its_share_moves(shares, driver):
    shares.curve("pool", "create", "other", "--copysets", "2", "--trash-time", "0")
    volume_id = driver.create("written", MANY, MIB)
    driver.publish(volume_id, MANY)
    share = shares.served(record(shares, volume_id))
    with shares.connect() as library, client_of(shares, driver, share) as client:
        file = client.open("slots", create=True)
        slots = Sectors(partial(client.read, file), partial(client.write, file))
        with Writing(slots) as writing:
            snapshots = move_under(writing, library, "written", ("other", "default"))
            writes = writing.stop()
        client.close(file)
        assert shares.show(share).generation == share.generation, "its server was restarted"
        for name in snapshots:
            library.snapshots().delete(name)

    # The clone's server has nothing in its cache.
    clone = driver.create("reread", MANY, MIB, volume_id)
    driver.publish(clone, MANY)
    with client_of(shares, driver, shares.served(record(shares, clone))) as client:
        file = client.open("slots")
        assert Writing.verified_in(Sectors(partial(client.read, file), None)) == writes
        client.close(file)
    for each in (volume_id, clone):
        driver.unpublish(each)
        driver.delete(each)


def test_a_share_is_restored_from_its_backup(shares, driver, tmp_path):
    def client(volume_id):
        driver.publish(volume_id, MANY)
        return client_of(shares, driver, shares.served(record(shares, volume_id)))

    source = driver.create("saved", MANY, MIB)
    with client(source) as original:
        original.write_file("file", b"saved")
    handle = driver.back_up("offsite", source, backupTo=f"file://{tmp_path}")
    shares.curve("snapshot", "delete", "saved@offsite")
    assert [each.source_volume_id for each in driver.snapshots(snapshot_id=handle)] == [source]
    restored = driver.create("loaded", MANY, 640 * MIB, handle)
    with client(restored) as other:
        assert other.read_file("file") == b"saved"
    eventually(lambda: record(shares, restored).report.total_bytes > 500 * MIB)
    for volume_id in (source, restored):
        driver.unpublish(volume_id)
        driver.delete(volume_id)


def test_concurrent_claims_become_directories_of_one_share(shares, driver):
    names = ["plain", "../../etc", "a/b", ".", "x\ny"]
    parameters = {**HOMES, "share": "concurrent"}
    with ThreadPoolExecutor(len(names)) as pool:
        ids = list(pool.map(lambda name: driver.create(name, ONE, GIB, **parameters), names))
    share = shares.call("GetShare", name="concurrent")
    assert (share.size_bytes, share.for_directories) == (SHARE_BYTES, True)
    assert set(ids) == {str(ShareHandle(share.volume_id, share.uuid, n)) for n in range(1, 6)}
    assert driver.create("plain", ONE, GIB, **parameters) == ids[0]
    refusal(Status.ALREADY_EXISTS, driver.create, "plain", ONE, GIB, onDelete="keep", **parameters)
    driver.publish(ids[0], ONE)
    with client_of(shares, driver, share) as client:
        for name in names:
            client.write_file(f"{volume_name(name)}/file", b"text")
    # The node is admitted to the share, but the other directories are not published to it.
    assert "not published" in refusal(Status.FAILED_PRECONDITION, driver.stage, ids[1], ONE, {})
    refusal(Status.FAILED_PRECONDITION, driver.delete, ids[0])
    driver.unpublish(ids[0])
    shares.delete(share)


def test_a_directory_grows_and_is_deleted_or_kept(shares, driver):
    gone = driver.create("gone", MANY, MIB, **HOMES)
    kept = driver.create("kept", MANY, MIB, onDelete="retain", **HOMES)
    assert expand(driver, gone, GIB) == expand(driver, gone, MIB) == GIB
    assert "does not fit" in refusal(Status.OUT_OF_RANGE, expand, driver, gone, GIB + 1)
    refusal(Status.OUT_OF_RANGE, driver.create, "huge", MANY, GIB + 1, **HOMES)
    capacity = driver.call("GetCapacity", csi.GetCapacityRequest(parameters=HOMES))
    assert 0 < capacity.available_capacity <= capacity.maximum_volume_size.value == GIB
    share = record(shares, gone)
    volume = shares.nodes["node-1"].volume(share)
    for name in ("gone", "kept"):
        (next(volume.glob(f"*/{name}")) / "file").write_text("text")
    for volume_id in (gone, kept, gone, kept):
        driver.delete(volume_id)
    refusal(Status.NOT_FOUND, driver.publish, gone, MANY)
    eventually(lambda: not shares.show(share).directories)
    assert [path.parent.name for path in volume.glob("*/*/file")] == ["kept"]


def test_a_size_is_enforced_or_the_claim_is_refused(shares, driver):
    share = shares.served(record(shares, driver.create("unlimited", ONE, MIB, **HOMES)))
    if share.report.enforces_sizes:
        volume_id = driver.create("limited", ONE, MIB, share="homes")
        assert record(shares, volume_id).directories[0].enforce_size
        return
    said = refusal(Status.FAILED_PRECONDITION, driver.create, "limited", ONE, MIB, share="homes")
    assert "CONFIG_XFS_QUOTA" in said
    assert 'enforceSize: "false"' in said
    assert "limited" not in [each.name for each in shares.show(share).directories]


def test_a_class_of_directories_needs_a_share_that_is_no_claim(shares, driver):
    plain, claim = driver.create("a-volume", ONE, MIB), driver.create("a-claim", MANY, MIB)
    for parameters, named in (
        ({"share": "a-volume", "shareSize": "1Gi"}, "not a share"),
        ({"share": "a-claim"}, "another claim"),
        ({"share": "absent"}, "shareSize"),
        ({"share": "absent", "shareSize": "1Gi", "pool": "absent"}, "pool"),
    ):
        assert named in refusal(Status.INVALID_ARGUMENT, driver.create, "d", ONE, MIB, **parameters)
    refusal(Status.OUT_OF_RANGE, driver.create, "d", ONE, 2 * GIB, share="absent", shareSize="1Gi")
    with pytest.raises(NotFoundError):
        shares.call("GetShare", name="absent")
    refusal(Status.ALREADY_EXISTS, driver.create, "a-volume", MANY, MIB)
    assert "not a share" in refusal(Status.INVALID_ARGUMENT, driver.publish, plain, MANY)
    driver.delete(plain)
    driver.delete(claim)


def test_a_share_of_the_command_line_is_a_static_volume(shares, driver):
    created = shares.run("share", "create", "static", "300MiB", "--json")
    assert created.returncode == 0, created.stderr
    share = shares.served(shares.call("GetShare", name="static"))
    volume_id = str(ShareHandle(share.volume_id, share.uuid))
    assert volume_id in json.loads(created.stdout)["share"].values()
    for capability, is_confirmed in ((MANY, True), (ONE, True), (block_capability(), False)):
        request = csi.ValidateVolumeCapabilitiesRequest(
            volume_id=volume_id, volume_capabilities=[capability]
        )
        answer = driver.call("ValidateVolumeCapabilities", request)
        assert answer.HasField("confirmed") == is_confirmed
    driver.publish(volume_id, mount_capability("", Mode.MULTI_NODE_READER_ONLY))
    assert shares.show(share).clients[0].read_only

    # Neither the id of its volume nor an id of another cluster reaches the share or its server.
    as_volume = str(Handle(share.volume_id, share.uuid))
    foreign = str(ShareHandle(share.volume_id, "6a1c0f7e-1111-5000-8000-000000000511"))
    assert volume_id in refusal(Status.NOT_FOUND, driver.publish, as_volume, ONE)
    refusal(Status.NOT_FOUND, driver.publish, foreign, MANY)
    driver.unpublish(as_volume, "node-1")
    driver.unpublish(foreign)
    assert published_to(driver, volume_id) == ["node-2"]
    driver.unpublish(volume_id)
    driver.delete(as_volume)
    driver.delete(foreign)
    assert [p.node_id for p in shares.call("GetVolume", name="static").publications] == ["node-1"]
    driver.create("in-static", ONE, MIB, share="static", enforceSize="false")
    shares.delete(share)


def test_pages_of_any_size_list_volumes_shares_and_directories(shares, driver):
    directories = [driver.create(f"listed-{number}", ONE, MIB, **HOMES) for number in range(3)]
    last = driver.create("last", ONE, MIB)
    driver.publish(directories[1], ONE)
    share = record(shares, directories[0])
    whole = listed(driver)
    assert (str(ShareHandle(share.volume_id, share.uuid)), []) in whole
    expected = [(directories[0], []), (directories[1], ["node-2"]), (directories[2], [])]
    assert whole[-4:] == [*expected, (last, [])]
    for size in range(1, len(whole) + 1):
        assert listed(driver, size) == whole
    assert listed(driver, token=str(share.volume_id)) == [(last, [])]
    driver.delete(directories[0])  # the entry that a token names may be gone
    token = f"{share.volume_id}-{parse_share_handle(directories[0]).directory_id}"
    assert listed(driver, 1, token) == whole[-3:]
    for wrong in ("1-", "-1", "1-2-3", "x"):
        refusal(Status.ABORTED, listed, driver, 1, wrong)
    driver.unpublish(directories[1])


def test_csi_sanity_of_the_controller_with_directories(driver):
    given = {**HOMES, "share": "sanity", "autoGrowLimit": "10Gi"}
    driver.create("first", ONE, MIB, **given)  # csi-sanity expects one new entry for each claim
    parameters = driver.directory / "parameters.yaml"
    parameters.write_text(json.dumps(given))
    done = subprocess.run(
        [
            GANESHA.with_name("csi-sanity"),
            f"--csi.endpoint=unix://{driver.socket}",
            f"--csi.mountdir={driver.directory}/target",
            f"--csi.stagingdir={driver.directory}/stage",
            f"--csi.testvolumeparameters={parameters}",
            f"--csi.testvolumesize={MIB}",
            "--ginkgo.focus=Controller",
            # A directory has no snapshots, clones or I/O limits.
            "--ginkgo.skip=Snapshot|existing source|ModifyVolume|volume attribute class",
            "--ginkgo.no-color",
        ],
        capture_output=True,
        text=True,
        timeout=240,
        check=False,
    )
    assert done.returncode == 0, done.stdout[-6000:]
    assert "34 Passed" in done.stdout
