"""Projects clone an offered image with their own keys, by command, library and REST."""

import secrets
import signal

import pytest
from harness.keyed_cluster import keyed_cluster
from harness.wait import eventually

from curve_py.client.core.calls import run
from curve_py.client.projects import operations as projects
from curve_py.errors import ForbiddenError, NotFoundError
from curve_py.proto.meta_pb2 import GetVolumeRequest

IMAGE = "images.debian@v1"
DATA = secrets.token_bytes(1 << 20)


@pytest.fixture(scope="module")
def cluster():
    with keyed_cluster() as running:
        running.root.create_pool("other", copyset_count=1)
        for name, pools in (("images", None), ("shop", None), ("far", ["other"])):
            run(running.root.client, projects.create(name, projects.settings_message(pools)))
        yield running


@pytest.fixture(scope="module")
def keys(cluster):
    names = ("images", "shop", "far")
    return {name: cluster.client(name, "provisioner", project=name) for name in names}


def take_image(client, name):
    volume_name = name.partition("@")[0]
    client.volumes().create(volume_name, "8MiB")
    with client.volumes().open(volume_name) as volume:
        volume.write(0, DATA)
    client.snapshots().create(name, labels={"private": "yes"})


def has_data(client, name):
    with client.volumes().open(name) as volume:
        return volume.read(0, len(DATA)) == DATA


def test_a_receiver_clones_an_image_and_does_nothing_else(cluster, keys):
    def curve(project, line):
        return cluster.curve(*line.split(), "--secret", str(cluster.key_file(project)))

    owner, shop = keys["images"], keys["shop"]
    take_image(cluster.root, IMAGE)
    offered = curve("images", f"snapshot offer {IMAGE} --to shop --to nobody")
    assert offered["snapshot"]["offered_to"] == ["nobody", "shop"]
    assert cluster.root.snapshots().get(IMAGE).offered_to == ("shop",)
    with pytest.raises(NotFoundError):
        cluster.root.snapshots().offer(IMAGE, "nobody")
    (offer,) = curve("shop", "snapshot offers")["offers"]
    assert set(offer) == {"snapshot_id", "name", "pool", "size_bytes", "created_at_ms"}
    assert keys["far"].snapshots().offers() == []

    line, api = f"volume clone {IMAGE} shop.a --if-needed", cluster.api(shop)
    assert [curve("shop", line)["changed"] for _ in range(2)] == [True, False]
    assert api("GET /offers").json()["offers"] == [offer]
    route = f"POST /snapshots/{IMAGE}/clone?id="
    assert api(f"{route}{offer['snapshot_id'] + 1}", {"name": "shop.b"}).status_code == 409
    assert api(f"{route}{offer['snapshot_id']}", {"name": "shop.b"}).status_code == 201
    shop_admin = cluster.client("shop-admin", "admin", project="shop")
    for action in (shop.snapshots().get, shop.snapshots().delete, shop_admin.volumes().open):
        with pytest.raises(ForbiddenError):
            action(IMAGE)
    for path in ("volumes/images.debian/family", "events", "tasks", "pools/default/space"):
        answer = cluster.api(owner)(f"GET /{path}")
        assert answer.status_code == 200
        assert "shop." not in answer.text

    assert curve("images", f"snapshot withdraw {IMAGE}")["snapshot"]["offered_to"] == []
    owner.volumes().rename("images.debian", "images.secret")
    assert not curve("shop", line)["changed"]
    for path in ("volumes/shop.a", "volumes/shop.a/family"):
        text = api(f"GET /{path}").text
        assert IMAGE in text
        assert "images.secret" not in text
    cluster.root.volumes().clone("images.secret@v1", "shop.gift")
    for path in ("volumes/shop.gift", "volumes/shop.gift/family"):
        assert "images." not in api(f"GET /{path}").raise_for_status().text
    owner.snapshots().delete("images.secret@v1")
    assert has_data(shop_admin, "shop.a")


def test_a_copy_outlives_the_snapshot_of_an_admin(cluster, keys):
    root, far = cluster.root, keys["far"]
    take_image(root, "gold@v1")
    image_id = root.snapshots().offer("gold@v1", "*").snapshot_id
    far.volumes().clone("gold@v1", "far.first")
    assert has_data(root, "far.first")
    assert cluster.signal_workers(signal.SIGSTOP)
    try:
        clone = far.volumes().clone("gold@v1", "far.vm")
        assert (clone.pool, bool(clone.load_id)) == ("other", True)
        root.volumes().rename("gold", "silver")
        root.snapshots().delete("silver@v1")
        root.volumes().delete("silver")
    finally:
        cluster.signal_workers(signal.SIGCONT)

    def is_discarded():
        try:
            root.client.call("GetVolume", GetVolumeRequest(volume_id=image_id))
        except NotFoundError:
            return True
        return False

    eventually(is_discarded)
    assert has_data(root, "far.vm")
