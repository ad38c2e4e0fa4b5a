"""A quota of used space bounds what a project can store on real stores, and frees it again."""

import os

import pytest
from harness.keyed_cluster import keyed_cluster
from harness.wait import eventually

from curve_py.client.core.calls import run
from curve_py.client.projects import operations as projects
from curve_py.errors import NoSpaceError

MIB = 2**20
SIZE = 32 * MIB


def write_all(client, name):
    with client.volumes().open(name) as volume:
        for offset_bytes in range(0, SIZE, MIB):
            volume.write(offset_bytes, os.urandom(MIB))


def test_neither_snapshots_nor_the_trash_get_around_the_quota():
    options = ("--metaservers", "1", "--chunkservers", "3", "--store-size", "256MiB")
    with keyed_cluster(*options) as site:
        client, volumes = site.root, site.root.volumes()
        client.update_pool(trash_time="1h")
        quota = SIZE + MIB
        settings = projects.settings_message(quota_bytes=SIZE, used_quota_bytes=quota)
        run(client.client, projects.create("shop", settings))

        def used_bytes():
            return sum(each.used_bytes for each in run(client.client, projects.get("shop")).use)

        volumes.create("shop.db", SIZE)
        write_all(client, "shop.db")
        client.snapshots().create("shop.db@first")
        write_all(client, "shop.db")
        with pytest.raises(NoSpaceError, match="Project 'shop' has no room"):
            client.snapshots().create("shop.db@second")
        write_all(client, "shop.db")
        eventually(lambda: used_bytes() == 2 * SIZE)  # less than the quota plus the size
        assert [(f.code, f.subject) for f in client.health().findings if "reached" in f.code] == [
            ("quota_reached", "shop")
        ]

        volumes.delete("shop.db")
        with pytest.raises(NoSpaceError, match="Project 'shop' has no room"):
            volumes.create("shop.next", SIZE)
        client.snapshots().delete("shop.db@first")
        volumes.create("shop.next", SIZE)
