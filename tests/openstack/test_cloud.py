"""What Tempest lacks, through the API of Debian's Cinder, with the initiator of nvme_host.py."""

import contextlib
import uuid

import pytest
from harness.clients import nvme_host as nvme
from harness.openstack.site import PROJECT, connector, name_of
from harness.wait import eventually

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

OLD, NEW = b"o" * 4096, b"n" * 4096
A, B = connector("a"), connector("b")


class User:
    def __init__(self, cloud, stack):
        self.call, self.request, self._stack = cloud.call, cloud.request, stack

    def new_type(self, qos=None, **specs):
        body = {"volume_type": {"name": str(uuid.uuid4()), "extra_specs": specs}}
        type_id = self.call("POST", "types", body)["volume_type"]["id"]
        if qos:
            body = {"qos_specs": {"name": type_id, "consumer": "back-end", **qos}}
            qos_id = self.call("POST", "qos-specs", body)["qos_specs"]["id"]
            self.call("GET", f"qos-specs/{qos_id}/associate?vol_type_id={type_id}")
        return type_id

    def create(self, ends="available", **fields):
        volume_id = self.call("POST", "volumes", {"volume": {"size": 1, **fields}})["volume"]["id"]
        self.wait(volume_id, ends)
        return volume_id

    def show(self, its_id, kind="volume"):
        return self.call("GET", f"{kind}s/{its_id}")[kind]

    def wait(self, its_id, status, kind="volume"):
        return eventually(
            lambda: self.show(its_id, kind),
            holds=lambda found: found["status"] == status,
            seconds=240,
            pause_seconds=1,
        )

    def cause(self, its_id, status, kind="volume"):
        return self.wait(its_id, status, kind)["metadata"]["curve_error"]

    def act(self, volume_id, action, **fields):
        return self.call("POST", f"volumes/{volume_id}/action", {action: fields})

    def try_to_attach(self, volume_id, host):
        fields = {"volume_uuid": volume_id, "instance_uuid": str(uuid.uuid4()), "connector": host}
        return self.request("POST", "attachments", {"attachment": fields})

    def attach(self, volume_id, host):
        """Returns the attachment's id, and the host's controller on the active gateway."""
        attachment = self.try_to_attach(volume_id, host).raise_for_status().json()["attachment"]
        self.call("POST", f"attachments/{attachment['id']}/action", {"os-complete": {}})
        info = attachment["connection_info"]
        assert (info["driver_volume_type"], len(info["portals"])) == ("nvmeof", 2)
        paths = [
            self._stack.enter_context(nvme.Host(f"{ip}:{port}", info["target_nqn"], host["nqn"]))
            for ip, port, _ in info["portals"]
        ]
        [active] = [path for path in paths if path.ana_state() == nvme.OPTIMIZED]
        return attachment["id"], active

    def detach(self, attachment_id):
        self.call("DELETE", f"attachments/{attachment_id}")

    def delete(self, volume_id):
        self.call("DELETE", f"volumes/{volume_id}?cascade=true")
        eventually(lambda: self.request("GET", f"volumes/{volume_id}").status_code == 404)


@pytest.fixture
def user(cloud, monkeypatch):
    monkeypatch.setattr(nvme, "BLOCK", 512)
    with contextlib.ExitStack() as stack:
        yield User(cloud, stack)


def assert_fenced(host):
    with pytest.raises((OSError, nvme.NvmeError)):
        host.write(0, b"x" * 4096)


def write(host, data):
    """A path is inaccessible for a moment after another host's removal."""
    eventually(lambda: not host.write(0, data), retry_on=nvme.NvmeError)


def test_a_host_is_fenced_with_its_last_attachment(user, site):
    volume = user.create(volume_type=user.new_type(multiattach="<is> True"))
    first, _ = user.attach(volume, A)
    second, a = user.attach(volume, A)
    third, b = user.attach(volume, B)
    user.detach(first)
    write(a, OLD)
    assert b.read(0, 4096) == OLD

    user.detach(second)
    assert_fenced(a)
    write(b, NEW)
    user.detach(third)
    assert_fenced(b)
    assert site.hosts(volume) is None
    assert site.read(volume, 4096) == NEW


def test_a_forced_detach_fences_the_named_host_or_else_all(user, site):
    volume = user.create(volume_type=user.new_type(multiattach="<is> True"))
    (first, a), (_, b), (last, c) = (user.attach(volume, connector(name)) for name in "abc")
    user.act(volume, "os-force_detach", attachment_id=last, connector={"host": "c"})
    assert_fenced(c)
    write(a, OLD)
    user.act(volume, "os-force_detach", attachment_id=first)
    assert_fenced(a)
    assert_fenced(b)
    assert site.read(volume, 4096) == OLD


def test_an_unfit_connector_is_refused_with_the_remedy(user, site):
    for change, named in (
        ({"multipath": False}, "volume_use_multipath"),
        ({"nvme_native_multipath": False}, "nvme_core.multipath=Y"),
        ({"nqn": None}, "valid nqn"),
        ({"nqn": f"{A['nqn']},{B['nqn']}"}, "valid nqn"),
        ({"nqn": "--allow-any-host"}, "valid nqn"),
    ):
        volume = user.create()  # Cinder keeps a refused volume reserved, until Nova frees it
        answer = user.try_to_attach(volume, A | change)
        assert not answer.is_success
        assert named in answer.text + str(user.show(volume)["metadata"])
        assert site.hosts(volume) is None


def test_a_volume_in_use_changes_its_pool_limits_and_size(user, site):
    slow = user.new_type({"total_iops_sec": "100"}, curve_pool="default")
    fast = user.new_type(
        {"read_bytes_sec": "50000000"}, curve_pool="fast", volume_backend_name="curve"
    )
    volume = user.create(volume_type=slow)
    assert site.volume(volume).qos.iops == 100
    _, host = user.attach(volume, A)
    write(host, OLD)

    user.act(volume, "os-retype", new_type=fast, migration_policy="on-demand")
    assert user.wait(volume, "in-use")["os-vol-host-attr:host"] == "cloud@curve#fast"
    moved = site.volume(volume)
    assert (moved.pool, moved.qos.iops, moved.qos.read_bandwidth) == ("fast", 0, 50_000_000)
    assert host.read(0, 4096) == OLD
    write(host, NEW)

    user.act(volume, "os-extend", new_size=2)
    user.wait(volume, "in-use")
    eventually(lambda: host.size_bytes() == 2 << 30)


def test_a_volume_goes_with_its_snapshots_and_leaves_its_clones(user, site):
    before, source = site.names(), user.create()
    site.write(source, OLD)
    snapshot = user.call("POST", "snapshots", {"snapshot": {"volume_id": source}})["snapshot"]["id"]
    user.wait(snapshot, "available", "snapshot")
    clones = [user.create(snapshot_id=snapshot), user.create(source_volid=source)]
    user.delete(source)
    assert site.names() == before | set(map(name_of, clones))
    assert [site.read(clone, 4096) for clone in clones] == [OLD, OLD]


def test_text_stays_text(user, site, tmp_path):
    text = f"--force $(touch {tmp_path}/ran); 'ü\" %s {{}}"
    volume = user.create(name=text, description=text, metadata={"cinder.volume": text})
    assert site.volume(volume).labels == {"cinder.volume": volume}

    odd = user.new_type({"total_iops_sec": f"1 {text}"})
    assert "not a whole number" in user.cause(user.create("error", volume_type=odd), "error")
    odd = user.new_type({"total_iops": "5000"})
    assert "cannot apply" in user.cause(user.create("error", volume_type=odd), "error")
    body = {"volume": {"host": "cloud@curve#default", "ref": {"source-name": text}}}
    managed = user.call("POST", "manageable_volumes", body)["volume"]["id"]
    assert "no valid source-name" in user.cause(managed, "error")
    assert not list(tmp_path.iterdir())


def test_the_lists_of_what_can_be_managed(user, site):
    ours = user.create(volume_type=user.new_type(curve_pool="default"))
    site.curve(f"volume create {PROJECT}.legacy 64MiB")
    site.curve(f"snapshot create {name_of(ours)}@by-hand")
    site.curve("volume create foreign 64MiB")

    def listed(kind):
        answer = user.call("GET", f"manageable_{kind}/detail?host=cloud@curve")
        return {each["reference"]["source-name"]: each for each in answer[f"manageable-{kind}"]}

    volumes = listed("volumes")
    assert [name for name in volumes if volumes[name]["safe_to_manage"]] == [f"{PROJECT}.legacy"]
    assert volumes[name_of(ours)]["cinder_id"] == ours
    assert listed("snapshots")["by-hand"]["source_reference"] == {"source-name": name_of(ours)}


def test_the_user_sees_that_a_quota_is_reached(user, site):
    volume = user.create()
    before = site.names()
    site.curve(f"project update {PROJECT} --quota 1GiB")
    try:
        refused = user.create("error")
        user.act(volume, "os-extend", new_size=2)
        assert "quota admits 1 GiB" in user.cause(refused, "error")
        assert "quota admits 1 GiB" in user.cause(volume, "error_extending")
    finally:
        site.curve(f"project update {PROJECT} --quota none")
    assert site.names() == before
    user.delete(refused)

    user.act(volume, "os-reset_status", status="available")
    user.act(volume, "os-extend", new_size=2)
    assert user.wait(volume, "available")["metadata"] == {}


def test_the_user_sees_that_the_cluster_is_down(user, site):
    volume = user.create()
    site.cluster.stop("metaserver-1")
    try:
        body = {"snapshot": {"volume_id": volume}}
        snapshot = user.call("POST", "snapshots", body)["snapshot"]["id"]
        assert not user.try_to_attach(volume, A).is_success
        assert "metaserver" in user.cause(snapshot, "error", "snapshot")
        assert user.show(volume)["metadata"]["curve_error"].startswith("unavailable: ")
    finally:
        site.cluster.start()
    user.call("DELETE", f"snapshots/{snapshot}")
    user.create()
