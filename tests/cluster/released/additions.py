"""What release 0.2.0 adds to its stored cluster (write_cluster.py), and the source of its load.

The archive holds that cluster's keyring and key files. They protect nothing else.
"""

from __future__ import annotations

import contextlib
import re
import threading
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from curve_py.access import certificates
from curve_py.access.files import write_file
from curve_py.access.steps import new_keyring
from curve_py.backup.keys import create_key_file
from curve_py.client import Cluster
from curve_py.proto.gateway_pb2 import GatewayHeartbeatRequest

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
IMAGE = b"".join(f"image {at}\n".encode().rjust(4096, b".") for at in range(0, 4 * MIB, 4096))
IMAGE_ADDRESS = ("127.0.1.0", 18020)  # stored in each release; tests/conftest.py keeps it free
IMAGE_PATH = "/image?signature=sealed"  # the cluster stores the query only as a sealed secret
# Each of these needs a page of the map, and a store's pool has fewer pages than that.
SCATTERED = range(0, GIB, 4 * MIB)


@contextlib.contextmanager
def serving_image(*, is_whole):
    """Unless it is whole, the third MiB is unavailable."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            first, last = map(int, re.findall("[0-9]+", self.headers["Range"]))
            if self.path != IMAGE_PATH:
                return self.send_error(403)
            if not is_whole and first < 3 * MIB and last >= 2 * MIB:
                return self.send_error(503)
            self.send_response(206)
            self.send_header("ETag", '"1"')
            self.send_header("Content-Range", f"bytes {first}-{last}/{len(IMAGE)}")
            self.send_header("Content-Length", last + 1 - first)
            self.end_headers()
            return self.wfile.write(IMAGE[first : last + 1])

        def log_message(self, *_):
            pass

    class Server(ThreadingHTTPServer):
        allow_reuse_port = True  # two runs of the tests serve the same bytes

    with Server(IMAGE_ADDRESS, Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield
        finally:
            server.shutdown()


def create_keyring(directory):
    """Its certificate authority must be valid whenever the tests run."""
    certificates.AUTHORITY_LIFETIME = timedelta(days=36500)
    write_file(directory.secret_file, new_keyring(data_tls=True))


def add_round(cluster, model, directory, word):
    """Runs once before the checkpoints and the metaservers' snapshots, and once after them."""
    volumes, clone = cluster.volumes(), f"clone-{word}"
    cluster.snapshots().create([f"plain@{word}", f"striped@{word}"])
    volumes.clone(f"plain@{word}", "unnamed")
    volumes.rename("unnamed", clone)
    for name in ("plain", "striped"):
        model.copy(name, f"{name}@{word}")
    model.copy("plain", clone)
    with volumes.open(clone) as volume:
        model.write(volume, clone, 4 * KIB, 1024, word)
        model.discard(volume, clone, 128 * KIB, 68 * KIB)
    volumes.set_qos(clone, iops=50_000, write_bandwidth="1GiB")

    cluster.update_pool(quota="1TiB", trash_time="365d")
    volumes.clone(f"plain@{word}", f"trashed-{word}")
    volumes.delete(f"trashed-{word}")
    cluster.update_pool(trash_time=0)

    url, age = str(directory.parent / f"backups-{word}"), directory.parent / f"{word}.age"
    create_key_file(age)
    cluster.keys().create(word, "admin", directory / f"{word}.key")
    with Cluster.connect(directory, secret=directory / f"{word}.key") as admin:
        admin.snapshots().schedule(clone, "366d", 2, backup_to=url, keep_backups=30, key_file=age)
        admin.backups().schedule_metadata(url, "366d", 3, key_file=age)
        admin.transfers().wait(admin.backups().create(f"plain@{word}", f"{url}-plain").task_id)
        admin.keys().create(f"revoked-{word}", "viewer", directory / f"revoked-{word}.key")
        admin.keys().revoke(f"revoked-{word}")


def add_once(cluster, model):
    volumes = cluster.volumes()
    volumes.create("scattered", GIB)
    with volumes.open("scattered") as volume:
        for offset in SCATTERED:
            volume.write(offset, (offset + 1).to_bytes(512))
    cluster.shares().create("shared", GIB, allow=["192.0.2.0/24"])
    beat = GatewayHeartbeatRequest(name="g", instance_id=b"g" * 16, address="127.0.1.0:4420")
    beat.listening = True
    volumes.create("exported", MIB)
    cluster.client.call("GatewayHeartbeat", beat)
    cluster.gateways().export("exported", hosts=["nqn.2026-01.example:host"], gateways=["g"])

    with serving_image(is_whole=False):
        url = "http://{}:{}{}".format(*IMAGE_ADDRESS, IMAGE_PATH)
        volumes.import_image("loading", url, image_format="raw")
        model.content["loading", 0] = bytearray(IMAGE)
        with volumes.open("loading") as volume:
            assert volume.read(0, MIB) == IMAGE[:MIB]
            model.write(volume, "loading", 2 * MIB - 4 * KIB, 8 * KIB, "above")
    cluster.security().rotate_secret()  # from now on, only a retired secret opens the load's URL
    cluster.security().wait()
