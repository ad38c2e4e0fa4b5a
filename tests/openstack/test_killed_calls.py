"""The newest Cinder loads the driver's wheel. Each call is killed halfway, and repeated.

One `curve` command happens completely or not at all, so a call is killed after each of its
commands in turn.
"""

import itertools

import pytest
from harness.openstack import installations
from harness.openstack.calls import running_calls
from harness.openstack.site import connector, name_of
from harness.programs.pauses import paused
from harness.wait import eventually

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

GIB = 1 << 30
OLD, NEW = b"o" * 4096, b"n" * 4096
FAST = {"host": "cloud@curve#fast"}


@pytest.fixture(scope="module")
def calls(site, module_directory):
    with running_calls(installations.newest_python(), module_directory("calls"), site) as running:
        yield running


@pytest.fixture(autouse=True)
def _empty_the_cluster(site):
    yield
    for volume in list(site.client.volumes().list()):
        site.client.volumes().delete(volume.name, force=True)
    for snapshot in list(site.client.snapshots().list()):
        site.client.snapshots().delete(snapshot.name)


@pytest.fixture
def stubborn(calls):
    """Kills a call after its first command, then after its second, until it finishes."""

    def call(expression):
        for command_count in range(1, 20):
            if "killed" not in (answer := calls.attempt(expression, command_count)):
                assert command_count > 1
                assert "result" in answer, answer
                return answer["result"]
        pytest.fail("The call does not finish.")

    return call


@pytest.fixture
def written(calls, site):
    def create():
        volume_id = calls("new_volume()")
        calls(f"driver.create_volume(volume('{volume_id}'))")
        site.write(volume_id, OLD)
        return volume_id

    return create


def test_the_driver_passes_the_check_of_interfaces(calls):
    assert list(calls("interfaces()").values()) == [True] * 4
    stats = calls("driver.get_volume_stats(refresh=True)")
    assert {pool["pool_name"] for pool in stats["pools"]} == {"default", "fast"}


def test_the_life_of_a_volume(calls, stubborn, site):
    gold = calls("new_type('gold', consumer='back-end', total_iops_sec='500')")
    plain = calls("new_type('plain', consumer='front-end', total_iops_sec='7')")
    volume_id = calls(f"new_volume(volume_type_id='{gold}')")
    volume = f"volume('{volume_id}')"
    stubborn(f"driver.create_volume({volume})")
    made = site.volume(volume_id)
    assert (made.qos.iops, made.sector_bytes, site.names()) == (500, 512, {made.name})

    site.write(volume_id, OLD)
    snapshot = f"snapshot('{calls(f'new_snapshot({volume_id!r})')}')"
    stubborn(f"driver.create_snapshot({snapshot})")
    site.write(volume_id, NEW)
    stubborn(f"driver.revert_to_snapshot(admin, {volume}, {snapshot})")
    stubborn(f"driver.extend_volume({volume}, 2)")
    assert stubborn(f"driver.retype(admin, {volume}, {{'id': '{plain}'}}, {{}}, {FAST})")
    moved = site.volume(volume_id)
    assert (moved.pool, moved.qos.iops, moved.size_bytes) == ("fast", 0, 2 * GIB)
    assert site.read(volume_id, 4096) == OLD

    stubborn(f"driver.delete_snapshot({snapshot})")
    stubborn(f"driver.delete_volume({volume})")
    assert not site.names()


def test_clones_outlive_their_sources(calls, stubborn, site, written):
    source = written()
    snapshot = f"snapshot('{calls(f'new_snapshot({source!r})')}')"
    calls(f"driver.create_snapshot({snapshot})")
    site.write(source, NEW)
    early, late = calls(f"[new_volume(**{FAST}), new_volume(size=2)]")
    stubborn(f"driver.create_volume_from_snapshot(volume('{early}'), {snapshot})")
    stubborn(f"driver.create_cloned_volume(volume('{late}'), volume('{source}'))")

    calls(f"driver.delete_volume(volume('{source}')), driver.delete_snapshot({snapshot})")
    assert site.names() == {name_of(early), name_of(late)}
    assert (site.read(early, 4096), site.read(late, 4096)) == (OLD, NEW)
    assert (site.volume(early).pool, site.volume(late).size_bytes) == ("fast", 2 * GIB)


def test_a_killed_clone_can_be_deleted(calls, site, written):
    source, clone = written(), calls("new_volume()")
    cloning = f"driver.create_cloned_volume(volume('{clone}'), volume('{source}'))"
    assert "killed" in calls.attempt(cloning, 1)
    assert name_of(clone) in site.names()
    calls(f"driver.delete_volume(volume('{clone}'))")
    assert site.names() == {name_of(source)}


def test_attaching_and_detaching(calls, stubborn, site, written):
    volume_id = written()
    volume, a, b = f"volume('{volume_id}')", connector("a"), connector("b")
    first = stubborn(f"driver.initialize_connection({volume}, {a})")
    stubborn(f"driver.initialize_connection({volume}, {b})")
    assert calls(f"driver.initialize_connection({volume}, {a})") == first
    assert site.hosts(volume_id) == {a["nqn"], b["nqn"]}

    calls(f"new_attachment('{volume_id}', {b})")
    stubborn(f"driver.terminate_connection({volume}, {a})")
    assert site.hosts(volume_id) == {b["nqn"]}
    again = calls(f"driver.initialize_connection({volume}, {a})")
    assert again["data"]["target_nqn"] != first["data"]["target_nqn"]
    # Cinder never recorded that last admission, as if it had died.
    stubborn(f"driver.terminate_connection({volume}, {b})")
    assert site.hosts(volume_id) is None

    assert "killed" in calls.attempt(f"driver.initialize_connection({volume}, {a})", 1)
    stubborn(f"driver.delete_volume({volume})")
    assert not site.names()


def test_two_attachments_of_a_host_are_deleted_at_once(calls, site, written):
    """Cinder's API deletes their records only after both calls of the volume manager."""
    volume_id, host = written(), connector("a", mountpoint="/dev/vdb")
    first, second = (calls(f"attach('{volume_id}', {host})") for _ in range(2))
    for _ in range(2):  # a repetition must not count as the other attachment
        calls(f"manager.attachment_delete(admin, '{first}', volume('{volume_id}'))")
        assert site.hosts(volume_id) == {host["nqn"]}
    calls(f"manager.attachment_delete(admin, '{second}', volume('{volume_id}'))")
    assert site.hosts(volume_id) is None


def test_an_upload_does_not_fence_an_instance_on_the_same_host(calls, site, written):
    volume_id, instance = written(), connector("a", mountpoint="/dev/vdb")
    volume = f"volume('{volume_id}')"
    calls(f"driver.initialize_connection({volume}, {instance})")
    calls(f"new_attachment('{volume_id}', {instance})")
    calls(f"bool(db.volume_update(admin, '{volume_id}', {{'status': 'uploading'}}))")
    calls(f"driver.terminate_connection({volume}, {connector('a')}, force=True)")
    assert site.hosts(volume_id) == {instance["nqn"]}


def test_a_deleted_volume_leaves_no_snapshot_of_a_policy(calls, site, written):
    volume_id = written()
    by_hand = f"{name_of(volume_id)}@kept"
    site.curve(f"snapshot create {by_hand}")
    site.curve("policy create nightly --all --every 1d")
    site.curve("policy run nightly")
    eventually(lambda: len(site.names()) == 3)
    deleting = f"driver.delete_volume(volume('{volume_id}'))"
    assert "killed" in calls.attempt(deleting, 3)  # after the volume
    assert len(site.names()) == 2
    calls(deleting)
    assert site.names() == {by_hand}
    site.curve("policy delete nightly")


def test_the_key_of_another_project_reports_no_false_success(calls, site):
    volume_id = calls("new_volume()")
    volume, key = f"volume('{volume_id}')", site.cluster.directory / "lab.key"
    site.curve("project create lab")
    site.curve(f"key create lab --role provisioner --project lab --output {key}")
    calls(f"bool(db.volume_update(admin, '{volume_id}', driver.create_volume({volume})))")
    for call in (f"delete_volume({volume})", f"terminate_connection({volume}, None)"):
        assert "Correct curve_key_file" in calls.error(f"with_key('{key}').{call}")
    calls(f"driver.delete_volume({volume})")
    assert not site.names()


def test_a_consistent_group(calls, stubborn, site, written):
    sources = [written(), written()]
    group = f"group('{calls('new_consistent_group()')}')"
    snapshots = f"list(map(snapshot, {calls(f'list(map(new_snapshot, {sources}))')}))"
    stubborn(f"driver.create_group_snapshot(admin, {group}, {snapshots})")
    [name] = {each.group for each in site.client.snapshots().list()}
    assert name
    before = site.names()

    clones = calls(f"[new_volume(source_volid=each) for each in {sources}]")
    cloning = (
        f"driver.create_group_from_src(admin, {group}, list(map(volume, {clones})), "
        f"source_vols=list(map(volume, {sources})))"
    )
    assert "killed" in calls.attempt(cloning, 5)  # after the first clone
    assert name_of(clones[0]) in site.names()
    site.write(sources[0], NEW)
    calls(cloning)
    assert site.names() == before | set(map(name_of, clones))
    assert [site.read(each, 4096) for each in clones] == [NEW, OLD]

    assert "killed" in calls.attempt(cloning, 6)  # after the snapshots
    assert site.names() > before
    calls(f"[driver.delete_snapshot(each) for each in {snapshots}]")
    calls(f"[driver.delete_volume(volume(each)) for each in {sources + clones}]")
    assert not site.names()


def test_managing_never_costs_the_data(calls, stubborn, site):
    name, volumes = "cloud.legacy", site.client.volumes()
    volumes.create(name, "64MiB")
    with volumes.open(name) as disk:
        disk.write(0, OLD)
    # After each failure, the operator deletes Cinder's record, and starts again.
    for command_count in itertools.count(1):
        volume_id = calls("new_volume(status='error_managing_deleting')")
        managing = f"driver.manage_existing(volume('{volume_id}'), {{'source-name': '{name}'}})"
        assert "killed" in calls.attempt(managing, command_count)
        calls(f"driver.delete_volume(volume('{volume_id}'))")
        [name] = site.names()
        if name != "cloud.legacy":
            break

    volume_id = calls("new_volume()")
    managing = f"driver.manage_existing(volume('{volume_id}'), {{'source-name': '{name}'}})"
    assert stubborn(managing)["provider_geometry"] == "4096 4096"
    assert site.volume(volume_id).size_bytes == GIB
    taking = (
        f"driver.manage_existing(volume(new_volume()), {{'source-name': '{name_of(volume_id)}'}})"
    )
    assert "manages it already" in calls.error(taking)

    stubborn(f"driver.unmanage(volume('{volume_id}'))")
    assert "lacks the label" in calls.error(f"driver.delete_volume(volume('{volume_id}'))")
    assert "lacks the label" in calls(f"volume('{volume_id}').metadata['curve_error']")
    assert site.read(volume_id, 4096) == OLD


def test_a_cluster_that_does_not_answer_ends_the_wait(calls, site):
    volume_id = calls("new_volume()")
    with paused(site.cluster.pid("metaserver-1")):
        error = calls.error(f"impatient(2).create_volume(volume('{volume_id}'))")
    assert "did not finish in 2 s" in error
    calls(f"driver.create_volume(volume('{volume_id}'))")
    assert calls(f"volume('{volume_id}').metadata") == {}
